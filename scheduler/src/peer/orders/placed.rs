//! The homes and specs that placement gets for one zone.

use std::{collections::BTreeMap, sync::Arc};

use shoal_membership::NodeId;

use super::volume::copies;
use crate::{
    peer::knowledge::{Desired, Knowledge},
    placement,
    reconcile::SlotKey,
    spec::ServiceSpec,
};

pub(in crate::peer) fn homes(desired: &Desired) -> BTreeMap<SlotKey, placement::Home> {
    first_homes(desired)
        .chain(placement_homes(desired))
        .collect()
}

/// Where slots start while they have no home. A slot whose data a user has released may start anywhere.
fn first_homes(desired: &Desired) -> impl Iterator<Item = (SlotKey, placement::Home)> {
    let catalog = &desired.catalog;
    catalog.services().iter().flat_map(move |(id, service)| {
        let hostname = |node| {
            let is_released = catalog
                .left_homes()
                .any(|(_, home)| home.is_released && home.service == service.spec.name);
            catalog
                .member(&node)
                .filter(|_| {
                    !(is_released || service.spec.is_per_zone() && desired.is_distant(&node))
                })
                .map(|node| node.facts.hostname.clone())
        };
        let homes = placement::Home::first_homes(&service.spec, hostname);
        homes.into_iter().map(|(slot, home)| ((*id, slot), home))
    })
}

fn placement_homes(desired: &Desired) -> BTreeMap<SlotKey, placement::Home> {
    desired
        .catalog
        .homes()
        .filter_map(|(slot, home)| {
            let node: NodeId = home.node.parse().ok()?;
            // An evicted node may come back with the data.
            let known = desired.catalog.member(&node);
            let hostname = known
                .map(|_| {
                    desired
                        .catalog
                        .name_of(&node)
                        .unwrap_or(&home.node)
                        .to_owned()
                })
                .unwrap_or_default();
            let volume = home.volume.clone();
            let on_roster = known.is_some() || copies::outwaits_removal(desired, &slot);
            Some((
                slot,
                placement::Home {
                    node,
                    hostname,
                    volume,
                    on_roster,
                },
            ))
        })
        .collect()
}

/// Tells placement for which zone it plans a service that runs in each.
pub(in crate::peer) fn in_own_zone(known: &Knowledge, spec: Arc<ServiceSpec>) -> Arc<ServiceSpec> {
    if !spec.is_per_zone() {
        return spec;
    }
    let is_wanted = known
        .desired
        .neighbours()
        .iter()
        .any(|id| placement::meets_constraints(&spec, *id, &known.placement_node(id)));
    placement::in_zone(&spec, is_wanted.then(|| known.desired.zone()))
}
