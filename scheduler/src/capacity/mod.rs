//! Places apps by what they use, because real Compose files have no reservations.
//!
//! Each node measures its tasks, and records their footprints in coarse steps (`footprint.rs`, `gauge.rs`). From these, all
//! nodes build the same [`Cluster`]. Pure functions of it say:
//!
//! - where the apps of failed machines go, and when each starts (`failover.rs`, `packing.rs`);
//! - where the services of a project run that have no data (`steering.rs`);
//! - which moves would spread the apps (`rebalance.rs`).
//!
//! A footprint only decides where something starts. It never stops a task, so a leak or a false report moves nothing away.

mod failover;
mod footprint;
mod gauge;
mod packing;
mod rebalance;
mod steering;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub use failover::{Failover, Fate, NO_ROOM};
pub use footprint::{Footprint, Sample, is_measured};
pub(crate) use footprint::{Footprints, Meter, is_steered};
pub use rebalance::Move;
use shoal_membership::NodeId;

use crate::task::{ServiceId, Slot};

/// The memory that a service is taken to need until it is measured. When apps are spread, none counts for less.
pub const USUAL_MEMORY: u64 = 64 << 20;

/// The machines that are up, and all apps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cluster {
    /// The machines that are up.
    pub machines: BTreeMap<NodeId, Machine>,
    /// The parts of an app follow each other, those with data first.
    pub parts: Vec<Part>,
}

/// What a machine has for apps, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Machine {
    /// Its memory, without what other programs use, and without a reserve.
    pub memory: u64,
    /// The free space for volumes.
    pub disk: u64,
}

/// Slots that must be on one machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Part {
    /// The name of its Compose project, or else that of its first slot. Parts with one name run together while they fit.
    pub app: String,
    /// Its slots. If it has data, the first one has some.
    pub slots: Vec<(ServiceId, Slot)>,
    /// What it needs to start elsewhere.
    pub kind: Kind,
    /// The machine that has its data, or runs it.
    pub at: Option<NodeId>,
    /// What has happened to it.
    pub state: State,
    /// That of all its slots.
    pub footprint: Footprint,
    /// The highest of its services.
    pub priority: i32,
    /// The machines that could take it if they have room, by their rendezvous rank.
    pub targets: Vec<NodeId>,
    /// The machines that have its copy or replica. Without data: those that have run it last.
    pub keepers: BTreeSet<NodeId>,
}

/// What a part needs to start on another machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// Its data, which does not leave a failed machine by itself.
    Unprotected,
    /// A copy, which is restored after this time.
    Copied(Duration),
    /// A current replica.
    Mirrored,
    /// Nothing.
    #[default]
    Stateless,
    /// Nothing. But it may have ended for good, and another machine would run it again.
    MayComplete,
}

/// What has happened to a part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// Nothing.
    #[default]
    Settled,
    /// Its machine has failed.
    Displaced,
    /// It has left a machine that is still down.
    Arrived,
    /// Its tasks have completed on its keepers. Any other machine would run them again.
    Completed,
}

impl Machine {
    /// `system`: the memory that is not used by apps.
    pub(crate) const fn new(total: u64, system: u64, disk: u64) -> Self {
        // The kernel also needs room for the programs' code and files.
        let reserve = total / 20 + (64 << 20);
        Self {
            memory: total.saturating_sub(system).saturating_sub(reserve),
            disk,
        }
    }
}

impl Part {
    /// Whether it has a home.
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.kind < Kind::Stateless
    }

    /// Its machine, unless that has failed.
    #[must_use]
    pub fn place(&self) -> Option<NodeId> {
        self.at.filter(|_| self.state != State::Displaced)
    }
}

impl Cluster {
    /// The parts of each app.
    pub fn apps(&self) -> impl Iterator<Item = &[Part]> {
        self.parts.chunk_by(|one, other| one.app == other.app)
    }

    /// The part with a slot.
    #[must_use]
    pub fn part_of(&self, slot: &(ServiceId, Slot)) -> Option<&Part> {
        self.parts.iter().find(|part| part.slots.contains(slot))
    }

    /// The memory that the apps on a machine use.
    #[must_use]
    pub fn used_on(&self, node: NodeId) -> u64 {
        let there = self.parts.iter().filter(|part| part.place() == Some(node));
        there
            .map(|part| part.footprint.memory)
            .fold(0, u64::saturating_add)
    }

    /// The memory that a machine has for further apps.
    #[must_use]
    pub fn room_on(&self, node: NodeId) -> u64 {
        self.machines.get(&node).map_or(0, |machine| {
            machine.memory.saturating_sub(self.used_on(node))
        })
    }
}

/// An amount of memory or data, for users.
#[must_use]
pub fn size_text(bytes: u64) -> String {
    match bytes >> 20 {
        small @ ..1_024 => format!("{small} MiB"),
        large => format!("{}.{} GiB", large >> 10, ((large % 1_024) * 10) >> 10),
    }
}
