//! Limits a task with cgroups of version 1 or 2 (kernel: `admin-guide/cgroup-v1/` and
//! `admin-guide/cgroup-v2.rst`).
//!
//! Each task with limits or a fence has a cgroup `shoal/TASK` of its own. With version 1, it has one in each hierarchy
//! whose controllers it needs. With version 2, one cgroup has all limits. The cgroup is below the unit for tasks
//! (`tasks_unit.rs`) if there is one. Otherwise it is below the agent's cgroup, or below an ancestor of that.
//!
//! The agent creates the cgroup and writes the limits. The program enters the cgroup before exec. When the task has
//! ended, its parent process removes the cgroup. If that fails, the agent removes it. The path is stored before the
//! cgroup is created, so that the agent finds the cgroup after a crash. A cgroup that existed before is never entered,
//! changed or removed.
//!
//! If a limit can't be enforced on this machine, the task runs without it and has a warning.

mod file;
mod hierarchy;
mod limit;
mod make;
mod mounts;
mod out_of_memory;
mod outlive;
mod remove;
mod tasks_unit;
mod unified;

use std::path::{Path, PathBuf};

pub(super) use make::plan;
pub(super) use outlive::outlive_agent;
use serde::{Deserialize, Serialize};
use shoal_scheduler::task::TaskId;
pub use tasks_unit::{end_background, move_to_background};
pub(super) use tasks_unit::{enter as enter_own_unit, is_missing as lacks_own_unit};

/// Name of the parent cgroup of all tasks. It is never removed.
const HOME: &str = "shoal";

/// The folders of one task's cgroups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cgroups(Vec<PathBuf>);

impl Cgroups {
    /// Moves this process into all these cgroups. Returns a warning for each failure.
    pub(super) fn enter(&self) -> Vec<String> {
        let failures = self.0.iter().filter_map(|folder| {
            // 0 means the writing process.
            let error = file::write(&folder.join("cgroup.procs"), "0").err()?;
            Some(format!(
                "some limits are not enforced, because the task can't enter its cgroup: {error}"
            ))
        });
        failures.collect()
    }

    /// Leaves out the folders that can't belong to this task. A damaged record may have such folders.
    pub(super) fn of_task(self, task: TaskId) -> Self {
        let leaf = PathBuf::from(HOME).join(task.to_string());
        let is_ours = |folder: &PathBuf| folder.is_absolute() && folder.ends_with(&leaf);
        Self(self.0.into_iter().filter(is_ours).collect())
    }

    /// Whether the task has no cgroup.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Ids of the processes in these cgroups.
    pub(super) fn members(&self) -> Vec<i32> {
        let members = |folder: &PathBuf| file::read(&folder.join("cgroup.procs")).ok();
        let texts: Vec<String> = self.0.iter().filter_map(members).collect();
        let lines = texts.iter().flat_map(|text| text.lines());
        lines.filter_map(|line| line.parse().ok()).collect()
    }

    /// Why the kernel killed a process of the task, if it did so for lack of memory.
    pub(super) fn out_of_memory(&self) -> Option<String> {
        self.0
            .iter()
            .find_map(|folder| out_of_memory::reason(folder))
    }

    /// Removes these cgroups and all below them. It is no error if some of them don't exist.
    ///
    /// # Errors
    /// The first cgroup that can't be removed. Usually a process in it has not ended yet.
    pub(super) fn remove(&self) -> Result<(), file::FileError> {
        let results: Vec<_> = self.0.iter().map(|folder| remove::all(folder)).collect();
        results.into_iter().collect()
    }

    fn add(&mut self, folder: &Path) {
        self.0.push(folder.to_owned());
    }
}
