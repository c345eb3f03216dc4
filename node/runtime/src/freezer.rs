//! Freezes and thaws the control group of a container, without the engine.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use nix::unistd::Pid;

use crate::proc_table::Process;

/// The files that freeze the control groups with a container's name. There is only one, unless a user of this machine has
/// made a group with the same name.
#[derive(Clone)]
pub(crate) struct Freezer(BTreeSet<String>);

/// By the ids of containers. A search reads a file of each process of the machine, which costs more than a small round of copies.
static FOUND: Mutex<BTreeMap<String, Freezer>> = Mutex::new(BTreeMap::new());

impl Freezer {
    /// The freezer of the running container with this full id.
    pub(crate) fn of(id: &str) -> Self {
        let found = || FOUND.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = found().get(id).filter(|known| known.exists()) {
            return known.clone();
        }
        let new = Self::among(Process::all().map(|process| process.pid), id);
        found().insert(id.to_owned(), new.clone());
        found().retain(|_, known| known.exists());
        new
    }

    fn exists(&self) -> bool {
        !self.0.is_empty() && self.0.iter().all(|file| Path::new(file).exists())
    }

    /// The same, if some of its processes are known. This is quicker.
    pub(crate) fn among(processes: impl Iterator<Item = Pid>, id: &str) -> Self {
        let all =
            processes.filter_map(|pid| fs::read_to_string(format!("/proc/{pid}/cgroup")).ok());
        Self(all.filter_map(|groups| freezer_file(&groups, id)).collect())
    }

    /// Whether somebody has frozen it. A process that waits for a disk follows before it leaves the kernel.
    pub(crate) fn is_frozen(&self) -> bool {
        let mut states = self
            .0
            .iter()
            .filter_map(|file| fs::read_to_string(file).ok())
            .peekable();
        states.peek().is_some() && states.all(|state| !matches!(state.trim(), "THAWED" | "0"))
    }

    pub(crate) fn freeze(&self) -> io::Result<()> {
        self.write("FROZEN", "1")
    }

    /// Waits until all processes stand still, after [`Self::freeze`]. Those that wait for a disk follow late.
    pub(crate) fn await_standstill(&self, limit: Duration) -> io::Result<()> {
        let is_still = |file: &String| match file.strip_suffix("cgroup.freeze") {
            Some(group) => fs::read_to_string(format!("{group}cgroup.events"))
                .map(|events| events.lines().any(|line| line == "frozen 1")),
            None => fs::read_to_string(file).map(|state| state.trim() == "FROZEN"),
        };
        let began = Instant::now();
        // A group that is gone has no process.
        for attempt in 1_u32.. {
            if self.0.iter().all(|file| is_still(file).unwrap_or(true)) {
                break;
            } else if began.elapsed() > limit {
                return Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    "a process of the container hangs in the kernel",
                ));
            }
            std::thread::sleep(Duration::from_millis(1));
            // With version 1, a process can wait for ever for a frozen one, such as the child of its vfork. runc does the same.
            if attempt % 50 == 0 && self.0.iter().any(|file| file.ends_with("/freezer.state")) {
                self.thaw()?;
                std::thread::sleep(Duration::from_millis(10));
            }
            self.freeze()?;
        }
        Ok(())
    }

    pub(crate) fn thaw(&self) -> io::Result<()> {
        self.write("THAWED", "0")
    }

    /// Writes the value for its version of control groups into each file. Fails if no file takes it.
    fn write(&self, version_1: &str, version_2: &str) -> io::Result<()> {
        let mut result = Err(io::Error::other("can't find the container's control group"));
        for file in &self.0 {
            let value = if file.ends_with("/freezer.state") {
                version_1
            } else {
                version_2
            };
            let written = fs::write(file, value);
            result = result.or(written);
        }
        result
    }
}

/// The file that freezes a container, if a process belongs to it. `groups` is the text of `/proc/PID/cgroup`.
fn freezer_file(groups: &str, id: &str) -> Option<String> {
    let names = [
        id.to_owned(),
        format!("docker-{id}.scope"),
        format!("libpod-{id}.scope"),
        format!("libpod-{id}"),
    ];
    let group = |controller: &str| {
        let mut lines = groups
            .lines()
            .filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        let (_, path) = lines.find(|(name, _)| *name == controller)?;
        let parts = Vec::from_iter(path.split_terminator('/'));
        let last = parts
            .iter()
            .position(|part| names.iter().any(|name| name == part))?;
        Some(parts[..=last].join("/"))
    };
    Some(match group("freezer") {
        Some(group) => format!("/sys/fs/cgroup/freezer/{group}/freezer.state"),
        None => format!("/sys/fs/cgroup/{}/cgroup.freeze", group("")?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_group_of_the_container_itself_is_found() {
        for (groups, file) in [
            (
                "6:freezer:/docker/c1\n0::/docker/c1\n",
                "freezer/docker/c1/freezer.state",
            ),
            (
                "0::/system.slice/docker-c1.scope/init\n",
                "system.slice/docker-c1.scope/cgroup.freeze",
            ),
            ("0::/x:freezer:/c1\n", "x:freezer:/c1/cgroup.freeze"),
        ] {
            assert_eq!(
                freezer_file(groups, "c1"),
                Some(format!("/sys/fs/cgroup/{file}"))
            );
        }
        assert_eq!(freezer_file("0::/docker/c12\n", "c1"), None);
        assert_eq!(freezer_file("0::/\n", ""), None);
    }
}
