//! How a fence recognises the processes of its task.

use std::fs;

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde::{Deserialize, Serialize};

use crate::{freezer::Freezer, proc_table::Process};

/// Ids of tasks and containers are longer. A shorter text could be in the names of other cgroups.
const ID_LENGTH_MIN: usize = 20;

/// What the processes of a task have in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// The name of their cgroup contains this id of a task or a container. Only root can move a process out of the
    /// cgroup. If the process belongs to a container, the kernel still ends it together with the container.
    Group(String),
    /// They were started with this environment variable. This is for machines on which a task gets no cgroup. A process
    /// can remove the variable when it starts another one.
    Variable {
        /// Its name.
        name: String,
        /// Its value.
        value: String,
    },
}

impl Target {
    /// The processes of the task that run now.
    pub(super) fn processes(&self) -> Vec<Pid> {
        self.find().map(|process| process.pid).collect()
    }

    pub(super) fn find(&self) -> impl Iterator<Item = Process> {
        Process::all().filter(|process| !process.is_zombie && self.has(process))
    }

    /// The freezer of a container with these processes.
    pub(super) fn freezer(&self, processes: impl Iterator<Item = Pid>) -> Option<Freezer> {
        match self {
            Self::Group(id) => Some(Freezer::among(processes, id)),
            Self::Variable { .. } => None,
        }
    }

    /// Kills the processes of the task, and returns whether there were any.
    pub(super) fn kill(&self) -> bool {
        let processes = self.processes();
        for process in &processes {
            // If this fails, the process has already ended.
            let _ = kill(*process, Signal::SIGKILL);
        }
        // With version 1 of control groups, a frozen process ends only when it thaws.
        if let Some(freezer) = self
            .freezer(processes.iter().copied())
            .filter(Freezer::is_frozen)
        {
            // The caller tries again while a process is left.
            let _ = freezer.thaw();
        }
        !processes.is_empty()
    }

    /// Whether the fence can find and kill this process of the task.
    pub(crate) fn reaches(&self, pid: Pid) -> bool {
        let is_found = Process::of(pid).is_some_and(|process| self.has(&process));
        // Without a signal, this only checks the permission.
        is_found && kill(pid, None::<Signal>).is_ok()
    }

    fn has(&self, process: &Process) -> bool {
        match self {
            Self::Group(id) => {
                let groups = fs::read_to_string(format!("/proc/{}/cgroup", process.pid));
                groups.is_ok_and(|groups| is_in_group(&groups, id))
            }
            Self::Variable { name, value } => process.has_variable(name, value),
        }
    }
}

/// Whether one of these groups belongs to the task or container with this id. `groups` is the text of
/// `/proc/PID/cgroup`.
fn is_in_group(groups: &str, id: &str) -> bool {
    // `conmon` is Podman's monitor of the container. It has to report how the container ended.
    let is_of = |group: &str| group.contains(id) && !group.contains("conmon");
    id.len() >= ID_LENGTH_MIN && groups.lines().any(is_of)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "4c01db0b339cd5e5d4a5ab8bfa1a1c5e5d4a5ab8bfa1a1c5";

    #[test]
    fn the_groups_of_all_engines_are_recognised() {
        for groups in [
            format!("12:pids:/docker/{ID}\n0::/\n"),
            format!("0::/system.slice/docker-{ID}.scope\n"),
            format!("0::/machine.slice/libpod-{ID}.scope/container\n"),
            format!("0::/system.slice/shoal-tasks.service/shoal/{ID}\n"),
            // An agent with a cgroup namespace of its own sees relative paths.
            format!("0::/../{ID}/below\n"),
        ] {
            assert!(is_in_group(&groups, ID), "{groups}");
        }
    }

    #[test]
    fn other_processes_are_left_alone() {
        for (groups, id) in [
            ("0::/\n", ID),
            ("", ID),
            ("0::/docker/c1\n", "c1"),
            ("0::/docker/c1\n", ""),
            (&format!("0::/machine.slice/libpod-conmon-{ID}.scope\n"), ID),
        ] {
            assert!(!is_in_group(groups, id), "{groups}");
        }
    }

    #[test]
    fn processes_are_found_by_their_environment() {
        let value = std::process::id().to_string();
        let mut child = std::process::Command::new("sleep")
            .arg("1000")
            .env("SHOAL_TEST_OF_A_FENCE", &value)
            .spawn()
            .unwrap();
        let name = "SHOAL_TEST_OF_A_FENCE".to_owned();
        let target = Target::Variable { name, value };
        let pid = Pid::from_raw(child.id() as i32);
        // The kernel shows the new environment a moment after `spawn` returns.
        while !target.reaches(pid) {
            std::thread::yield_now();
        }
        assert_eq!(target.processes(), [pid]);
        child.kill().unwrap();
        // It is a zombie until `wait`.
        while !Process::of(pid).unwrap().is_zombie {
            std::thread::yield_now();
        }
        assert_eq!(target.processes(), []);
        child.wait().unwrap();
    }
}
