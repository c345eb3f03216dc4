//! Other processes do all work with the mounts, because this one serves the disks below them.

use std::{
    process::Command,
    thread,
    time::{Duration, Instant},
};

pub(crate) fn try_sh(script: &str) -> Result<String, String> {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    let [out, err] = [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
    if output.status.success() {
        Ok(out)
    } else {
        Err(format!("{script}: {out} {err}"))
    }
}

#[track_caller]
pub(crate) fn sh(script: &str) -> String {
    try_sh(script).unwrap()
}

#[track_caller]
pub(crate) fn until(mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(300), "timed out");
        thread::sleep(Duration::from_millis(20));
    }
}
