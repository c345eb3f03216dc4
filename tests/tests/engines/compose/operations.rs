//! The cluster carries out the orders about an app, whatever happens to the command that gave them.

use super::App;
use crate::Turn;
use shoal_tests::{Lab, latest_binary, released_binary};

/// Each release leaves a file. The web server is slow to stop.
const FILE: &str = "services:
  db: {IDLE, volumes: ['data:/data'], environment: [V], command: 'sh -c \": >/data/$$V; sleep 9999\"'}
  web: {image: 'shoal-lab:1', stop_grace_period: 3s, depends_on: [db]}
volumes: {data: }";

impl App<'_> {
    /// Kills a command as soon as it has printed these words.
    fn kill_at(&self, machine: usize, command: &str, words: &str) {
        self.on(machine, &format!(": >said; {command} >said 2>&1 & until grep -q '{words}' said; do kill -0 $! || {{ cat said; exit 1; }}; sleep 0.05; done; kill -9 $!")).ok();
    }

    /// `expected`: the release that runs, and then those that have written to its data.
    fn soon_has(&self, expected: &str) {
        self.soon(
            &format!(
                "timeout 20 shoal compose -p {} exec db sh -c 'echo $V: $(ls /data)'",
                self.name
            ),
            expected,
        );
    }
}

#[test]
fn each_operation_finishes_without_its_client() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(turn.lab(), "alone", FILE);
    let up = |release: u8| {
        format!("V={release} shoal compose up -d -y --copies 1 --restore-after never")
    };
    app.sh("docker volume create --label com.docker.compose.project=alone alone_data
        docker run -d --name alone-db-1 --network none --stop-timeout 3 -v alone_data:/data -l com.docker.compose.project=alone \
        -l com.docker.compose.service=db -l com.docker.compose.config-hash=1 shoal-lab:1; docker exec alone-db-1 busybox touch /data/0");
    app.kill_at(1, &up(1), "Stopping the containers");
    app.soon_has("1: 0 1");
    app.kill_at(1, &up(2), "Taking a snapshot");
    app.soon_has("2: 0 1 2");
    app.kill_at(
        1,
        "shoal compose -p alone down",
        "Stopping service alone_web",
    );
    app.soon("shoal service ls -qf name=alone", "");
    app.sh(&up(2));
    app.kill_at(2, "shoal compose -p alone undo", "Stopping service");
    app.soon_has("1: 0 1");
    app.sh("shoal snapshot create alone >id; c -p alone exec db busybox rm /data/0");
    app.kill_at(1, "shoal snapshot restore $(cat id)", "Stopping service");
    app.soon_has("1: 0 1");
    app.soon("c -p alone ps -q | wc -l", "2");
    // A machine with a standby may have all data before the move begins.
    let to = app.sh("shoal volume ls | grep -q '^alone.*m2 (' && echo m3 || echo m2");
    app.sh("c -p alone exec db dd if=/dev/urandom of=/data/1 bs=1M count=8");
    app.kill_at(
        1,
        &format!("shoal volume move --limit 10k alone_db 1 {to}"),
        "alone_db.1",
    );
    app.soon_on(3, "shoal app cancel alone", "alone");
    app.soon(
        "shoal app cancel --plan alone",
        "alone has no operation in progress",
    );
    app.kill_at(
        1,
        &format!("shoal volume move --limit 1m alone_db 1 {to}"),
        "alone_db.1",
    );
    assert_eq!(
        app.sh("shoal app watch alone | tail -n 1"),
        format!("The data of alone is on {to}")
    );
    app.soon_has("1: 0 1");
    app.kill_at(1, "shoal compose -p alone stop", "Stopping service");
    app.soon("c -p alone ps -q | wc -l", "0");
    app.sh("c down -v");
}

#[test]
fn an_update_by_a_release_is_undone_although_the_ordering_machine_dies() {
    for released in [released_binary("mirrors"), latest_binary()]
        .iter()
        .flatten()
    {
        undo_update_of(released);
    }
}

fn undo_update_of(released: &std::path::Path) {
    let Some(lab) = Lab::engines(3) else { return };
    let app = App::new(&lab, "old", FILE);
    let start = |arguments: &[&str]| {
        assert!(
            lab.background(arguments)
                .env("SHOAL", released)
                .status()
                .unwrap()
                .success()
        )
    };
    start(&["agent", "1"]);
    app.soon(&format!("{released:?} node ls | grep -c Ready"), "1");
    let token = app.sh(&format!("{released:?} token create --uses 2"));
    for machine in ["2", "3"] {
        start(&["agent", machine, "--join", &token]);
    }
    app.soon(&format!("{released:?} node ls | grep -c Ready"), "3");
    app.sh(&format!(
        "for V in 1 2; do V=$V {released:?} compose up -d --copies 1 --restore-after never; done"
    ));
    let processes = "docker inspect -f '{{.State.Pid}}' $(docker ps -qf name=old) | sort";
    let before = app.sh(processes);

    for machine in ["1", "2", "3"] {
        lab.run(&["end", machine]).ok();
        lab.run(&["agent", machine]).ok();
        app.soon_on(
            machine.parse().unwrap(),
            "shoal node ls | grep -c Ready",
            "3",
        );
    }
    app.soon_on(2, "shoal app history -q old", "1");
    app.soon_has("2: 1 2");
    assert_eq!(app.sh(processes), before);

    app.kill_at(2, "shoal compose -p old undo", "Restoring volume");
    lab.run(&["kill", "2"]).ok();
    app.soon_has("1: 1");
    assert_eq!(app.sh("shoal app watch old"), "The undo of old is done");

    lab.run(&["boot", "2"]).ok();
    lab.run(&["mend", "2"]).ok();
    lab.run(&["agent", "2"]).ok();
    app.soon("shoal node ls | grep -c Ready", "3");
    app.sh("shoal snapshot create old");
    lab.run(&["kill", "1"]).ok();
    app.soon_on(3, "shoal node ls | grep -c Down", "1");
    app.kill_at(
        3,
        "shoal recover old --force",
        "Stopping service\\|Restoring volume",
    );
    app.soon_on(
        3,
        "timeout 20 shoal compose -p old exec db busybox ls /data",
        "1",
    );
    lab.run(&["boot", "1"]).ok();
    lab.run(&["mend", "1"]).ok();
    lab.run(&["agent", "1"]).ok();
    app.soon("shoal volume ls | grep -c '^old_data *m1 .*outdated'", "1");
    app.sh("shoal volume move old_db 1 m1");
}
