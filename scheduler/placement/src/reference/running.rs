//! Which nodes keep which running slots, and what newcomers draw: the rules of version 2, as simple as possible.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use shoal_membership::NodeId;
use shoal_scheduler_types::{
    spec::ServiceSpec,
    task::{ServiceId, Slot},
};

use super::{Owners, bound, is_active, is_free, qualifying, replicas, spread_caps};
use crate::{input::Input, score::score};

/// For each slot, the nodes that may keep it. The first one that has room does.
pub(super) type Holders = BTreeMap<(ServiceId, Slot), Vec<NodeId>>;

/// Finds the nodes that may keep running slots. `owners`: the owners of global services, which are placed before all
/// others.
pub(super) fn holders(input: &Input, owners: &Owners) -> Holders {
    let mut holders = Holders::new();
    if input.version.number() == 1 {
        return holders;
    }
    for (id, spec) in &input.services {
        let qualifying = qualifying(input, spec);
        for number in 1..=spec.mode.slots() {
            let slot = Slot::Number(number);
            let keeps = |node: &&NodeId| {
                input.runs(node, (*id, slot)) && !input.refusals.contains_key(&(*id, slot, **node))
            };
            let mut nodes: Vec<NodeId> = qualifying.iter().filter(keeps).copied().collect();
            nodes.sort_by_key(|node| {
                let moves = input.moves_of(node, (*id, slot));
                (moves, Reverse((score_of(input, (*id, slot), *node), *node)))
            });
            nodes.truncate(2);
            if !nodes.is_empty() && bound(input, *id, spec, slot).is_none() {
                holders.insert((*id, slot), nodes);
            }
        }
    }
    draw(input, owners, &mut holders);
    holders
}

fn score_of(input: &Input, (service, slot): (ServiceId, Slot), node: NodeId) -> u64 {
    score(service, slot, node, input.nodes[&node].weight())
}

fn draw(input: &Input, owners: &Owners, holders: &mut Holders) {
    let mut places: Owners = holders
        .iter()
        .map(|(slot, nodes)| (*slot, nodes[0]))
        .collect();
    for (id, spec) in &input.services {
        for number in 1..=spec.mode.slots() {
            let slot = Slot::Number(number);
            if let Some(Some(node)) = bound(input, *id, spec, slot) {
                places.insert((*id, slot), node);
            }
        }
    }
    let load = |places: &Owners, node| places.values().filter(|at| **at == node).count() as u64;
    for newcomer in &input.newcomers {
        let mut lots = BTreeSet::new();
        for (slot, nodes) in holders.iter() {
            let spec = &input.services[&slot.0];
            let mounts = &spec.container().mounts;
            let stays = spec.mode.is_job()
                || spec.is_singleton()
                || mounts.iter().any(|mount| mount.is_of_node())
                || input.newcomers.contains(&nodes[0]);
            if !stays && qualifying(input, spec).contains(newcomer) {
                let is_new = !input.runs(newcomer, *slot);
                lots.insert((is_new, Reverse(score_of(input, *slot, *newcomer)), *slot));
            }
        }
        // First come slots that the newcomer runs already, and services that are crowded on one node. Services with a
        // single replica come last.
        for round in 1..=3 {
            for (is_new, _, slot) in &lots {
                let before = places[slot];
                let is_first = !is_new || is_crowded(input, &places, slot.0, before);
                let is_second = input.services[&slot.0].mode.slots() > 1;
                let waits = !(is_first || round > 2 || (round == 2 && is_second));
                if waits || before == *newcomer {
                    continue;
                }
                let spec = &input.services[&slot.0];
                let may_take = load(&places, before) > fair_share(input, before)
                    && is_as_even(spec, input, &places, slot.0, (before, *newcomer));
                if load(&places, *newcomer) < fair_share(input, *newcomer)
                    && (may_take || !is_new)
                    && is_free(input, owners, slot.0, slot.1, *newcomer)
                {
                    places.insert(*slot, *newcomer);
                    holders.insert(*slot, vec![*newcomer, before]);
                }
            }
        }
    }
}

/// Whether a node runs more replicas of a service than an even share.
fn is_crowded(input: &Input, places: &Owners, id: ServiceId, node: NodeId) -> bool {
    let (_, share) = spread_caps(input, id, node, true);
    replicas(places, id, |at| at == node) > share
}

fn fair_share(input: &Input, node: NodeId) -> u64 {
    let weight = |node: NodeId| u64::from(input.nodes[&node].weight().thousandths());
    if !is_active(&input.nodes[&node]) {
        return 0;
    }
    let active = input.nodes.iter().filter(|(_, node)| is_active(node));
    let total: u64 = active.map(|(node, _)| weight(*node)).sum();
    let slots: u64 = input.services.values().map(|spec| spec.mode.slots()).sum();
    (slots * weight(node) / total).max(1)
}

/// Whether the replicas of a service are spread at least as evenly if one of them moves.
fn is_as_even(
    spec: &ServiceSpec,
    input: &Input,
    places: &Owners,
    id: ServiceId,
    (from, to): (NodeId, NodeId),
) -> bool {
    let zone = |node: NodeId| input.nodes[&node].labels.get("zone").cloned();
    let spreads = !spec.task_template.placement.preferences.is_empty();
    if spreads && zone(from) != zone(to) {
        let within = |node: NodeId| replicas(places, id, |at| zone(at) == zone(node));
        return within(to) < within(from);
    }
    let on = |node: NodeId| replicas(places, id, |at| at == node);
    on(to) < on(from)
}
