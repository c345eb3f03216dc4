//! Finds out whether the whole machine is shutting down, or only the agent has to stop.
//!
//! With Shoal's own systemd units, the agent reads this from a file. `shoal-shutdown.service` writes the file when
//! systemd stops it, which happens only at a shutdown, and before the agent is stopped. Elsewhere the agent asks the
//! init system for its state, which takes seconds on a busy machine. Files that announce a shutdown (`/run/nologin`,
//! `/run/systemd/shutdown/scheduled`) are of no use here: they exist minutes or days before it.

use std::{ffi::OsStr, fs, process::Stdio, time::Duration};

use tokio::{process::Command, time::timeout};

/// This variable names the file that `shoal-shutdown.service` writes. `shoal.service` sets it.
const FILE_VARIABLE: &str = "SHOAL_SHUTDOWN_FILE";
/// What the file says during a shutdown after which the machine boots again.
const REBOOTING: &str = "rebooting";
/// An init system that is shutting down may be very slow to answer. In the meantime, the agent continues to work. By
/// default, systemd gives a service 90 s to stop before it kills the service. So half of that time is left to hand over
/// tasks.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(45);

/// Whether the machine is halting or rebooting. False if the agent can't find that out.
pub(crate) async fn machine_goes_down() -> bool {
    let file = std::env::var_os(FILE_VARIABLE);
    if let Some(known) = file.as_deref().and_then(read_state) {
        return known;
    }
    match first_line_of("systemctl", &["is-system-running"]).await {
        Some(state) => state == "stopping",
        None => first_line_of("runlevel", &[])
            .await
            .is_some_and(|levels| goes_down(&levels)),
    }
}

/// Whether the file announces a reboot.
pub(crate) fn machine_reboots() -> bool {
    let state = std::env::var_os(FILE_VARIABLE).and_then(|file| fs::read_to_string(file).ok());
    state.is_some_and(|state| state.trim() == REBOOTING)
}

/// Whether the machine is shutting down, according to the file. `None`: the file is missing or says something else.
fn read_state(file: &OsStr) -> Option<bool> {
    match fs::read_to_string(file).ok()?.trim() {
        "running" => Some(false),
        "stopping" | REBOOTING => Some(true),
        _ => None,
    }
}

/// Reads the output of runlevel(8): the last run level and the present one. 0 halts, 6 reboots.
fn goes_down(levels: &str) -> bool {
    matches!(levels.split_whitespace().nth(1), Some("0" | "6"))
}

/// The first line that a program prints, whatever its exit status. `None`: the program can't be run, takes too long, or
/// prints nothing useful.
async fn first_line_of(program: &str, arguments: &[&str]) -> Option<String> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null());
    command.stderr(Stdio::null()).kill_on_drop(true);
    let output = timeout(ANSWER_TIME_MAX, command.output())
        .await
        .ok()?
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let line = text.lines().next().unwrap_or_default().trim();
    // If systemd is not running, systemctl prints "offline". Then `runlevel` may know more.
    (!matches!(line, "" | "offline" | "unknown")).then(|| line.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_levels_0_and_6_halt_or_reboot() {
        assert!(goes_down("2 0") && goes_down("N 6"));
        assert!(!goes_down("N 2") && !goes_down("unknown") && !goes_down("0 3"));
    }
}
