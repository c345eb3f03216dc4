//! Backups of a whole cluster, and their restore on new machines.

use serde_json::{Value, json};
use shoal_tests::{Lab, earlier_binary};

use super::App;
use crate::{ALL, Turn};

const EVERYTHING: &str = r#"services:
  db:
    build: {dockerfile_inline: "FROM shoal-lab:1\nVOLUME /image\nRUN echo built >/built"}
    stop_signal: SIGKILL
    volumes: ['named:/named', './folder:/folder', './file:/file', './empty:/empty', 'shared:/shared', './small:/small:ro']
    secrets: [token]
    configs: [motd]
    x-shoal: {singleton: true}
  site: {IDLE, command: httpd -f -h /www, x-shoal: {host: all.lan}, deploy: {placement: {constraints: [node.labels.role==web]}}}
  tied: {IDLE, ports: ['8080:80'], volumes: ['/srv/media:/media']}
  each: {IDLE, volumes: ['own:/own'], deploy: {mode: global}}
  nightly: {IDLE, x-shoal: {schedule: '0 3 29 2 *'}, deploy: {mode: replicated-job}}
volumes: {named: , own: , shared: {x-shoal: {shared: true}}}
secrets: {token: {file: small}}
configs: {motd: {content: hello}}"#;
const FILES: &str = "/named/f /folder/f /file /shared/f /image/f";

/// The objects of the cluster, without ids and times.
fn objects(lab: &Lab) -> Vec<String> {
    let get = |path: &str| lab.ask(1, "GET", path, None).1;
    let (mut all, mut names) = (vec![get("/swarm")["Spec"].to_string()], Vec::new());
    for (path, part) in [
        ("/services?all=true", "/Spec"),
        ("/secrets", "/Spec"),
        ("/configs", "/Spec"),
        ("/nodes", "/Spec"),
        (
            "/networks?filters=%7B%22scope%22:%5B%22swarm%22%5D%7D",
            "/Name",
        ),
        ("/shoal/v1/people", "/Grant"),
        ("/shoal/v1/quotas", "/Quota"),
    ] {
        let listed: Vec<Value> = serde_json::from_value(get(path)).expect("a list");
        assert!(!listed.is_empty(), "{path}");
        for mut one in listed {
            let text = |paths: &[&str]| {
                paths
                    .iter()
                    .find_map(|path| Some(one.pointer(path)?.as_str()?.to_owned()))
            };
            names.extend(text(&["/ID", "/Id"]).zip(text(&[
                "/Description/Hostname",
                "/Spec/Name",
                "/Name",
            ])));
            // Stored files note each folder that has got them, and a restore writes a new one.
            if let Some(Value::Object(labels)) = one.pointer_mut("/Spec/Labels")
                && labels.contains_key("com.docker.stack.origin")
            {
                labels.retain(|name, _| {
                    !name.starts_with("com.docker.stack.folder-")
                        && name != "com.docker.stack.shared"
                });
            }
            if one["Spec"]["Labels"]["shoal.backups"].is_string() {
                one["Spec"]["Name"] = json!("schedule");
            }
            all.push(format!(
                "{} {}",
                one["Description"]["Hostname"],
                one.pointer(part).expect("the part of an object")
            ));
        }
    }
    for text in &mut all {
        *text = names
            .iter()
            .fold(text.clone(), |text, (id, name)| text.replace(id, name));
    }
    all.retain(|text| !text.contains("key-of-copies"));
    all.sort();
    all
}

#[test]
fn a_cluster_with_every_kind_of_object_is_the_same_after_an_interrupted_restore_on_new_machines() {
    // A repository on the disk of the volumes would not count as their backup.
    let (Some(old), disk) = (Lab::up(3), tempfile::tempdir_in("/dev/shm").unwrap()) else {
        return;
    };
    let backup = |words: &str| {
        format!(
            "RESTIC_PASSWORD=p shoal backup {words} --repo {:?}",
            disk.path().join("repo")
        )
    };
    let app = App::new(&old, "all", EVERYTHING);
    old.docker(1, &["swarm", "update", "--task-history-limit", "3"])
        .ok();
    app.sh(&format!(r#"shoal node update --label-add role=web m2; echo secret >small; touch file; c up -d
        c exec db sh -c 'for f in {FILES}; do echo $f >$f; done'; ln -s "$(printf 'caf\351')" folder/link
        ssh-keygen -qt ed25519 -N '' -f key; shoal user add bob --key key.pub --namespace blog --role deployer; shoal quota set blog --replicas 4"#));
    for machine in ALL {
        app.soon_on(
            machine,
            "hostname | tee /var/lib/docker/volumes/all_own/_data/f",
            &format!("m{machine}"),
        );
    }
    app.soon("shoal secret ls | grep -c site-all.lan", "1");
    let contents = format!(
        "c -p all exec db cat {FILES} /built /small /motd /run/secrets/token; cat file; ls -A empty; readlink folder/link | od -c; c -p all ps | grep -c Up; \
         openssl s_client -connect 127.0.0.1:443 -servername all.lan </dev/null | openssl x509 -noout -fingerprint"
    );
    app.sh(&backup("schedule --every 24h"));
    app.soon("shoal backup schedule | grep -c 'The last backup is'", "1");
    let (before, files, said) = (
        objects(&old),
        app.sh(&contents),
        app.on(1, &backup("verify")),
    );
    assert!(
        said.ok().contains("can be restored") && said.err.contains("leaves out folder /srv/media"),
        "{said:?}"
    );
    assert_eq!(objects(&old), before);
    drop(old);

    let new = Lab::up(3).unwrap();
    let app = App {
        lab: &new,
        name: "all",
    };
    app.sh("shoal service create -d --name rival --replicas 0 --publish 8080:80 shoal-lab:1");
    app.on(1, &backup("restore")).refused(&["rival"]);
    assert_eq!(
        app.sh("shoal config ls -q; shoal volume ls -q; shoal service rm rival"),
        "rival"
    );
    // The command ends at its first line after `sed` has.
    for last in ["Creating network", "Restored volume", "Starting service"] {
        let said = app.sh(&format!("{} 2>&1 | sed '/{last}/q'", backup("restore")));
        assert!(said.contains(last), "{said}");
    }
    app.sh(&backup("restore"));
    assert_eq!(app.sh("ls all/compose.yaml"), "all/compose.yaml");
    app.soon(&contents, &files);
    assert_eq!(objects(&new), before);
    for machine in ALL {
        assert_eq!(
            app.on(machine, "cat /var/lib/docker/volumes/all_own/_data/f")
                .ok(),
            format!("m{machine}")
        );
    }
    app.soon("shoal backup schedule | grep -c 'The last backup is'", "1");
    app.sh(&format!(
        "printf XXXX | dd of=$(ls -S {:?}/repo/data/*/* | head -n 1) bs=1 seek=99 conv=notrunc",
        disk.path()
    ));
    app.on(1, &backup("verify")).refused(&["damaged"]);
    app.soon(
        "shoal volume ls --format '{{.Name}} {{.Backup}}' | grep all_named",
        "all_named damaged",
    );
}

#[test]
fn a_schedule_uses_only_its_own_repository() {
    let Some(turn) = Turn::take() else { return };
    let app = App {
        lab: turn.lab(),
        name: "disk",
    };
    let set = "export RESTIC_PASSWORD=p RESTIC_REPOSITORY=usb/repo";
    app.sh(&format!("{set}; mkdir usb; mount -t tmpfs usb usb; shoal backup schedule --every 1m; umount --lazy usb"));
    app.soon(
        "shoal backup schedule 2>&1 | grep -c 'repository is missing'",
        "1",
    );
    app.on(1, &format!("{set}; shoal backup create"))
        .refused(&["not mounted"]);
    app.sh(&format!("{set}; restic --no-cache init"));
    app.soon(
        "shoal backup schedule 2>&1 | grep -c 'another repository'",
        "1",
    );
    assert_eq!(
        app.sh("shoal backup schedule --off >&2; ls usb/repo/snapshots"),
        ""
    );

    let options = "--every 24h --at 03:30 --keep-monthly 6 --second-repo second";
    let said = app.sh(&format!("printf '\\357\\273\\277p\\r\\n' >password; shoal backup schedule {options} --repo first --password-file password 2>&1"));
    assert!(said.contains("second: Created a new repository"), "{said}");
    app.soon("shoal backup schedule | grep -c 'The last backup is'", "1");
    let said = app.sh("shoal backup schedule; shoal backup schedule --off");
    assert!(
        said.contains("at 03:30") && said.contains("6 monthly"),
        "{said}"
    );
    for repository in ["first", "second"] {
        let listed = app.sh(&format!(
            "restic --no-cache -r {repository} -p password snapshots"
        ));
        assert!(listed.contains("complete=true"), "{listed}");
    }
}

#[test]
fn a_locked_cluster_follows_a_signed_schedule_and_its_machines_can_not_read_the_secrets() {
    let Some(lab) = Lab::up(2) else { return };
    let app = App::new(&lab, "locked", "services: {db: {IDLE, volumes: ['data:/data'], secrets: [token], deploy: {placement: {constraints: [node.hostname==m2]}}}}
volumes: {data: }
secrets: {token: {file: token}}");
    let set = format!(
        "export HOME=$PWD RESTIC_PASSWORD=p RESTIC_REPOSITORY=repo; admin() {{ shoal connect ada@{} --key key -- shoal \"$@\"; }}",
        lab.address(1)
    );
    let run = |script: &str| app.on(1, &format!("{set}; {script}"));
    run("echo -n hidden >token; c up -d; c exec db sh -c 'echo rows >/data/f'; ssh-keygen -qt ed25519 -N '' -f key; shoal user add ada --key key.pub --role admin; admin cluster lock").ok();
    run("shoal backup schedule --every 1h").refused(&["locked"]);
    run("admin backup schedule --every 1h").ok();
    app.soon("shoal backup schedule | grep -c 'The last backup is'", "1");
    let stored = run("restic --no-cache dump --tag shoal-backup latest /shoal.json");
    assert!(
        stored.ok().contains("locked_token") && !stored.out.contains("aGlkZGVu"),
        "{stored:?}"
    );
    run("shoal backup create").refused(&["locked"]);
    run("admin backup verify; admin cluster unlock; c down -v; shoal backup restore").ok();
    app.soon("c exec db cat /data/f /run/secrets/token", "rows\nhidden");
}

#[test]
fn copies_and_backups_of_the_released_version_are_restored() {
    let Some(released) = earlier_binary() else {
        return;
    };
    let Some(lab) = Lab::up_with(2, "SHOAL", released.to_str().unwrap()) else {
        return;
    };
    let app = App::new(&lab, "old", "services: {db: {IDLE, command: sh -c 'test -e /data/f || echo first >/data/f; httpd -f', volumes: ['data:/data'], x-shoal: {host: old.lan}}}
volumes: {data: {x-shoal: {copies: 1, restore_after: never}}}");
    let set = "export RESTIC_PASSWORD=p RESTIC_REPOSITORY=repo";
    app.sh("shoal stack deploy --wait -c compose.yaml old");
    app.soon(
        "shoal snapshot ls -q | wc -l; shoal secret ls | grep -c site-",
        "1\n2",
    );
    let ids = app.sh(&format!("{set}; shoal snapshot ls -q; {released:?} backup create; {released:?} backup schedule --every 24h >&2"));
    let (copy, backup) = ids.split_once('\n').unwrap();
    for machine in ["1", "2"] {
        lab.run(&["agent", machine]).ok();
    }
    app.soon("shoal backup schedule | grep -c 'The last backup is'", "1");
    for restore in [
        format!("snapshot restore {copy}"),
        format!("backup restore --force {backup}"),
    ] {
        app.soon(
            "c exec db sh -c 'echo later >/data/f; cat /data/f'",
            "later",
        );
        app.sh(&format!("{set}; shoal {restore}"));
        app.soon("c exec db cat /data/f", "first");
    }
}

/// The command before the snapshot does what the start of a task does after a restore: it moves the data from the anchor
/// into the folder.
#[test]
fn a_backup_follows_data_that_moves_into_its_folder_meanwhile() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "settling",
        r#"services:
  db: {IDLE, volumes: ['./folder:/folder', 'named:/named', '/var/lib/docker/volumes:/all']}
volumes:
  named: {x-shoal: {copies: 1, every: 24h, before: 'mv /all/settling_folder*/_data/restored /folder || true'}}"#,
    );
    app.sh("c up -d");
    let listed = app.sh("export RESTIC_PASSWORD=p RESTIC_REPOSITORY=repo
        touch $(echo /var/lib/docker/volumes/settling_folder*/_data)/restored
        shoal backup create >&2; ls folder; restic --no-cache find restored | grep -c /restored");
    assert_eq!(listed, "restored\n1");
    app.sh("c down");
}
