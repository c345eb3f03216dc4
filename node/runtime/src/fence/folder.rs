//! The folder of a task's fence. It is in memory, because a fence must not wait for a disk.
//!
//! | file | written by | what |
//! |---|---|---|
//! | `lease` | agent, before the fence starts | the lease's number |
//! | `target` | agent, before the task starts | the [`Target`] |
//! | `freezes` | agent, from the start until the task must stop, if it has a lease of data | nothing |
//! | `frozen` | fence, by renaming `lease`, while the task is frozen | the lease's number |
//! | `thawed` | fence, whenever it thaws the task | the wall time |
//! | `control` | fence, as long as it lives | the socket on which it listens |
//! | `killed` | fence, if it killed the task | a [`Killed`] |
//! | `silent-engine` | agent, if the task's container engine did not answer when the task ended | nothing |
//! | `told` | agent, when it has told people that the fence killed the task | nothing |
//!
//! The task can start only while `lease` exists. A container has a mount of this file, so the engine refuses to start
//! it otherwise. A plain process checks for the file after it has entered its cgroup. The fence removes the file before
//! it looks for processes for the last time. So it finds each process that has started nevertheless.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use serde::{Serialize, de::DeserializeOwned};

use super::{killed::Killed, target::Target};
use crate::proc_table::Process;

/// The path of a fence's folder, with methods to read and write its files.
#[derive(Clone, Debug)]
pub(super) struct FenceFolder(PathBuf);

impl FenceFolder {
    pub(super) const CONTROL: &str = "control";
    const LEASE: &str = "lease";
    const FREEZES: &str = "freezes";
    const FROZEN: &str = "frozen";
    const THAWED: &str = "thawed";
    const TARGET: &str = "target";
    const KILLED: &str = "killed";
    const SILENT_ENGINE: &str = "silent-engine";
    const TOLD: &str = "told";

    pub(super) fn at(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// The file without which the task can't start.
    pub(super) fn lease(&self) -> PathBuf {
        self.0.join(Self::LEASE)
    }

    pub(super) fn write_lease(&self, number: u64) -> io::Result<()> {
        fs::write(self.lease(), format!("{number}\n"))
    }

    /// From now on, the task can't start.
    pub(super) fn remove_lease(&self) {
        // This fails only if the file or the whole folder is already gone.
        let _ = fs::remove_file(self.lease());
    }

    /// Whether the task is frozen when its lease ends.
    pub(super) fn freezes(&self) -> bool {
        self.0.join(Self::FREEZES).exists()
    }

    pub(super) fn allow_freezing(&self) -> io::Result<()> {
        fs::write(self.0.join(Self::FREEZES), "")
    }

    /// From now on, the fence kills the task when it has no lease, also if it is frozen already.
    pub(super) fn forbid_freezing(&self) {
        // Most tasks have no such file.
        let _ = fs::remove_file(self.0.join(Self::FREEZES));
    }

    /// Until [`Self::resume_lease`], the engine can't start the container again.
    pub(super) fn suspend_lease(&self) {
        // Here and below, the fence's other process may have been first.
        let _ = fs::rename(self.lease(), self.0.join(Self::FROZEN));
    }

    pub(super) fn resume_lease(&self) {
        let _ = self.write(Self::THAWED, &shoal_host::wall_time::now());
        let _ = fs::rename(self.0.join(Self::FROZEN), self.lease());
    }

    /// When the last freeze has ended, since 1970. [`Duration::MAX`]: it has not. `None`: there was none.
    pub(super) fn frozen_until(&self) -> Option<Duration> {
        match self.0.join(Self::FROZEN).exists() {
            true => Some(Duration::MAX),
            false => self.read(Self::THAWED),
        }
    }

    /// `None` if the task has not started.
    pub(super) fn target(&self) -> Option<Target> {
        self.read(Self::TARGET)
    }

    pub(super) fn write_target(&self, target: &Target) -> io::Result<()> {
        self.write(Self::TARGET, target)
    }

    /// `None` if the fence has not killed the task.
    pub(super) fn killed(&self) -> Option<Killed> {
        self.read(Self::KILLED)
    }

    pub(super) fn write_killed(&self, killed: &Killed) -> io::Result<()> {
        self.write(Self::KILLED, killed)
    }

    /// Records that the task's container engine did not answer when the task ended.
    pub(super) fn record_silent_engine(&self) {
        // This fails if the task has no fence. Then nobody needs the record.
        let _ = fs::File::create(self.0.join(Self::SILENT_ENGINE));
    }

    pub(super) fn had_silent_engine(&self) -> bool {
        self.0.join(Self::SILENT_ENGINE).exists()
    }

    /// Whether people must still be told that the fence killed the task. After the first call, this returns false, also
    /// in later runs of the agent.
    pub(super) fn must_tell(&self) -> bool {
        match fs::File::create_new(self.0.join(Self::TOLD)) {
            Ok(_) => true,
            Err(error) => error.kind() != io::ErrorKind::AlreadyExists,
        }
    }

    /// Whether a fence works here, or died without clearing up.
    pub(super) fn has_socket(&self) -> bool {
        self.0.join(Self::CONTROL).exists()
    }

    /// Whether a process of a fence works here. This folder is its working directory.
    pub(super) fn has_fence(&self) -> bool {
        let Ok(folder) = fs::canonicalize(&self.0) else {
            return false;
        };
        let works_here = |process: Process| {
            let place = fs::read_link(format!("/proc/{}/cwd", process.pid));
            !process.is_zombie && place.is_ok_and(|place| place == folder)
        };
        Process::all().any(works_here)
    }

    /// Shows the agent that the fence has ended.
    pub(super) fn remove_socket(&self) {
        let _ = fs::remove_file(self.0.join(Self::CONTROL));
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&fs::read(self.0.join(name)).ok()?).ok()
    }

    /// Writes a file. Readers never see half of it.
    fn write(&self, name: &str, value: &impl Serialize) -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(&self.0)?;
        file.write_all(&serde_json::to_vec(value)?)?;
        file.persist(self.0.join(name))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// At each start, the agent looks at ended containers again. It must not log again that they were killed.
    #[test]
    fn people_are_told_once_that_a_task_was_killed() {
        let temporary = tempfile::tempdir().unwrap();
        let told = || FenceFolder::at(temporary.path()).must_tell();
        assert!(told());
        assert!(!told());
    }
}
