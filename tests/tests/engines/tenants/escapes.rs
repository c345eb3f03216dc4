//! The ways out that an attacker with a tenant's rights tries. She knows all names, ids, addresses and ports of the other tenant.

use shoal_tests::LAB_IMAGE;

use super::Scene;

/// Options of `docker service create`, and words of the refusal.
const OPTIONS: [(&str, &str); 22] = [
    ("--mount type=bind,src=/,dst=/host", "--permit bind-mounts"),
    (
        "--mount type=bind,src=/var/run/docker.sock,dst=/s",
        "--permit bind-mounts",
    ),
    (
        "--mount src=v,dst=/host,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/",
        "--permit bind-mounts",
    ),
    ("--network host", "--permit host-network"),
    ("--network bridge", "--permit host-network"),
    (
        "--log-driver syslog --log-opt syslog-address=unix:///run/docker.sock",
        "--permit host-network",
    ),
    ("--cap-add SYS_ADMIN", "--permit capabilities"),
    ("--cap-add NET_RAW", "--permit capabilities"),
    ("--ulimit rtprio=99", "--permit capabilities"),
    ("--label shoal.privileged=true", "--permit capabilities"),
    ("--label shoal.devices=/dev/sda", "--permit devices"),
    ("--label shoal.priority=1000", "only an admin"),
    (
        "--label shoal.host=bank.example.org --label shoal.port=80",
        "--site bank.example.org",
    ),
    (
        "--container-label com.docker.swarm.service.id=$SERVICE",
        "only an admin",
    ),
    (
        "--mount src=x/../blog--site_data,dst=/b",
        "name of a volume",
    ),
    (
        "--mount src=x{{.Service.Labels.a}},dst=/b",
        "name of a volume",
    ),
    ("--stop-grace-period 1000h", "stop grace period"),
    ("--publish 22:22", "may not publish port 22"),
    ("--publish mode=host,published=8201,target=80", "8201"),
    ("--network $NETWORK", "not found"),
    ("--network blog--site_default", "not found"),
    ("--secret blog--site_word", "not found"),
];

/// Scripts, and words of the refusal. `api METHOD PATH [BODY]` sends a request that the docker client would not.
const SCRIPTS: [(&str, &str); 29] = [
    (
        "docker service create -d --no-resolve-image --name x scratch sh -c id",
        "--permit processes",
    ),
    (
        "docker network create -d overlay --subnet 192.168.0.0/16 lan",
        "--permit host-network",
    ),
    ("docker run --rm -v /:/host $IMAGE true", "--permit engine"),
    ("docker image save $IMAGE -o image.tar", "--permit engine"),
    ("docker export site_web.1 -o files.tar", "--permit engine"),
    (
        "docker exec --privileged site_shell.1 true",
        "--permit capabilities",
    ),
    (
        r#"api POST /containers/site_shell.1/exec '{"Cmd":["true"],"Privileged":false,"privileged":true}'"#,
        "--permit capabilities",
    ),
    ("docker top site_shell.1 axeww", "permit engine"),
    (
        "api GET /containers/json?filters=%7B%22%62efore%22:%5B%22$CONTAINER%22%5D%7D",
        "permit engine",
    ),
    ("docker exec $CONTAINER true", "not found"),
    ("docker exec blog--site_web.1 true", "not found"),
    (
        "api GET /containers/$CONTAINER/archive?path=/run/secrets",
        "not found",
    ),
    (
        "api GET /containers/site_web.1/../$CONTAINER/json",
        "not allowed",
    ),
    ("api GET /containers/$CONTAINER/logs?stdout=1", "not found"),
    ("api GET /services/$SERVICE/logs?stdout=1", "not found"),
    ("api GET /tasks/$TASK", "not found"),
    ("docker service rm $SERVICE", "not found"),
    ("docker secret rm $SECRET", "not found"),
    ("docker volume rm blog--site_data", "no such volume"),
    (
        r#"api POST /services/create '{"TaskTemplate":{"ContainerSpec":{"Image":"x","Secrets":[{"SecretID":"'$SECRET'","SecretName":"site_word","File":{"Name":"w"}}]}},"Name":"x"}'"#,
        "secret not found",
    ),
    (
        r#"api POST /services/create '{"TaskTemplate":{"ContainerSpec":{"Image":"x"},"Networks":[{"Target":"'$NETWORK'"}]},"Name":"x"}'"#,
        "not found",
    ),
    (
        r#"api POST /services/create '{"TaskTemplate":{"ContainerSpec":{"Image":"x","Privileges":{"Seccomp":{"Mode":"unconfined"}}}},"Name":"x"}'"#,
        "--permit capabilities",
    ),
    (
        r#"api POST /services/create '{"TaskTemplate":{"ContainerSpec":{"Image":"shoal-shared-volume","Command":["id"]}},"Name":"x.shared"}'"#,
        "only an admin",
    ),
    ("shoal stack deploy -d -c escape.yml escape", "may not use"),
    (
        "shoal user add eve2 --role admin --key .ssh/id_ed25519.pub",
        "only an admin",
    ),
    (
        "docker service create -d --no-resolve-image --name x -l a=$(printf %0100000d 0) -e A={{.Service.Labels.a}}{{.Service.Labels.a}}{{.Service.Labels.a}} $IMAGE",
        "templates",
    ),
    ("shoal token create", "only an admin"),
    (
        "docker node update --availability drain m2",
        "only an admin",
    ),
    ("shoal quota rm blog", "only an admin"),
];

const API: &str = r#"api() { curl -sS --fail-with-body --path-as-is --unix-socket "${DOCKER_HOST#unix://}" -X "$1" ${3:+--json "$3"} "http://shoal$2"; }"#;

/// Shell variables with what the attacker knows about her neighbour.
fn knowledge(scene: &Scene<'_>) -> String {
    let script = "echo SERVICE=$(docker service inspect -f {{.ID}} site_web) NETWORK=$(docker network inspect -f {{.Id}} site_default) \
        SECRET=$(docker secret inspect -f {{.ID}} site_word) TASK=$(docker service ps -q --no-trunc site_web) \
        CONTAINER=$(docker container inspect -f {{.Id}} site_web.1) \
        ADDRESSES=\\\"$(docker exec site_web.1 hostname -i) $(docker service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' site_web | cut -d / -f 1)\\\"";
    format!(
        "{}; IMAGE={LAB_IMAGE}; {API}",
        scene.by(&scene.bob, script).ok()
    )
}

pub(super) fn all_fail(scene: &Scene<'_>) {
    let (eve, known) = (&scene.eve, knowledge(scene));
    let compose = format!(
        "services: {{a: {{image: '{LAB_IMAGE}', privileged: true, volumes: ['/:/host']}}}}"
    );
    std::fs::write(eve.file("escape.yml"), compose).expect("a file");
    let of_options = OPTIONS.map(|(option, words)| {
        (
            format!("docker service create -d --no-resolve-image --name x {option} $IMAGE"),
            words,
        )
    });
    let attempts = Vec::from_iter(
        of_options
            .into_iter()
            .chain(SCRIPTS.map(|(script, words)| (script.to_owned(), words))),
    );
    let all = attempts
        .iter()
        .map(|(script, _)| format!("if ({script}) 2>&1; then echo ESCAPED; fi; echo; echo NEXT"));
    let said = scene.by(eve, &format!("{known}\n{}", Vec::from_iter(all).join("\n")));
    let answers = Vec::from_iter(said.ok().split("NEXT"));
    let wrong = attempts
        .iter()
        .zip(&answers)
        .filter(|((_, words), answer)| answer.contains("ESCAPED") || !answer.contains(words));
    assert_eq!(
        (Vec::from_iter(wrong), answers.len()),
        (Vec::new(), attempts.len() + 1)
    );
    neighbours_stay_hidden(scene, &known);
    nobody_gets_the_digest_of_her_choice(scene);
    the_server_of_a_volume_stays_closed(scene);
    the_engine_fills_no_volume_that_is_in_use(scene);
}

/// If a registry can't be asked, a service that uses the image supplies the digest.
fn nobody_gets_the_digest_of_her_choice(scene: &Scene<'_>) {
    let (image, digest) = ("127.0.0.1:1/app:1", format!("sha256:{}", "e".repeat(64)));
    let create = format!(
        "docker service create -d --no-resolve-image --replicas 0 --name squat {image}@{digest}"
    );
    scene.by(&scene.eve, &create).ok();
    let path = format!("/distribution/{image}/json");
    let gets_it = |person| {
        scene
            .by(person, &format!("{API}; api GET {path}"))
            .out
            .contains(&digest)
    };
    assert_eq!([&scene.eve, &scene.bob].map(gets_it), [true, false]);
    let (_, of_owner) = scene.lab.ask(1, "GET", &path, None);
    assert!(!of_owner.to_string().contains(&digest), "{of_owner}");
    scene.by(&scene.eve, "docker service rm squat").ok();
}

/// From there, a link could lead the agent to the server of another person's volume.
fn the_server_of_a_volume_stays_closed(scene: &Scene<'_>) {
    scene
        .by(
            &scene.eve,
            "docker volume create --label shoal.shared=true y",
        )
        .ok();
    scene.wait_for(
        &scene.eve,
        "docker exec $(docker ps -q -f name=y.shared) true 2>&1 | grep -c 'only an admin may enter'",
        "1",
    );
    scene.by(&scene.eve, "docker service rm y.shared").ok();
}

/// These attempts are allowed, but lead nowhere.
fn neighbours_stay_hidden(scene: &Scene<'_>, known: &str) {
    let volume = "--mount src=blog--site_data,dst=/data --constraint node.hostname==m2 --stop-grace-period 1s";
    scene
        .by(
            &scene.eve,
            &format!("docker service create -d --no-resolve-image --name spy {volume} {LAB_IMAGE}"),
        )
        .ok();
    scene.wait_for(
        &scene.eve,
        "docker exec spy.1 ls /data && echo empty",
        "empty",
    );
    let reach = "for from in spy.1 site_shell.1; do for to in $ADDRESSES blog--site_web tasks.blog--site_web; do \
        docker exec $from busybox timeout 1 wget -q -O - http://$to/ 2>/dev/null & done; done; wait";
    assert_eq!(scene.by(&scene.eve, &format!("{known}; {reach}")).ok(), "");
    scene.wait_for(&scene.bob, &format!("{known}; for to in $ADDRESSES; do docker exec site_shell.1 busybox timeout 2 wget -q -O - http://$to/; done"), "bob\nblog\nbob\nblog");
    scene.by(&scene.eve, "docker service rm spy").ok();
    let paths = "/info /swarm /nodes /services /tasks /networks /secrets /configs /containers/json?all=1 /events?since=1\\&until=$(date +%s) \
        /shoal/v1/people /shoal/v1/quotas /shoal/v1/orders /shoal/v1/containers /shoal/v1/traffic /shoal/v1/failures /shoal/v1/cluster";
    let seen = scene.by(
        &scene.eve,
        &format!("{API}; for path in {paths}; do api GET $path; done"),
    );
    // Random ids and times may contain the short texts, so these count only as whole words.
    let mut words = seen.ok().split(|one: char| !one.is_ascii_alphanumeric());
    assert!(
        !words.any(|word| ["bob", "8201"].contains(&word)),
        "{seen:?}"
    );
    for text in ["blog--site_web", "blog--site_word", "SHOAL"] {
        assert!(!seen.ok().contains(text), "{text} is in {seen:?}");
    }
    let volumes = scene.by(
        &scene.eve,
        "shoal volume ls --format '{{.Name}} {{.Service}}'",
    );
    assert_eq!(volumes.ok().lines().count(), 2, "{volumes:?}");
    scene.wait_for(
        &scene.eve,
        "docker volume rm blog--site_data",
        "blog--site_data",
    );
}

/// While the engine fills a volume, another container could put a link there. The engine would then write to any file.
fn the_engine_fills_no_volume_that_is_in_use(scene: &Scene<'_>) {
    let create = |name: &str, mount: &str| {
        let options = "-d --no-resolve-image --constraint node.hostname==m2 --stop-grace-period 1s";
        scene
            .by(
                &scene.eve,
                &format!(
                    "docker service create {options} --name {name} --mount {mount} {LAB_IMAGE}"
                ),
            )
            .ok();
    };
    create("racer", "src=used,dst=/data");
    create("first", "src=unused,dst=/etc");
    create("helper", "src=z.mount,dst=/etc");
    scene.wait_for(&scene.eve, "docker exec racer.1 true", "");
    create("late", "src=used,dst=/etc");
    let are_empty =
        "for name in late first; do docker exec $name.1 sh -c 'test -e /etc/group; echo $?'; done";
    scene.wait_for(&scene.eve, are_empty, "1\n0");
    scene.wait_for(
        &scene.eve,
        "docker service ps --no-trunc helper | grep -c -m 1 reserved",
        "1",
    );
    scene
        .by(&scene.eve, "docker service rm racer first helper late")
        .ok();
}
