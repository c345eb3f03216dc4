//! Lets the head office look at a zone as the zone's own nodes do.
//!
//! During a visit, the knowledge has that zone's homes, copies, tasks, voters and plan in place of this node's. So the
//! code that drafts orders and explains placement needs no second version for other zones. No input is handled meanwhile.

use std::{mem::replace, sync::Arc};

use imbl::OrdMap;
use shoal_membership::NodeId;

use super::placed;
use crate::{
    lease::Voters,
    order::{Order, OrderError},
    peer::knowledge::{
        Desired, Knowledge, Placing, desired::catalog::Catalog, tasks::reports::Reports,
    },
    placement,
    view::harmless,
    volume,
};

/// What the knowledge gets back. `None`: the node has stayed in its own zone.
#[must_use]
pub(in crate::peer) struct Visit(Option<Own>);

struct Own {
    catalog: Catalog,
    reports: OrdMap<NodeId, Reports>,
    placing: Placing,
    voters: Option<Voters>,
}

/// Refuses a zone that does not exist, or of which this node knows too little.
pub(super) fn check(desired: &Desired, zone: &str) -> Result<(), OrderError> {
    if desired.catalog.nodes_in(zone).is_empty() {
        return Err(OrderError::NotFound {
            kind: "zone",
            id: harmless(zone),
        });
    }
    match desired.follows(zone) {
        true => Ok(()),
        false => Err(OrderError::Volume(format!(
            "this node doesn't get the news of zone {zone}: type this at the head office"
        ))),
    }
}

impl Visit {
    pub(in crate::peer) fn begin(
        known: &mut Knowledge,
        zone: Option<&str>,
    ) -> Result<Self, OrderError> {
        let Some(zone) = zone.filter(|zone| *zone != known.desired.zone()) else {
            return Ok(Self(None));
        };
        check(&known.desired, zone)?;
        let (desired, reports) = (&mut known.desired, known.tasks.reports.clone());
        let theirs = desired.catalog.of_zone(&desired.registry, zone);
        let catalog = replace(&mut desired.catalog, theirs);
        known.tasks.reports.clear();
        for node in desired.neighbours() {
            let mut tasks = reports.get(node).cloned().unwrap_or_default();
            tasks.sort_by_zone(desired, node);
            known.tasks.reports.insert(*node, tasks);
        }
        let voters = desired
            .neighbours()
            .iter()
            .filter_map(|node| known.nodes.observed.zone_report(node)?.voters.clone());
        let voters = voters
            .filter(Voters::is_usable)
            .max_by_key(|voters| voters.number);
        let input = input_of_zone(known);
        let plan = Arc::new(placement::plan(&input));
        Ok(Self(Some(Own {
            catalog,
            reports,
            placing: replace(&mut known.placing, Placing::with(input, plan)),
            voters: replace(&mut known.leased.zone_voters, voters),
        })))
    }

    pub(in crate::peer) fn end(self, known: &mut Knowledge) {
        if let Some(own) = self.0 {
            (known.desired.catalog, known.tasks.reports) = (own.catalog, own.reports);
            (known.placing, known.leased.zone_voters) = (own.placing, own.voters);
        }
    }
}

/// The input for the plan of the services for each zone.
fn input_of_zone(known: &Knowledge) -> placement::Input {
    let (desired, mut input) = (&known.desired, known.placing.input.clone());
    let services = desired
        .catalog
        .services()
        .iter()
        .filter(|(_, one)| one.spec.is_per_zone());
    input.services = services
        .map(|(id, one)| (*id, placed::in_own_zone(known, one.spec.clone())))
        .collect();
    input.nodes = desired
        .neighbours()
        .iter()
        .filter_map(|id| Some((*id, input.nodes.get(id)?.clone())))
        .collect();
    input.running = input
        .nodes
        .keys()
        .map(|id| (*id, known.tasks.running_slots_of(id)))
        .collect();
    input.homes = placed::homes(desired);
    input
}

/// The zone whose data an order concerns. `None`: this node's own, or none at all.
pub(super) fn zone_of(desired: &Desired, order: &Order, named: Option<String>) -> Option<String> {
    let catalog = &desired.catalog;

    let (service, node) = match order {
        Order::ReleaseVolume { service, .. } => (service, None),
        Order::MoveVolume { service, node, .. } => (service, *node),
        Order::AdoptVolume { service, node, .. } | Order::RecordRestore { service, node, .. } => {
            (service, Some(*node))
        }
        Order::ForgetVolume { node, .. } => {
            let zone = catalog.zone_of(node);
            return (desired.follows(zone) && catalog.roster().contains_key(node))
                .then(|| zone.to_owned());
        }
        // The name of a snapshot begins with the id of its key.
        Order::ForgetSnapshot { snapshot } => {
            let keys = catalog
                .files()
                .of(crate::spec::FileKind::Secret)
                .map(|file| &file.record);
            let (short, _) = snapshot.split_once('/')?;
            let mut keys = keys.filter(|key| key.id.to_string().starts_with(short));
            let zone = keys.find_map(|key| volume::zone_of_key(&key.spec))?;
            return (!catalog.nodes_in(zone).is_empty()).then(|| zone.to_owned());
        }
        _ => return None,
    };
    let zone = named.or(node.map(|node| catalog.zone_of(&node).to_owned()));
    zone.filter(|_| catalog.per_zone().contains(service))
}
