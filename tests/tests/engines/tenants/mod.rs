//! Two tenants and an admin use three machines with the unmodified docker client. One tenant attacks.

mod escapes;
mod remote;

use std::time::Duration;

use shoal_tests::{LAB_IMAGE, Lab, Person, has_programs, within};

use super::{ALL, Turn};

const SOON: Duration = Duration::from_secs(60);

/// A stack with one of each kind of object. Both tenants deploy it under the same name.
fn stack(port: u16) -> String {
    format!(
        r#"
services:
  web:
    image: {LAB_IMAGE}
    command: ["sh", "-c", "cat /run/secrets/word /motto > /www/index.html; echo serving; httpd -f -p 80 -h /www"]
    stop_grace_period: 1s
    ports: ["{port}:80"]
    secrets: [word]
    configs: [motto]
    volumes: ["data:/data"]
    deploy: {{placement: {{constraints: ["node.hostname==m2"]}}}}
  shell:
    image: {LAB_IMAGE}
    stop_grace_period: 1s
    deploy: {{placement: {{constraints: ["node.hostname==m3"]}}}}
secrets: {{word: {{file: word.txt}}}}
configs: {{motto: {{file: motto.txt}}}}
volumes: {{data: {{}}}}
"#
    )
}

struct Scene<'a> {
    lab: &'a Lab,
    admin: Person,
    bob: Person,
    eve: Person,
}

impl Scene<'_> {
    /// Runs a script as a person who is connected to the first machine.
    fn by(&self, person: &Person, script: &str) -> shoal_tests::Said {
        person.at(&self.lab.address(1), script)
    }

    /// Runs `shoal` with the socket of a machine.
    fn on(&self, machine: usize, script: &str) -> shoal_tests::Said {
        self.lab
            .run(&["run", &machine.to_string(), "sh", "-ec", script])
    }

    #[track_caller]
    fn wait_for(&self, person: &Person, script: &str, wanted: &str) {
        within(SOON, script, || match self.by(person, script) {
            said if said.status == 0 && said.out.trim() == wanted => Ok(()),
            said => Err(format!("{said:?}")),
        });
    }
}

fn both_deploy_the_same_names(scene: &Scene<'_>) {
    for (person, namespace, port) in [(&scene.bob, "blog", 8201), (&scene.eve, "shop", 8202)] {
        let (name, key) = (person.name, person.key());
        scene.by(&scene.admin, &format!("shoal user add {name} --key {key} --role deployer --namespace {namespace} --ports {port}")).ok();
        std::fs::write(person.file("stack.yml"), stack(port)).expect("a file");
        let deploy = format!(
            "echo {name} > word.txt; echo {namespace} > motto.txt; docker stack deploy -d --resolve-image never -c stack.yml site"
        );
        scene.by(person, &deploy).ok();
    }
    for (person, page) in [(&scene.bob, "bob\nblog"), (&scene.eve, "eve\nshop")] {
        for name in ["web", "site_web", "tasks.site_web"] {
            scene.wait_for(
                person,
                &format!("docker exec site_shell.1 busybox timeout 2 wget -q -O - http://{name}/"),
                page,
            );
        }
        let lists = "for kind in service stack secret config volume network; do docker $kind ls --format {{.Name}}; done";
        scene.wait_for(
            person,
            lists,
            "site_shell\nsite_web\nsite\nsite_word\nsite_motto\nsite_data\ningress\nsite_default",
        );
    }
}

fn a_tenant_works_as_usual(scene: &Scene<'_>) {
    let bob = &scene.bob;
    let tasks = "docker stack ps -q site | sort";
    let before = scene.by(bob, tasks).ok().to_owned();
    scene.by(bob, "docker stack deploy -d --resolve-image never -c stack.yml site; docker service update -d --label-add a=b site_web").ok();
    let work = "docker service logs --raw site_web; docker logs site_web.1; echo hello > note; docker cp -q note site_web.1:/data/note; \
        docker exec -i site_web.1 cat /data/note - < word.txt; docker ps --format {{.Names}} | cut -d . -f 1 | sort; \
        shoal why site_web | grep -c -e blog-- || true; shoal volume ls -q";
    assert_eq!(
        scene.by(bob, work).ok(),
        "serving\nserving\nhello\nbob\nsite_shell\nsite_web\n0\nsite_data"
    );
    assert_eq!(
        scene.by(bob, tasks).ok(),
        before,
        "the same spec replaces no task"
    );
    let events = scene.by(bob, "docker events --since 1h --until 0s --filter event=create --format '{{.Type}} {{.Actor.Attributes.name}}' | sort");
    assert_eq!(
        events.ok(),
        "config site_motto\nnetwork site_default\nsecret site_word\nservice site_shell\nservice site_web"
    );
    let orders = "shoal events --orders --format '{{.Person}} {{.Node}} {{.Action}} {{.Name}}' | grep site_web";
    assert!(
        scene
            .by(bob, orders)
            .ok()
            .starts_with("bob m1 create site_web\nbob m1 update site_web")
    );
    assert!(
        scene
            .by(&scene.admin, orders)
            .ok()
            .contains("eve m1 create shop--site_web")
    );
}

fn a_quota_holds_tasks_back(scene: &Scene<'_>) {
    let typo = scene.by(
        &scene.admin,
        "shoal quota set blgo --replicas 3; shoal quota rm blgo",
    );
    assert!(typo.err.contains("nobody has a grant"), "{typo:?}");
    scene
        .by(&scene.admin, "shoal quota set blog --replicas 3")
        .ok();
    scene.by(&scene.bob, &format!("docker service create -d --no-resolve-image --name more --replicas 2 --stop-grace-period 1s {LAB_IMAGE}")).ok();
    let states = "docker service ps more --no-trunc --format '{{.Name}} {{.Error}}'; docker service ls -f name=more --format {{.Replicas}}";
    scene.wait_for(
        &scene.bob,
        states,
        "more.1 \nmore.2 \"beyond the namespace's quota of 3 replicas\"\n1/2",
    );
    let smaller = scene.by(
        &scene.admin,
        "shoal quota set blog --replicas 2; shoal quota set blog --replicas 3",
    );
    assert!(
        smaller.err.contains("of service blog--more to 0"),
        "{smaller:?}"
    );
    // An admin's version of a service stays in the tenant's hands.
    scene
        .by(
            &scene.admin,
            "docker service update -d --cap-drop RESET blog--more",
        )
        .ok();
    scene
        .by(&scene.bob, "docker service update -d --label-add a=b more")
        .ok();
}

fn a_locked_cluster_serves_only_people(scene: &Scene<'_>) {
    scene
        .on(1, "shoal cluster lock")
        .refused(&["lock everybody out"]);
    scene.by(&scene.admin, "shoal cluster lock").ok();
    within(SOON, "the lock on the container's machine", || match scene
        .on(1, "docker exec blog--site_web.1 true")
    {
        said if said.err.contains("shoal connect") => Ok(()),
        said => Err(format!("{said:?}")),
    });
    scene
        .on(1, "docker cp blog--site_web.1:/run/secrets/word -")
        .refused(&["locked"]);
    scene
        .on(1, "shoal service scale -d blog--site_web=0")
        .refused(&["locked", "shoal connect"]);
    let work = "docker exec site_web.1 cat /run/secrets/word; docker cp site_web.1:/data/note - | tar -xO; docker service rm more";
    assert_eq!(scene.by(&scene.bob, work).ok(), "bob\nhello\nmore");
    scene
        .by(&scene.admin, "shoal user rm ada")
        .refused(&["no admin"]);
}

fn a_grant_changes_in_place(scene: &Scene<'_>) {
    let (admin, bob) = (&scene.admin, &scene.bob);
    let publish = "shoal service update -d --publish-add 8301:80 --label-add shoal.host=bob --label-add shoal.allow=private site_shell";
    scene
        .by(bob, publish)
        .refused(&["may not publish port 8301"]);
    scene
        .by(bob, "shoal user update bob --ports-add 8301")
        .refused(&["admin"]);
    scene.by(admin, "shoal quota set blog --ports 2; shoal user update bob --ports-add 8301-8303 --site-add bob; shoal user update bob --ports-rm 8302").ok();
    scene.wait_for(
        bob,
        "shoal user ls --format {{.Extras}}",
        "port 8201, port 8301, port 8303, bob",
    );
    scene.by(bob, publish).ok();
    scene.wait_for(
        bob,
        "shoal site ls --format '{{.URL}} {{.Service}} {{.State}}'",
        "http://bob site_shell broken",
    );
    scene.wait_for(
        bob,
        "shoal service ps --no-trunc site_shell | grep -c 'does not listen'",
        "1",
    );
    scene.wait_for(&scene.eve, "shoal site ls -q", "");
    let address = scene.lab.address(200);
    scene
        .by(bob, &format!("shoal address add {address}"))
        .refused(&["admin"]);
    scene
        .by(
            admin,
            &format!("shoal address add {address}; shoal address rm {address}"),
        )
        .ok();
    let build = "mkdir -p big; head -c 30000000 /dev/urandom >big/file; echo 'FROM scratch' >big/Dockerfile; docker build big";
    let said = scene.by(bob, build);
    assert!(
        said.err.contains("container engine") && !said.err.contains("broken pipe"),
        "{said:?}"
    );
}

#[test]
fn two_tenants_share_a_cluster_and_an_attacker_among_them_stays_in_her_namespace() {
    if !has_programs(&["ssh-keygen", "curl"]) {
        return;
    }
    let Some(turn) = Turn::take() else { return };
    let scene = Scene {
        lab: turn.lab(),
        admin: Person::new("ada"),
        bob: Person::new("bob"),
        eve: Person::new("eve"),
    };
    scene.by(&scene.admin, "true").refused(&["knows no person"]);
    scene
        .on(
            1,
            &format!(
                "shoal user add ada --role admin --key {}",
                scene.admin.key()
            ),
        )
        .ok();
    both_deploy_the_same_names(&scene);
    a_tenant_works_as_usual(&scene);
    a_quota_holds_tasks_back(&scene);
    escapes::all_fail(&scene);
    remote::by_ssh(&scene);
    remote::by_tls(&scene);
    a_locked_cluster_serves_only_people(&scene);
    remote::tls_only_reads_while_locked(&scene);
    a_grant_changes_in_place(&scene);

    let removal = "docker stack rm site >/dev/null; docker network rm main 2>/dev/null || true";
    scene.by(&scene.eve, removal).ok();
    scene
        .by(&scene.admin, "shoal user rm bob $(shoal user ls | grep ^eve | grep -o 'SHA256:[^ ]*'); shoal cluster unlock")
        .ok();
    scene
        .bob
        .at(&scene.lab.address(3), "true")
        .refused(&["knows no person"]);
    scene
        .lab
        .wait_until_settled("blog--site_web", 1, &[2], SOON);
    within(SOON, "the unlock", || {
        scene.on(2, "shoal quota rm blog").checked().map(drop)
    });
    scene
        .on(
            2,
            "docker stack rm blog--site; docker network rm blog--main; shoal user rm ada",
        )
        .ok();
    within(SOON, "no containers and volumes are left", || {
        for machine in ALL {
            if let Some(left) = scene
                .lab
                .containers(machine)?
                .into_iter()
                .find(|name| name.contains("--"))
            {
                return Err(left);
            }
        }
        scene
            .on(
                2,
                "shoal volume ls -q | grep -e --site_data -e shop-- | xargs -r shoal volume rm",
            )
            .checked()
            .map(drop)
    });
}
