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
    app.sh("shoal snapshot restore $(cat id)");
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
    lab.docker(3, &["swarm", "leave", "--force"]).ok();
    app.soon_on(
        3,
        "cd /var/lib/shoal/replicas/safe; ls; ls */image",
        "set-aside-1\nset-aside-1/image",
    );
    assert_eq!(app.sh("c down >&2; cat 'up loads/f' /var/lib/docker/volumes/safe_data/_data/f; ! mountpoint -q 'up loads'"), "abcdeabcde");
}
