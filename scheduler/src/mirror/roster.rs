//! The primary's part: for which replicas a flush waits, and when it may return.

use std::collections::BTreeMap;

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{Claim, Record, Stamp};

/// The records of one term. The primary sends each to the replicas that it lists, behind all earlier writes. When these
/// have it on their disks, the voters get it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Roster {
    latest: Record,
    /// The last record that has dropped a replica.
    dropped_at: Stamp,
    stored: Stamp,
}

impl Roster {
    /// The beginning of a term.
    #[must_use]
    pub fn new(claim: &Claim) -> Self {
        Self {
            latest: claim.first.clone(),
            dropped_at: claim.first.stamp,
            stored: Stamp::default(),
        }
    }

    /// A flush waits for all replicas that this record lists.
    #[must_use]
    pub const fn latest(&self) -> &Record {
        &self.latest
    }

    /// Whether no other replica can take over. Until then, no flush may return.
    #[must_use]
    pub fn is_binding(&self) -> bool {
        self.stored >= self.dropped_at || bugs::is_planted(PlantedBug::DropNotAwaited)
    }

    /// Most voters have stored the record with this stamp.
    pub fn note_stored(&mut self, stamp: Stamp) {
        if stamp <= self.latest.stamp {
            self.stored = self.stored.max(stamp);
        }
    }

    /// Makes the same record with a later stamp.
    pub const fn renew(&mut self) {
        self.latest.stamp.count += 1;
    }

    /// Lists a replica that has been sent all writes so far.
    pub fn add(&mut self, node: NodeId) {
        if self.latest.current.insert(node) {
            self.renew();
        }
    }

    /// Drops a replica.
    pub fn remove(&mut self, node: NodeId) {
        if self.latest.current.remove(&node) {
            self.renew();
            self.dropped_at = self.latest.stamp;
        }
    }

    /// Says which volumes the image has. Their files must be flushed, in the image or outside of it.
    pub fn list(&mut self, volumes: &BTreeMap<String, u64>) {
        if self.latest.volumes != *volumes {
            self.latest.volumes.clone_from(volumes);
            self.renew();
        }
    }
}
