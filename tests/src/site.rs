//! The three machines of a benchmark, and what can be done to them.

use std::{net::Ipv4Addr, path::Path};

use crate::{Lab, Said};

/// The numbers of the cluster's machines.
pub const ALL: [usize; 3] = [1, 2, 3];

/// What can happen to a machine.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the names say what happens")]
pub enum Act {
    CutPower,
    ShutDown,
    /// The machine then stays off until [`Self::Boot`].
    BeginReboot,
    Boot,
    Unplug,
    PlugIn,
    StopEngine,
    StartEngine,
    SpoilDisk,
}

/// Machines that form a cluster.
pub trait Site: Sync {
    /// Runs a script on a machine, until one of its commands fails.
    fn shell(&self, machine: usize, script: &str) -> Said;

    /// Returns when the act is done, and panics if it fails.
    fn act(&self, act: Act, machine: usize);

    /// Gives all engines an image with the files of an archive.
    fn import(&self, name: &str, tar: &Path);

    /// An address of their network that no machine has.
    fn free_address(&self) -> Ipv4Addr;

    /// How many seconds pass here while one passes on the machines.
    fn slowdown(&self) -> u32;

    /// By this factor, a client must be slower and more patient than with real machines.
    fn sluggishness(&self) -> u32;
}

impl Site for Lab {
    fn shell(&self, machine: usize, script: &str) -> Said {
        self.run(&["run", &machine.to_string(), "sh", "-ec", script])
    }

    fn act(&self, act: Act, machine: usize) {
        let number = &machine.to_string();
        let words: &[&str] = match act {
            Act::CutPower => &["kill", number],
            Act::ShutDown => &["halt", number],
            Act::BeginReboot => &["halt", number, "rebooting"],
            Act::Boot => {
                self.act(Act::PlugIn, machine);
                &["boot", number]
            }
            Act::Unplug => &["cut", number],
            Act::PlugIn => &["mend", number],
            Act::StopEngine => &["stop", number],
            Act::StartEngine => &["restart", number],
            Act::SpoilDisk => &["spoil", number],
        };
        self.run(words).ok();
    }

    fn import(&self, name: &str, tar: &Path) {
        self.run(&["import", name, &tar.to_string_lossy()]).ok();
    }

    fn free_address(&self) -> Ipv4Addr {
        self.address(200).parse().expect("an IPv4 address")
    }

    fn slowdown(&self) -> u32 {
        1
    }

    fn sluggishness(&self) -> u32 {
        1
    }
}

/// Does something with all machines at the same time.
pub fn with_all(work: impl Fn(usize) + Sync) {
    with_each(&ALL, work);
}

/// Does something with these machines at the same time.
pub fn with_each(machines: &[usize], work: impl Fn(usize) + Sync) {
    std::thread::scope(|scope| {
        for &machine in machines {
            let work = &work;
            scope.spawn(move || work(machine));
        }
    });
}
