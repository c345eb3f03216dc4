//! Removes the locks that runs of restic have left when they were killed, on any machine of the cluster.
//!
//! restic itself waits for half an hour, unless a lock has its own host name and the id of no process. So each run gets a host name
//! of its own, which its locks then have. A run on a machine that does not answer may be alive, and keeps its lock.

use std::{fmt, fs, process::Stdio};

use shoal_host::entropy;
use shoal_membership::NodeId;
use tokio::{process::Command, sync::OnceCell};

use crate::{
    files,
    machine::Machine,
    wire::{self, Request},
};

const PREFIX: &str = "shoal-";
/// The variable with the name of a run.
const VARIABLE: &str = "SHOAL_RESTIC_RUN";

/// The host name of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunName {
    node: NodeId,
    number: u32,
}

impl fmt::Display for RunName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{PREFIX}{}-{}", self.node, self.number)
    }
}

impl RunName {
    /// `None`: this agent may not change host names.
    pub(super) async fn new(node: NodeId) -> Option<Self> {
        static IS_ALLOWED: OnceCell<bool> = OnceCell::const_new();
        let trying = || async {
            let mut command = Command::new("unshare");
            command.args(["--uts", "hostname", "shoal"]);
            let status = command.stderr(Stdio::null()).status().await;
            status.is_ok_and(|status| status.success())
        };
        let number = u32::from_le_bytes(entropy::bytes().ok()?);
        (*IS_ALLOWED.get_or_init(trying).await).then_some(Self { node, number })
    }

    /// The run that restic's error names as the holder of a lock.
    pub(super) fn in_error(text: &str) -> Option<Self> {
        let name = text.split_once(" by PID ")?.1.split(' ').nth(2)?;
        let (node, number) = name.strip_prefix(PREFIX)?.split_once('-')?;
        Some(Self {
            node: node.parse().ok()?,
            number: number.parse().ok()?,
        })
    }

    /// Lets a command of `unshare` have this name. Returns what its shell must run first.
    pub(super) fn give_to(self, unshare: &mut Command) -> String {
        unshare.arg("--uts").env(VARIABLE, self.to_string());
        format!("hostname {self}")
    }

    pub(super) async fn has_ended(self, machine: &Machine) -> bool {
        let run = self.to_string();
        match self.node == machine.me() {
            true => has_ended_here(run).await,
            false => wire::ask(machine, self.node, &Request::HasEnded { run }).await == Ok(true),
        }
    }
}

/// It may have outlived an earlier agent, so only the kernel knows.
pub(crate) async fn has_ended_here(run: String) -> bool {
    let setting = format!("{VARIABLE}={run}");
    let looking = files::blocking(move || {
        Ok(fs::read_dir("/proc")?.flatten().all(|process| {
            // Reading the memory of a process can hang with its disk.
            let file = |name| fs::read(process.path().join(name)).unwrap_or_default();
            !file("comm").starts_with(b"restic")
                || (file("environ").split(|byte| *byte == 0)).all(|one| one != setting.as_bytes())
        }))
    });
    looking.await.unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lock_of_a_run_of_ours_is_recognised() {
        let own = RunName {
            node: NodeId::from_bytes([255; 16]),
            number: u32::MAX,
        };
        assert!(own.to_string().len() <= 64);
        let holder = |host: &str| {
            RunName::in_error(&format!(
                "repository is already locked exclusively by PID 7 on {host} by root (UID 0, GID 0)"
            ))
        };
        assert_eq!(holder(&own.to_string()), Some(own));
        for other in ["laptop", "shoal-1", "shoal-pi-1", ""] {
            assert_eq!(holder(other), None);
        }
    }
}
