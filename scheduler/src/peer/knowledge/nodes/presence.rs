//! Decides which members count as present for placement.
//!
//! SWIM only tells which members are alive. But members that this node has not heard from since its start may still own
//! slots, and so may members that have announced a short absence.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::{Addresses, NodeId, Others};

use crate::{observed::Phase, peer::Timing, view::NodeStatus};

/// What this node knows about the presence of another node.
#[derive(Clone, Debug, Default)]
struct NodePresence {
    addresses: Addresses,
    incarnation: u64,
    is_alive: bool,
    was_heard: bool,
    /// Whether it had announced a short absence when it went down.
    went_away: bool,
    /// Whether it is in another zone.
    is_distant: bool,
    /// Until when nobody knows whether it lives (monotonic).
    unknown_until: Duration,
    /// Since when no link leads to it, or to a neighbour that knows its fate (monotonic).
    unreachable_since: Option<Duration>,
    /// When SWIM last reported the node as down (monotonic).
    down_since: Option<Duration>,
    /// When SWIM last reported the node as up after it was down or had restarted (monotonic).
    up_since: Option<Duration>,
    /// When the node last went from dead to alive, or back (monotonic). `None`: it was never seen alive.
    changed_at: Option<Duration>,
    next_announce: Duration,
    announces: u32,
    /// The previous incarnation, and until when its reports still count (monotonic).
    former: Option<(u64, Duration)>,
}

/// How long reports of the previous incarnation still count. By then, reports of the new one should have arrived.
const FORMER_INCARNATION_GRACE: Duration = Duration::from_secs(5);

/// The presence of all nodes except this one.
#[derive(Clone, Debug)]
pub(crate) struct Presence {
    nodes: Others<NodePresence>,
    /// Nodes whose presence may change without an input: dead ones, and returned ones whose old reports still count.
    /// Usually these are few, and only they are checked for deadlines.
    restless: BTreeSet<NodeId>,
    pub(crate) boot_ends: Duration,
    /// Until then, a node that went away before this agent started may still come back in time.
    earlier_absences_end: Duration,
    away_limit: Duration,
    announce_delay: Duration,
    /// Grows when a node comes up, restarts or goes down, or counts differently as time passes.
    pub(crate) revision: u64,
    /// Grows when an address changes.
    pub(crate) addresses_revision: u64,
}

impl Presence {
    pub(crate) fn new(timing: &Timing, now: Duration) -> Self {
        Self {
            nodes: Others::default(),
            restless: BTreeSet::new(),
            boot_ends: now.saturating_add(timing.boot_grace),
            earlier_absences_end: now.saturating_add(timing.away_limit),
            away_limit: timing.away_limit,
            announce_delay: timing.announce_delay,
            revision: 0,
            addresses_revision: 0,
        }
    }

    /// Stores the addresses of a member. Returns whether they have changed.
    pub(crate) fn keep_addresses(&mut self, node: NodeId, addresses: Addresses) -> bool {
        let known = self.nodes.get_or_default(node);
        let is_new = known.addresses != addresses;
        known.addresses = addresses;
        if !known.is_alive && !known.is_distant {
            self.restless.insert(node);
        }
        self.addresses_revision += u64::from(is_new);
        is_new
    }

    /// The same state from the point of view of `me`, long after its start.
    pub(crate) fn without(mut self, me: &NodeId, now: Duration) -> Self {
        self.nodes.remove(me);
        self.restless.remove(me);
        (self.boot_ends, self.earlier_absences_end) = (now, now);
        self
    }

    pub(crate) fn up(&mut self, node: NodeId, incarnation: u64, now: Duration) {
        self.revision += 1;
        let known = self.nodes.get_or_default(node);
        if known.incarnation != incarnation && known.was_heard {
            known.former = Some((
                known.incarnation,
                now.saturating_add(FORMER_INCARNATION_GRACE),
            ));
        }
        if !known.is_alive || known.incarnation != incarnation {
            known.up_since = Some(now);
        }
        if !known.is_alive {
            known.changed_at = Some(now);
        }
        known.incarnation = incarnation;
        known.is_alive = true;
        known.was_heard = true;
        known.down_since = None;
        known.went_away = false;
        (known.unreachable_since, known.unknown_until) = (None, Duration::ZERO);
        known.announces = 0;
        match known.former {
            Some(_) => self.restless.insert(node),
            None => self.restless.remove(&node),
        };
    }

    pub(crate) fn down(&mut self, node: NodeId, now: Duration) {
        self.revision += 1;
        let known = self.nodes.get_or_default(node);
        if known.is_alive {
            known.changed_at = Some(now);
        }
        known.is_alive = false;
        known.was_heard = true;
        known.down_since = Some(now);
        (known.unreachable_since, known.unknown_until) = (None, Duration::ZERO);
        known.next_announce = now;
        self.restless.insert(node);
    }

    /// Keeps a node away until it is up again. The report of its return may overtake SWIM, and must not make it look dead.
    pub(crate) fn await_return(&mut self, node: NodeId) {
        self.nodes.get_or_default(node).went_away = true;
    }

    /// Forgets nodes that are no longer members.
    pub(crate) fn keep_only(&mut self, roster: impl Fn(&NodeId) -> bool) {
        let gone = self
            .nodes
            .iter()
            .map(|(node, _)| node)
            .filter(|node| !roster(node));
        let gone: Vec<NodeId> = gone.copied().collect();
        for node in &gone {
            self.nodes.remove(node);
        }
        self.restless.retain(|node| self.nodes.get(node).is_some());
    }

    /// Notes whether a node is in another zone. After a change, its state is unknown: for a neighbour, until `grace_ends`.
    pub(crate) fn set_distant(
        &mut self,
        node: NodeId,
        is_distant: bool,
        now: Duration,
        grace_ends: Duration,
    ) {
        if self.is_distant(&node) == is_distant {
            return;
        }
        self.revision += 1;
        let known = self.nodes.get_or_default(node);
        known.is_distant = is_distant;
        match is_distant {
            true => self.lose_sight(node, now),
            false => {
                *known = NodePresence {
                    addresses: known.addresses.clone(),
                    unknown_until: grace_ends,
                    ..NodePresence::default()
                };
                self.restless.insert(node);
            }
        }
    }

    pub(crate) fn is_distant(&self, node: &NodeId) -> bool {
        self.nodes.get(node).is_some_and(|known| known.is_distant)
    }

    /// Notes that a node of another zone has become unreachable.
    pub(crate) fn lose_sight(&mut self, node: NodeId, now: Duration) {
        self.revision += 1;
        let known = self.nodes.get_or_default(node);
        if known.is_alive {
            known.changed_at = Some(now);
        }
        (known.is_alive, known.unreachable_since, known.unknown_until) =
            (false, Some(now), Duration::MAX);
    }

    /// Lets an unreachable node count as down.
    pub(crate) fn give_up(&mut self, node: NodeId) {
        self.revision += u64::from(
            !std::mem::take(&mut self.nodes.get_or_default(node).unknown_until).is_zero(),
        );
    }

    pub(crate) fn unreachable_since(&self, node: &NodeId) -> Option<Duration> {
        self.nodes.get(node)?.unreachable_since
    }

    pub(crate) fn was_heard(&self, node: &NodeId) -> bool {
        self.nodes.get(node).is_some_and(|known| known.was_heard)
    }

    pub(crate) fn is_alive_in(&self, node: &NodeId, incarnation: u64) -> bool {
        self.nodes
            .get(node)
            .is_some_and(|known| known.is_alive && known.incarnation == incarnation)
    }

    pub(crate) fn is_alive(&self, node: &NodeId) -> bool {
        self.nodes.get(node).is_some_and(|known| known.is_alive)
    }

    /// When this node last lost contact with a dead node (monotonic). `None`: that was before this agent started.
    pub(crate) fn down_since(&self, node: &NodeId) -> Option<Duration> {
        self.nodes.get(node)?.down_since
    }

    /// When a node that is alive came up or returned (monotonic).
    pub(crate) fn up_since(&self, node: &NodeId) -> Option<Duration> {
        let known = self.nodes.get(node)?;
        known.up_since.filter(|_| known.is_alive)
    }

    /// Since when a node has been alive, or dead, without a break (monotonic). `None`: it was never seen alive.
    pub(crate) fn changed_at(&self, node: &NodeId) -> Option<Duration> {
        self.nodes.get(node)?.changed_at
    }

    pub(crate) fn alive(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes
            .iter()
            .filter(|(_, known)| known.is_alive)
            .map(|(node, _)| *node)
    }

    pub(crate) fn has_addresses(&self, node: &NodeId) -> bool {
        self.nodes
            .get(node)
            .is_some_and(|known| !known.addresses.is_empty())
    }

    pub(crate) fn addresses(&self, node: &NodeId) -> Addresses {
        self.nodes
            .get(node)
            .map(|known| known.addresses.clone())
            .unwrap_or_default()
    }

    /// Whether a record that a node wrote in this incarnation still counts. Records of dead nodes don't.
    pub(crate) fn speaks_for(&self, node: &NodeId, incarnation: u64, now: Duration) -> bool {
        self.nodes.get(node).is_some_and(|known| {
            let of_former = known
                .former
                .is_some_and(|(former, until)| incarnation >= former && now < until);
            known.is_alive && (incarnation >= known.incarnation || of_former)
        })
    }

    /// Whether a living node wrote a record in its current incarnation. A record of an earlier one may be from before
    /// a reboot.
    pub(crate) fn is_current(&self, node: &NodeId, incarnation: u64) -> bool {
        let known = self.nodes.get(node);
        known.is_some_and(|known| known.is_alive && incarnation >= known.incarnation)
    }

    /// The status of a node. `phase`: the phase that the node last reported.
    pub(crate) fn status(&self, node: &NodeId, phase: Phase, now: Duration) -> NodeStatus {
        match self.nodes.get(node) {
            Some(known) if known.is_alive => NodeStatus::Ready,
            Some(known) if now < known.unknown_until => NodeStatus::Unknown,
            Some(known)
                if (phase == Phase::Away || (phase == Phase::Here && known.went_away))
                    && self.is_awaited(known, now) =>
            {
                NodeStatus::Away
            }
            Some(known) if known.was_heard => NodeStatus::Down,
            _ if now < self.boot_ends => NodeStatus::Unknown,
            _ if phase == Phase::Away && now < self.earlier_absences_end => NodeStatus::Away,
            _ => NodeStatus::Down,
        }
    }

    fn is_awaited(&self, known: &NodePresence, now: Duration) -> bool {
        known
            .down_since
            .is_some_and(|since| now < since.saturating_add(self.away_limit))
    }

    /// Counts the change that [`Self::deadline`] has announced.
    pub(crate) fn time_has_come(&mut self) {
        self.revision += 1;
    }

    /// When the status of a node next changes without an input (monotonic). Also forgets previous incarnations whose
    /// reports no longer count.
    pub(crate) fn deadline(&mut self, now: Duration) -> Option<Duration> {
        let nodes = &mut self.nodes;
        self.restless.retain(|node| {
            nodes.get_mut(node).is_some_and(|known| {
                known.former = known.former.filter(|(_, until)| *until > now);
                (!known.is_alive && known.unreachable_since.is_none()) || known.former.is_some()
            })
        });
        let awaited = self.restless().filter_map(|(_, known)| {
            let until = known.down_since?.saturating_add(self.away_limit);
            (!known.is_alive && until > now).then_some(until)
        });
        let former = self
            .restless()
            .filter_map(|(_, known)| known.former.map(|(_, until)| until));
        let misses_one = self.restless().any(|(_, known)| !known.was_heard);
        let boot = std::iter::once(self.boot_ends)
            .chain(misses_one.then_some(self.earlier_absences_end))
            .filter(|end| *end > now);
        let unknown = self
            .restless()
            .map(|(_, known)| known.unknown_until)
            .filter(|until| *until > now && *until < Duration::MAX);
        awaited.chain(former).chain(unknown).chain(boot).min()
    }

    fn restless(&self) -> impl Iterator<Item = (&NodeId, &NodePresence)> {
        self.restless
            .iter()
            .filter_map(|node| Some((node, self.nodes.get(node)?)))
    }

    /// Tries to reach a missing member now, because it has answered in another way.
    pub(crate) fn hurry_announce(&mut self, node: &NodeId, now: Duration) {
        if self.restless.contains(node)
            && let Some(known) = self.nodes.get_mut(node)
        {
            known.next_announce = known.next_announce.min(now);
        }
    }

    /// Returns the members that this node should try to reach now, and schedules the next attempt for each. These are
    /// members that are not alive and have a known address. The time between two attempts grows up to a limit, but the
    /// attempts never end. `jitter` must return a number from 0 to 1,000.
    pub(crate) fn due_announces(
        &mut self,
        now: Duration,
        is_wanted: impl Fn(&NodeId) -> bool,
        mut jitter: impl FnMut() -> u32,
    ) -> Vec<(NodeId, Addresses)> {
        let mut due = Vec::new();
        for node in &self.restless {
            let Some(known) = self.nodes.get_mut(node) else {
                continue;
            };
            if !known.is_missing() || !is_wanted(node) || known.next_announce > now {
                continue;
            }
            due.push((*node, known.addresses.clone()));
            let wait = self
                .announce_delay
                .saturating_mul(1 << known.announces.min(5));
            known.announces = known.announces.saturating_add(1);
            known.next_announce = now.saturating_add(wait / 2 + wait * jitter() / 1_000);
        }
        due
    }

    pub(crate) fn next_announce(&self, is_wanted: impl Fn(&NodeId) -> bool) -> Option<Duration> {
        self.restless()
            .filter(|(node, known)| known.is_missing() && is_wanted(node))
            .map(|(_, known)| known.next_announce)
            .min()
    }
}

impl NodePresence {
    /// Whether the node is not alive, but has a known address.
    fn is_missing(&self) -> bool {
        !self.is_alive && !self.is_distant && !self.addresses.is_empty()
    }
}
