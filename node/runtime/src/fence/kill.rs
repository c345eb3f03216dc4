//! Kills a task whose lease ends, and makes sure that it does not start later.

use std::{thread, time::Duration};

use nix::sys::signal::{Signal, kill};
use shoal_host::boot_time;

use super::{
    folder::FenceFolder,
    killed::{Killed, Reason},
    sighted::Sighted,
    target::Target,
};

/// [`kill_task`] returns when it has seen no process of the task for this long. If the task was just starting, its
/// process is visible by then, or the start has failed.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// Shortest and longest pause between two looks at the process table.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Kills what is left of a task that has ended. A container engine may report the end of a container too early.
pub(super) fn kill_rest(folder: &FenceFolder) {
    // From now on, no further process of the task can start.
    folder.remove_lease();
    let target = folder.target();
    let mut pause = PAUSE_MIN;
    while target.as_ref().is_some_and(Target::kill) {
        thread::sleep(pause);
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Kills all processes of a task until none is left, and records that. `until` is when the lease ends.
pub(super) fn kill_task(folder: &FenceFolder, sighted: &Sighted, until: Duration, reason: Reason) {
    let mut last_seen = boot_time::now();
    let mut seen_at = None;
    for process in sighted.alive() {
        // If this fails, the process has already ended.
        let _ = kill(process, Signal::SIGKILL);
        seen_at = Some(last_seen);
    }
    let mut pause = PAUSE_MIN;
    loop {
        let looked_at = boot_time::now();
        // A container's id is known only shortly before it starts, so read the target each time.
        let was_alive = folder.target().is_some_and(|target| target.kill());
        folder.remove_lease();
        let now = boot_time::now();
        if was_alive {
            last_seen = now;
            seen_at = Some(looked_at);
        } else if seen_at.is_some() {
            let killed = Killed {
                reason,
                until,
                seen_at: seen_at.take(),
                gone_at: now,
            };
            // If this fails, the task counts as killed by somebody else.
            let _ = folder.write_killed(&killed);
        }
        if now.saturating_sub(last_seen) >= QUIET_TIME {
            return;
        }
        thread::sleep(pause);
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::{os::unix::process::ExitStatusExt, process::Command};

    use super::*;

    #[test]
    fn processes_of_an_ended_task_are_killed_and_the_task_keeps_its_result() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = FenceFolder::at(temporary.path());
        kill_rest(&folder);
        let name = "SHOAL_TEST_OF_A_FENCE".to_owned();
        let value = format!("rest of {}", std::process::id());
        let mut command = Command::new("sleep");
        let mut child = command.arg("1000").env(&name, &value).spawn().unwrap();
        let target = Target::Variable { name, value };
        folder.write_target(&target).unwrap();
        // The kernel shows the new environment a moment after `spawn` returns.
        while target.processes().is_empty() {
            thread::yield_now();
        }
        kill_rest(&folder);
        assert_eq!(child.wait().unwrap().signal(), Some(9));
        assert!(folder.killed().is_none());
    }
}
