//! Three machines with an earlier release are upgraded as the book says.

use shoal_tests::{Lab, latest_binary, leaves_out, released_binary};

use super::App;

const STACK: &str = "services:
  db:
    {IDLE, command: httpd -f -h /data, volumes: ['data:/data', 'more:/more'], secrets: [key], configs: [motd], ports: ['8080:80']}
  web: {IDLE, secrets: [key], deploy: {mode: global}}
volumes: {data: {}, more: {}}
secrets: {key: {file: key}}
configs: {motd: {file: motd}}";

#[test]
fn a_stack_of_format_1_keeps_its_secret_config_network_labels_and_volumes() {
    let Some(released) = released_binary("format-1") else {
        return;
    };
    let Some(lab) = Lab::engines(3) else { return };
    let app = App::new(&lab, "old", STACK);
    // Beside Docker's bridge, that release has to be told its address.
    let start = |machine: usize, more: &[&str]| {
        let mut agent = lab.background(&[
            "agent",
            &machine.to_string(),
            "--listen",
            &format!("{}:7900", lab.address(machine)),
        ]);
        assert!(
            agent
                .args(more)
                .env("SHOAL", &released)
                .status()
                .unwrap()
                .success()
        );
        app.soon(
            &format!("{released:?} node ls | grep -c 'm[123] .*Ready'"),
            &machine.to_string(),
        );
    };
    start(1, &[]);
    let token = app.sh(&format!("{released:?} token create"));
    start(2, &["--join", &token]);
    start(3, &["--join", &token]);
    app.sh(&format!(
        "echo hush >key; echo hello >motd; {released:?} node update --label-add disk=ssd m2
        {released:?} stack deploy --wait -c compose.yaml old"
    ));
    let (home, db) = lab.containers_of("old_db", &[1, 2, 3]).unwrap().remove(0);
    lab.engine(
        home,
        &[
            "exec",
            &db,
            "sh",
            "-c",
            "echo one >/data/f; echo two >/more/f",
        ],
    )
    .ok();
    let objects = "for kind in service secret config node; do shoal $kind ls -q | sort; done
        shoal network inspect -f '{{.Id}}' old_default; shoal node inspect -f '{{json .Spec.Labels}}' m2";
    let before = app.sh(&objects.replace("shoal", &format!("{released:?}")));
    assert!(before.contains("ssd"), "{before}");

    for machine in ["1", "2", "3"] {
        lab.run(&["end", machine]).ok();
    }
    // The machine with the data comes last, and its slot waits for it.
    let other = home % 3 + 1;
    for machine in [other, other % 3 + 1] {
        lab.run(&["agent", &machine.to_string()]).ok();
    }
    app.soon_on(
        other,
        "shoal service ps --no-trunc old_db | grep Pending | grep -c old_data",
        "1",
    );
    lab.run(&["agent", &home.to_string()]).ok();
    for machine in 1..=3 {
        app.soon_on(machine, objects, &before);
    }
    for is_replaced in [false, true] {
        if is_replaced {
            app.sh("for one in db web; do shoal service update --force --update-parallelism 0 old_$one; done");
        }
        app.soon_on(
            home,
            "docker exec $(docker ps -qf name=old_db) cat /data/f /more/f /run/secrets/key /motd",
            "one\ntwo\nhush\nhello",
        );
        let from_web = "timeout 5 docker exec $(docker ps -qf name=old_web) sh -c 'cat /run/secrets/key; wget -qO- db/f'";
        app.soon_on(
            other,
            &format!("{from_web}; timeout 5 busybox wget -qO- 127.0.0.1:8080/f"),
            "hush\none\none",
        );
    }
}

#[test]
fn standbys_snapshots_and_a_moved_folder_of_the_latest_release_go_on_without_a_new_copy() {
    const MEBIBYTES: u64 = 40;
    let Some(released) = latest_binary().filter(|_| !leaves_out("the upgrade of copies")) else {
        return;
    };
    let path = released.display().to_string();
    let Some(lab) = Lab::up_with(3, "SHOAL", &path) else {
        return;
    };
    let app = App::new(
        &lab,
        "kept",
        "services: {db: {IDLE, volumes: ['./data:/data']}}",
    );
    let old = |script: &str| script.replace("shoal ", &format!("{path} "));
    lab.wait_for_voters();
    app.sh(&old(&format!(
        "mkdir data; head -c {MEBIBYTES}M /dev/urandom >data/film; cp data/film .; echo 1 >data/row
        shoal compose up -d --copies 2 --copy-every 10s --restore-after 10s"
    )));
    let is_current = "shoal volume ls | grep -c '^kept_.*up to date.*up to date'";
    app.soon(&old(is_current), "1");
    let snapshot = app.sh(&old("shoal snapshot create kept | head -n 1"));
    app.sh(&old("shoal volume move kept_db 1 m2"));
    app.soon(
        &old("shoal compose exec db sh -c 'echo 2 >/data/row' && echo done"),
        "done",
    );
    let in_standby = "cat /var/lib/docker/shoal-standbys/*/kept_db.1/files/*/row";
    app.soon(in_standby, "2");

    let sent = || {
        let count = "cat /sys/class/net/eth0/statistics/tx_bytes";
        app.on(2, count).ok().parse::<u64>().unwrap()
    };
    let before = sent();
    for machine in ["1", "2", "3"] {
        lab.run(&["agent", machine]).ok();
    }
    app.soon("c exec db sh -c 'echo 3 >/data/row' && echo done", "done");
    for machine in [1, 3] {
        app.soon_on(machine, in_standby, "3");
    }
    app.soon("cat data/row", "3");
    assert!(sent() - before < (MEBIBYTES << 20) / 10);
    assert_eq!(
        app.sh(&format!("shoal snapshot get {snapshot} db:/data/row")),
        "1"
    );
    app.sh("shoal volume move kept m1");
    app.soon(
        "touch data/row && cmp film data/film && cat data/row && ls -d data*",
        "3\ndata",
    );
}
