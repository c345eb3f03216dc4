//! The parts of mirrored volumes that need a kernel and engines. The simulator tests the decisions, and
//! `node/mirror/tests/` the data path.

use shoal_tests::Lab;

use super::App;

const FILE: &str = "services:
  db: {IDLE, restart: always, volumes: ['data:/data']}
  web: {IDLE, restart: always, volumes: ['./up loads:/data']}
volumes: {data: }";
const READ: &str = "for s in db web; do c -p safe exec $s cat /data/f; done";

fn write(app: &App<'_>, machine: usize, text: &str) {
    app.on(machine, &format!("for s in db web; do c -p safe exec $s sh -c 'echo -n {text} >>/data/f; dd if=/dev/null of=/data/f conv=notrunc,fsync'; done")).ok();
}

fn wait_for_disks(app: &App<'_>, machine: usize, count: usize) {
    app.soon_on(
        machine,
        "shoal status | grep -o 'mirrored on . of 3'",
        &format!("mirrored on {count} of 3"),
    );
}

/// A round reads `a`, `large` and `z` in some order. The app counts in all three, and flushes nothing.
fn large_files_are_copied_from_a_snapshot(app: &App<'_>) {
    app.sh("c exec db sh -c 'yes | head -c 70000000 >/data/large'");
    app.sh(r"c exec -d db sh -c 'cd /data; while i=$((i + 1)); do for f in a large z; do echo $i 1<>$f; done; sleep 0.01; done'");
    app.soon("c exec db ls /data/z", "/data/z");
    app.sh("shoal snapshot create safe");
    let counts = app.on(
        2,
        "cd /var/lib/docker/shoal-standbys/*/safe_*/files/safe_data; head -qn 1 a large z",
    );
    let counts = Vec::from_iter(counts.ok().lines().map(|line| line.parse::<u32>().unwrap()));
    assert!(
        counts.iter().rev().is_sorted() && counts[0] - counts[2] <= 1,
        "{counts:?}"
    );
    app.soon(
        "cd /run/shoal-volumes/*/mirrors/safe/snapshots && ls | wc -l",
        "0",
    );
}

#[test]
fn a_mirrored_app_keeps_its_writes_from_turning_the_mirror_on_to_turning_it_off() {
    let Some(lab) = Lab::up_with(3, "LAB_DISKS", "4G") else {
        return;
    };
    let app = App::new(&lab, "safe", FILE);
    app.sh("c up -d");
    write(&app, 1, "a");
    app.on(3, "fallocate -l 2G filler").ok();
    app.on(1, "c up -d --mirror").refused(&["m3: its disk has"]);
    let stack = FILE
        .replace("{data: }", "{data: {x-shoal: {copies: 2, mirror: true}}}")
        .replace("IDLE", "image: app")
        .replace("./up loads", "data");
    app.on(
        1,
        &format!("shoal stack deploy --resolve-image never -c - other <<'END'\n{stack}\nEND"),
    )
    .refused(&["m3: its disk has"]);
    app.on(
        3,
        "rm filler; ! shoal service inspect safe_db | grep shoal.mirror",
    )
    .ok();
    app.sh("c up -d --mirror");
    wait_for_disks(&app, 1, 3);
    write(&app, 1, "b");
    assert_eq!(app.sh("cat 'up loads/f'"), "ab");

    lab.run(&["kill", "1"]).ok();
    app.soon_on(2, READ, "abab");
    wait_for_disks(&app, 2, 2);
    write(&app, 2, "c");
    for step in ["boot", "mend"] {
        lab.run(&[step, "1"]).ok();
    }
    wait_for_disks(&app, 1, 3);

    lab.run(&["end", "1"]).ok();
    let page = include_str!("../../../../docs/src/mirrors.md");
    let commands = page
        .split("## Without Shoal")
        .nth(1)
        .and_then(|rest| rest.split("```").nth(1))
        .unwrap();
    let commands = Vec::from_iter(
        commands
            .lines()
            .filter_map(|line| line.strip_prefix("sudo "))
            .filter(|line| !line.starts_with("systemctl")),
    );
    assert_eq!(
        app.sh(&format!(
            "{}; cat copy/volumes/*/f; umount copy; rm copy.img",
            commands.join("; ").replace("shop", "safe")
        )),
        "abcabc"
    );
    lab.run(&["agent", "1"]).ok();

    app.sh("shoal snapshot create safe >id");
    write(&app, 1, "x");
    app.sh("shoal snapshot restore $(cat id) && shoal volume ls | tee /dev/stderr | grep 'mirrored on [23] of 3'");
    app.soon(READ, "abcabc");
    write(&app, 1, "d");
    app.sh("shoal volume move safe_db 1 m1");
    app.soon("cat 'up loads/f'", "abcd");
    app.soon(READ, "abcdabcd");
    app.on(1, "shoal snapshot restore --node m2 $(cat id)")
        .refused(&["is mirrored", "on m1"]);
    app.soon(
        "shoal volume ls --format '{{.State}}' | sort -u | xargs",
        "mirrored on 3 of 3 disks outdated copy",
    );
    app.sh("c up -d --no-mirror");
    app.soon(READ, "abcdabcd");
    for machine in 1..=3 {
        app.soon_on(
            machine,
            "ls /var/lib/shoal/replicas; grep -c shoal-mirror /proc/mounts",
            "0",
        );
    }

    app.sh("c up -d --mirror");
    write(&app, 1, "e");
    wait_for_disks(&app, 1, 3);
    large_files_are_copied_from_a_snapshot(&app);
    lab.docker(3, &["swarm", "leave", "--force"]).ok();
    app.soon_on(
        3,
        "cd /var/lib/shoal/replicas/safe; ls; ls */image",
        "set-aside-1\nset-aside-1/image",
    );
    assert_eq!(app.sh("c down >&2; cat 'up loads/f' /var/lib/docker/volumes/safe_data/_data/f; ! mountpoint -q 'up loads'"), "abcdeabcde");
}
