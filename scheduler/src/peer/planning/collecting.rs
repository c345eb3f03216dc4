//! Collects the input for placement: which nodes may own slots, and which slots they run, refuse or hold data of.

use std::collections::{BTreeMap, BTreeSet};

use imbl::OrdMap;
use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
    codec,
};

use crate::{
    job::Job,
    observed::{REFUSALS_MAX, Refusal, Topic},
    peer::{Knowledge, knowledge::plan::EligibleNodes, orders::placed},
    placement::{self, RunningSlot, RunningSlots},
    reconcile::SlotKey,
    task::{ServiceId, Slot},
};

/// The input for the next plan. `None`: this version can't compute plans for the cluster.
pub(super) fn placement_input(known: &mut Knowledge) -> Option<placement::Input> {
    let roster = known.desired.catalog.roster();
    let versions = roster.values().map(|node| node.facts.placement_version);
    let version = match placement::Version::lowest(versions) {
        Ok(version) => version,
        Err(error) => {
            tracing::error!(%error, "this node can't compute a new plan, so it takes no new slots");
            return None;
        }
    };
    if !is_current(known, &known.placing.eligible) {
        known.placing.eligible = eligible_nodes(known);
    }
    let eligible = &known.placing.eligible;
    let (services, quotas) = (known.desired.catalog.services(), known.desired.quotas());
    Some(placement::Input {
        version,
        load_caps: known.config.load_caps,
        services: services
            .iter()
            .map(|(id, service)| (*id, placed::in_own_zone(known, quotas.placed_spec(service))))
            .collect(),
        nodes: eligible.nodes.clone(),
        refusals: all_refusals(known, &eligible.may_refuse),
        homes: placed::homes(&known.desired),
        running: match version.keeps_running_slots() {
            true => known.tasks.running_now.counted().clone(),
            false => run_by_paused(known, eligible),
        },
        newcomers: match version.keeps_running_slots() {
            true => eligible.drawing.clone(),
            false => BTreeSet::new(),
        },
    })
}

/// Counts each change of the catalog, since more than the nodes' own entries matter: a lock of the cluster fixes their names.
fn revision_for_nodes(known: &Knowledge) -> u64 {
    known.revision_for_plan()
        + known.desired.catalog.revision
        + known.nodes.presence.addresses_revision
}

/// Whether [`eligible_nodes`] would return the same again. This node's own addresses and phase have no revision, so
/// they are compared directly.
fn is_current(known: &Knowledge, eligible: &EligibleNodes) -> bool {
    let me = known.me();
    let own = known.is_eligible(&me).then(|| known.placement_node(&me));
    eligible.based_on == Some(revision_for_nodes(known))
        && eligible.nodes.get(&me) == own.as_ref()
        && !bugs::is_planted(PlantedBug::CapFromLiveAverage)
}

/// Collects the nodes that may own slots. Unchanged nodes share their memory with the last input.
fn eligible_nodes(known: &Knowledge) -> EligibleNodes {
    let roster = known.desired.catalog.roster().keys().copied();
    let ids = Vec::from_iter(roster.filter(|id| known.is_eligible(id)));
    let before = &known.placing.input.nodes;
    let mut nodes = before.clone();
    for gone in before.keys().filter(|id| ids.binary_search(id).is_err()) {
        nodes.remove(gone);
    }
    for id in &ids {
        let node = known.placement_node(id);
        if before.get(id) != Some(&node) {
            nodes.insert(*id, node);
        }
    }
    let may_refuse = |id: &NodeId| *id == known.me() || !refusals_of(known, id).is_empty();
    EligibleNodes {
        based_on: Some(revision_for_nodes(known)),
        nodes,
        may_refuse: ids.iter().copied().filter(may_refuse).collect(),
        drawing: ids.iter().copied().filter(|id| known.draws(id)).collect(),
    }
}

fn all_refusals(
    known: &Knowledge,
    may_refuse: &BTreeSet<NodeId>,
) -> BTreeMap<(ServiceId, Slot, NodeId), String> {
    let mut all = BTreeMap::new();
    for node in may_refuse {
        let refusals = if *node == known.me() {
            known.tasks.own_refusals()
        } else {
            refusals_of(known, node)
        };
        for refusal in refusals {
            let service = known.desired.catalog.services().get(&refusal.service);
            let wanted = service.map(|service| {
                let run = match (&service.timetable, &service.job) {
                    (Some(timetable), _) => {
                        timetable.due(known.clock.now.wall, []).of(refusal.slot)
                    }
                    (None, Some(job)) => job.next(refusal.slot),
                    (None, None) => return service.template,
                };
                Job::template(service.template, run.unwrap_or(0))
            });
            if wanted == Some(refusal.template) {
                all.insert((refusal.service, refusal.slot, *node), refusal.reason);
            }
        }
    }
    all
}

/// The slots that paused nodes report. With version 1 of the function, only these are kept.
fn run_by_paused(known: &Knowledge, eligible: &EligibleNodes) -> OrdMap<NodeId, RunningSlots> {
    let paused = eligible
        .nodes
        .keys()
        .filter(|node| known.desired.is_paused(node));
    let slots = |node: &NodeId| {
        let slots: BTreeSet<SlotKey> = known.live_slots_of(node).into_iter().collect();
        let slots = slots.into_iter().map(|(service, slot)| RunningSlot {
            service,
            slot,
            moves: 0,
        });
        RunningSlots::new(slots.collect())
    };
    paused.map(|node| (*node, slots(node))).collect()
}

fn refusals_of(known: &Knowledge, node: &NodeId) -> Vec<Refusal> {
    let (nodes, now) = (&known.nodes, known.clock.now.monotonic);
    let record = known
        .record_of(node, [Topic::REFUSALS, Topic::ZONE_REFUSALS])
        .map(|kept| kept.record());
    let mut refusals: Vec<Refusal> = record
        .filter(|record| nodes.presence.speaks_for(node, record.incarnation, now))
        .and_then(|record| codec::decode_known(&record.body).ok())
        .unwrap_or_default();
    refusals.truncate(REFUSALS_MAX);
    refusals
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        payload::json,
        peer::samples::{at, knowledge, meet, put, web},
        placement::PLACEMENT_VERSION,
        registry::{Key, kind},
        view::NodeFacts,
    };

    /// Lets a node write down which version of the placement function it has.
    fn note_version(node: &mut Knowledge, placement_version: u32) -> Key {
        let key = Key::system(kind::FACTS, node.me().to_string());
        let facts = NodeFacts {
            placement_version,
            ..NodeFacts::default()
        };
        put(node, key.clone(), json(&facts));
        key
    }

    /// The version by which the first of two nodes plans, if the nodes have these versions.
    fn version_used_by_first(versions: [u32; 2]) -> Option<u32> {
        let (mut first, _) = knowledge(1, &[1, 2], at(0, 0));
        let (mut second, _) = knowledge(2, &[1, 2], at(0, 0));
        note_version(&mut first, versions[0]);
        let key = note_version(&mut second, versions[1]);
        let written = second.desired.registry.read(&key).unwrap();
        let desired = &mut first.desired;
        desired.registry.receive(vec![written.to_bytes()]);
        desired.catalog.refresh(&desired.registry, &[key].into());
        placement_input(&mut first).map(|input| input.version.number())
    }

    #[test]
    fn a_cluster_with_old_and_new_nodes_plans_by_the_lower_version() {
        let newest = PLACEMENT_VERSION;
        assert_eq!(version_used_by_first([newest, newest]), Some(newest));
        assert_eq!(version_used_by_first([newest, 1]), Some(1));
        assert_eq!(version_used_by_first([1, newest]), Some(1));
        let unknown = newest + 1;
        assert_eq!(version_used_by_first([unknown, unknown]), None);
    }

    #[test]
    fn the_nodes_are_collected_again_after_any_change_of_the_registry() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        placement_input(&mut known);
        assert!(is_current(&known, &known.placing.eligible));
        web(&mut known, "");
        assert!(!is_current(&known, &known.placing.eligible));
    }

    #[test]
    fn the_next_input_has_the_new_address_of_any_node() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let (me, other) = (known.me(), meet(&mut known, 2));
        let address = std::net::SocketAddr::from(([192, 0, 2, 99], 7_900));
        let addresses = |known: &mut Knowledge, node| {
            placement_input(known).unwrap().nodes[&node]
                .addresses
                .clone()
        };
        assert_ne!(addresses(&mut known, other), [address.ip()]);
        known.nodes.presence.keep_addresses(other, address.into());
        assert_eq!(addresses(&mut known, other), [address.ip()]);
        known
            .nodes
            .membership
            .change_addresses(vec![address], at(0, 0))
            .unwrap();
        assert_eq!(addresses(&mut known, me), [address.ip()]);
    }
}
