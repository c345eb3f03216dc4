//! A cluster in which machines 1 and 2 have the newest engine, image store, client and restic, and machine 3 the oldest.

use shoal_tests::Lab;

use super::App;

/// `d` is the docker client with Shoal's socket. `build N` makes version N of the image `shop`.
const TOOLS: &str = r#"d() { DOCKER_HOST=unix:///run/shoal/shoal.sock docker "$@"; }
build() { echo $1 >v; shift; printf 'FROM shoal-lab:1\nCOPY v /v\nSTOPSIGNAL KILL\n' >Dockerfile; docker build -q -t shop "$@" .; }
"#;

#[track_caller]
fn sh(app: &App<'_>, machine: usize, script: &str) -> String {
    app.on(machine, &format!("{TOOLS}{script}")).ok().to_owned()
}

fn runs(app: &App<'_>, machine: usize, version: &str) {
    app.soon_on(
        machine,
        "docker exec $(docker ps -qf name=shop) cat /v",
        version,
    );
}

#[test]
fn the_newest_and_the_oldest_docker_work_together() {
    let Some(lab) = Lab::up_with(3, "LAB_NEWEST", "1 2") else {
        return;
    };
    let app = App::new(&lab, "new", "services: {db: {IDLE, command: httpd -f -h /data, volumes: ['data:/data'], ports: ['8080:80']}, web: {IDLE, deploy: {mode: global}}}
volumes: {data: {}}");
    let has_store =
        |machine| sh(&app, machine, "docker info").contains("io.containerd.snapshotter");
    assert_eq!([1, 2, 3].map(has_store), [true, true, false]);
    a_build_outlives_the_next_one(&app);
    layers_with_zstd_reach_both_stores(&app);
    each_architecture_keeps_its_own_build(&app);
    a_wrong_command_fails_its_task(&app);
    for machine in [2, 3] {
        a_task_has_a_limited_log_and_can_be_restarted(&app, machine);
    }
    an_app_is_reached_copied_and_backed_up(&app);
}

fn a_build_outlives_the_next_one(app: &App<'_>) {
    sh(
        app,
        1,
        "build 1; shoal service create --name shop --mode global --constraint node.hostname==m1 \
        --update-monitor 1s --update-parallelism 0 --restart-delay 1s shop; docker images --format '{{.Tag}}' shop >tags",
    );
    sh(app, 1, "build 2; docker rm -f $(docker ps -aqf name=shop)");
    runs(app, 1, "1");
    sh(app, 1, "d service update -q --image shop shop");
    runs(app, 1, "2");
    sh(app, 1, "d service rollback -q shop");
    runs(app, 1, "1");
    sh(app, 1, "d service update -q --image shop shop");
    runs(app, 1, "2");
    sh(
        app,
        1,
        "docker tag shop:$(grep latest- tags) shop; shoal service update -q --image shop shop",
    );
    runs(app, 1, "1");
}

fn layers_with_zstd_reach_both_stores(app: &App<'_>) {
    sh(app, 1, "build 3 --output type=image,compression=zstd,force-compression=true,oci-mediatypes=true
        docker save shop | grep -ac tar+zstd; shoal service update -q --constraint-rm node.hostname==m1 --image shop shop");
    for machine in 1..=3 {
        runs(app, machine, "3");
    }
    sh(
        app,
        3,
        "DOCKER_BUILDKIT=0 build 4; shoal service update -q --image shop shop",
    );
    runs(app, 2, "4");
    app.sh("shoal service rm shop");
}

fn each_architecture_keeps_its_own_build(app: &App<'_>) {
    let image_of = |name: &str| {
        sh(
            app,
            1,
            &format!(
                "shoal service create -d --replicas 0 --name {name} each >&2
        shoal service inspect --format '{{{{.Spec.TaskTemplate.ContainerSpec.Image}}}}' {name}"
            ),
        )
    };
    let build = "echo 1 >v; printf 'FROM scratch\\nCOPY v /v\\n' >Dockerfile; docker build -q -t each . --platform";
    sh(app, 1, &format!("{build} linux/amd64"));
    assert!(image_of("one").contains('@'));
    sh(app, 2, &format!("{build} linux/arm64"));
    assert!(!image_of("two").contains('@'));
}

fn a_wrong_command_fails_its_task(app: &App<'_>) {
    let id = sh(
        app,
        1,
        "d service create -d --no-resolve-image --restart-condition none --constraint node.hostname==m1 shoal-lab:1 /nope",
    );
    app.soon(
        &format!("shoal service ps --no-trunc {id} | grep -c 'service-.*Failed.*/nope'"),
        "1",
    );
}

fn a_task_has_a_limited_log_and_can_be_restarted(app: &App<'_>, machine: usize) {
    let name = format!("on{machine}");
    sh(
        app,
        machine,
        &format!(
            "echo hello | d config create {name} -; shoal service create --name {name} --config {name} \
        --no-resolve-image --stop-signal KILL --constraint node.hostname==m{machine} shoal-lab:1"
        ),
    );
    let id = sh(app, machine, &format!("docker ps -qf name={name}"));
    assert!(
        sh(
            app,
            machine,
            &format!("docker inspect -f '{{{{.HostConfig.LogConfig}}}}' {id}")
        )
        .contains("max-size:10m")
    );
    for client in ["d", "docker"] {
        assert_eq!(
            sh(
                app,
                machine,
                &format!("{client} restart {id} >&2; docker exec {id} cat /{name}")
            ),
            "hello"
        );
    }
    app.soon(
        &format!("shoal service ps --format '{{{{.DesiredState}}}}' {name}"),
        "Running",
    );
    assert_eq!(sh(app, machine, &format!("docker ps -aqf name={name}")), id);
}

fn an_app_is_reached_copied_and_backed_up(app: &App<'_>) {
    app.sh("c up -d --copies 2");
    app.soon(
        "c exec db sh -c 'echo first >/data/f; cat /data/f'",
        "first",
    );
    for machine in 1..=3 {
        let both_ways = "timeout 5 docker exec $(docker ps -qf name=new_web) wget -qO- db/f; timeout 5 busybox wget -qO- 127.0.0.1:8080/f";
        app.soon_on(machine, both_ways, "first\nfirst");
    }
    app.soon("shoal volume ls --format '{{.Copies}}' | grep -c ,", "1");
    let set = "export RESTIC_PASSWORD=p RESTIC_REPOSITORY=repo";
    let backup = app.sh(&format!("{set}; shoal backup create"));
    app.soon(
        "c exec db sh -c 'echo later >/data/f; cat /data/f'",
        "later",
    );
    app.sh(&format!(
        "{set}; shoal backup verify; shoal backup restore --force {backup}"
    ));
    app.soon("c exec db cat /data/f", "first");
    let said = app.on(
        1,
        &format!(
            "{set}; RESTIC_REPOSITORY=rest:http://127.0.0.1:9/ timeout 100 shoal backup create"
        ),
    );
    assert!(said.err.contains("connection refused"), "{said:?}");
}
