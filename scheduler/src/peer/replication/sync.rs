//! Anti-entropy: if a peer's root digests differ from this node's for a while, the two nodes compare their data and
//! exchange what differs.
//!
//! The peer that answers keeps no state about the exchange. It refuses when it has sent too many bytes recently.

use std::{collections::BTreeMap, time::Duration};

use rand::RngExt;
use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::calls::{Calls, Purpose};
use crate::{
    gossip::{Heartbeat, Query, comparison},
    marks::mark,
    peer::{Config, Knowledge, Outbox, Timing, outbox::rumours},
};

/// The maximum number of syncs that this node runs at a time.
pub(crate) const SYNCS_MAX: usize = 2;
/// How many bytes this node sends in answers per second: at most 4 MiB. A burst may be twice as large.
const ANSWER_BYTES_PER_SECOND: u64 = 4 * 1024 * 1024;
/// After a sync without progress, the delay doubles, at most this many times.
const FRUITLESS_MAX: u32 = 8;
/// While no member changes, the time between comparisons of the member lists grows by one interval each time, at most
/// this many times.
const QUIET_MAX: u32 = 6;
/// A hub starts syncs of its own if its registry and that of a linked node have differed in the same way for this long.
const STUCK_AFTER: Duration = Duration::from_secs(20);

/// The root digests of a peer and of this node, which differ, and when to start a sync because of that.
#[derive(Clone, Copy, Debug)]
struct Unequal {
    theirs: Heartbeat,
    ours: Heartbeat,
    due: Duration,
}

/// Consecutive syncs with one peer. Each counts as fruitless until the peer's next packet shows progress.
#[derive(Clone, Copy, Debug)]
struct Fruitless {
    /// The root digests of the peer and of this node when the last sync began. `None`: that sync was not complete.
    roots: Option<(Heartbeat, Heartbeat)>,
    count: u32,
}

/// What this node expects from a peer's answer to `Query::Trade`.
#[derive(Clone, Debug)]
pub(crate) struct ExpectedAnswer {
    /// Whether the peer has settled: see `knowledge/knowing.rs`. Then a complete answer completes this node's sync.
    pub(crate) is_settled: bool,
    /// Whether this node may lack more than it could ask for at once.
    pub(crate) is_cut: bool,
    /// The number of entries that this node asked for.
    pub(crate) writes: usize,
    /// The number of records that this node asked for.
    pub(crate) records: usize,
}

/// The peers whose states seem to differ from this node's, and the syncs with them.
#[derive(Debug)]
pub(crate) struct Sync {
    unequal: BTreeMap<NodeId, Unequal>,
    /// For each peer that was sent a `Query::Trade`, what its answer should contain.
    pub(crate) wanted: BTreeMap<NodeId, ExpectedAnswer>,
    /// For each running sync, the root digests of the peer and of this node at its start.
    pub(crate) under_way: BTreeMap<NodeId, (Heartbeat, Heartbeat)>,
    /// The running syncs that are limited to a branch, with its name.
    pub(crate) scopes: BTreeMap<NodeId, String>,
    fruitless: BTreeMap<NodeId, Fruitless>,
    /// Whether `Desired::heard` may have entries of dead nodes.
    may_hold_absent: bool,
    next_members: Duration,
    quiet: u32,
    budget: u64,
    budget_at: Duration,
}

impl Sync {
    pub(crate) fn new(now: Duration) -> Self {
        Self {
            unequal: BTreeMap::new(),
            wanted: BTreeMap::new(),
            under_way: BTreeMap::new(),
            scopes: BTreeMap::new(),
            fruitless: BTreeMap::new(),
            may_hold_absent: false,
            next_members: now,
            quiet: 0,
            budget: ANSWER_BYTES_PER_SECOND * 2,
            budget_at: now,
        }
    }

    /// Sets the timers of a node that has been in the cluster for a long time and agrees with the others.
    pub(crate) fn assume_settled(&mut self, interval: Duration, jitter: u32, now: Duration) {
        self.quiet = QUIET_MAX;
        self.next_members = now.saturating_add(interval * (QUIET_MAX + 1) * jitter / 1_000);
    }

    pub(crate) fn members_changed(&mut self, now: Duration) {
        self.quiet = 0;
        self.may_hold_absent = true;
        self.next_members = self
            .next_members
            .min(now.saturating_add(Timing::MEMBER_SYNC_AFTER_CHANGE));
    }

    pub(crate) fn under_way(&self) -> usize {
        self.under_way.len()
    }

    /// Whether no sync is planned, and no digests of dead nodes have to be dropped.
    pub(crate) fn has_nothing_planned(&self) -> bool {
        self.unequal.is_empty() && !self.may_hold_absent
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.unequal
            .values()
            .map(|unequal| unequal.due)
            .chain([self.next_members])
            .min()
    }

    /// Removes the growing delay before the next comparison with this peer.
    pub(crate) fn compare_again_soon(&mut self, peer: &NodeId) {
        self.fruitless.remove(peer);
    }

    fn forget(&mut self, node: &NodeId) {
        self.unequal.remove(node);
        self.fruitless.remove(node);
        self.wanted.remove(node);
    }

    /// Takes bytes from the budget for answers. Returns false if the budget is too small.
    pub(super) fn spend(&mut self, bytes: usize, now: Duration) -> bool {
        let earned = now
            .saturating_sub(self.budget_at)
            .as_millis()
            .saturating_mul(u128::from(ANSWER_BYTES_PER_SECOND) / 1_000);
        let earned = u64::try_from(earned).unwrap_or(u64::MAX);
        self.budget = self
            .budget
            .saturating_add(earned)
            .min(ANSWER_BYTES_PER_SECOND * 2);
        self.budget_at = now;
        let bytes = bytes as u64;
        let may = self.budget >= bytes;
        self.budget -= if may { bytes } else { 0 };
        may
    }

    /// Notes how a peer's registry differs. Returns whether the peer's syncs fail to make both equal. Only in its own syncs does
    /// this node learn which of its writes are refused.
    pub(crate) fn is_stuck(&self, known: &mut Knowledge, from: NodeId, theirs: Heartbeat) -> bool {
        // In a large cluster, many peers differ for a moment.
        let is_watched = self.fruitless.contains_key(&from)
            || known.contact.differences.since(&from).is_some()
            || known.desired.is_distant(&from);
        if !is_watched {
            return false;
        }
        let digest = theirs.desired ^ known.desired.root_for(&from);
        let (differences, now) = (&mut known.contact.differences, known.clock.now.monotonic);
        known.revisions.shown += u64::from(differences.heard(from, digest, now));
        (differences.since(&from)).is_some_and(|since| now >= since + STUCK_AFTER)
    }

    /// Handles the root digests that came with a peer's packet.
    pub(crate) fn heard_roots(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        from: NodeId,
        theirs: Heartbeat,
    ) {
        let ours = known.heartbeat_for(&from);
        known.desired.heard.insert(from, theirs);
        self.may_hold_absent |= !known.nodes.presence.is_alive(&from);
        if needs_no_sync(known, theirs, ours)
            || bugs::is_planted(PlantedBug::RumourWithoutAntiEntropy)
        {
            self.unequal.remove(&from);
            self.fruitless.remove(&from);
            return;
        }
        let now = known.clock.now.monotonic;
        // If the digests of either node have changed, the next sync may make progress.
        let before = self.fruitless.get(&from).and_then(|one| one.roots);
        if before.is_some_and(|roots| roots != (theirs, ours)) {
            self.fruitless.remove(&from);
        }
        let delay = self.sync_delay(&known.config, out, &from);
        self.unequal
            .entry(from)
            .and_modify(|unequal| {
                unequal.theirs = theirs;
                unequal.ours = ours;
            })
            .or_insert(Unequal {
                theirs,
                ours,
                due: now.saturating_add(delay),
            });
    }

    fn sync_delay(&mut self, config: &Config, out: &mut Outbox, peer: &NodeId) -> Duration {
        let base = config.timing.sync_delay;
        let fruitless = self
            .fruitless
            .get(peer)
            .filter(|_| !bugs::is_planted(PlantedBug::EqualComparedForEver))
            .map_or(0, |fruitless| fruitless.count)
            .min(FRUITLESS_MAX);
        let jitter = out.rng.random_range(0..1_000_u32);
        (base + base * jitter / 1_000).saturating_mul(1 << fruitless)
    }

    /// Syncs at once with a member that came up, if this node has not synced since it started. Does nothing if enough
    /// syncs are running.
    pub(crate) fn sync_if_never_synced(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
        node: NodeId,
    ) {
        let is_free = self.under_way.len() < SYNCS_MAX;
        if !known.life.has_synced && is_free && known.desired.catalog.member(&node).is_some() {
            self.begin_sync(known, out, calls, node);
        }
    }

    /// Starts the syncs that are due.
    pub(crate) fn poll(&mut self, known: &mut Knowledge, out: &mut Outbox, calls: &mut Calls) {
        self.forget_absent(known);
        if self
            .deadline()
            .is_none_or(|at| at > known.clock.now.monotonic)
        {
            return;
        }
        let now = known.clock.now.monotonic;
        let due: Vec<(NodeId, Unequal)> = self
            .unequal
            .iter()
            .filter(|(_, unequal)| unequal.due <= now)
            .map(|(node, unequal)| (*node, *unequal))
            .collect();
        for (node, unequal) in due {
            let ours = known.heartbeat_for(&node);
            // If this node's state has changed, the peer's next packet shows whether the two states still differ.
            let is_equal = needs_no_sync(known, unequal.theirs, ours);
            let may_begin =
                self.under_way.len() < SYNCS_MAX || bugs::is_planted(PlantedBug::SyncsWithoutLimit);
            if unequal.ours != ours || is_equal {
                self.unequal.remove(&node);
            } else if may_begin {
                self.unequal.remove(&node);
                self.begin_sync(known, out, calls, node);
            } else {
                let later = now.saturating_add(known.config.timing.sync_delay);
                if let Some(unequal) = self.unequal.get_mut(&node) {
                    unequal.due = later;
                }
            }
        }
        self.poll_member_lists(known, out, calls);
    }

    /// Drops the digests and timers of dead peers.
    fn forget_absent(&mut self, known: &mut Knowledge) {
        if !std::mem::take(&mut self.may_hold_absent) {
            return;
        }
        known.desired.heard.retain(|node| {
            let is_alive = known.nodes.presence.is_alive(node);
            if !is_alive {
                self.forget(node);
                known.revisions.shown += u64::from(known.contact.differences.forget(node));
            }
            is_alive
        });
    }

    fn poll_member_lists(&mut self, known: &Knowledge, out: &mut Outbox, calls: &mut Calls) {
        let now = known.clock.now.monotonic;
        if self.next_members > now {
            return;
        }
        let interval = known.config.timing.member_sync_interval;
        let factor = 1 + self.quiet;
        let jitter = out.rng.random_range(500..1_500_u32);
        self.next_members = now.saturating_add(interval * factor * jitter / 1_000);
        self.quiet = (self.quiet + 1).min(QUIET_MAX);
        let any = rumours::any_peer(&known.nodes, out);
        let admitter = (self.quiet < QUIET_MAX)
            .then(|| admitter_of_unmet(known))
            .flatten()
            .filter(|node| Some(*node) != any);
        mark!("admitter-is-asked-for-a-member", admitter.is_some());
        for peer in any.into_iter().chain(admitter) {
            let members = known.nodes.membership.digest();
            let question = Query::Compare {
                desired: vec![],
                observed: vec![],
                members,
            };
            calls.ask(known, out, peer, Purpose::Members, &question);
        }
    }

    pub(crate) fn begin_sync(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
        peer: NodeId,
    ) {
        if !known.config.anti_entropy {
            return;
        }
        if !known.nodes.presence.is_alive(&peer) || self.under_way.contains_key(&peer) {
            return;
        }
        let ours = known.heartbeat_for(&peer);
        let theirs = known.desired.heard.get(&peer).copied().unwrap_or(ours);
        tracing::debug!(%peer, "comparing this node's state with a peer's");
        self.under_way.insert(peer, (theirs, ours));
        let members = known.nodes.membership.digest();
        let question = match known.desired.scope_with(&peer) {
            Some(zone) => {
                self.scopes.insert(peer, zone.to_owned());
                known.digests_for(zone).comparison(zone)
            }
            None => comparison(&known.desired.registry, &known.nodes.observed, members),
        };
        calls.ask(known, out, peer, Purpose::Compare, &question);
    }

    /// Handles the end of a sync. Returns whether a sync with this peer was under way and is complete.
    pub(crate) fn sync_ended(&mut self, peer: NodeId, is_complete: bool) -> bool {
        self.scopes.remove(&peer);
        let Some(roots) = self.under_way.remove(&peer) else {
            return false;
        };
        // The peer's next packet removes this entry if a root digest has changed, or if the states are equal.
        let before = self.fruitless.get(&peer).map_or(0, |one| one.count);
        let fruitless = Fruitless {
            roots: is_complete.then_some(roots),
            count: before.saturating_add(1),
        };
        self.fruitless.insert(peer, fruitless);
        is_complete
    }
}

/// If all nodes start together, their first syncs don't count, because none has settled. Equal states then need another one.
fn needs_no_sync(known: &Knowledge, theirs: Heartbeat, ours: Heartbeat) -> bool {
    let awaits_first = known.life.is_settled && !known.life.has_synced;
    theirs == ours && !awaits_first && !bugs::is_planted(PlantedBug::EqualComparedForEver)
}

/// The node that has admitted a member whom this node has never met. A random peer may be behind a NAT, but an admitter
/// could be dialled.
fn admitter_of_unmet(known: &Knowledge) -> Option<NodeId> {
    let (desired, nodes) = (&known.desired, &known.nodes);
    if nodes.living_here.len() + 1 >= desired.neighbours().len() {
        return None;
    }
    let unmet = desired
        .neighbours()
        .iter()
        .filter(|node| **node != known.me() && !nodes.presence.has_addresses(node));
    let mut admitters = unmet.filter_map(|node| Some(desired.catalog.member(node)?.admitted_by));
    admitters
        .find(|node| *node != known.me() && nodes.presence.is_alive(node) && nodes.is_near(node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge, meet};

    #[test]
    fn states_are_compared_only_if_they_differ_for_a_while() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        let peer = meet(&mut known, 2);
        let (mut sync, mut calls) = (Sync::new(Duration::ZERO), Calls::default());
        let equal = known.nodes.heartbeat(&known.desired);
        let other = Heartbeat {
            desired: !equal.desired,
            ..equal
        };
        let mut hear = |known: &mut Knowledge, theirs: Heartbeat, seconds: u64| {
            sync.heard_roots(known, &mut out, peer, theirs);
            known.clock.now = at(known.clock.now.monotonic.as_secs() + seconds, 0);
            sync.poll(known, &mut out, &mut calls);
            sync.under_way()
        };
        assert_eq!(hear(&mut known, equal, 60), 0);
        assert_eq!(hear(&mut known, other, 0), 0, "a rumour may be on its way");
        assert_eq!(hear(&mut known, equal, 60), 0, "the rumour has arrived");
        assert_eq!(hear(&mut known, other, 1), 1);
    }

    #[test]
    fn a_node_that_has_settled_without_a_sync_compares_equal_states() {
        for (has_synced, syncs) in [(false, 1), (true, 0)] {
            let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
            let peer = meet(&mut known, 2);
            (known.life.is_settled, known.life.has_synced) = (true, has_synced);
            let (mut sync, mut calls) = (Sync::new(Duration::ZERO), Calls::default());
            let equal = known.nodes.heartbeat(&known.desired);
            sync.heard_roots(&mut known, &mut out, peer, equal);
            known.clock.now = at(60, 0);
            sync.poll(&mut known, &mut out, &mut calls);
            assert_eq!(sync.under_way(), syncs);
        }
    }

    #[test]
    fn comparing_only_the_member_lists_is_not_a_sync() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        meet(&mut known, 2);
        let (mut sync, mut calls) = (Sync::new(Duration::ZERO), Calls::default());
        known.clock.now = at(600, 0);
        sync.poll(&mut known, &mut out, &mut calls);
        let asked: Vec<Purpose> = calls.under_way.values().map(|call| call.purpose).collect();
        assert_eq!(asked, [Purpose::Members]);
        assert_eq!(sync.under_way(), 0);
    }
}
