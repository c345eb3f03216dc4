//! Measures moves of containers: for how long no task runs, and how many bytes cross the link.

use std::time::{Duration, Instant};

use shoal_tests::{LAB_IMAGE, Lab, within};

use super::{STARTED, print_row, shown};

const MACHINES: [usize; 2] = [1, 2];
/// The task prints the time since the computer's boot every 10 ms. All machines of a lab share that clock.
pub(super) const TICKING: &str =
    "trap exit TERM; while :; do read -r now _ </proc/uptime; echo $$now; sleep 0.01; done";

/// Changes one block of 16 KiB in a hundred.
pub(super) const CHANGE: &str = "for at in $(seq 0 100 65535); do dd if=/dev/urandom of=file bs=16k seek=$at count=1 conv=notrunc; done";

/// A machine, and a container on it.
type Task = (usize, String);

pub(super) fn measure() {
    let Some(lab) = Lab::up(MACHINES.len()) else {
        return;
    };
    let service = |name: &str, rest: &str| {
        format!("  {name}: {{image: {LAB_IMAGE}, command: [sh, -c, '{TICKING}']{rest}}}\n")
    };
    lab.deploy(1, "bot", &format!("services:\n{}", service("one", "")));
    let old = task(&lab, "bot_one", &MACHINES);
    let set = |availability: &str| {
        let node = format!("m{}", old.0);
        lab.docker(
            1,
            &["node", "update", "--availability", availability, &node],
        )
        .ok();
    };
    set("drain");
    let gap = gap(&lab, &old, &task(&lab, "bot_one", &[3 - old.0]));
    print_row(
        "while a node is drained, no container of a service with one replica runs for",
        &shown(gap),
    );
    set("active");
    lab.docker(1, &["stack", "rm", "bot"]).ok();
    let services =
        ["large", "small"].map(|name| service(name, &format!(", volumes: ['{name}:/data']")));
    lab.deploy(
        1,
        "db",
        &format!(
            "services:\n{}volumes: {{large: , small: }}\n",
            services.concat()
        ),
    );
    for (service, what, script) in [
        (
            "db_large",
            "a file of 1 GiB",
            "dd if=/dev/urandom of=file bs=1M count=1024; sleep 3",
        ),
        (
            "db_large",
            "back, after 1 % of it has changed",
            &format!("{CHANGE}; sleep 3"),
        ),
        (
            "db_large",
            "the same while the task keeps writing to the file",
            "(while :; do date >>file; sleep 0.1; done) >/dev/null 2>&1 &",
        ),
        (
            "db_small",
            "100,000 small files",
            "for at in $(seq 100000); do echo $at >$at; done; sleep 3",
        ),
    ] {
        move_after(&lab, service, what, script);
    }
}

fn task(lab: &Lab, service: &str, machines: &[usize]) -> Task {
    lab.wait_until_settled(service, 1, machines, STARTED)
        .remove(0)
}

/// Runs a script in a service's volume, and then moves the volume to the other machine.
fn move_after(lab: &Lab, service: &str, what: &str, script: &str) {
    let old = task(lab, service, &MACHINES);
    lab.engine(
        old.0,
        &["exec", "--workdir", "/data", &old.1, "sh", "-c", script],
    )
    .ok();
    let (before, started, to) = (traffic(lab), Instant::now(), 3 - old.0);
    lab.run(&[
        "run",
        "1",
        "shoal",
        "volume",
        "move",
        service,
        "1",
        &format!("m{to}"),
    ])
    .ok();
    let (time, mib) = (shown(started.elapsed()), (traffic(lab) - before) >> 20);
    let gap = shown(gap(lab, &old, &task(lab, service, &[to])));
    print_row(
        what,
        &format!("{time} in all, {mib} MiB on the link, no task for {gap}"),
    );
}

/// The bytes that the first machine has sent and received.
pub(super) fn traffic(lab: &Lab) -> u64 {
    let said = lab.run(&["run", "1", "cat", "/proc/net/dev"]);
    let line = said
        .ok()
        .lines()
        .find_map(|line| line.trim().strip_prefix("eth0:"));
    let numbers = line.expect("a network card").split_whitespace();
    numbers
        .step_by(8)
        .filter_map(|number| number.parse::<u64>().ok())
        .sum()
}

/// The time between the last line of the old task and the first line of the new one.
fn gap(lab: &Lab, old: &Task, new: &Task) -> Duration {
    let times = |(machine, container): &Task| -> Vec<f64> {
        let said = lab.engine(*machine, &["logs", container]);
        said.ok()
            .lines()
            .filter_map(|line| line.parse().ok())
            .collect()
    };
    let first = within(STARTED, "the new task prints", || {
        times(new).first().copied().ok_or("nothing".to_owned())
    });
    Duration::from_secs_f64(first - times(old).last().expect("the old task has printed"))
}
