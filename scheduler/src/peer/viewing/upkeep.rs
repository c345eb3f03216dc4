//! Reads the entries about the updates of apps and the [maintenance](crate::maintenance) of machines.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::NodeId;

use crate::{
    app::Updates,
    maintenance::Maintenance,
    observed::{MoveStage, Phase},
    peer::{Knowledge, knowledge::Desired},
    recovery::{DataOverview, PlannedWork},
    registry::{Key, kind},
    spec::ServiceSpec,
};

/// It belongs to the node's zone, so workers may write it, and other shops don't get it.
pub(in crate::peer) fn report_key(desired: &Desired, node: &NodeId) -> Key {
    let zone = desired.catalog.zone_of(node);
    Key::system(kind::ZONE_DATA, format!("{zone}.maintenance.all.{node}"))
}

pub(in crate::peer) fn gate_key() -> Key {
    Key::system(kind::MAINTENANCE, "gate")
}

pub(in crate::peer) fn maintenance(desired: &Desired) -> Maintenance {
    let registry = &desired.registry;
    let reports = desired
        .catalog
        .roster()
        .keys()
        .filter_map(|node| Some((*node, registry.read_as(&report_key(desired, node))?.0)));
    let gate = registry.read_as(&gate_key());
    Maintenance {
        reports: reports.collect(),
        gate: gate.map(|(gate, _)| gate).unwrap_or_default(),
        ..Maintenance::default()
    }
}

pub(in crate::peer) fn updates(desired: &Desired) -> BTreeMap<String, Updates> {
    let registry = &desired.registry;
    let all = registry.of_kind("system", kind::IMAGE_UPDATES);
    all.filter_map(|(key, ..)| Some((key.name.clone(), registry.read_as(key)?.0)))
        .collect()
}

/// `overview` has the updates and the maintenance already.
pub(in crate::peer) fn planned_work(known: &Knowledge, overview: &DataOverview) -> PlannedWork {
    let (catalog, nodes, clock) = (&known.desired.catalog, &known.nodes, &known.clock);
    let has_turn = |node: &NodeId| {
        let report = overview.maintenance.reports.get(node);
        report.is_some_and(|report| report.step.is_some())
    };
    let reboots = |node: &NodeId| {
        nodes.phase_of(clock, node) == Phase::Leaving && nodes.data_of(clock, node).reboots
    };
    let app_of = |spec: &ServiceSpec| spec.stack().unwrap_or(&spec.name).to_owned();
    let homes = BTreeSet::<NodeId>::from_iter(
        (catalog.homes()).filter_map(|(_, home)| home.node.parse().ok()),
    );
    let moving = (homes.iter().flat_map(|home| nodes.moves_of(clock, home)))
        .filter(|one| matches!(one.stage, MoveStage::Stopping | MoveStage::Finishing))
        .filter_map(|one| Some(app_of(&catalog.services().get(&one.service)?.spec)));
    let updating = (overview.updates.iter()).filter(|(_, state)| state.trial.is_some());
    let ordered = (known.desired.operations().map(|(app, _)| app)).chain(updating.map(|one| one.0));
    let apps = BTreeSet::from_iter(ordered.cloned().chain(moving));
    let services = (catalog.services().iter())
        .filter(|(_, one)| !apps.is_empty() && apps.contains(&app_of(&one.spec)));
    let machines = catalog.roster().keys().copied();
    PlannedWork {
        machines: machines
            .filter(|one| has_turn(one) || reboots(one))
            .collect(),
        services: services.map(|(id, _)| *id).collect(),
    }
}
