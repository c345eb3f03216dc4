//! Decides when this node purges its tombstones: once they are old, at a moment when all nodes on the roster hold the same registry.
//!
//! `registry/purges.rs` says what a purge means.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::bugs::{self, PlantedBug};

use crate::{
    peer::{
        Knowledge, Outbox,
        knowledge::{Desired, Nodes},
    },
    registry::PURGED_MAX,
};

/// How often tombstones are checked.
pub(crate) const INTERVAL: Duration = Duration::from_secs(60);

/// The tombstones that this node wrote.
#[derive(Debug, Default)]
pub(crate) struct Purging {
    /// When this node first saw each tombstone (monotonic).
    known_since: BTreeMap<u128, Duration>,
    /// The tombstones of the next purge, which waits until all members agree. `None`: no purge is due.
    due: Option<BTreeSet<u128>>,
    next: Duration,
}

impl Purging {
    pub(crate) fn deadline(&self) -> Duration {
        self.next
    }

    pub(crate) fn begin_at(&mut self, at: Duration) {
        self.next = at;
    }

    /// Whether a purge is due. Then any packet may show that all members agree.
    pub(crate) fn awaits_agreement(&self) -> bool {
        self.due.is_some()
    }

    pub(crate) fn poll(&mut self, known: &Knowledge, out: &mut Outbox) {
        if self.next <= known.clock.now.monotonic {
            self.check_ages(known);
        }
        let desired = &known.desired;
        // The writes that wait in an operation are not in the registry yet, so a purge would leave them out.
        let is_time = |_: &mut _| {
            desired.operations().next().is_none()
                && (all_agree(desired, &known.nodes)
                    || bugs::is_planted(PlantedBug::TombstoneDroppedEarly))
        };
        if let Some(ripe) = self.due.take_if(is_time)
            && let Some((key, payload)) = desired.registry.purge_of(&ripe)
        {
            tracing::debug!(
                count = ripe.len(),
                "purging tombstones that all members have held"
            );
            out.record_fact(desired, key, Some(payload));
        }
    }

    fn check_ages(&mut self, known: &Knowledge) {
        let (now, registry) = (known.clock.now.monotonic, &known.desired.registry);
        self.next = now.saturating_add(INTERVAL);
        let own = registry.own_tombstones();
        self.known_since.retain(|hash, _| own.contains(hash));
        for hash in own {
            self.known_since.entry(hash).or_insert(now);
        }
        let ripe = self.known_since.iter().filter(|(_, since)| {
            now.saturating_sub(**since) >= known.config.timing.tombstone_age
                || bugs::is_planted(PlantedBug::TombstoneDroppedEarly)
        });
        let ripe = BTreeSet::from_iter(ripe.take(PURGED_MAX).map(|(hash, _)| *hash));
        let is_due =
            !known.desired.is_demoted() && (!ripe.is_empty() || registry.has_purge_to_renew());
        self.due = is_due.then_some(ripe);
    }
}

/// Whether all nodes on the roster have shown the root digest of this node.
fn all_agree(desired: &Desired, nodes: &Nodes) -> bool {
    let (root, me) = (desired.registry.digests().root(), desired.me());
    desired.catalog.roster().keys().all(|node| {
        *node == me
            || nodes.observed.zone_report(node).is_some_and(|report| {
                report.root == root
                    || (desired.catalog.is_fleet()
                        && report.common_root == desired.registry.common_digest())
            })
            || desired.agrees_with(node)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        peer::samples::{at, knowledge, put, secret},
        registry::{Key, kind},
    };

    #[test]
    fn a_tombstone_is_purged_once_all_members_have_held_it_and_it_is_old() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        put(&mut known, Key::of(kind::SERVICE, "web"), None);
        let mut purging = Purging::default();
        let mut purges_after = |known: &mut Knowledge, minutes: u64| {
            known.clock.now = at(minutes * 60, 0);
            purging.poll(known, &mut out);
            out.orders.waiting()
        };
        assert_eq!(purges_after(&mut known, 0), 0);
        assert_eq!(purges_after(&mut known, 90), 0, "one member may lack it");
        let agrees = known.nodes.heartbeat(&known.desired);
        known.desired.heard.insert(secret(2).node_id(), agrees);
        assert_eq!(purges_after(&mut known, 91), 1);
    }
}
