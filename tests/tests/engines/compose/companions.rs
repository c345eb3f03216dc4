//! Other programs stop, start, replace and clone the containers of an app, as backup tools and updaters do.

use super::App;
use crate::Turn;

/// `s` is `docker` with Shoal's socket. `clone NAME` creates a container with the settings that `db` had at first.
const FUNCTIONS: &str = r#"s() { docker -H unix:///run/shoal/shoal.sock "$@"; }
clone() { docker create --name $1 --label-file labels --stop-signal KILL -v kept_data:/data shoal-lab:1; }"#;

#[test]
fn a_container_outlasts_its_tasks_and_has_no_twin_whoever_touches_it() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "kept",
        "services:
  db: {IDLE, volumes: ['data:/data', './conf:/conf:ro'], deploy: {restart_policy: {delay: 100ms}}}
volumes: {data: }",
    );
    let sh = |script: &str| app.sh(&format!("{FUNCTIONS}; {script}"));
    sh("echo conf >conf; c up -d; c exec -T db sh -c 'echo own >/file'");
    let id = sh("c ps -q");
    for step in [
        "c restart",
        "docker stop kept-db-1; sleep 2; [ -z \"$(docker ps -qf name=kept)\" ]; s start kept-db-1",
        "s stop $id; [ -z \"$(c ps -q)\" ]; docker start $id",
        "c stop; s start $id",
        "s kill $id; c stop; c start",
    ] {
        sh(&format!("id={id}; {step}"));
        app.soon(
            "c ps -q; c exec -T db cat /etc/hostname /file /conf",
            &format!("{id}\nkept-db-1\nown\nconf"),
        );
    }

    sh(
        r#"docker inspect -f '{{range $k, $v := .Config.Labels}}{{printf "%s=%s\n" $k $v}}{{end}}' kept-db-1 >labels"#,
    );
    sh("clone twin; s start twin 2>&1 | grep 'another container'; docker start twin");
    app.soon(
        "docker ps -qf name=twin; shoal status | grep -c 'docker rm twin'",
        "1",
    );
    let new = sh("docker rm -f kept-db-1 >&2; clone kept-db-1; docker start kept-db-1 >&2");
    app.soon(
        "c ps -q; docker ps -qf volume=kept_data | wc -l",
        &format!("{new}\n1"),
    );
    assert_ne!(sh("c up -d --force-recreate >&2; c ps -q"), new);
    sh("c down -v");
    app.soon("docker ps -aqf label=com.docker.compose.project=kept", "");
}

/// With another range, the proxy would stand in for the tunnel, and closed ports would look open.
#[test]
fn a_network_gets_the_range_that_a_removed_one_has_had_a_moment_ago() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "again",
        "services: {a: {IDLE, deploy: {placement: {constraints: [node.hostname==m2]}}}}
networks: {default: {ipam: {config: [{subnet: 10.79.0.0/16}]}}}",
    );
    let address =
        app.sh("{ c up -d; c down; c up -d; } >&2; c exec -T a busybox hostname -i; c down >&2");
    assert!(address.starts_with("10.79."), "{address}");
}
