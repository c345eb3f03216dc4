//! Reads the machine's processes from `/proc`, and ends everything that a test started.

use std::{collections::BTreeSet, fs, path::Path, time::Duration};

use nix::{
    sys::signal::{Signal, kill},
    time::ClockId,
    unistd::Pid,
};

/// A process and its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) pid: i32,
    parent: i32,
    is_zombie: bool,
}

impl Process {
    fn of(pid: i32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let (_, rest) = stat.rsplit_once(") ")?;
        let mut fields = rest.split(' ');
        let is_zombie = matches!(fields.next()?, "Z" | "X");
        let parent = fields.next()?.parse().ok()?;
        Some(Self {
            pid,
            parent,
            is_zombie,
        })
    }

    /// All processes except zombies.
    pub(crate) fn all() -> Vec<Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.filter_map(Self::of)
            .filter(|process| !process.is_zombie)
            .collect()
    }

    /// Whether the process works in the folder, or its command line contains the folder's path.
    fn uses(&self, folder: &Path) -> bool {
        let place = fs::read_link(format!("/proc/{}/cwd", self.pid));
        let line = fs::read(format!("/proc/{}/cmdline", self.pid)).unwrap_or_default();
        place.is_ok_and(|place| place.starts_with(folder))
            || String::from_utf8_lossy(&line).contains(&*folder.to_string_lossy())
    }
}

/// The environment of a process. Empty if the process has ended, or if this user may not read it.
pub(crate) fn environment(pid: i32) -> Vec<(String, String)> {
    let bytes = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let pairs = text.split('\0').filter_map(|entry| entry.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Whether a process with this id runs. Zombies don't count.
#[must_use]
pub fn is_alive(pid: i32) -> bool {
    Process::of(pid).is_some_and(|process| !process.is_zombie)
}

/// The processor time that a process and its threads have used so far. Zero if the process has ended.
#[must_use]
pub fn processor_time(pid: i32) -> Duration {
    let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(pid));
    let used = clock.and_then(ClockId::now);
    used.map_or(Duration::ZERO, Duration::from)
}

/// Sends a signal, if the process is still there.
pub(crate) fn signal(pid: i32, signal: Signal) {
    // It may have ended in the meantime.
    let _ = kill(Pid::from_raw(pid), signal);
}

/// All processes that use one of the folders, except for this test, and all their descendants.
pub(crate) fn below(folders: &[impl AsRef<Path>]) -> BTreeSet<i32> {
    below_or_among(folders, &BTreeSet::new())
}

/// Like [`below`], and also the `known` processes with their descendants. A process stops using a folder when it
/// executes another program.
fn below_or_among(folders: &[impl AsRef<Path>], known: &BTreeSet<i32>) -> BTreeSet<i32> {
    let all = Process::all();
    let me = i32::try_from(std::process::id()).unwrap_or_default();
    let is_below = |one: &&Process| {
        known.contains(&one.pid) || folders.iter().any(|folder| one.uses(folder.as_ref()))
    };
    let named = all.iter().filter(|one| one.pid != me).filter(is_below);
    let mut found: BTreeSet<i32> = named.map(|process| process.pid).collect();
    loop {
        let before = found.len();
        let children = all.iter().filter(|one| found.contains(&one.parent));
        let children: Vec<i32> = children.map(|process| process.pid).collect();
        found.extend(children);
        if found.len() == before {
            return found;
        }
    }
}

/// Pauses all processes that [`below`] finds, and returns them. A paused process can't start another one. Without the
/// pause, a process could start a child just before it is killed, and [`below`] does not find the child of a dead
/// process.
pub(crate) fn pause_all_below(folders: &[impl AsRef<Path>]) -> BTreeSet<i32> {
    let mut paused = BTreeSet::new();
    loop {
        let found = below_or_among(folders, &paused);
        if found.is_subset(&paused) {
            return found;
        }
        for pid in found.difference(&paused) {
            signal(*pid, Signal::SIGSTOP);
        }
        paused.extend(found);
    }
}

/// Kills the agents of these folders and everything that they started: the parent processes of tasks, the tasks, and
/// their children.
pub fn end_all_below(folders: &[impl AsRef<Path>]) {
    for _ in 0..10 {
        let found = pause_all_below(folders);
        if found.is_empty() {
            return;
        }
        for pid in &found {
            signal(*pid, Signal::SIGKILL);
        }
        for _ in 0..100 {
            if !found.iter().any(|pid| is_alive(*pid)) {
                break;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
