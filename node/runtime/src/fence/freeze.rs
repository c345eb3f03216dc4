//! Holds a task still while its node has no lease.
//!
//! The control group's freezer stops all processes at once. But the engine uses the same switch, so `docker unpause` or the
//! end of a copy's pause would thaw them. So each process also gets SIGSTOP, which stays pending while it is frozen.

use std::{io, time::Duration};

use nix::sys::signal::{Signal, kill};

use super::{
    folder::FenceFolder, kill::kill_task, killed::Reason, sighted::Sighted, target::Target,
};
use crate::freezer::Freezer;

/// A task that this process has frozen. Dropping this leaves it frozen.
pub(super) struct Frozen {
    target: Target,
    /// `None`: a user has stopped the container. It only must not start.
    freezer: Option<Freezer>,
    /// Whether this process has turned the freezer on. A user's pause must outlast the thaw.
    owns_freezer: bool,
}

impl Frozen {
    /// Fails if the task has no container yet, or that has no freezer. `until`: when the lease ends.
    pub(super) fn new(
        folder: &FenceFolder,
        sighted: &Sighted,
        until: Duration,
    ) -> io::Result<Self> {
        let target = folder.target().ok_or(io::ErrorKind::NotFound)?;
        let freezer = target
            .freezer(sighted.alive())
            .filter(|_| sighted.alive().next().is_some());
        let mut frozen = Self {
            target,
            freezer,
            owns_freezer: false,
        };
        folder.suspend_lease();
        if frozen.freezer.is_none() {
            // It may be starting just now.
            kill_task(folder, sighted, until, Reason::LeaseEnds);
        } else if !frozen.hold()? {
            frozen.signal(Signal::SIGSTOP);
        }
        Ok(frozen)
    }

    /// Turns the freezer on if it is off, and returns whether it was. Fails if the task has ended.
    pub(super) fn hold(&mut self) -> io::Result<bool> {
        let Some(freezer) = self.freezer.as_ref().filter(|one| !one.is_frozen()) else {
            return Ok(false);
        };
        freezer.freeze()?;
        self.owns_freezer = true;
        self.signal(Signal::SIGSTOP);
        Ok(true)
    }

    pub(super) fn thaw(self, folder: &FenceFolder) -> io::Result<()> {
        self.signal(Signal::SIGCONT);
        if let Some(freezer) = self.freezer.filter(|_| self.owns_freezer) {
            freezer.thaw()?;
        }
        folder.resume_lease();
        Ok(())
    }

    fn signal(&self, signal: Signal) {
        for process in self.target.processes() {
            // If this fails, the process has ended.
            let _ = kill(process, signal);
        }
    }
}
