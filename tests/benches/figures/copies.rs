//! Measures the copies of a volume, and a shared volume beside plain sshfs and a local disk.

use std::time::{Duration, Instant};

use shoal_tests::{LAB_IMAGE, Lab, within};

use super::{
    STARTED, print_row, shown,
    volumes::{CHANGE, TICKING, traffic},
};

const SFTP_SERVER: &str = "/usr/lib/openssh/sftp-server";
/// The same work for each kind of mount.
const WORK: [(&str, &str); 3] = [
    (
        "write 2,000 small files",
        "for at in $(seq 2000); do echo $at >$at; done",
    ),
    (
        "write 256 MiB",
        "dd if=/dev/zero of=large bs=1M count=256 conv=fsync",
    ),
    ("read that file", "dd if=large of=/dev/null bs=1M"),
];

pub(super) fn measure(idle: Duration) {
    let Some(lab) = Lab::up(2) else { return };
    let stack = format!(
        "services:
  db: {{image: {LAB_IMAGE}, command: [sh, -c, '{TICKING}'], volumes: ['data:/data'], deploy: {{placement: {{constraints: [node.hostname==m1]}}}}}}
  web: {{image: {LAB_IMAGE}, volumes: ['files:/data'], deploy: {{mode: global}}}}
volumes:
  data: {{labels: {{shoal.copies: '1', shoal.every: 10s, shoal.restore_after: never}}}}
  files: {{labels: {{shoal.shared: 'true'}}}}
"
    );
    let quiet = idle_traffic(&lab, idle);
    lab.deploy(1, "app", &stack);
    let database = lab
        .wait_until_settled("app_db", 1, &[1], STARTED)
        .remove(0)
        .1;
    wait_for_copy(&lab, None);
    for (what, script) in [
        (
            "the first copy of a file of 1 GiB",
            "dd if=/dev/urandom of=file bs=1M count=1024",
        ),
        (
            "the next copy, after 1 % of it has changed in one place",
            "dd if=/dev/urandom of=file bs=1M seek=500 count=10 conv=notrunc",
        ),
        ("the same, in 656 places of 16 KiB", CHANGE),
    ] {
        copy_after(&lab, &database, what, script);
    }
    let figure = format!(
        "{} bytes/s, and {quiet} bytes/s without any service",
        idle_traffic(&lab, idle)
    );
    print_row("the link while nothing changes", &figure);
    shared(&lab);
}

fn idle_traffic(lab: &Lab, time: Duration) -> u64 {
    let before = traffic(lab);
    std::thread::sleep(time);
    (traffic(lab) - before) / time.as_secs().max(1)
}

/// Waits until the copy has another id than this one, and has had it for a whole interval. Returns that id.
fn wait_for_copy(lab: &Lab, old: Option<&str>) -> String {
    let mut last = (String::new(), Instant::now());
    within(STARTED, "a new copy", || {
        let (_, found) = lab.try_ask(1, "GET", "/volumes/app_data", None)?;
        let id = found["Status"]["Machines"][0]["Copies"]["Kept"][0]["ID"].as_str();
        let id = id.filter(|id| Some(*id) != old).ok_or("none")?;
        if last.0 != id {
            last = (id.to_owned(), Instant::now());
        }
        (last.1.elapsed() > Duration::from_secs(30))
            .then(|| id.to_owned())
            .ok_or("new".to_owned())
    })
}

/// Runs a script in the volume, and measures the copies that follow. The agent does not run meanwhile, so that no copy
/// has only a part of the changes.
fn copy_after(lab: &Lab, container: &str, what: &str, script: &str) {
    let old = wait_for_copy(lab, None);
    lab.run(&["end", "1"]).ok();
    lab.engine(
        1,
        &["exec", "--workdir", "/data", container, "sh", "-c", script],
    )
    .ok();
    let (before, lines) = (
        traffic(lab),
        lab.engine(1, &["logs", container]).ok().lines().count(),
    );
    lab.run(&["agent", "1"]).ok();
    wait_for_copy(lab, Some(&old));
    let said = lab.engine(1, &["logs", container]);
    let times: Vec<f64> = said
        .ok()
        .lines()
        .skip(lines)
        .filter_map(|line| line.parse().ok())
        .collect();
    let pause = times
        .windows(2)
        .map(|two| two[1] - two[0])
        .fold(0.0, f64::max);
    let (mib, pause) = (
        (traffic(lab) - before) >> 20,
        shown(Duration::from_secs_f64(pause)),
    );
    print_row(
        what,
        &format!("{mib} MiB on the link, the task is paused for {pause}"),
    );
}

/// Does the same work in a shared volume of another machine, in a mount of plain sshfs over TCP, and on the local disk.
fn shared(lab: &Lab) {
    let home = lab.wait_until_settled("app_files.shared", 1, &[1, 2], STARTED)[0].0;
    let (server, client) = (home.to_string(), (3 - home).to_string());
    let listen = [
        "run",
        &server,
        "busybox",
        "nc",
        "-l",
        "-p",
        "2222",
        "-e",
        SFTP_SERVER,
    ];
    let mut listening = lab
        .background(&listen)
        .spawn()
        .expect("the lab's script starts");
    let mount = format!(
        "cd /var/lib/docker; mkdir -p local plain; sshfs -o directport=2222 {}:/var/lib/docker/tmp plain",
        lab.address(home)
    );
    within(STARTED, "sshfs", || {
        lab.run(&["run", &client, "sh", "-c", &mount])
            .checked()
            .map(drop)
    });
    for (what, script) in WORK {
        let times = [
            "/run/shoal-volumes/*/mounts/app_files",
            "/var/lib/docker/plain",
            "/var/lib/docker/local",
        ]
        .map(|folder| {
            let started = Instant::now();
            lab.run(&[
                "run",
                &client,
                "sh",
                "-c",
                &format!("cd {folder} && {script}"),
            ])
            .ok();
            shown(started.elapsed())
        });
        print_row(
            what,
            &format!(
                "shared {}, plain sshfs {}, local {}",
                times[0], times[1], times[2]
            ),
        );
    }
    lab.run(&["run", &client, "umount", "/var/lib/docker/plain"])
        .ok();
    let _ = listening.wait();
}
