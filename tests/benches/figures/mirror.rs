//! Measures the pauses of a large mirrored app, and on how many disks its writes are after a move and a power cut.

use std::{
    thread,
    time::{Duration, Instant},
};

use shoal_tests::{LAB_IMAGE, Lab, within};

use super::{STARTED, print_row, shown, volumes::TICKING};

/// Commits 8 KiB somewhere in the file, up to ten times a second.
const WRITING: &str = "while sleep 0.1; do dd if=/dev/urandom of=/data/file bs=8k count=1 seek=$$((RANDOM * 5)) conv=notrunc,fsync 2>/dev/null; done";
const SAMPLE_EVERY: Duration = Duration::from_millis(100);

fn on(lab: &Lab, machine: usize, script: &str) -> String {
    lab.run(&["run", &machine.to_string(), "sh", "-ec", script])
        .ok()
        .to_owned()
}

pub(super) fn measure() {
    let Some(lab) = Lab::up_with(3, "LAB_DISKS", "12G") else {
        return;
    };
    let file = lab.file("app.yaml", &format!("services: {{db: {{image: '{LAB_IMAGE}', restart: always, command: [sh, -c, '{WRITING} & {TICKING}'], volumes: ['./data:/data']}}}}"));
    lab.wait_for_voters();
    on(
        &lab,
        1,
        &format!(
            "mkdir -p /srv/app/data; cd /srv/app; cp {file:?} compose.yaml; yes | head -c 1500M >data/file; shoal compose up -d --mirror"
        ),
    );
    within(STARTED, "three replicas and two copies", || {
        let list = on(&lab, 1, "shoal volume ls");
        ["on 3 of 3", "m2 (", "m3 ("]
            .iter()
            .all(|words| list.contains(words))
            .then_some(())
            .ok_or(list)
    });
    let times = on(
        &lab,
        1,
        "cd /srv/app; since=$(date +%s); shoal snapshot create app >&2; shoal compose logs --no-log-prefix --since $since",
    );
    let times = Vec::from_iter(times.lines().filter_map(|line| line.parse::<f64>().ok()));
    let pause = times
        .windows(2)
        .map(|two| two[1] - two[0])
        .fold(0.0, f64::max);
    print_row(
        "a copy of a changing file of 1.5 GB",
        &format!(
            "the task is paused for {}",
            shown(Duration::from_secs_f64(pause))
        ),
    );
    on(
        &lab,
        1,
        "shoal volume move app_db 1 m2; shoal node update --availability pause m1",
    );
    print_row("a move", &redundancy(&lab, 2, 3));
    // So the regions of a whole half minute may differ.
    thread::sleep(Duration::from_secs(40));
    lab.run(&["kill", "2"]).ok();
    print_row("a power cut", &redundancy(&lab, 3, 2));
}

/// Waits until the app runs on a machine, with all the disks that are up.
fn redundancy(lab: &Lab, machine: usize, disks: u32) -> String {
    lab.wait_until_settled("app_db", 1, &[machine], STARTED);
    let began = Instant::now();
    loop {
        let log = lab.agent_log(machine);
        let counts = Vec::from_iter(
            log.lines()
                .filter_map(|line| line.split_once(" disks=")?.1.parse::<u32>().ok()),
        );
        if counts.last() == Some(&disks) || began.elapsed() > STARTED {
            return format!(
                "current disks, in order: {counts:?}; the last from {} after the app's start",
                shown(began.elapsed())
            );
        }
        thread::sleep(SAMPLE_EVERY);
    }
}
