//! Measures how long a snapshot of many files pauses their task.

use std::time::Duration;

use shoal_tests::{LAB_IMAGE, Lab, Pauses, within};

use super::{STARTED, print_row, shown};

const SNAPSHOTS: usize = 5;

pub(super) fn measure() {
    let Some(lab) = Lab::up(2) else {
        return;
    };
    let stack = format!(
        "services:
  db: {{image: {LAB_IMAGE}, command: [sh, -c, 'while sleep 1; do date >>/data/log; done'], volumes: ['data:/data'], deploy: {{placement: {{constraints: [node.hostname==m1]}}}}}}
volumes:
  data: {{labels: {{shoal.copies: '1', shoal.every: 10s, shoal.restore_after: never}}}}"
    );
    lab.deploy(1, "app", &stack);
    lab.wait_until_settled("app_db", 1, &[1], STARTED);
    for (files, folders) in [("300,000", 300), ("1,000,000", 1_000)] {
        print_row(
            &format!("pause with {files} files"),
            &shown(median_pause(&lab, folders)),
        );
    }
}

/// Fills the volume with folders of 1,000 empty files, and lets the agent copy it.
fn median_pause(lab: &Lab, folders: u32) -> Duration {
    lab.run(&["end", "1"]).ok();
    let fill = format!(
        "cd /var/lib/docker/volumes/app_data/_data; for d in $(seq {folders}); do [ -d $d ] || (mkdir $d; cd $d; touch $(seq 1000)); done"
    );
    lab.run(&["run", "1", "sh", "-c", &fill]).ok();
    let mut watched = Pauses::watch(&[lab.pause_notes(1)]);
    lab.run(&["agent", "1"]).ok();
    within(Duration::from_secs(1_800), "snapshots", || {
        std::thread::sleep(Duration::from_secs(5));
        let mut pauses = watched.lengths();
        pauses.sort();
        let state = lab
            .try_ask(2, "GET", "/shoal/v1/volumes?homes-only=true", None)?
            .1;
        let is_copied = state[0]["Copies"]["Troubles"][0].is_null();
        (pauses.len() >= SNAPSHOTS && is_copied)
            .then(|| pauses[pauses.len() / 2])
            .ok_or(format!("{pauses:?} {state}"))
    })
}
