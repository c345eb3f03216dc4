//! Under systemd, tasks run in a unit of their own, `shoal-tasks.service`, beside the agent's unit.
//! When systemd stops or restarts a unit, it kills all processes in the unit's control group.
//!
//! The alternatives are worse. systemd's rules are in "Control Group APIs and Delegation".
//! - `KillMode=process` would leave the tasks in the agent's group. They would share its
//!   weight and limits, and systemd would warn about them at each start. With version 2,
//!   systemd could not put the restarted agent into a group that has children.
//! - `Delegate=yes` for the agent's unit has the same problem before systemd 254
//!   (`DelegateSubgroup=`). Debian 12 has 252.
//! - A slice can't be delegated, and systemd removes an empty one.
//! - A transient scope for each task needs an answer from systemd, which takes seconds on a busy machine.
//!
//! So there is a second service with `Delegate=yes`. A process that only waits keeps it open
//! ([`super::super::holder`]). The parent process of a task moves itself there by writing to a file. Without systemd,
//! nothing is moved.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use rustix::process::{Pid, Signal, kill_process};

use super::{
    file,
    limit::Version,
    mounts::{self, Mount},
};

/// The unit in which tasks run.
const UNIT: &str = "shoal-tasks.service";
/// With version 2, only cgroups without children can contain processes. This cgroup is for tasks without limits, and
/// for Shoal's own processes.
const LEAF: &str = "unlimited";

/// The cgroup for the programs that copy data. In the agent's unit, they would have its weights, and count as its memory.
const BACKGROUND: &str = "background";
/// The lines of `/proc/PID/cgroup` that may name a systemd service. With version 1, systemd has a hierarchy of its own.
/// In a container, that may be the host's hierarchy, in which the process belongs to no service.
const MARKS: [&str; 2] = [":name=systemd:", "0::"];

/// The control group of the systemd service to which a process belongs, in the first line with this mark.
fn service<'a>(memberships: &'a str, mark: &str) -> Option<&'a Path> {
    let is = |path: &Path, wanted: &str| path.extension().is_some_and(|kind| kind == wanted);
    let mut lines = memberships.lines();
    let own = lines.find_map(|line| Some(line.split_once(mark)?.1))?;
    // A scope, such as that of a terminal, is not restarted with the service above it.
    let mut units = Path::new(own).ancestors();
    let nearest = units.find(|path| is(path, "service") || is(path, "scope"));
    nearest.filter(|path| is(path, "service"))
}

/// The path that the control group of [`UNIT`] has or would have. `None` if this process belongs to no systemd service.
pub(super) fn unit(memberships: &[u8]) -> Option<PathBuf> {
    let text = String::from_utf8_lossy(memberships);
    let service = MARKS.into_iter().find_map(|mark| service(&text, mark))?;
    Some(service.parent()?.join(UNIT))
}

/// Whether a process belongs to a systemd service other than [`UNIT`].
pub(super) fn is_in_other_service(memberships: &str) -> bool {
    let mut services = MARKS.iter().filter_map(|mark| service(memberships, mark));
    services.any(|service| !service.ends_with(UNIT))
}

/// The folder of a control group in this mount, if it exists.
pub(super) fn folder(mount: &Mount, unit: &Path) -> Option<PathBuf> {
    let below = unit.strip_prefix(&mount.root).ok()?;
    Some(mount.point.join(below)).filter(|folder| folder.is_dir())
}

fn folders() -> Vec<(Version, PathBuf)> {
    let read = |path| file::read_bytes(Path::new(path)).unwrap_or_default();
    let Some(unit) = unit(&read("/proc/self/cgroup")) else {
        return Vec::new();
    };
    let mounts = mounts::all(&read("/proc/self/mountinfo")).into_iter();
    let there = |mount: Mount| Some((mount.version, folder(&mount, &unit)?));
    mounts.filter_map(there).collect()
}

/// Moves this process into the unit for tasks, if there is one.
///
/// # Errors
/// The first error. The process is still moved in the other hierarchies.
pub(in crate::process) fn enter() -> Result<(), file::FileError> {
    let moved = folders().into_iter().map(|(version, folder)| {
        let leaf = match version {
            Version::One => folder,
            Version::Two => folder.join(LEAF),
        };
        match fs::create_dir(&leaf) {
            Err(cause) if cause.kind() != io::ErrorKind::AlreadyExists => {
                return Err(file::FileError::new(&leaf, cause));
            }
            _ => {}
        }
        // 0 means the writing process.
        file::write(&leaf.join("cgroup.procs"), "0")
    });
    // Collect first, so that all hierarchies are tried.
    let moved: Vec<_> = moved.collect();
    moved.into_iter().collect()
}

/// Takes a child of the agent out of the agent's unit. If that fails, the child works all the same.
pub fn move_to_background(pid: u32) {
    for (_, unit) in folders() {
        let group = unit.join(BACKGROUND);
        let _ = fs::create_dir(&group);
        let _ = file::write(&group.join("cgroup.procs"), &pid.to_string());
    }
}

/// Kills the children that an earlier run of the agent has left there.
pub fn end_background() {
    for (_, unit) in folders() {
        let all =
            fs::read_to_string(unit.join(BACKGROUND).join("cgroup.procs")).unwrap_or_default();
        for pid in all
            .lines()
            .filter_map(|line| Pid::from_raw(line.parse().ok()?))
        {
            // If this fails, the process has ended.
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

/// Whether systemd will kill the tasks when it restarts the agent, because the unit for tasks is missing.
pub(in crate::process) fn is_missing() -> bool {
    let memberships = file::read_bytes(Path::new("/proc/self/cgroup")).unwrap_or_default();
    unit(&memberships).is_some() && folders().is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit_of(memberships: &str) -> Option<String> {
        let unit = unit(memberships.as_bytes())?;
        Some(unit.display().to_string())
    }

    #[test]
    fn the_unit_for_tasks_is_beside_the_agents_in_both_versions() {
        let beside = Some("/system.slice/shoal-tasks.service".to_owned());
        assert_eq!(unit_of("0::/system.slice/shoal.service\n"), beside);
        assert_eq!(unit_of("0::/system.slice/shoal.service/sub\n"), beside);
        assert_eq!(
            unit_of("4:memory:/\n1:name=systemd:/system.slice/shoal.service\n0::/\n"),
            beside
        );
        assert_eq!(
            unit_of("1:name=systemd:/\n0::/system.slice/shoal.service\n"),
            beside
        );
        // The holder and the parents of tasks are already in the unit.
        assert_eq!(
            unit_of("0::/system.slice/shoal-tasks.service/unlimited\n"),
            beside
        );
    }

    #[test]
    fn a_process_outside_of_services_is_not_moved() {
        assert_eq!(unit_of("0::/user.slice/session-1.scope\n"), None);
        assert_eq!(unit_of("1:name=systemd:/\n0::/\n"), None);
        assert_eq!(unit_of(""), None);
    }
}
