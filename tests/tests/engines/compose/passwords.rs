//! Passwords and data stay away from labels, and from machines that should not have them.

use super::App;
use crate::Turn;

#[test]
fn passwords_are_in_no_label_and_reach_no_excluded_machine() {
    let Some(turn) = Turn::take() else { return };
    let file = "services:
  db:
    {IDLE, environment: [OPEN], secrets: [pw], volumes: ['data:/data'], deploy: {placement: {constraints: [node.hostname!=m3]}}}
secrets: {pw: {environment: PW}}
volumes: {data: {x-shoal: {copies: 1, before: 'true ${OPEN}'}}}";
    let app = App::new(turn.lab(), "hush", file);
    app.sh("printf 'OPEN=hunter1\\nPW=hunter2\\n' >.env; c up -d");
    let m3 = app.sh("shoal node inspect m3 --format {{.ID}}");
    assert!(!app.sh("shoal secret inspect hush_pw").contains(&m3));
    let labels = "docker ps --format {{.Labels}}; docker volume ls --format {{.Labels}}";
    let labels = [1, 2]
        .map(|machine| app.on(machine, labels).ok().to_owned())
        .concat();
    assert!(
        labels.contains("hush_db") && !labels.contains("hunter"),
        "{labels}"
    );

    let stored = app.on(3, "c -p hush checkout . >&2; cat .env");
    assert!(
        stored.ok().contains("hunter1") && !stored.ok().contains("hunter2"),
        "{stored:?}"
    );
    app.on(3, "sed -i s/hunter1/changed/ .env; c up -d").ok();
    app.on(2, "c -p hush --stored up -d --force-recreate").ok();
    assert_eq!(
        app.sh("c exec -T db sh -c 'echo $OPEN; cat /run/secrets/pw'"),
        "changed\nhunter2"
    );
    app.sh("c down -v --forget");
}

#[test]
fn a_demoted_machine_deletes_the_standby_of_a_healthy_app() {
    let Some(turn) = Turn::take() else { return };
    let file = "services: {db: {IDLE, volumes: ['data:/data']}}\nvolumes: {data: }";
    let app = App::new(turn.lab(), "spare", file);
    let standbys = "ls -d /var/lib/docker/shoal-standbys/*/spare_db.1/files | wc -l";
    app.sh("c up -d --copies 2");
    app.soon("shoal volume ls | grep -c '^spare_data.*m3 ('", "1");
    app.soon_on(3, standbys, "1");
    app.sh("shoal node demote m3");
    app.soon_on(3, standbys, "0");
    app.soon(
        "shoal volume ls | grep '^spare_data' | grep -vc 'm3 ('",
        "1",
    );
    app.sh("shoal node promote m3; c down -v --forget");
}
