//! Records how containers ended, for the next run of the agent.
//!
//! An engine reports only an exit status such as 137, and not whether the container was
//! stopped on purpose. Labels can't store that, because they never change.
//!
//! So the folder `container-ends` in the data directory has an empty file for each task that was stopped (`ID.stopped`)
//! and for each task that ended by itself (`ID.ended`). The file is deleted with the container. If a container has
//! ended and has no file, it ended while no agent ran. If the machine or the engine was restarted in that time, the
//! task counts as stopped with it. Otherwise it counts as ended by itself.
//!
//! The files are not flushed to the disk, so a power cut may remove a new one. The task then counts as stopped with its
//! machine, which is almost always true.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use shoal_scheduler::task::TaskId;

use super::observed::End;
use crate::Change;

/// Name of the folder in the data directory.
const FOLDER: &str = "container-ends";
/// The file with the id of the boot in which all ended containers were last checked.
const BOOT: &str = "boot";
const STOPPED: &str = "stopped";
const ENDED: &str = "ended";
/// Another program has stopped the container: see `halting.rs`.
const HALTED: &str = "halted";

/// The records of ended containers.
pub(super) struct Ends {
    folder: PathBuf,
    /// The id of the machine's current boot.
    boot: String,
    /// Whether the machine was restarted since the ended containers were last checked.
    has_rebooted: AtomicBool,
}

impl Ends {
    /// Opens the records of earlier runs. `boot` is the id of the machine's current boot.
    pub(super) fn open(data_dir: &Path, boot: String) -> Self {
        let folder = data_dir.join(FOLDER);
        // If the file is missing, assume that the machine was not restarted: an older version of the agent may have run
        // during this boot.
        let last = fs::read_to_string(folder.join(BOOT));
        let has_rebooted = last.is_ok_and(|last| last != boot);
        let ends = Self {
            folder,
            boot,
            has_rebooted: has_rebooted.into(),
        };
        if let Err(error) = fs::create_dir_all(&ends.folder) {
            ends.complain(&error);
        }
        ends
    }

    /// Whether a container engine has ever answered an agent with this data directory.
    pub(super) fn had_engine(&self) -> bool {
        self.folder.join(BOOT).exists()
    }

    /// Whether a task is recorded as stopped.
    pub(super) fn was_stopped(&self, task: TaskId) -> bool {
        self.file(task, STOPPED).exists()
    }

    /// Records that a task is about to be asked to stop.
    pub(super) fn record_stop(&self, task: TaskId) {
        self.write(task, STOPPED);
    }

    /// Takes [`Self::record_stop`] back.
    pub(super) fn forget_stop(&self, task: TaskId) {
        // If the file stays, a later failure counts as a stop.
        let _ = fs::remove_file(self.file(task, STOPPED));
    }

    pub(super) fn has_rebooted(&self) -> bool {
        self.has_rebooted.load(Ordering::Relaxed)
    }

    pub(super) fn is_halted(&self, task: TaskId) -> bool {
        self.file(task, HALTED).exists()
    }

    pub(super) fn set_halted(&self, task: TaskId, is_so: bool) {
        if is_so {
            self.write(task, HALTED);
        } else if fs::remove_file(self.file(task, HALTED)).is_ok()
            // After a power cut, this file would keep the service down.
            && let Ok(folder) = File::open(&self.folder)
        {
            tokio::task::spawn_blocking(move || folder.sync_all());
        }
    }

    /// Records how a task's container ended, so that later calls return the same. Returns the task's final state.
    /// `was_stopped` says whether the task was stopped by this run of the agent, or with its engine. An earlier record
    /// takes precedence.
    pub(super) fn record_end(&self, task: TaskId, end: End, was_stopped: bool) -> Change {
        let is_known = self.file(task, ENDED).exists();
        let went_down = was_stopped || self.has_rebooted.load(Ordering::Relaxed);
        let was_stopped = (went_down && !is_known) || self.was_stopped(task);
        if !is_known {
            self.write(task, if was_stopped { STOPPED } else { ENDED });
        }
        end.change(was_stopped)
    }

    /// Call this when all ended containers were checked. Records the machine's boot, and deletes the records of tasks
    /// without a container.
    pub(super) fn finish_check(&self, has_container: impl Fn(TaskId) -> bool) {
        let files = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        for file in files {
            let name = file.file_name();
            let task = name.to_str().and_then(|name| name.split_once('.'));
            let task = task.and_then(|(task, _)| task.parse().ok());
            if task.is_some_and(|task| !has_container(task)) {
                // If this fails, the next start of the agent tries again.
                let _ = fs::remove_file(file.path());
            }
        }
        let file = self.folder.join(BOOT);
        let is_written = fs::read_to_string(&file).is_ok_and(|last| last == self.boot);
        if !is_written && let Err(error) = fs::write(&file, &self.boot) {
            self.complain(&error);
        }
        self.has_rebooted.store(false, Ordering::Relaxed);
    }

    /// Deletes the record of a task whose container is gone.
    pub(super) fn forget(&self, task: TaskId) {
        for what in [STOPPED, ENDED, HALTED] {
            // Usually at most one of these files exists. If one can't be deleted, the next start of the agent tries
            // again.
            let _ = fs::remove_file(self.file(task, what));
        }
    }

    fn file(&self, task: TaskId, what: &str) -> PathBuf {
        self.folder.join(format!("{task}.{what}"))
    }

    fn write(&self, task: TaskId, what: &str) {
        let file = self.file(task, what);
        if !file.exists()
            && let Err(error) = File::create(file)
        {
            self.complain(&error);
        }
    }

    fn complain(&self, error: &io::Error) {
        let folder = self.folder.display();
        tracing::warn!(%folder, %error, "can't record how a container ended: after a restart of the agent, a stopped task may be listed as failed");
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use shoal_scheduler::task::TaskState;

    use super::*;

    const TASK: TaskId = TaskId(7);

    /// The state of the task after its container ended with this status.
    fn state(ends: &Ends, code: i32) -> TaskState {
        let end = End {
            code,
            cause: String::new(),
            at: Duration::ZERO,
        };
        ends.record_end(TASK, end, false).state()
    }

    #[test]
    fn stopped_tasks_stay_stopped_and_failed_ones_stay_failed_after_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let open = |boot: &str| Ends::open(folder.path(), boot.to_owned());
        let first = open("1");
        first.finish_check(|_| true);
        first.record_stop(TASK);
        for boot in ["1", "2"] {
            assert_eq!(state(&open(boot), 137), TaskState::Shutdown);
        }
        first.forget(TASK);
        assert_eq!(state(&first, 137), TaskState::Failed);
        for boot in ["1", "2"] {
            assert_eq!(state(&open(boot), 137), TaskState::Failed);
        }
    }

    #[test]
    fn a_task_that_ended_without_an_agent_counts_as_stopped_after_a_reboot() {
        let folder = tempfile::tempdir().unwrap();
        let open = |boot: &str| Ends::open(folder.path(), boot.to_owned());
        // No boot was recorded yet, so an older version of the agent may have run during this boot.
        let first = open("1");
        assert_eq!(state(&first, 1), TaskState::Failed);
        first.forget(TASK);
        first.finish_check(|_| true);
        // Only the agent was restarted.
        assert_eq!(state(&open("1"), 1), TaskState::Failed);
        first.forget(TASK);
        // Some programs end with 0 when they are stopped. That does not complete the task.
        for code in [0, 143, 255] {
            let second = open("2");
            assert_eq!(state(&second, code), TaskState::Shutdown);
            second.forget(TASK);
        }
        // After this check the machine is up, so a container that ends does so by itself.
        let second = open("2");
        second.finish_check(|_| true);
        assert_eq!(state(&second, 1), TaskState::Failed);
        assert_eq!(state(&open("2"), 1), TaskState::Failed);
    }

    #[test]
    fn records_of_tasks_without_a_container_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let ends = Ends::open(folder.path(), "1".to_owned());
        ends.record_stop(TASK);
        ends.record_stop(TaskId(8));
        ends.finish_check(|task| task == TASK);
        assert!(ends.was_stopped(TASK) && !ends.was_stopped(TaskId(8)));
        ends.forget(TASK);
        assert!(!ends.was_stopped(TASK));
    }
}
