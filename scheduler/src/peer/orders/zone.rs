//! Checks the orders that concern zones.

use shoal_membership::{NodeId, ServiceId};

use super::features;
use crate::{
    order::OrderError,
    payload::VolumeHome,
    peer::knowledge::{
        Desired,
        desired::{catalog::slot_of_name, zones::ZoneData},
    },
    spec::{Mount, NodeSpec, ServiceSpec, SpecError, zone},
};

pub(super) fn check_name(desired: &Desired, name: &str) -> Result<(), OrderError> {
    zone::parse(name).map_err(SpecError::from)?;
    features::require(desired, zone::LEVEL, "a zone")
}

/// A node can't leave a zone while it has data of the zone: no node could run the data's slot.
pub(super) fn check_node(
    desired: &Desired,
    node: NodeId,
    before: &NodeSpec,
    spec: &NodeSpec,
) -> Result<(), OrderError> {
    if let Some(name) = spec
        .labels
        .get(zone::LABEL)
        .filter(|name| before.labels.get(zone::LABEL) != Some(name))
    {
        check_name(desired, name)?;
    }
    let old = before.zone();
    if old == spec.zone() || desired.catalog.nodes_in(old).len() <= 1 {
        return Ok(());
    }
    let mut specs = desired.catalog.services().values().map(|one| &one.spec);
    if specs
        .any(|spec| spec.is_per_zone() && spec.container().mounts.iter().any(Mount::is_local_data))
    {
        super::visit::check(desired, old)?;
    }
    let data = ZoneData::read(&desired.registry, old);
    for slot in data.keys().filter_map(|key| slot_of_name(&key.name)) {
        if let Some(home) = data.home(slot).map(VolumeHome::after_move)
            && home.node == node.to_string()
            && desired
                .catalog
                .service_named(&home.service)
                .is_some_and(|service| service.record.data_id() == slot.0)
        {
            return Err(OrderError::HasData(format!(
                "{} has the data of {}.{} in zone {old}: drain the node first",
                desired.name_for_people(&node),
                crate::view::harmless(&home.service),
                slot.1
            )));
        }
    }
    Ok(())
}

pub(super) fn check_service(
    desired: &Desired,
    spec: &ServiceSpec,
    own: Option<ServiceId>,
) -> Result<(), OrderError> {
    if spec.is_per_zone() {
        features::require(desired, zone::LEVEL, ServiceSpec::PER_LABEL)?;
    }
    if spec.is_per_zone() && spec.mode.is_job() {
        features::require(desired, zone::FLEET_LEVEL, "a job for each zone")?;
    }
    let before = own
        .and_then(|id| desired.catalog.services().get(&id))
        .map(|service| &*service.spec);
    let has_state = |spec: &ServiceSpec| {
        spec.needs_lease() || spec.container().mounts.iter().any(Mount::is_local_data)
    };
    if before.is_some_and(|before| {
        before.is_per_zone() != spec.is_per_zone() && (has_state(before) || has_state(spec))
    }) {
        return Err(OrderError::HasData(
            "shoal.per can't change for a singleton or a service with data: create a new service"
                .into(),
        ));
    }
    let is_new =
        |name: &&str| before.is_none_or(|before| before.first_zones().all(|other| other != *name));
    match spec
        .first_zones()
        .filter(is_new)
        .find(|name| desired.catalog.nodes_in(name).is_empty())
    {
        Some(name) => Err(SpecError::Label(
            "shoal.first_zones",
            name.to_owned(),
            "that zone has no node: see shoal zone ls".to_owned(),
        )
        .into()),
        None => Ok(()),
    }
}
