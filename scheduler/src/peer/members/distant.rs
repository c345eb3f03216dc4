//! Works out which nodes of other zones are alive, and publishes this node's part of that.
//!
//! A node is alive if a path leads to it from this node. A step is a link that neither end has reported as lost, or leads to
//! a neighbour that a node does not miss. So nobody has to withdraw the reports of a zone that is cut off. Without a path, a
//! node is down if a living neighbour misses it, and else unreachable. A hub pings a node that is missed, so a deaf or
//! lying neighbour can't make it look dead.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::{NodeId, codec};

use super::swim;
use crate::{
    observed::{Refusal, Topic, ZoneReport},
    peer::{effect::Effect, knowledge::Knowledge, outbox::Outbox},
    view::NodeStatus,
};

/// The minimum time between two searches for paths.
const PACE: Duration = Duration::from_millis(500);
/// After this time, the side with most zones replaces the ordinary tasks of unreachable nodes.
const REPLACE_AFTER: Duration = Duration::from_secs(1_800);
/// In an idle cluster of any size, one node repeats its report in this time.
const REPEAT_EVERY: Duration = Duration::from_secs(30);

/// All times are monotonic.
#[derive(Debug, Default)]
pub(crate) struct Distant {
    not_before: Duration,
    look_at: Option<Duration>,
    repeat_at: Option<Duration>,
    /// The revisions of presence and of the plan after the last search.
    based_on: (u64, u64),
}

/// Limits SWIM to the nodes of this zone.
pub(crate) fn zones_changed(known: &mut Knowledge) {
    let (now, desired, nodes) = (known.clock.now.monotonic, &known.desired, &mut known.nodes);
    let mut pool = desired.members();
    for node in pool.clone().keys().filter(|node| **node != desired.me()) {
        let is_distant = desired.is_distant(node);
        nodes
            .presence
            .set_distant(*node, is_distant, now, now + known.config.timing.boot_grace);
        if is_distant {
            pool.remove(node);
        }
    }
    nodes.membership.admit_only(pool);
    nodes
        .membership
        .release(|node| nodes.presence.is_distant(node));
    let uplinks = &mut nodes.uplinks;
    uplinks
        .links
        .retain(|node, _| nodes.presence.is_distant(node));
    uplinks.hubs.retain(|hub| uplinks.links.contains_key(hub));
    uplinks.is_stale = true;
    nodes.roster_changed(desired);
    note_branches(known);
}

fn note_branches(known: &mut Knowledge) {
    let was_branch = known.desired.is_branch();
    let branches = known.find_branches();
    known.revisions.own += u64::from(branches != known.desired.branches);
    known.desired.branches = branches;
    if was_branch != known.desired.is_branch() {
        known.sort_reports_by_zone();
    }
}

/// Marks a node of another zone as alive.
pub(super) fn meet(known: &mut Knowledge, out: &mut Outbox, node: NodeId) {
    let nodes = &mut known.nodes;
    let incarnation = nodes
        .observed
        .get(&node, Topic::ZONE)
        .map_or(0, |record| record.incarnation);
    if nodes.presence.is_alive_in(&node, incarnation) {
        return;
    }
    if !nodes.presence.is_alive(&node) {
        out.effects.push_back(Effect::Presence {
            node,
            is_alive: true,
        });
    }
    nodes
        .presence
        .up(node, incarnation, known.clock.now.monotonic);
    nodes.update_living(&known.desired, node);
}

impl Distant {
    pub(crate) fn deadline(&self, known: &Knowledge) -> Option<Duration> {
        let has_changed = known.desired.catalog.uses_zones()
            && self.based_on != (known.nodes.presence.revision, known.revisions.plan);
        let due = [
            (has_changed || known.nodes.uplinks.is_stale).then_some(Duration::ZERO),
            self.look_at,
            self.repeat_at,
        ];
        Some(due.into_iter().flatten().min()?.max(self.not_before))
    }

    /// Returns whether it has searched.
    pub(crate) fn poll(&mut self, known: &mut Knowledge, out: &mut Outbox) -> bool {
        let now = known.clock.now.monotonic;
        if self.deadline(known).is_none_or(|at| now < at) {
            return false;
        }
        known.nodes.uplinks.is_stale = false;
        if !known.desired.catalog.uses_zones() {
            *self = Self::default();
            known.nodes.uplinks.split.clear();
            note_branches(known);
            return true;
        }
        self.publish(known, out);
        note_branches(known);
        let (alive, missed) = search(known);
        for node in known.desired.catalog.roster().clone().keys() {
            let (is_distant, was_alive) = (
                known.nodes.presence.is_distant(node),
                known.nodes.presence.is_alive(node),
            );
            let report = known.nodes.observed.zone_report(node).filter(|report| {
                (is_distant || !known.nodes.presence.has_addresses(node))
                    && report.addresses != known.nodes.presence.addresses(node)
            });
            if let Some(addresses) = report.map(|report| report.addresses.clone()) {
                swim::keep_addresses(&mut known.nodes, out, *node, addresses);
            }
            if !is_distant {
                continue;
            }
            if alive.contains(node) {
                meet(known, out, *node);
                continue;
            }
            let presence = &mut known.nodes.presence;
            if missed.contains(node) && (was_alive || presence.unreachable_since(node).is_some()) {
                presence.down(*node, now);
                out.effects.push_back(Effect::Presence {
                    node: *node,
                    is_alive: false,
                });
            } else if was_alive {
                presence.lose_sight(*node, now);
            }
            known.nodes.update_living(&known.desired, *node);
        }
        let split = split_zones(known, &alive, &missed);
        known.revisions.shown += u64::from(split != known.nodes.uplinks.split);
        known.nodes.uplinks.split = split;
        self.look_at = give_up_unreachable(known);
        (self.not_before, self.based_on) = (
            now + PACE,
            (known.nodes.presence.revision, known.revisions.plan),
        );
        true
    }

    fn publish(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let (me, now, mut report) = (known.me(), known.clock.now.monotonic, own_report(known));
        let pending = match known.desired.catalog.is_fleet() {
            true => std::mem::take(&mut report.pending),
            false => Vec::new(),
        };
        if !pending.is_empty() || known.nodes.observed.get(&me, Topic::ZONE_PENDING).is_some() {
            out.publish_news(known, Topic::ZONE_PENDING, codec::encode(&pending));
        }
        let (observed, roster) = (&known.nodes.observed, known.desired.catalog.roster());
        let is_current = observed
            .get(&me, Topic::ZONE)
            .is_some_and(|record| record.incarnation == known.nodes.membership.me().incarnation);
        let is_same = observed.zone_report(&me).is_some_and(|last| {
            ZoneReport {
                root: report.root,
                common_root: report.common_root,
                uplink_bytes: report.uplink_bytes,
                ..last.clone()
            } == report
        });
        let is_due = self.repeat_at.is_some_and(|at| at <= now);
        if is_due || self.repeat_at.is_none() {
            let turns = if is_due {
                roster.len()
            } else {
                1 + roster.range(..me).count()
            };
            self.repeat_at = (known.desired.catalog.zones().len() > 1)
                .then(|| now + REPEAT_EVERY * u32::try_from(turns).unwrap_or(u32::MAX));
        }
        if is_due || !is_current || !is_same {
            out.publish(known, Topic::ZONE, codec::encode(&report));
        }
    }
}

fn own_report(known: &Knowledge) -> ZoneReport {
    let (me, desired, nodes) = (known.me(), &known.desired, &known.nodes);
    let is_lost = |node: &NodeId| {
        !nodes.uplinks.links.contains_key(node)
            && nodes
                .observed
                .zone_report(node)
                .is_some_and(|report| report.hubs.contains(&me))
    };
    let is_missing = |node: &NodeId| {
        matches!(
            nodes.status_of(&known.clock, node),
            NodeStatus::Down | NodeStatus::Away
        )
    };
    let is_first = nodes.living_here.get(0).is_none_or(|first| me < first);
    let pending = known
        .placing
        .plan
        .pending
        .iter()
        .filter(|one| is_first && desired.catalog.per_zone().contains(&one.service));
    ZoneReport {
        addresses: nodes.addresses_of(&me),
        hubs: nodes.uplinks.hubs.clone(),
        lost: desired
            .catalog
            .roster()
            .keys()
            .copied()
            .filter(is_lost)
            .collect(),
        missing: desired
            .neighbours()
            .iter()
            .copied()
            .filter(is_missing)
            .collect(),
        voter: known.leased.zone_store,
        voters: known.leased.zone_voters.clone(),
        root: desired.registry.digests().root(),
        common_root: desired.registry.common_digest(),
        turns: nodes.uplinks.turns.clone(),
        uplink_bytes: nodes.uplinks.bytes,
        zone: desired.zone().to_owned(),
        pending: pending
            .take(ZoneReport::PENDING_MAX)
            .map(|one| Refusal {
                service: one.service,
                slot: one.slot,
                template: 0,
                reason: one.reason.clone(),
            })
            .collect(),
    }
}

/// The nodes to which a path leads, and those that such a node misses.
fn search(known: &Knowledge) -> (BTreeSet<NodeId>, BTreeSet<NodeId>) {
    let (me, catalog, observed) = (known.me(), &known.desired.catalog, &known.nodes.observed);
    let mut links: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
    for node in catalog.roster().keys() {
        for hub in observed.hubs_of(node) {
            links.entry(*node).or_default().push(*hub);
            links.entry(*hub).or_default().push(*node);
        }
    }
    let (mut alive, mut missed) = (BTreeSet::new(), BTreeSet::new());
    let mut next = Vec::from_iter(known.nodes.uplinks.links.keys().copied().chain([me]));
    while let Some(node) = next.pop() {
        if !alive.insert(node) {
            continue;
        }
        next.extend(links.remove(&node).into_iter().flatten());
        if let Some(report) = observed
            .zone_report(&node)
            .filter(|report| report.zone == catalog.zone_of(&node))
        {
            for neighbour in catalog.nodes_in(&report.zone) {
                match report.missing.binary_search(neighbour) {
                    Ok(_) => {
                        missed.insert(*neighbour);
                    }
                    Err(_) => next.push(*neighbour),
                }
            }
        }
    }
    (alive, missed)
}

/// The zones with two living nodes that miss each other.
fn split_zones(
    known: &Knowledge,
    alive: &BTreeSet<NodeId>,
    missed: &BTreeSet<NodeId>,
) -> BTreeSet<String> {
    let missing = |node: &NodeId| {
        known
            .nodes
            .observed
            .zone_report(node)
            .map_or(&[][..], |report| &report.missing)
    };
    let apart = alive.intersection(missed).filter(|node| {
        missing(node)
            .iter()
            .any(|other| alive.contains(other) && missing(other).contains(node))
    });
    apart
        .map(|node| known.desired.catalog.zone_of(node).to_owned())
        .collect()
}

/// Returns when the next node is given up.
fn give_up_unreachable(known: &mut Knowledge) -> Option<Duration> {
    let (now, desired, nodes) = (known.clock.now.monotonic, &known.desired, &mut known.nodes);
    let reached = desired
        .catalog
        .zones()
        .keys()
        .filter(|zone| nodes.reaches_zone(desired, zone))
        .count();
    let has_most = reached * 2 + usize::from(nodes.reaches_zone(desired, desired.catalog.centre()))
        > desired.catalog.zones().len();
    nodes.uplinks.majority_since = has_most.then(|| nodes.uplinks.majority_since.unwrap_or(now));
    let since = nodes.uplinks.majority_since?;
    desired
        .catalog
        .roster()
        .keys()
        .filter_map(|node| {
            let at = nodes.presence.unreachable_since(node)?.max(since) + REPLACE_AFTER;
            if at <= now {
                nodes.presence.give_up(*node);
            }
            (at > now).then_some(at)
        })
        .min()
}
