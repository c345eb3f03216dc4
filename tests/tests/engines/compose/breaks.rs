//! What fences and pauses do to real containers while the network or the agent is away.

use shoal_tests::Lab;

use super::App;

const STATE: &str =
    "a=$(wc -c <data/log); sleep 2; [ $a = $(wc -c <data/log) ] && echo still || echo writes";
/// With version 1 or 2 of control groups.
const UNTIL_FROZEN: &str = r#"group=*/$(docker inspect -f '{{.Id}}' nap-db-1)
file=$(ls /sys/fs/cgroup/freezer/$group/freezer.state || ls /sys/fs/cgroup/$group/cgroup.freeze)
timeout 20 sh -c "until read state <$file && [ \$state = FROZEN -o \$state = 1 ]; do :; done""#;
const PROCESS: &str = "docker inspect -f '{{.State.Pid}}' nap-db-1";

#[test]
fn a_pause_ends_without_the_agent_and_only_the_fence_ends_a_freeze() {
    let Some(lab) = Lab::up(3) else { return };
    let app = App::new(&lab, "nap", "services:
  db: {IDLE, restart: always, volumes: ['./data:/data'], command: 'sh -c \"while sleep 0.1; do echo >>/data/log; done\"'}");
    let all = |step, machines: &[&str]| {
        for machine in machines {
            lab.run(&[step, machine]).ok();
        }
    };
    app.sh("c up -d --copies 2 --copy-every 10s --restore-after never");
    app.soon(
        &format!(
            "agent=$(cat {:?}); {UNTIL_FROZEN}; kill -9 $agent; echo killed",
            lab.agent_folder(1).with_file_name("agent.pid")
        ),
        "killed",
    );
    app.soon(STATE, "writes");
    // The engine would call a container unhealthy after its own pause.
    assert_eq!(
        app.sh("docker events --since 1h --until 0s -f event=pause"),
        ""
    );
    all("agent", &["1"]);

    lab.wait_for_voters();
    app.sh("c up -d --copy-every 1h --restore-after 15s; shoal snapshot create");
    app.soon("docker pause nap-db-1", "nap-db-1");
    let process = app.sh(PROCESS);
    all("block", &["1", "2", "3"]);
    let lease = app.sh(
        "docker inspect -f '{{range .Mounts}}{{println .Destination .Source}}{{end}}' nap-db-1 | grep -oP '^/run/shoal/lease \\K.*'",
    );
    app.soon(&format!("test -e {lease} || echo frozen"), "frozen");
    app.soon("shoal status 2>&1 | grep -om1 'is frozen'", "is frozen");
    app.soon("shoal status | awk '$1 == \"nap\" { print $2 }'", "frozen");
    let size = app.sh("wc -c <data/log");
    assert_eq!(
        app.sh("docker unpause nap-db-1 >&2; sleep 2; wc -c <data/log"),
        size
    );
    all("unblock", &["1", "2", "3"]);
    app.soon(STATE, "writes");
    assert_eq!(app.sh(PROCESS), process);

    all("block", &["1", "2", "3"]);
    app.soon(&format!("test -e {lease} || echo frozen"), "frozen");
    app.sh("docker -H unix:///run/shoal/shoal.sock restart nap-db-1 2>&1 | grep 'is frozen'; ! docker restart -t 1 nap-db-1");
    assert_eq!(app.sh(STATE), "still");
    all("unblock", &["1", "2", "3"]);
    app.soon(STATE, "writes");
    let process = app.sh(PROCESS);

    app.soon_on(2, "shoal node ls | grep -c Ready", "3");
    all("block", &["1"]);
    app.soon_on(
        2,
        "c -p nap ps --format '{{.Node}} {{.Status}}' | grep -c 'm[23] Up'",
        "1",
    );
    // The folder will show the new machine's data. Another mount reaches its own files.
    app.sh("mkdir ../below; mount --bind --make-private . ../below");
    let size = app.sh("wc -c <../below/data/log");
    all("unblock", &["1"]);
    app.soon(&format!("test -e /proc/{process} || echo ended"), "ended");
    assert_eq!(app.sh("wc -c <../below/data/log"), size);
}
