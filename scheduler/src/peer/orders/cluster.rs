//! Orders that change the settings of the whole cluster.

use super::draft::Draft;
use super::features;
use crate::spec::{SpecError, floating, zone};
use crate::{
    order::OrderError,
    peer::knowledge::{Desired, desired::catalog::cluster_key},
    registry::Entry,
    spec::ClusterSpec,
};

pub(super) fn draft_cluster(
    desired: &Desired,
    version: u64,
    spec: &ClusterSpec,
) -> Result<Draft, OrderError> {
    let key = cluster_key();
    let known = desired.registry.entry(&key).map_or(0, Entry::version);
    if known != version {
        return Err(OrderError::OutOfSequence);
    }
    spec.validate()?;
    check_addresses(desired, spec)?;
    let id = desired.registry.cluster().to_string();
    let payload = desired.json_over(&key, spec);
    Ok(Draft::one(key, payload, id))
}

/// Checks the lists of floating addresses that change. Only the machines can tell whether an address is free.
fn check_addresses(desired: &Desired, spec: &ClusterSpec) -> Result<(), OrderError> {
    let before = Vec::from_iter(desired.catalog.cluster_spec().floating_zones());
    for (name, list) in spec.floating_zones().filter(|one| !before.contains(one)) {
        features::require(desired, floating::LEVEL, "a floating address")?;
        zone::parse(name).map_err(SpecError::from)?;
        for (count, text) in list.split(',').enumerate() {
            let refused = |why| {
                SpecError::Label(
                    "shoal.addresses.ZONE",
                    text.escape_debug().take(60).collect(),
                    why,
                )
            };
            floating::parse(text).map_err(|error| refused(error.to_string()))?;
            if count == floating::ADDRESSES_MAX {
                return Err(refused(format!(
                    "a zone can have at most {count} floating addresses"
                ))
                .into());
            }
        }
    }
    Ok(())
}
