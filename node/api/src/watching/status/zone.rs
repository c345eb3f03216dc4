//! Narrows what the status is made of to one zone.

use std::{collections::BTreeMap, sync::Arc};

use shoal_api_types::protection::Protection;
use shoal_scheduler::{
    condition::Subject,
    view::{ClusterView, harmless},
};

use crate::{backend::handle::AgentHandle, cluster::zones, http::error::ApiError};

pub(super) async fn narrow(
    handle: &AgentHandle,
    name: &str,
    view: &mut Arc<ClusterView>,
    protection: &mut Protection,
    alarms: &mut BTreeMap<Subject, String>,
) -> Result<(), ApiError> {
    let zone = zones::ask(handle)
        .await?
        .states
        .into_iter()
        .find(|zone| zone.name == name);
    let zone = zone.ok_or_else(|| ApiError::NotFound {
        kind: "zone",
        id: harmless(name),
    })?;
    if !zone.is_watched {
        return Err(ApiError::Bad(format!(
            "this node doesn't get the news of zone {name}: type this at the head office"
        )));
    }
    let (whole, view) = (view.clone(), Arc::make_mut(view));
    let state_of = |service: &str| zone.services.iter().find(|one| one.name == service);
    let is_of_slot = |slot: &str| {
        slot.split_once('@')
            .map_or(whole.zone_of(whole.this_node), |(_, zone)| zone)
            == name
    };
    view.tasks.retain(|key, _| whole.zone_of(key.node) == name);
    view.services.retain(|_, service| {
        let state = state_of(&service.spec.name);
        service.desired_tasks = state.map_or(0, |one| {
            if service.spec.is_per_zone() {
                one.wanted
            } else {
                one.running
            }
        });
        state.is_some()
    });
    // The addresses of apps are those of the zone.
    view.this_node = whole
        .nodes
        .keys()
        .copied()
        .find(|node| whole.zone_of(*node) == name)
        .unwrap_or(whole.this_node);
    protection
        .volumes
        .retain(|one| match one.slot.contains('@') {
            true => is_of_slot(&one.slot),
            false => whole
                .nodes
                .values()
                .any(|node| node.hostname == one.node && node.spec.zone() == name),
        });
    alarms.retain(|subject, _| match subject {
        Subject::Node(id) | Subject::Disk(id) | Subject::Engine(id) => {
            id.parse().is_ok_and(|id| whole.zone_of(id) == name)
        }
        Subject::Address(zone, _) => zone == name,
        Subject::OtherWriter(id) => view.services.contains_key(id),
        Subject::Service(id) => view.services.get(id).is_some_and(|service| {
            let failures = crate::monitor::failures::all(view, shoal_host::wall_time::now());
            state_of(&service.spec.name).is_some_and(|one| one.is_behind)
                || failures
                    .values()
                    .any(|one| one.is_failing && one.service.id == *id)
        }),
        other => other.slot().is_none_or(is_of_slot),
    });
    Ok(())
}

/// The zones whose tasks this node does not know.
pub(super) async fn unwatched(
    handle: &AgentHandle,
    view: &ClusterView,
) -> Result<Vec<String>, ApiError> {
    let own = view.zone_of(view.this_node);
    if view.nodes.values().all(|node| node.spec.zone() == own) {
        return Ok(Vec::new());
    }
    let all = zones::ask(handle).await?.states.into_iter();
    Ok(all
        .filter(|zone| !zone.is_watched)
        .map(|zone| zone.name)
        .collect())
}
