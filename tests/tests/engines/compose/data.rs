//! The data of a project: its folders, its files, and what Docker Compose has left.

use shoal_tests::docker_compose;

use super::App;
use crate::Turn;

#[test]
fn a_folder_moves_with_its_services_and_returns_and_is_never_replaced_by_an_empty_one() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "notes",
        "services:
  writer: {IDLE, volumes: ['./data:/data', 'files:/files']}
  reader: {IDLE, volumes: ['./data/sub:/sub:ro']}
  backup: {IDLE, volumes: ['files:/files:ro']}
volumes: {files: }",
    );
    let nodes = "c ps --format '{{.Node}} {{.Status}}' | uniq -c";
    assert!(
        app.sh("c up -d")
            .contains("If m1 dies, these services wait for it: backup, reader, writer")
    );
    app.sh("echo 1 >data/sub/log");
    app.on(2, "mkdir -p data/sub; echo foreign >data/sub/log")
        .ok();
    app.sh("shoal volume move notes m2");
    app.soon(nodes, "3 m2 Up");
    assert_eq!(
        app.sh("c exec writer sh -c 'echo 2 >>/data/sub/log'; c exec reader cat /sub/log"),
        "1\n2"
    );
    assert_eq!(app.on(2, "cat data/sub/log").ok(), "foreign");
    app.soon("echo $(cat data/sub/log) data*", "1 2 data");
    app.on(1, "touch data/sub/log")
        .refused(&["Read-only file system"]);
    let said = app.on(1, "c down").err;
    assert!(said.contains("shoal compose -p notes leave"), "{said}");
    app.on(1, "c -p renamed up -d")
        .refused(&["/srv/notes/data belongs to another project", "on m2"]);
    app.sh("c up -d; shoal volume move notes_writer 1 m1");
    app.soon(nodes, "3 m1 Up");
    assert_eq!(
        app.sh("cat data/sub/log; find . -name '*.replaced-*'"),
        "1\n2"
    );

    let said = app.on(1, "c down; mv data unmounted; c up -d");
    assert!(
        said.status == 1 && said.err.contains("folder /srv/notes/data is missing on m1"),
        "{said:?}"
    );
    app.sh("[ ! -e data ]; mv unmounted data; c up -d");
    let file = app.sh("c down >&2; cat compose.yaml");
    app.on(
        3,
        &format!("echo \"{file}\" >compose.yaml; c up -d; [ ! -e data ]"),
    )
    .ok();
    assert_eq!(
        app.sh("c exec reader cat /sub/log; c down -v >&2; cat data/sub/log"),
        "1\n2\n1\n2"
    );
}

#[test]
fn small_files_travel_with_their_modes_and_other_files_are_not_left_behind() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(turn.lab(), "travel", "services:
  app: {IDLE, volumes: ['./bin:/opt:ro', './empty:/empty:ro'], secrets: [token], deploy: {placement: {constraints: [node.hostname==m2]}}}
secrets: {token: {environment: TOKEN}}");
    // Debian mounts the place of secrets like this.
    app.on(2, "mount -o remount,bind,noexec /dev/shm").ok();
    app.sh("mkdir bin; printf '#!/bin/sh\\ncat /empty /run/secrets/token\\n' >bin/run; chmod +x bin/run; touch empty; echo TOKEN=t >.env; c up -d");
    app.on(2, "mount -o remount,bind,exec /dev/shm").ok();
    assert_eq!(app.sh("c exec app /opt/run"), "t");
    let id = app.inspect("app")["Id"].clone();
    app.sh("touch bin/run; c up -d");
    assert_eq!(app.inspect("app")["Id"], id);
    assert_eq!(
        app.sh("echo edited >empty; c restart >&2; c exec app /opt/run"),
        "edited\nt"
    );
    app.on(1, "sed -i s/opt:ro/opt/ compose.yaml; c up -d")
        .refused(&["would start on m2, without the files"]);
    app.sh("c down");
}

#[test]
fn an_app_comes_from_docker_compose_and_goes_back_with_all_its_data() {
    let Some((compose, turn)) = docker_compose().zip(Turn::take()) else {
        return;
    };
    let app = App::new(
        turn.lab(),
        "shop",
        "services:
  db:
    image: with-volume
    restart: always
    stop_signal: SIGKILL
    command: sh -c 'for d in named folder unnamed image; do echo -n x >>/$$d/f; done; sleep 600'
    volumes: ['named:/named', './folder:/folder', /unnamed]
    ports: ['18044:80']
    networks: {default: {ipv4_address: 10.79.0.2}}
volumes: {named: }
networks: {default: {ipam: {config: [{subnet: 10.79.0.0/24}]}}}",
    );
    let starts = |command: &str, count: usize| {
        app.soon(
            &format!("{command} exec -T db cat /named/f /folder/f /unnamed/f /image/f"),
            &"x".repeat(4 * count),
        )
    };
    app.sh(&format!(
        "printf 'FROM shoal-lab:1\\nVOLUME /image' | docker build -t with-volume -; {compose} up -d"
    ));
    app.on(1, "c up -d").refused(&["Nothing was changed"]);
    starts(compose, 1);
    assert_eq!(app.sh("echo y | c up -d >&2; docker inspect -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}' shop-db-1.before-shoal"), "exited unless-stopped");
    starts("c", 2);
    app.sh("c up -d --force-recreate");
    starts("c", 3);
    app.sh(&format!("c down; {compose} up -d"));
    starts(compose, 4);
    app.sh("c up -d --yes; c down -v");
    assert_eq!(
        app.sh("docker volume ls -q -f name=shop; docker ps -aq -f name=shop-db"),
        ""
    );
}
