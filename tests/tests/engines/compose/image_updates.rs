//! Apps get newer images from a registry, while clients write.

use std::{fs, process::Command, time::Duration};

use shoal_tests::{Lab, has_programs, within};

use super::App;
use crate::{Turn, registry::Registry};

const FILE: &str = "services:
  db:
    image: REGISTRY/db:1
    user: '999'
    restart: always
    stop_signal: SIGINT
    ports: ['5439:5432']
    volumes: ['./data:/data']
    healthcheck: {test: 'pg_isready -h 127.0.0.1', interval: 1s, start_period: 5m}";
const START: &str = "[ -e /data/PG_VERSION ] || { initdb -NU postgres -D /data && echo host all all all trust >>/data/pg_hba.conf; }; exec postgres -D /data -h 0.0.0.0 -k /tmp";
const DAMAGE: &str = "busybox rm -rf /data/base; exit 1";
/// Has PostgreSQL of this computer, on top of the lab's image.
const BASE: &str = r#"bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1); lib=${bin%bin}lib
programs="$bin/postgres $bin/initdb $bin/pg_isready $lib/plpgsql.so $lib/dict_snowball.so"
tar -chf "$0" $programs $(ldd $programs | grep -o '[[:space:]]/[^ ]*' | sort -u) /usr/share/postgresql/[0-9]* /usr/share/zoneinfo/UTC 2>/dev/null"#;

/// Pushes a version that no engine keeps.
fn publish(app: &App<'_>, version: u32, script: &str) {
    let image = format!("{}/db:1", app.lab.registry());
    let recipe =
        format!("FROM postgres:base\nENV VERSION={version}\nCMD [\"sh\", \"-c\", {script:?}]");
    let file = app.lab.file("db.recipe", &recipe);
    app.sh(&format!(
        "docker build -qt {image} - <{file:?}; docker push -q {image}; docker rmi {image}"
    ));
}

fn make_base(app: &App<'_>) {
    let archive = app.lab.file("postgres.tar", "");
    assert!(
        Command::new("sh")
            .args(["-c", BASE])
            .arg(&archive)
            .status()
            .unwrap()
            .success()
    );
    let recipe = "FROM shoal-lab:1\nADD postgres.tar /\n\
        RUN busybox ln -s /usr/lib/postgresql/*/bin/* /bin; busybox chmod 1777 /tmp; echo postgres:x:999:999::/:/bin/sh >>/etc/passwd";
    let recipe = app.lab.file("base.recipe", recipe);
    app.sh(&format!("mkdir base; cp {archive:?} base; cp {recipe:?} base/Dockerfile; docker build -qt postgres:base base; rm -r base"));
}

fn sql(lab: &Lab) -> String {
    format!(
        "PGCONNECT_TIMEOUT=2 psql -qtAU postgres -h {} -p 5439 -c",
        lab.address(2)
    )
}

#[test]
fn a_good_update_arrives_by_itself_and_a_harmful_one_is_undone_with_all_rows() {
    if !has_programs(&["docker-registry", "psql"]) {
        return;
    }
    let Some(turn) = Turn::take() else { return };
    let (lab, folder) = (turn.lab(), tempfile::tempdir().unwrap());
    let (registry, sql) = (Registry::start(lab, folder.path()), sql(lab));
    let app = App::new(lab, "fresher", &FILE.replace("REGISTRY", &lab.registry()));
    make_base(&app);
    publish(&app, 1, START);
    app.sh("install -d -o 999 -m 700 data; c up -d --copies 2");
    app.soon(
        &format!("{sql} 'create table if not exists rows (id int)' && echo made"),
        "made",
    );
    app.soon("shoal status | grep -c '^fresher .*2 of 2 copies'", "1");
    assert_eq!(
        app.sh("shoal app update fresher"),
        "fresher has the newest images"
    );
    let ledger = format!(
        "for id in $(seq 9000); do [ ! -e end ] || break; {sql} \"insert into rows values ($id)\" && echo $id || true; sleep 0.1; done"
    );
    app.sh(&format!(
        "({ledger}) >acknowledged 2>/dev/null </dev/null &"
    ));
    let (version, idle) = (
        "c exec -T db sh -c 'echo $VERSION'",
        "shoal status | grep -c 'fresher is being updated'",
    );

    publish(&app, 2, START);
    let asked = || {
        fs::read_to_string(folder.path().join("requests"))
            .unwrap()
            .matches("\"GET /v2/db/manifests")
            .count()
    };
    // A new version is read once, for its label.
    app.sh("shoal app update");
    let pulls = asked();
    assert!(app.sh("shoal app update | grep ^fresher").contains("/db:1"));
    app.soon(
        "shoal status | grep -c '^There are newer images for fresher'",
        "1",
    );
    assert!(
        pulls > 0 && asked() == pulls,
        "the question counts as a pull"
    );
    app.sh("shoal app update fresher --auto 00:00-24:00");
    app.soon(version, "2");
    app.soon(idle, "0");

    publish(&app, 3, DAMAGE);
    app.sh("shoal app update");
    app.soon(
        "shoal status | grep -c 'gone back to its former images and data'",
        "1",
    );
    assert_eq!(app.sh(version), "2");
    let count = app.sh("wc -l <acknowledged");
    within(Duration::from_secs(60), "further writes", || {
        (app.sh("wc -l <acknowledged") != count)
            .then_some(())
            .ok_or(String::new())
    });
    let lost = format!(
        "touch end; cp acknowledged checked; {sql} 'select id from rows' >rows; grep -cvxFf rows checked || true"
    );
    assert_eq!(app.sh(&lost), "0", "of {count} rows");
    assert!(
        app.sh("shoal app update | grep ^fresher")
            .contains("has failed before")
    );

    // Without `restart`, the failed task has ended for good. A second attempt must start another.
    app.sh("sed -i /restart:/d compose.yaml; c up -d");
    for _ in 0..2 {
        app.on(1, "shoal app update fresher").refused(&[
            "does not stay up",
            "exit code 1",
            "has gone back",
        ]);
    }

    // An update that its owner undoes is no success.
    publish(&app, 4, START);
    app.sh("shoal app update -d fresher");
    app.soon("shoal status | grep -c 'Watching the new version'", "1");
    let undo = "shoal app watch fresher >said 2>&1 & until [ -s said ]; do sleep 0.2; done; \
        c undo -y >/dev/null; wait $! || tail -n 1 said";
    assert_eq!(
        app.sh(undo),
        "fresher is not updated, because somebody has brought its former images back"
    );

    publish(&app, 5, START);
    app.sh("shoal app update");
    drop(registry);
    app.on(1, "shoal app update fresher")
        .refused(&["runs as before, because an image can't be fetched"]);
    assert_eq!(app.sh(version), "2");
    app.sh("shoal app update --auto off; c down -v");
}

#[test]
fn an_update_without_copies_respects_its_owner_and_keeps_what_a_worker_has_fetched() {
    if !has_programs(&["docker-registry"]) {
        return;
    }
    let Some(turn) = Turn::take() else { return };
    let (lab, folder) = (turn.lab(), tempfile::tempdir().unwrap());
    let (_registry, host) = (Registry::start(lab, folder.path()), lab.registry());
    let keys = format!("image: '{host}/worker', stop_signal: SIGKILL");
    let file = format!(
        "{{services: {{work: {{{keys}, volumes: ['data:/data']}}, admin: {{{keys}}}}}, volumes: {{data: {{}}}}}}"
    );
    let app = App::new(lab, "owned", &file);
    let release = |version: u32, end: &str| {
        let script = format!("echo {version} >>/data/log; {end}");
        let recipe = format!(
            "FROM shoal-lab:1\nLABEL org.opencontainers.image.version=v{version}\nCMD [\"sh\", \"-c\", {script:?}]"
        );
        let file = lab.file("worker.recipe", &recipe);
        app.sh(&format!("docker build -qt {host}/worker - <{file:?}; docker push -q {host}/worker; docker rmi {host}/worker"));
    };
    let (log, running) = (
        "cat $(docker volume inspect -f '{{.Mountpoint}}' owned_data)/log | xargs",
        "c ps --services --status running",
    );
    release(1, "sleep 999");
    app.sh("c up -d; docker stop owned-admin-1");
    app.soon(running, "work");

    release(2, "sleep 999");
    assert!(
        app.sh("shoal app update owned --plan")
            .ends_with("(v1 to v2)")
    );
    app.sh("shoal app update -d owned");
    app.soon(log, "1 2");
    app.soon("shoal app history owned | grep -c '(v1)'", "1");
    assert_eq!(app.sh(running), "work");
    app.sh("c undo");
    app.soon(log, "1 1");
    app.soon("shoal status | grep -c 'owned is being updated'", "0");
    assert!(
        app.sh("shoal app update | grep ^owned")
            .contains("(v1 to v2; was undone)")
    );
    let said = app.sh("shoal app update --all 2>&1");
    assert!(
        said.contains("was undone") && said.ends_with("No other newer image was found"),
        "{said}"
    );

    release(3, "exit 1");
    app.on(1, "shoal app update owned")
        .refused(&["(v1 to v3)", "without a lost write"]);
    app.soon(log, "1 1 1");
    assert_eq!(app.sh(running), "work");

    release(
        4,
        &format!("busybox wget -qO /dev/null http://{host}/v2/; exit 1"),
    );
    app.on(1, "shoal app update owned")
        .refused(&["may have served clients"]);
    assert_eq!(app.sh(log), "1 1 1 4");
    app.sh("c down -v");
}
