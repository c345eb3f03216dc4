//! Evicts members that have been silent for a very long time.
//!
//! A tombstone is purged when all nodes on the roster have held it. A member that never comes back would block
//! that for ever, so an entry in the registry evicts it from the roster. It stays a member, and removes that entry as soon as it
//! hears of it. Its old state brings nothing back, because the purges say what was removed meanwhile.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use crate::{
    peer::{
        Effect, Knowledge, Outbox,
        knowledge::{Desired, Nodes},
    },
    registry::{Key, kind},
};

/// How often the roster is checked. If more than two intervals have passed at once, the agent was frozen and
/// could not hear other nodes. The excess doesn't count as silence.
pub(crate) const INTERVAL: Duration = Duration::from_secs(60);
/// Silences are stored on the disk this many times during `forget_after`. With 30 days that is every 6 hours, and
/// only while a member is silent.
const SILENCES_KEPT: u32 = 120;

/// How long each member has been silent.
#[derive(Debug, Default)]
pub(crate) struct Evicting {
    /// How long this node has not heard from each member. Only the uptime of this node counts, over all its runs.
    silences: BTreeMap<NodeId, Duration>,
    /// The silences on the disk.
    kept: BTreeMap<NodeId, Duration>,
    looked_at: Duration,
    next: Duration,
}

impl Evicting {
    pub(crate) fn new(silences: BTreeMap<NodeId, Duration>, now: Duration) -> Self {
        Self {
            kept: silences.clone(),
            silences,
            looked_at: now,
            ..Self::default()
        }
    }

    pub(crate) fn deadline(&self) -> Duration {
        self.next
    }

    pub(crate) fn begin_at(&mut self, at: Duration) {
        self.next = at;
    }

    /// Evicts members that have been silent for `forget_after`.
    pub(crate) fn poll(&mut self, known: &Knowledge, out: &mut Outbox) {
        let now = known.clock.now.monotonic;
        if self.next > now {
            return;
        }
        self.next = now.saturating_add(INTERVAL);
        let passed = now.saturating_sub(self.looked_at).min(INTERVAL * 2);
        self.looked_at = now;
        self.count_silences(&known.desired, &known.nodes, passed);
        let limit = known.config.timing.forget_after;
        let silences = self.silences.iter();
        let may_evict = !known.desired.is_demoted();
        let forgotten: Vec<NodeId> = silences
            .filter(|(_, silence)| may_evict && **silence >= limit)
            .map(|(node, _)| *node)
            .collect();
        for node in forgotten {
            let name = known.desired.catalog.name_of(&node);
            tracing::warn!(name, %node, "evicting a node that was silent for too long. If it never comes back, remove it with: shoal node rm");
            out.record_fact(&known.desired, key_of(&node), Some(b"{}".to_vec()));
        }
        self.keep_silences(out, limit / SILENCES_KEPT);
    }

    fn count_silences(&mut self, desired: &Desired, nodes: &Nodes, passed: Duration) {
        if nodes.all_are_alive(desired) {
            return self.silences.clear();
        }
        let (roster, me) = (desired.catalog.roster(), desired.me());
        let silences = &mut self.silences;
        silences.retain(|node, _| roster.contains_key(node) && !nodes.presence.is_alive(node));
        for node in roster.keys().filter(|node| **node != me) {
            // A zone may be offline for any time.
            if !nodes.presence.is_alive(node)
                && nodes.reaches_zone(desired, desired.catalog.zone_of(node))
            {
                let silence = silences.entry(*node).or_default();
                *silence = silence.saturating_add(passed);
            }
        }
    }

    /// Stores the silences on the disk if one has ended, or has grown by at least `step`.
    pub(super) fn keep_silences(&mut self, out: &mut Outbox, step: Duration) {
        let Evicting { silences, kept, .. } = self;
        let has_grown = silences.iter().any(|(node, silence)| {
            let kept = kept.get(node).copied().unwrap_or_default();
            silence.saturating_sub(kept) >= step
        });
        let has_ended = kept.keys().any(|node| !silences.contains_key(node));
        if has_grown || has_ended {
            kept.clone_from(silences);
            let silences = silences.clone();
            out.effects.push_back(Effect::Silences(silences));
        }
    }
}

/// Puts this node back on the roster. Even a worker may write that.
pub(crate) fn end_own_eviction(desired: &Desired, out: &mut Outbox) {
    if desired.is_evicted() {
        tracing::warn!(
            "this node was evicted because it was away for too long: it is returning to the cluster"
        );
        out.record_fact(desired, key_of(&desired.me()), None);
    }
}

fn key_of(node: &NodeId) -> Key {
    Key::system(kind::EVICTION, node.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge};

    #[test]
    fn silence_counts_for_an_eviction_only_while_this_agent_runs() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        known.config.timing.forget_after = Duration::from_secs(600);
        let mut evicting = Evicting::new(BTreeMap::new(), Duration::ZERO);
        for minute in 1..10 {
            known.clock.now = at(minute * 60, 0);
            evicting.poll(&known, &mut out);
        }
        assert_eq!(out.orders.waiting(), 0);
        // The agent was frozen for an hour. It counts as two minutes.
        known.clock.now = at(60 * 60, 0);
        evicting.poll(&known, &mut out);
        assert_eq!(out.orders.waiting(), 1);
    }
}
