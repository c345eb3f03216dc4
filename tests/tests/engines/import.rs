//! Services move from a real Docker Swarm to Shoal on the same engines, and back. They publish their ports in mode `host`,
//! because a lab may lack IPVS for the Swarm's own balancer.

use std::{net::SocketAddr, time::Duration};

use shoal_tests::{LAB_IMAGE, Lab, Load, get, within};

use super::machine::{on, says};

const SOON: Duration = Duration::from_secs(120);
const STACK: &str = r#"
x-common: &common
  image: IMAGE
  stop_signal: SIGKILL
services:
  db:
    <<: *common
    command: ["sh", "-c", "echo start >>/data/index.html; exec httpd -f -p 80 -h /data"]
    # httpd ignores this signal, so it stops as slowly as a database.
    stop_signal: SIGTERM
    stop_grace_period: 5s
    volumes: ["data:/data"]
    ports: [{target: 80, published: 8201, mode: host}]
    deploy: {endpoint_mode: dnsrr}
  web:
    <<: *common
    command: ["sh", "-c", "cat /page /run/secrets/word >/www/index.html; exec httpd -f -p 80 -h /www"]
    configs: [page]
    secrets: [word]
    ports: [{target: 80, published: 8202, mode: host}]
    deploy: {mode: global, endpoint_mode: dnsrr}
  worker:
    <<: *common
    deploy: {replicas: 2, endpoint_mode: dnsrr, placement: {constraints: [node.labels.disk==ssd]}}
configs: {page: {file: ./page.txt}}
secrets: {word: {file: ./word.txt}}
volumes: {data: {}}
"#;

/// The containers of the Swarm and those of Shoal that run on all machines.
fn counts(lab: &Lab) -> (usize, usize) {
    let count = |filter: &str| {
        on(lab, 1, &format!("shoal ps -q -f name=old_ {filter}"))
            .out
            .lines()
            .count()
    };
    let own = count("-f label=shoal.owner");
    (count("").saturating_sub(own), own)
}

#[test]
fn three_services_of_a_swarm_move_to_shoal_and_back_with_their_data() {
    let Some(lab) = &Lab::up(2) else { return };
    on(lab, 1, "shoal import").refused(&["not a Swarm manager"]);
    lab.engine(1, &["swarm", "init", "--advertise-addr", &lab.address(1)])
        .ok();
    let token = lab.engine(1, &["swarm", "join-token", "-q", "worker"]);
    lab.engine(
        2,
        &[
            "swarm",
            "join",
            "--token",
            token.ok().trim(),
            &lab.address(1),
        ],
    )
    .ok();
    lab.engine(1, &["node", "update", "--label-add", "disk=ssd", "m2"])
        .ok();
    let _ = lab.file("page.txt", "page ");
    let _ = lab.file("word.txt", "secret");
    // The Swarm asks the registry before each start, and would wait long for Docker Hub.
    let image = "127.0.0.1:1/old:1";
    for machine in [1, 2] {
        lab.engine(machine, &["tag", LAB_IMAGE, image]).ok();
    }
    let file = lab.file("old.yml", &STACK.replace("IMAGE", image));
    lab.engine(
        1,
        &[
            "stack",
            "deploy",
            "--detach",
            "-c",
            &file.to_string_lossy(),
            "old",
        ],
    )
    .ok();
    let wait_for = |wanted| {
        within(SOON, "the containers", || {
            Some(counts(lab))
                .filter(|now| *now == wanted)
                .ok_or_else(|| format!("{:?}", counts(lab)))
        })
    };
    wait_for((5, 0));
    let home = lab.wait_until_settled("old_db", 1, &[1, 2], SOON)[0].0;
    let address = |machine, port: u16| {
        format!("{}:{port}", lab.address(machine))
            .parse::<SocketAddr>()
            .expect("an address")
    };
    let (db, web) = (address(home, 8201), address(2, 8202));
    let count_starts = |step: &str| {
        let containers =
            "shoal ps -a -f name=old_db --format '{{.Node}} {{.Status}} {{.Ports}};' | xargs";
        let page = within(SOON, &format!("the database after {step}"), || {
            get(db).map_err(|error| format!("{error}: {}", on(lab, 1, containers).out))
        });
        page.lines().count()
    };
    let check = |starts: usize| {
        assert_eq!(count_starts(&format!("start {starts}")), starts);
        assert_eq!(within(SOON, "the page", || get(web)), "page secret");
    };
    check(1);
    let specs = || {
        lab.engine(
            1,
            &[
                "service",
                "inspect",
                "-f",
                "{{json .Spec}}",
                "old_db",
                "old_web",
                "old_worker",
            ],
        )
        .out
    };
    let before = specs();

    let plan = on(lab, 1, "shoal import");
    assert!(plan.ok().contains(&format!("old_db: 1 replica; stops on the Swarm, then starts on Shoal; stays on m{home}, with old_data")), "{plan:?}");
    assert_eq!(counts(lab), (5, 0));
    for (option, wanted, starts) in [("", (0, 5), 2), ("--back", (5, 0), 3)] {
        let load = Load::start(&[db, web], 2, 20);
        on(lab, 1, &format!("shoal import --yes {option}")).ok();
        println!(
            "import {option}: {} of {} requests have failed, at 20 per second",
            load.failures().len(),
            load.made()
        );
        wait_for(wanted);
        check(starts);
    }
    assert_eq!(specs(), before);

    // The command is killed while the Swarm stops the database. It goes on in either direction, and never with two writers.
    for (option, wanted) in [("--back", (5, 0)), ("", (4, 1))] {
        let mut command = lab
            .background(&["run", "1", "shoal", "import", "--yes", "old_db"])
            .spawn()
            .expect("the command starts");
        within(SOON, "the stop", || {
            says(
                lab,
                1,
                "docker -H $ENGINE service inspect -f '{{.Spec.Labels}}' old_db",
                "moved-to-shoal",
            )
        });
        on(lab, 1, "pkill -KILL -f '^shoal import --yes old_db$'").ok();
        command.wait().expect("the command ends");
        on(lab, 1, &format!("shoal import --yes {option} old_db")).ok();
        let tasks = lab.engine(1, &["service", "ps", "--no-trunc", "old_db"]);
        assert!(!tasks.out.contains("Failed"), "{tasks:?}");
        assert_eq!(lab.containers_of("old_db", &[home]).unwrap().len(), 1);
        wait_for(wanted);
        assert!(count_starts(&format!("the resumed import {option}")) >= 3);
    }

    // Each replica gets its own volume back.
    let create = "service create -q --name own --replicas 2 --endpoint-mode dnsrr --stop-signal KILL --mount src=own{{.Task.Slot}},dst=/d";
    on(lab, 1, &format!("docker -H $ENGINE {create} -d {image}")).ok();
    let places = || {
        within(SOON, "both replicas", || {
            let all = on(lab, 1, "shoal ps -f name=own --format '{{.Names}} {{.Node}}' | sed 's/[.][^.]* / /' | sort").out;
            Some(all.clone())
                .filter(|all| all.lines().count() == 2)
                .ok_or(all)
        })
    };
    let before = places();
    within(SOON, "the plan", || {
        says(lab, 1, "shoal import own", "stays on m1, m2")
    });
    for option in ["", "--back"] {
        on(lab, 1, &format!("shoal import --yes {option} own")).ok();
        assert_eq!(places(), before);
    }
    // A command that is repeated after an interruption leaves the Swarm's new task alone.
    on(lab, 1, "shoal import --yes own").ok();
    let mut command = lab
        .background(&["run", "1", "shoal", "import", "--back", "--yes", "own"])
        .spawn()
        .expect("the command starts");
    let first = within(SOON, "the first task", || {
        says(
            lab,
            1,
            "docker -H $ENGINE service ps own -f desired-state=running --format '{{.Name}} {{.ID}}' | grep own.1",
            "own.1 ",
        )
    });
    on(
        lab,
        1,
        "pkill -KILL -f '^shoal import --back --yes own$'; shoal import --back --yes own",
    )
    .ok();
    command.wait().expect("the command ends");
    says(
        lab,
        1,
        "docker -H $ENGINE service ps own -f desired-state=running --format '{{.Name}} {{.ID}}'",
        first.trim(),
    )
    .expect("the same task");
    let volumes = on(lab, 1, "shoal volume ls");
    assert!(!volumes.ok().contains("partial"), "{volumes:?}");

    // The Swarm must not get the volume that the data has left.
    let other = 3 - lab.wait_until_settled("old_db", 1, &[1, 2], SOON)[0].0;
    on(
        lab,
        1,
        &format!("shoal volume move old_db 1 m{other} && shoal service rm old_db"),
    )
    .ok();
    within(SOON, "the refusal", || {
        says(
            lab,
            1,
            "shoal import --back old_db",
            &format!("its data has moved to m{other}"),
        )
    });
}
