//! Runs the files and commands of the page with recipes, with the real Traefik and Git.

use shoal_tests::{LAB_IMAGE, Lab, has_programs};

use super::{
    ALL, Turn,
    machine::{on, soon_says},
};

const PAGE: &str = include_str!("../../../docs/src/recipes.md");
const TRAEFIK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/traefik/bin/traefik");

fn follow(lab: &Lab, heading: &str) {
    let part = PAGE
        .split("\n## ")
        .find(|part| part.starts_with(heading))
        .expect("the heading");
    let part = part
        .replace("192.168.1.200", &lab.address(200))
        .replace("pi-1", "m1")
        .replace("sudo ", "");
    let part = part
        .replace("https://git.example.org/app.git", "/srv/origin")
        .replace("*/5 * * * *", "*/5 * * * * *");
    for (language, text) in part
        .split("```")
        .skip(1)
        .step_by(2)
        .filter_map(|block| block.split_once('\n'))
    {
        let script = match language {
            "yaml" => format!(
                "cp {:?} .",
                lab.file(&text.lines().next().expect("a name")[2..], text)
            ),
            _ => text.to_owned(),
        };
        on(lab, 1, &format!("set -e; cd /srv\n{script}")).ok();
    }
}

fn traefik_answers_behind_the_address(lab: &Lab) {
    let build = |name: &str, lines: &str| {
        on(lab, 1, &format!("cd /srv/image; printf 'FROM {LAB_IMAGE}\nSTOPSIGNAL SIGKILL\n{lines}' >Dockerfile; docker -H $ENGINE build -t {name} .")).ok();
    };
    on(lab, 1, "mkdir /srv/image").ok();
    build("traefik/whoami", "CMD echo whoami >/index.html; httpd -f");
    on(
        lab,
        1,
        &format!(
            "strip -o /srv/image/traefik {TRAEFIK} && cp --parents /lib*/ld-linux* /srv/image"
        ),
    )
    .ok();
    build("traefik:v3", "COPY . /\nENTRYPOINT [\"/traefik\"]");
    let archive = lab.file("images.tar", "");
    on(
        lab,
        1,
        &format!("docker -H $ENGINE save -o {archive:?} traefik:v3 traefik/whoami"),
    )
    .ok();
    for machine in [2, 3] {
        on(
            lab,
            machine,
            &format!("docker -H $ENGINE load -i {archive:?}"),
        )
        .ok();
    }
    follow(lab, "Traefik");
    let address = lab.address(200);
    let holder = lab.holder(&address, &ALL);
    lab.run(&["kill", &holder.to_string()]).ok();
    soon_says(
        lab,
        holder % 3 + 1,
        &format!("curl -skf -m 2 --connect-to ::{address} https://whoami.example.org"),
        "whoami",
    );
}

fn a_commit_is_deployed(lab: &Lab) {
    let commit = |word: &str| {
        let file = lab.file("compose.yml", &format!("services: {{web: {{image: '{LAB_IMAGE}', command: sh -c 'echo {word} >/index.html; httpd -f', stop_signal: SIGKILL, ports: ['8080:80']}}}}"));
        on(lab, 1, &format!("git init -q /srv/origin && cd /srv/origin && cp {file:?} . && git add . && git -c user.name=test -c user.email=test@example.org commit -qm {word}")).ok();
    };
    // A package puts the program on the usual path. This mount exists only on that machine.
    on(
        lab,
        1,
        "mount -t tmpfs tmpfs /usr/local/sbin && ln -s $(command -v shoal) /usr/local/sbin/shoal",
    )
    .ok();
    commit("first");
    follow(lab, "Deploy from Git");
    let ask = "curl -s localhost:8080 || shoal service logs deploy_app";
    soon_says(lab, 2, ask, "first");
    let (tasks, runs) = (
        "shoal service ps -q app_web",
        "shoal service ps --format '{{.CurrentState}}' deploy_app | grep -m 3 -c Complete",
    );
    soon_says(lab, 1, runs, "3");
    assert_eq!(
        on(lab, 1, tasks).ok().lines().count(),
        1,
        "a run without a new commit replaces no task"
    );
    commit("second");
    soon_says(lab, 2, ask, "second");
    on(lab, 1, "shoal stack rm deploy").ok();
}

#[test]
fn the_recipes_work() {
    let Some(_turn) = Turn::take().filter(|_| has_programs(&["git", "curl", "strip", TRAEFIK]))
    else {
        return;
    };
    let Some(lab) = &Lab::up(ALL.len()) else {
        return;
    };
    a_commit_is_deployed(lab);
    traefik_answers_behind_the_address(lab);
}
