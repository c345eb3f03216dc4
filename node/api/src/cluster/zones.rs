//! The answer to `shoal zone ls`, and which zone other requests mean.

use axum::{extract::State, response::Response};
use serde_json::json;
use shoal_api_types::objects::{Zone, ZoneService};
use shoal_membership::{NodeId, ServiceId};
use shoal_scheduler::view::ZoneView;
use tokio::sync::oneshot;

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{answer, enqueue},
    },
    http::{body, error::ApiError, query::Parameters},
    monitor::Zones,
};

/// `GET /shoal/v1/zones`
pub(crate) async fn zones(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let mut all = json!(Vec::from_iter(
        ask(&handle).await?.states.into_iter().map(object)
    ));
    if let Some(person) = &handle.person {
        person.show(&mut all);
    }
    let mut zones: Vec<Zone> = serde_json::from_value(all).unwrap_or_default();
    // A tenant's view has only the services of its namespace.
    let view = handle.view.borrow().clone();
    let visible =
        std::collections::BTreeSet::from_iter(view.services.values().map(|one| &one.spec.name));
    zones
        .iter_mut()
        .for_each(|zone| zone.services.retain(|one| visible.contains(&one.name)));
    body::json(&zones)
}

/// The zone that a request about a service for each zone means: that in `?zone=`, or else that of the node which it names.
/// `None`: this node's own.
pub(crate) fn meant(
    handle: &AgentHandle,
    parameters: &Parameters,
    service: ServiceId,
    node: Option<NodeId>,
) -> Option<String> {
    let view = handle.view.borrow();
    let zone = parameters
        .non_empty("zone")
        .or_else(|| view.other_zone(service, node?))?;
    view.services
        .get(&service)?
        .spec
        .is_per_zone()
        .then(|| zone.to_owned())
}

pub(crate) async fn ask(handle: &AgentHandle) -> Result<Zones, ApiError> {
    let (reply, outcome) = oneshot::channel();
    enqueue(&handle.monitor.zones, reply).await?;
    answer(outcome).await
}

fn object(zone: ZoneView) -> Zone {
    let state = match zone.alive {
        0 => "offline",
        _ if zone.is_split => "split",
        alive if alive < zone.nodes => "degraded",
        _ => "online",
    };
    Zone {
        name: zone.name,
        state: state.to_owned(),
        nodes: zone.nodes,
        nodes_up: zone.alive,
        offline_seconds: zone.silent_for.map(|time| time.as_secs()),
        uplink_bytes: zone.uplink_bytes,
        voters: zone.voters,
        services: zone
            .services
            .into_iter()
            .map(|one| ZoneService {
                name: one.name,
                running: one.running,
                wanted: one.wanted,
                behind: one.is_behind,
                pending: one.pending,
            })
            .collect(),
    }
}
