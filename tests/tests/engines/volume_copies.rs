//! Copies and backups of a volume when things go wrong, and what restic itself reads from them.

use std::{fs, process::Command, time::Duration};

use shoal_tests::{LAB_IMAGE, Lab, Pauses, Said, within};

use super::{
    ALL, Turn,
    healing::remove_stack,
    volume_moves::{DESCRIBE, FILL, inside, shoal},
};

const SOON: Duration = Duration::from_secs(120);
const STACK: &str = r#"
services:
  db:
    image: IMAGE
    stop_signal: SIGKILL
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.hostname==m1]}}
volumes:
  data:
    x-shoal: {copies: 1, every: 10s, restore_after: never, SETTING}
"#;

fn deploy(lab: &Lab, name: &str, setting: &str) -> (usize, String) {
    let text = STACK
        .replace("IMAGE", LAB_IMAGE)
        .replace("SETTING", setting);
    let file = lab.file(&format!("{name}.yml"), &text);
    shoal(
        lab,
        2,
        &format!("stack deploy --wait -c {} {name}", file.display()),
    )
    .ok();
    lab.wait_until_settled(&format!("{name}_db"), 1, &ALL, SOON)
        .remove(0)
}

fn wait_for_state(lab: &Lab, volume: &str, words: &str) {
    within(SOON, words, || {
        let said = shoal(lab, 3, "volume ls");
        let mut lines = said.checked()?.lines();
        lines
            .any(|line| line.starts_with(volume) && line.contains(words))
            .then_some(())
            .ok_or(said.out.clone())
    });
}

/// Waits for a snapshot of a service. Returns its id, the number of its machine, and its repository.
fn snapshot_of(lab: &Lab, service: &str) -> [String; 3] {
    within(SOON, "a snapshot", || {
        let said = shoal(
            lab,
            2,
            &format!(
                "snapshot ls {service} --format {{{{.ID}}}},{{{{.Node}}}},{{{{.Repository}}}},{{{{.Kind}}}}"
            ),
        );
        let last = said
            .checked()?
            .lines()
            .filter_map(|line| line.strip_suffix(",copy"))
            .next_back()
            .unwrap_or_default()
            .replacen(",m", ",", 1);
        let fields: Vec<String> = last.split(',').map(str::to_owned).collect();
        fields.try_into().map_err(|_| said.out.clone())
    })
}

#[test]
fn a_snapshot_is_exact_and_no_failure_or_restore_loses_data() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let task = deploy(lab, "kept", "before: 'cat /data/ready >/data/dump'");
    wait_for_state(
        lab,
        "kept_data",
        "the command before the snapshot has failed with status 1: cat: can't open",
    );
    // restic 0.14 fills the holes in files.
    let describe = DESCRIBE.replace("du -k tree/holes;", "");
    inside(lab, &task, &format!("{FILL}; echo rows >/data/ready"));
    let files = inside(lab, &task, &describe);
    let [id, keeper, repository] = snapshot_of(lab, "kept_db");
    wait_for_state(lab, "kept_data", "in use");

    // Plain restic reads the copy.
    let folder = lab
        .agent_folder(keeper.parse().expect("a number"))
        .join("copies")
        .join(&repository);
    let mut restic = Command::new("restic");
    restic
        .args(["--no-cache", "dump", &id, "/kept_data/dump", "--repo"])
        .arg(&folder);
    let dumped = restic
        .env("RESTIC_PASSWORD", shoal(lab, 3, "snapshot key").ok().trim())
        .output();
    assert_eq!(
        Said::from(dumped.expect("restic starts")).ok().trim(),
        "rows"
    );

    // A restore keeps what it replaces, and can be undone.
    inside(
        lab,
        &task,
        "rm -r /data/tree /data/ready; echo later >/data/new",
    );
    let said = shoal(lab, 3, &format!("snapshot restore {id}"));
    let aside = said
        .err
        .split_once("kept as snapshot ")
        .unwrap_or_else(|| panic!("{said:?}"))
        .1[..8]
        .to_owned();
    let task = lab.wait_until_settled("kept_db", 1, &[1], SOON).remove(0);
    assert_eq!(inside(lab, &task, &describe), files);
    shoal(lab, 3, &format!("snapshot restore {aside}")).ok();
    let task = lab.wait_until_settled("kept_db", 1, &[1], SOON).remove(0);
    assert_eq!(inside(lab, &task, "cat /data/new").trim(), "later");

    // A damaged snapshot changes nothing.
    for folder in fs::read_dir(folder.join("data"))
        .expect("the repository has data")
        .flatten()
    {
        for file in fs::read_dir(folder.path()).expect("a folder").flatten() {
            let length = file.metadata().expect("a file").len();
            fs::write(
                file.path(),
                vec![0; length.try_into().expect("a small file")],
            )
            .expect("a file");
        }
    }
    let refused = shoal(lab, 1, &format!("snapshot restore {id}"));
    assert!(
        refused.status == 1 && refused.err.contains("is damaged"),
        "{refused:?}"
    );
    assert_eq!(lab.wait_until_settled("kept_db", 1, &[1], SOON), [task]);
    remove_stack(lab, "kept");
}

/// Makes the start of the next `docker exec` wait at a pipe, until the volume has a file `open`.
const SLOW_EXEC: &str = r"
rm -f /etc/group; mkfifo /etc/group
(until [ -e /data/open ]; do date >/data/now; sleep 0.1; done
 mv /etc/group /pipe; : >/pipe) </dev/null >/dev/null 2>&1 &";

/// Seen with Docker 20.10: a database stayed frozen for ever.
#[test]
fn a_task_is_resumed_although_it_was_paused_while_a_command_started_in_it() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let task = deploy(lab, "raced", "pause: 30s");
    inside(lab, &task, SLOW_EXEC);
    let exec = format!(
        "DOCKER_HOST=$ENGINE timeout 120 docker exec {} true",
        task.1
    );
    let mut pauses = Pauses::watch(&[lab.pause_notes(1)]);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            within(SOON, "the end of the command", || {
                lab.run(&["run", "1", "sh", "-c", &exec])
                    .checked()
                    .map(drop)
            });
        });
        within(SOON, "a whole pause", || match pauses.order() {
            order if order.contains("begin end") => Ok(()),
            order => Err(order),
        });
        lab.run(&[
            "run",
            "1",
            "touch",
            "/var/lib/docker/volumes/raced_data/_data/open",
        ])
        .ok();
    });
    // The engine refuses this while the container is paused.
    inside(lab, &task, "test -p /pipe");
    assert_eq!(lab.wait_until_settled("raced_db", 1, &[1], SOON), [task]);
    remove_stack(lab, "raced");
}

#[test]
fn a_copy_survives_a_full_disk_and_goes_on_after_power_cuts() {
    const MIB: u64 = 1 << 20;
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let on = |machine: usize, script: &str| {
        lab.run(&["run", &machine.to_string(), "sh", "-c", script])
            .ok()
            .to_owned()
    };
    for keeper in [2, 3] {
        on(
            keeper,
            "cd /var/lib/shoal; mkdir -p copies; mount -t tmpfs -o size=8m small copies",
        );
    }
    let fill = "dd if=/dev/urandom of=/data/big bs=1M count=64; md5sum </data/big >/data/sum";
    let task = deploy(lab, "slow", "pause: 0s");
    wait_for_state(lab, "slow_data", "MiB free on its disk, but needs");
    inside(lab, &task, fill);

    let sent = || -> u64 {
        let said = on(1, "tc -s qdisc show dev eth0");
        let bytes = said
            .split_once("Sent ")
            .and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
        bytes.unwrap_or_else(|| panic!("{said}"))
    };
    on(
        1,
        "tc qdisc add dev eth0 root tbf rate 40mbit burst 32k latency 400ms",
    );
    for keeper in [2, 3] {
        on(keeper, "umount /var/lib/shoal/copies");
    }
    let wait_for_bytes = |bytes| {
        within(SOON, "the copy", || {
            Some(sent())
                .filter(|sent| *sent > bytes)
                .ok_or(sent().to_string())
        })
    };
    // A new agent tries at once.
    lab.run(&["agent", "1"]).ok();
    wait_for_bytes(24 * MIB);
    lab.run(&["crash", "1"]).ok();
    lab.run(&["agent", "1"]).ok();
    wait_for_bytes(48 * MIB);
    // Killing a machine may take many seconds. Meanwhile, no new copy must begin on the other one.
    for step in ["cut", "kill", "boot", "mend"] {
        for keeper in ["2", "3"] {
            lab.run(&[step, keeper]).ok();
        }
    }
    let [id, ..] = snapshot_of(lab, "slow_db");
    // Each interruption may cost the two files that were on their way. Two new starts would cost 48 MiB.
    assert!(sent() < (64 + 32) * MIB, "{} MiB", sent() / MIB);
    on(1, "tc qdisc del dev eth0 root");
    assert_eq!(
        lab.wait_until_settled("slow_db", 1, &[1], SOON),
        std::slice::from_ref(&task)
    );

    let sum = inside(lab, &task, "cat /data/sum; rm /data/big");
    shoal(lab, 3, &format!("snapshot restore {id}")).ok();
    let task = lab.wait_until_settled("slow_db", 1, &[1], SOON).remove(0);
    assert_eq!(inside(lab, &task, "md5sum </data/big"), sum);
    remove_stack(lab, "slow");
}

/// Scripts that mount a file system with snapshots from the file `$0` at the folder `$1`. Each has a script that lists its
/// snapshots, and one that ends it. `tests/storage` tests LVM.
const FILE_SYSTEMS: [(&str, [&str; 3]); 2] = [
    (
        "btrfs",
        [
            "mkfs.btrfs -q $0 && mkdir $1 && mount $0 $1",
            "ls -A $1",
            "umount --lazy $1",
        ],
    ),
    (
        "zfs",
        [
            "mkdir -p /run/lock; zfs-fuse --no-kstat-mount --pidfile /run/zfs.pid </dev/null >/dev/null 2>&1; \
             timeout 30 sh -c 'until zpool list 2>/dev/null; do sleep 0.2; done'; zpool create -o cachefile=none -m $1 lab $0",
            "zfs list -t all",
            "zpool destroy -f lab; kill $(cat /run/zfs.pid)",
        ],
    ),
];

#[test]
fn a_task_is_not_paused_if_its_file_system_has_snapshots() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    for (kind, [mount, list, end]) in FILE_SYSTEMS {
        let (disk, place) = (
            lab.file(kind, ""),
            format!("/var/lib/docker/volumes/{kind}_data"),
        );
        let run = |script: &str| {
            lab.run(&[
                "run",
                "1",
                "sh",
                "-c",
                script,
                &disk.to_string_lossy(),
                &place,
            ])
        };
        run(&format!("truncate -s 128M $0; {mount}")).ok();
        let mut pauses = Pauses::watch(&[lab.pause_notes(1)]);
        deploy(lab, kind, "limit: 10m");
        snapshot_of(lab, &format!("{kind}_db"));
        assert_eq!(pauses.order(), "");
        remove_stack(lab, kind);
        within(SOON, "no snapshot of the file system is left", || {
            let said = run(list);
            (!said.checked()?.contains("snapshot"))
                .then_some(())
                .ok_or(said.out.clone())
        });
        run(end).ok();
    }
}

#[test]
fn a_schedule_makes_its_first_backup_at_once_and_refuses_a_wrong_password() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let (right, wrong) = (lab.file("right", "right"), lab.file("wrong", "wrong"));
    let repository = right.with_file_name("scheduled");
    let options = |password: &std::path::Path| {
        format!("-p {} -r {}", password.display(), repository.display())
    };
    shoal(
        lab,
        2,
        &format!("backup schedule --every 1h {}", options(&right)),
    )
    .ok();
    within(SOON, "the first backup", || {
        let said = shoal(lab, 3, "backup schedule");
        said.out
            .contains("The last backup is")
            .then_some(())
            .ok_or(format!("{said:?}"))
    });
    let refused = shoal(
        lab,
        2,
        &format!("backup schedule --every 1h {}", options(&wrong)),
    );
    assert!(
        refused
            .err
            .contains("the password of the repository is wrong"),
        "{refused:?}"
    );
    shoal(lab, 3, "backup schedule --off").ok();
}
