//! Lets only one snapshot or restore at a time work with a volume.

use std::{
    collections::BTreeSet,
    sync::Mutex,
    time::{Duration, Instant},
};

use shoal_scheduler::volume::CopyFailure;

use super::Machine;
use crate::locked;

/// The volumes that a snapshot reads, those that a restore fills, and the repositories that are tidied.
#[derive(Default)]
pub(crate) struct Reserved(Mutex<BTreeSet<String>>);

/// The volumes are free again when this is dropped.
pub(crate) struct Reservation<'a> {
    machine: &'a Machine,
    names: Vec<String>,
}

impl<'a> Reservation<'a> {
    /// Waits until the volumes are free, for at most `limit`.
    pub(crate) async fn of(
        machine: &'a Machine,
        names: &[String],
        limit: Duration,
    ) -> Result<Self, CopyFailure> {
        let reserve = || {
            let mut reserved = locked(&machine.reserved.0);
            let is_free = !names.iter().any(|name| reserved.contains(name));
            reserved.extend(names.iter().filter(|_| is_free).cloned());
            is_free
        };
        let started = Instant::now();
        while !reserve() {
            if started.elapsed() > limit {
                let (names, me) = (names.join(", "), machine.own_name());
                return Err(CopyFailure::interruption(format!(
                    "another backup, copy or restore of {names} is under way on {me}"
                )));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(Self {
            machine,
            names: names.to_vec(),
        })
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        locked(&self.machine.reserved.0).retain(|name| !self.names.contains(name));
    }
}
