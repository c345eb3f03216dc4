//! Tells all nodes who votes, with an entry in the registry.
//!
//! Nodes that ask voters learn of new ones by the answers. The others learn of them here, and so does a node that was
//! off. Two sides of a partition may write the entry at the same time. Then the newest voters in it count, not the last
//! write.

use std::time::Duration;

use shoal_membership::codec;

use super::Leases;
use crate::{
    lease::Voters,
    peer::{Knowledge, Outbox, knowledge::Clock},
    registry::{Entry, Key, kind},
};

/// The first voter writes the entry after this time if nobody else has. Each further one waits this much longer.
const TURN: Duration = Duration::from_secs(3);
/// After this time, a node that does not vote writes the entry.
const LAST_TURN: Duration = Duration::from_secs(30);
/// The time between two attempts.
const AGAIN_AFTER: Duration = Duration::from_secs(5);

/// The voters in the registry's entry, and when this node writes newer ones.
#[derive(Debug, Default)]
pub(super) struct Spreading {
    registered: Option<Voters>,
    /// When this node writes the entry, unless it was written before (since boot).
    due: Option<Duration>,
}

impl Spreading {
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }
}

/// The key of the entry with the voters.
pub(crate) fn voters_key() -> Key {
    Key::system(kind::VOTERS, kind::VOTERS)
}

impl Leases {
    /// Learns of the voters in the registry.
    pub(crate) fn entry_changed(&mut self, known: &mut Knowledge) {
        let entry = known.desired.registry.entry(&voters_key());
        let siblings = entry.map(Entry::siblings).unwrap_or_default();
        let written = siblings.iter().filter_map(|signed| {
            let payload = signed.write.payload.as_deref()?;
            codec::decode::<Voters>(payload).ok()
        });
        let usable = written.filter(Voters::is_usable);
        let newest = usable.reduce(|one, other| match other.is_newer_than(&one) {
            true => other,
            false => one,
        });
        self.spreading.registered.clone_from(&newest);
        if let Some(voters) = newest {
            self.learn(known, &voters);
        }
        self.plan_spreading(known);
    }

    /// Decides when this node writes the latest voters to the registry. Usually, the node that has replaced the voters
    /// does so first.
    pub(super) fn plan_spreading(&mut self, known: &Knowledge) {
        let latest = self.holder.voters();
        let registered = self.spreading.registered.as_ref();
        let is_missing =
            |latest: &&Voters| registered.is_none_or(|registered| latest.is_newer_than(registered));
        let Some(latest) = latest.filter(is_missing) else {
            self.spreading.due = None;
            return;
        };
        let me = known.me();
        let mut places = (1..).zip(&latest.members);
        let wait = match places.find(|(_, voter)| voter.node == me) {
            Some(_) if latest.members.len() == 1 => Duration::ZERO,
            Some((place, _)) => TURN * place,
            None => LAST_TURN,
        };
        self.spreading.due = Some(known.clock.now.boot.saturating_add(wait));
    }

    /// Writes the latest voters to the registry if that is due.
    pub(super) fn spread_voters(&mut self, known: &Knowledge, out: &mut Outbox) {
        let now = known.clock.now.boot;
        // A founder can't write before its own admission is stored. It must not pause then: nodes may join at once.
        let is_founding = self.spreading.registered.is_none() && !known.life.knows_cluster;
        if is_founding || self.spreading.due.is_none_or(|at| now < at) {
            return;
        }
        self.spreading.due = Some(now.saturating_add(AGAIN_AFTER));
        if let Some(voters) = self.holder.voters().filter(|_| known.life.is_settled) {
            out.record_fact(&known.desired, voters_key(), Some(codec::encode(voters)));
        }
    }

    /// Writes the latest voters to the registry at once, because this node has chosen them.
    pub(super) fn spread_now(&mut self, clock: &Clock) {
        if self.spreading.due.is_some() {
            self.spreading.due = Some(clock.now.boot);
        }
    }
}
