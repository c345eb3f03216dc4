//! Endorses writes of removed and demoted nodes, so that they stay in the cluster.
//!
//! The node that carries out a removal endorses the writes that it holds. Other members may hold more, or learn
//! of the removal later. So if a member refuses a write twice, with some time between, a node that holds the
//! write endorses it. That time is random, so usually only one of many holders does so.
//!
//! A demoted node may not endorse. It confirms its demotion, and drops the writes that the other members refuse.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::RngExt;
use shoal_membership::NodeId;

use crate::{
    peer::{
        Knowledge, Outbox,
        knowledge::{Clock, Desired},
        outbox::write_requests::WriteRequest,
    },
    registry::{ENDORSED_MAX, Key, Signed, WriteId, endorse, kind},
};

/// The longest time before a refused write is endorsed, as a multiple of `Timing::sync_delay`.
const WAIT_IN_SYNC_DELAYS: u32 = 4;
/// The time between two checks for endorsements that are no longer needed.
const INTERVAL: Duration = Duration::from_secs(60);
/// A demoted node drops refused writes after this multiple of `Timing::sync_delay`. By then, another member that holds
/// them should have endorsed them.
const DROP_IN_SYNC_DELAYS: u32 = 10;

/// Writes that other members refuse.
#[derive(Debug, Default)]
pub(crate) struct Endorsing {
    /// Writes that other members refuse, and when this node drops them (monotonic), since it may not endorse them.
    refused: BTreeMap<WriteId, Duration>,
    /// From this time on (monotonic), this node endorses a write when it is refused again.
    due: BTreeMap<WriteId, Duration>,
    /// When this node next checks its endorsements (monotonic). `None`: no node was removed or demoted.
    next: Option<Duration>,
    /// Endorsements that were not needed at the last check.
    idle: BTreeSet<Key>,
}

impl Endorsing {
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.next
    }

    /// Handles writes of removed or demoted nodes that a member refuses and this node may hold. Returns whether to
    /// offer them to that member again.
    pub(crate) fn endorse_if_refused_again(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        refused: &[WriteId],
    ) -> bool {
        if refused.is_empty() || known.desired.was_removed {
            return false;
        }
        if !known.desired.may_endorse() {
            // The write will be dropped unless another node endorses it.
            return refused.iter().any(|id| self.refused.contains_key(id));
        }
        let now = known.clock.now.monotonic;
        let share = out.rng.random_range(0..1_000_u32);
        let wait = known.config.timing.sync_delay * WAIT_IN_SYNC_DELAYS * share / 1_000;
        let (registry, me) = (&known.desired.registry, known.me());
        self.due.retain(|id, _| registry.held(id).is_some());
        let held = refused.iter().take(ENDORSED_MAX);
        let held = held.filter_map(|id| Some((*id, registry.held(id)?)));
        let mut is_open = false;
        let mut due = Vec::new();
        for (id, signed) in held {
            // If the write is endorsed already, the member will learn of that endorsement.
            if signed.write.author.node == me || registry.trust().is_endorsed(&signed) {
                continue;
            }
            is_open = true;
            if *self.due.entry(id).or_insert(now.saturating_add(wait)) <= now {
                self.due.remove(&id);
                due.push(signed);
            }
        }
        if !due.is_empty() {
            tracing::info!(
                writes = due.len(),
                "another member refuses writes of a removed or demoted node: endorsing them"
            );
        }
        for (key, payload) in endorsements_of(known.me(), due.iter().map(|signed| signed.as_ref()))
        {
            out.request_write(&known.desired, WriteRequest::Machine { key, payload });
        }
        is_open
    }

    /// Drops writes that other members have refused for a long time. Does nothing if this node may endorse them.
    /// A node that returns after an eviction may endorse them later, so it only sets them aside. But it drops
    /// evictions: if it restored its own eviction after the return, the return would start again. Returns the changed
    /// entries.
    pub(crate) fn drop_refused(
        &mut self,
        known: &mut Knowledge,
        by: &NodeId,
        refused: &[WriteId],
    ) -> BTreeSet<Key> {
        if known.desired.may_endorse() {
            self.refused.clear();
            return BTreeSet::new();
        }
        let is_manager = known.desired.promoted().any(|node| node == *by);
        if !is_manager && !hears_managers_only_through_others(known) {
            return BTreeSet::new();
        }
        let now = known.clock.now.monotonic;
        let due = now.saturating_add(known.config.timing.sync_delay * DROP_IN_SYNC_DELAYS);
        let registry = &known.desired.registry;
        self.refused.retain(|id, _| registry.held(id).is_some());
        // Without its demotion, this node may endorse the other writes. So that one goes first.
        let demotes_me = |id: &&WriteId| {
            registry.held(id).is_some_and(|one| {
                one.write.key.kind == kind::DEMOTION
                    && one.write.key.name.starts_with(&known.me().to_string())
            })
        };
        let demotions = Vec::from_iter(refused.iter().filter(demotes_me).copied());
        let mut dropped = Vec::new();
        for id in if demotions.is_empty() {
            refused
        } else {
            &demotions
        } {
            // A worker may lie, so its word counts only for orders that this node would refuse, too.
            let is_believed = |signed: &Signed| is_manager || registry.is_void_order(signed);
            let Some(signed) = registry.held(id).filter(|signed| is_believed(signed)) else {
                continue;
            };
            if *self.refused.entry(*id).or_insert(due) > now {
                continue;
            }
            self.refused.remove(id);
            dropped.push(*id);
            let key = signed.write.key.clone();
            match &mut known.desired.returning {
                Some(held) if key.kind != kind::EVICTION => {
                    held.entry(key).or_default().push(signed);
                }
                _ => {
                    tracing::warn!(%key, "dropping a change that the other nodes refuse: its author was demoted or removed before they heard of it");
                }
            }
        }
        known.desired.registry.let_go(&dropped)
    }

    /// Removes endorsements that are no longer needed. Each node removes its own. The first node on the roster also
    /// removes those by nodes that are gone.
    pub(crate) fn poll(&mut self, desired: &Desired, clock: &Clock, out: &mut Outbox) {
        let now = clock.now.monotonic;
        if !desired.registry.trust().is_restricted() {
            return;
        }
        let is_due = *self.next.get_or_insert(now.saturating_add(INTERVAL)) <= now;
        if !is_due {
            return;
        }
        self.next = Some(now.saturating_add(INTERVAL));
        let roster = desired.catalog.roster();
        let is_first = roster.keys().next() == Some(&desired.me());
        let is_ours = |by: NodeId| by == desired.me() || (is_first && !roster.contains_key(&by));
        let idle = desired.registry.idle_endorsements(is_ours);
        // The endorsed writes may still be on their way to this node. So remove only endorsements that were not needed
        // at the last check either.
        let before = std::mem::replace(&mut self.idle, idle.clone());
        for key in idle.intersection(&before) {
            out.record_fact(desired, key.clone(), None);
        }
    }
}

/// Whether this is a worker that can compare its state with none of the living managers, as behind a NAT.
fn hears_managers_only_through_others(known: &Knowledge) -> bool {
    let (desired, nodes) = (&known.desired, &known.nodes);
    let mut living = desired
        .promoted()
        .filter(|node| nodes.presence.is_alive(node))
        .peekable();
    desired.is_demoted() && living.peek().is_some() && !living.any(|node| nodes.can_ask(&node))
}

/// Confirms the demotion of this node, if it has not done so yet.
pub(crate) fn authority_changed(desired: &Desired, out: &mut Outbox) {
    for end in desired.registry.grants().unwitnessed_by(desired.me()) {
        let (key, payload) = crate::registry::witness_entry(end, desired.me());
        out.record_fact(desired, key, payload);
    }
    for (key, payload) in desired.registry.resignations() {
        tracing::info!("this node was demoted: it still runs tasks, but accepts no orders");
        out.record_fact(desired, key, Some(payload));
    }
}

/// The endorsements that go with the removal of a node. They name all writes that this node holds, and that other
/// nodes would refuse after the removal. If the node was stolen, they name all writes that depend on it, since
/// earlier endorsements no longer count.
pub(crate) fn endorsements_after(
    desired: &Desired,
    removed: NodeId,
    is_stolen: bool,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let mut held = desired.registry.unendorsed_without(removed);
    if is_stolen {
        held.extend(desired.registry.resting_on(removed));
    }
    // The node's own spec is removed with it.
    let spec = Key::of(kind::NODE, removed.to_string());
    let stays = |signed: &Signed| signed.write.key != spec;
    let held = held.iter().filter(|signed| stays(signed));
    endorsements_of(desired.me(), held.map(|signed| signed.as_ref()))
}

/// The endorsements that go with the demotion of a node.
pub(crate) fn endorsements_after_demotion(
    desired: &Desired,
    demoted: NodeId,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let held = desired.registry.unendorsed_by_promoted(demoted);
    endorsements_of(desired.me(), held.iter().map(|signed| signed.as_ref()))
}

/// Endorsements by this node for these writes. Writes that only depend on this node itself need none.
pub(crate) fn endorsements_of<'a>(
    me: NodeId,
    writes: impl Iterator<Item = &'a Signed>,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let others = writes.filter(|signed| signed.write.rests_on().any(|node| node != me));
    let hashes: BTreeSet<u128> = others.map(|signed| signed.hash).collect();
    let endorsements = endorse(me, &hashes).into_iter();
    endorsements
        .map(|(key, payload)| (key, Some(payload)))
        .collect()
}

#[cfg(test)]
mod tests {
    use shoal_membership::SecretKey;

    use super::*;
    use crate::peer::samples::{at, knowledge};

    #[test]
    fn a_returning_node_sets_aside_what_others_refuse_and_drops_only_evictions() {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
        known.desired.returning = Some(BTreeMap::new());
        let [by, evicted] = [2, 3].map(|number| SecretKey::from_seed(&[number; 32]).node_id());
        let keys = [
            Key::of(kind::SERVICE, "web"),
            Key::system(kind::EVICTION, evicted.to_string()),
        ];
        let refused = keys.map(|key| {
            let signed = known
                .desired
                .registry
                .prepare(key, Some(b"{}".to_vec()), Duration::ZERO);
            known.desired.registry.apply(signed.clone());
            signed.id()
        });
        let mut endorsing = Endorsing::default();
        let dropped = endorsing.drop_refused(&mut known, &by, &refused);
        assert!(dropped.is_empty(), "another member may still endorse them");
        known.clock.now = at(3_600, 0);
        let dropped = endorsing.drop_refused(&mut known, &by, &refused);
        assert_eq!(dropped.len(), 2);
        let aside = known
            .desired
            .set_aside()
            .map(|signed| &signed.write.key.kind);
        assert_eq!(aside.collect::<Vec<_>>(), [kind::SERVICE]);
    }
}
