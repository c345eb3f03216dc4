//! Apps that come from Docker Compose and go back to it, also if a command or a machine dies half way.

use shoal_tests::{Lab, docker_compose};

use super::App;
use crate::Turn;

/// Each start adds `s` to all four kinds of data, and each orderly stop adds `t`.
const LEDGER: &str = "services:
  db:
    image: with-volume
    restart: always
    command: [sh, -c, 'w() { for d in named folder unnamed image; do echo -n $$1 >>/$$d/f; done; sync /*/f; }; trap \"sleep 2; w t; exit\" TERM; w s; sleep 600 & wait']
    volumes: ['named:/named', './folder:/folder', /unnamed]
volumes: {named: }";
const BUILD: &str = "printf 'FROM shoal-lab:1\\nVOLUME /image' | docker build -t with-volume -";

/// Waits until all data has this history. `command`: `c` or Docker Compose.
fn has(app: &App<'_>, command: &str, history: &str) {
    let read = format!("{command} exec -T db cat /named/f /folder/f /unnamed/f /image/f");
    app.soon(&read, &history.repeat(4));
}

/// Starts a command of `shoal compose` in the background, and returns when it has printed these words.
fn until_it_says(command: &str, words: &str) -> String {
    format!(
        ": >said; shoal compose {command} >said 2>&1 & timeout 120 sh -c 'until grep -q \"{words}\" said; do sleep 0.05; done'"
    )
}

fn boot(lab: &Lab, machine: &str) {
    lab.run(&["boot", machine]).ok();
    lab.run(&["mend", machine]).ok();
}

#[test]
fn no_command_starts_an_app_beside_docker_compose() {
    let Some((compose, turn)) = docker_compose().zip(Turn::take()) else {
        return;
    };
    let file = "services: {db: {IDLE, restart: always, volumes: ['./data:/data']}}";
    let app = App::new(turn.lab(), "twice", file);
    app.sh(&format!("c up -d; c down; {compose} up -d"));
    app.on(2, "c -p twice up -d --yes")
        .refused(&["Docker Compose runs twice on m1", "in /srv/twice"]);
    let offer = app.on(2, "shoal status | grep '^twice .*up -d' | xargs");
    assert_eq!(offer.ok(), "twice m1 /srv/twice sudo shoal compose up -d");

    app.sh("c up -d --yes; c stop; docker start twice-db-1.before-shoal");
    app.on(
        1,
        "DOCKER_HOST=unix:///run/shoal/shoal.sock docker start twice-db-1 2>said || { head -n 1 said >&2; false; }",
    )
    .refused(&["Docker Compose runs"]);
    let said = app.on(2, "c -p twice start");
    assert!(
        said.status == 1 && said.err.contains("Docker Compose runs this app on m1"),
        "{said:?}"
    );
    assert_eq!(app.sh("docker ps -qf name=twice | wc -l"), "1");
    let said = app.sh("mkdir twice; cp *.y*ml twice; cd twice; shoal compose leave --yes");
    assert!(said.contains("on m1 in /srv/twice: "), "{said}");
    app.sh(&format!("{compose} down"));
}

#[test]
fn the_advised_command_starts_the_app_with_the_files_of_its_last_up() {
    let Some((compose, turn)) = docker_compose().zip(Turn::take()) else {
        return;
    };
    let app = App::new(turn.lab(), "files", "services: {db: {IDLE}}");
    app.sh(
        "echo 'services: {db: {environment: {WORD: $WORD}}}' >'real one.yml'; echo WORD=real >real.env
        c -f *compose.y*ml -f 'real one.yml' --env-file real.env up -d; c leave --dry-run --yes",
    );
    assert_eq!(app.sh("c exec -T db sh -c 'echo $WORD'"), "real");
    let options = app.sh("c leave --yes | sed -n 's/.*: docker compose//p'");
    app.sh(&format!("{compose} {options}"));
    let word = app.sh(&format!("{compose} exec -T db sh -c 'echo $WORD'"));
    app.sh(&format!("{compose} down -t 0"));
    assert_eq!(word, "real");
}

#[test]
fn an_app_leaves_with_every_write_although_the_command_and_a_machine_die() {
    let Some((compose, turn)) = docker_compose().zip(Turn::take()) else {
        return;
    };
    let lab = turn.lab();
    let app = App::new(lab, "gone", LEDGER);
    app.sh(&format!("{BUILD}; c up -d"));
    has(&app, "c", "s");
    app.sh("shoal volume move gone_db 1 m2");
    has(&app, "c", "sts");
    app.on(1, "c leave </dev/null")
        .refused(&["Nothing was changed"]);
    app.sh(&format!(
        "{}; kill -INT $!; ! wait $!",
        until_it_says("leave --yes", "Removing service")
    ));
    app.soon_on(2, "docker ps -qf name=gone", "");
    lab.run(&["kill", "2"]).ok();
    app.soon(
        "c leave --yes 2>&1 | grep -o 'm2 has the data.*down' | cut -c1-15",
        "m2 has the data",
    );
    boot(lab, "2");
    app.soon_on(3, "c -p gone leave --yes | grep -o 'has left'", "has left");
    assert_eq!(
        app.sh("(c ls -a; shoal volume ls) | grep gone || ls -d folder*"),
        "folder"
    );
    app.sh(&format!("{compose} up -d"));
    has(&app, compose, "ststs");

    // The machine dies while Compose's container stops.
    app.sh(&until_it_says("up -d --yes", "Stopping the containers"));
    lab.run(&["kill", "1"]).ok();
    boot(lab, "1");
    app.soon(
        "c up -d --yes >&2; docker ps --format '{{.Names}}' -f name=gone",
        "gone-db-1",
    );
    let history = app.sh("sleep 1; cat folder/f");
    assert!(history.starts_with("ststs"), "{history}");
    has(&app, "c", &history);
    app.sh(&format!("c leave --yes; c leave --yes; {compose} up -d"));
    has(&app, compose, &format!("{history}ts"));
    app.sh(&format!("{compose} down -v -t 0"));
}
