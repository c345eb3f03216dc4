//! Endorses writes of removed and demoted nodes, or gives them up, when `registry/refusals.rs` says so and the time has come.
//!
//! The node that carries out a removal endorses the writes that it holds. Other members may hold more, or learn
//! of the removal later. So if a member refuses a write twice, with some time between, a node that holds the
//! write endorses it. That time is random, so usually only one of many holders does so. A node that may not endorse waits longer.
//!
//! A refusal may reach no manager, as between two NATs. So after a minute or two, managers endorse without one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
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
    registry::{ENDORSED_MAX, Key, Refuser, Signed, WriteId, endorse, kind},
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
    /// The orders that lacked an endorsement at the last check.
    lacking: BTreeSet<WriteId>,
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
        by: &NodeId,
        refused: &[WriteId],
    ) -> bool {
        if refused.is_empty() || known.desired.was_removed {
            return false;
        }
        let (registry, refused) = (
            &known.desired.registry,
            &refused[..refused.len().min(ENDORSED_MAX)],
        );
        let remedy = registry.remedy(refused, refuser(known, by), !known.desired.is_demoted());
        let is_open = !remedy.endorse.is_empty() || !remedy.give_up.is_empty();
        let now = known.clock.now.monotonic;
        let share = out.rng.random_range(0..1_000_u32);
        let wait = known.config.timing.sync_delay * WAIT_IN_SYNC_DELAYS * share / 1_000;
        self.due.retain(|id, _| registry.held(id).is_some());
        let due = those_due(&mut self.due, remedy.endorse, now, wait);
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

    /// Drops writes that other members have refused for a long time, and that this node can't endorse. Returns the changed entries.
    pub(crate) fn drop_refused(
        &mut self,
        known: &mut Knowledge,
        by: &NodeId,
        refused: &[WriteId],
    ) -> BTreeSet<Key> {
        let registry = &known.desired.registry;
        self.refused.retain(|id, _| registry.held(id).is_some());
        let remedy = registry.remedy(refused, refuser(known, by), !known.desired.is_demoted());
        let (now, wait) = (
            known.clock.now.monotonic,
            known.config.timing.sync_delay * DROP_IN_SYNC_DELAYS,
        );
        let mut dropped = Vec::new();
        for signed in those_due(&mut self.refused, remedy.give_up, now, wait) {
            dropped.push(signed.id());
            tracing::warn!(key = %signed.write.key, "dropping a change that the other nodes refuse: its author was demoted or removed before they heard of it");
        }
        known.desired.registry.let_go(&dropped)
    }

    /// Adds endorsements that are lacking, and removes those that are no longer needed. Each node removes its own. The first node on the roster also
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
        if !desired.is_demoted() && !desired.was_removed {
            self.endorse_unasked(desired, out);
        }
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

    fn endorse_unasked(&mut self, desired: &Desired, out: &mut Outbox) {
        let lacking = BTreeSet::from_iter(desired.registry.void_orders());
        let before = std::mem::replace(&mut self.lacking, lacking);
        let due = Vec::from_iter(
            self.lacking
                .intersection(&before)
                .take(ENDORSED_MAX)
                .cloned(),
        );
        let writes = desired.registry.remedy(&due, Refuser::Worker, true).endorse;
        for (key, payload) in endorsements_of(desired.me(), writes.iter().map(Arc::as_ref)) {
            out.request_write(desired, WriteRequest::Machine { key, payload });
        }
    }
}

/// The writes whose time has come. Those that are new wait from now on.
fn those_due(
    times: &mut BTreeMap<WriteId, Duration>,
    mut writes: Vec<Arc<Signed>>,
    now: Duration,
    wait: Duration,
) -> Vec<Arc<Signed>> {
    writes.retain(|signed| {
        let due = *times.entry(signed.id()).or_insert(now.saturating_add(wait));
        due <= now && times.remove(&signed.id()).is_some()
    });
    writes
}

fn refuser(known: &Knowledge, by: &NodeId) -> Refuser {
    // An evicted manager counts. It may be refusing that very eviction.
    let desired = &known.desired;
    if desired.catalog.member(by).is_some() && !desired.registry.trust().is_demoted(by) {
        Refuser::Manager
    } else if hears_managers_only_through_others(known) {
        Refuser::Relay
    } else {
        Refuser::Worker
    }
}

/// Whether this is a worker that can compare its state with none of the living managers, as behind a NAT.
fn hears_managers_only_through_others(known: &Knowledge) -> bool {
    let (desired, nodes) = (&known.desired, &known.nodes);
    // A void eviction of a manager is among the writes to give up.
    let members = (desired.catalog.roster().keys()).chain(desired.catalog.evicted().keys());
    let mut living = members
        .filter(|node| !desired.registry.trust().is_demoted(node) && nodes.presence.is_alive(node))
        .peekable();
    desired.is_demoted() && living.peek().is_some() && !living.any(|node| nodes.can_ask(node))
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
