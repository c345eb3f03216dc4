//! `GET /shoal/v1/volumes`: the local volumes of services on all machines, with their sizes.
//!
//! The registry says which slot uses which volume. Only the engines know the sizes, and which volumes stayed
//! behind after a move. So this handler asks each machine that is up, unless the request has `homes-only=true`.
//! With `zone=NAME`, it asks and lists only the machines of that zone.

use std::time::Duration;

use axum::{extract::State, response::Response};
use futures_util::{StreamExt, stream};
use shoal_api_types::objects::Volume;
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::namespace,
    view::{ClusterView, NodeStatus, harmless},
};
use shoal_storage::FoundVolume;

use super::volume_names::{may_be_named, name_on_engine};
use crate::{
    backend::{handle::AgentHandle, requests::AgentRequest},
    http::{body, date::rfc3339, error::ApiError, query::Parameters},
};

/// The maximum number of machines that are asked at a time.
const ASKED_AT_ONCE: usize = 64;

pub(crate) async fn list(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    if parameters.flag("homes-only") {
        return body::json(&handle.request(AgentRequest::Volumes).await?);
    }
    body::json(&in_zone(&handle, parameters.non_empty("zone")).await?)
}

/// `GET /shoal/v1/protection`
pub(crate) async fn protection(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    body::json(&handle.protection())
}

/// Each volume on each machine.
pub(crate) async fn all(handle: &AgentHandle) -> Result<Vec<Volume>, ApiError> {
    in_zone(handle, None).await
}

async fn in_zone(handle: &AgentHandle, zone: Option<&str>) -> Result<Vec<Volume>, ApiError> {
    let mut volumes = handle.request(AgentRequest::Volumes).await?;
    volumes.extend(handle.request(AgentRequest::VolumesOfZones).await?);
    let view = handle.view.borrow().clone();
    let own = handle.person.as_ref().and_then(|person| person.namespace());
    let is_meant = |node| zone.is_none_or(|zone| zone == view.zone_of(node));
    volumes.retain(|one| one.node_id.parse().ok().is_none_or(is_meant));
    let up = view
        .nodes
        .values()
        .filter(|node| node.status == NodeStatus::Ready && is_meant(node.id));
    let questions = up.map(|node| {
        let there = volumes
            .iter()
            .filter(|one| one.node_id == node.id.to_string());
        let names = there.map(name_on_engine);
        (
            node.id,
            names
                .map(|name| own.map_or(name.clone(), |own| namespace::full_name(own, &name)))
                .collect(),
        )
    });
    let questions: Vec<(NodeId, Vec<String>)> = questions.collect();
    let answers = stream::iter(questions).map(|(node, names)| {
        let source = handle.volumes.clone();
        async move { (node, source.list_on(node, names).await) }
    });
    let answers: Vec<_> = answers.buffered(ASKED_AT_ONCE).collect().await;
    for (node, found) in answers {
        for known in volumes
            .iter_mut()
            .filter(|one| found.is_some() && one.node_id == node.to_string())
        {
            known.is_missing = Some(!name_on_engine(known).contains("{{"));
        }
        for mut found in found.into_iter().flatten() {
            if let Some(own) = own {
                if namespace::of(&found.name) != Some(own) {
                    continue;
                }
                found.name = namespace::with_short_names(own, &found.name);
                found.service = found
                    .service
                    .map(|name| namespace::with_short_names(own, &name));
            }
            add(&view, node, &found, &mut volumes);
        }
    }
    Ok(volumes)
}

/// Adds the size of a volume to the known ones. If it is not among them and no service uses it, adds it as left behind.
fn add(view: &ClusterView, node: NodeId, found: &FoundVolume, volumes: &mut Vec<Volume>) {
    let id = node.to_string();
    let mut is_known = false;
    for known in volumes.iter_mut().filter(|one| one.node_id == id) {
        if name_on_engine(known) == found.name {
            known.bytes = found.bytes;
            known.is_missing = Some(false);
        }
        is_known |= !found.is_partial && may_be_named(known, &found.name);
    }
    let Some(service) = found.service.as_deref().filter(|_| !is_known) else {
        return;
    };
    // The volumes of a global service belong to no slot, nor do those that a service only reads.
    let is_used = view.services.values().any(|one| {
        let mut mounts = one.spec.container().mounts.iter();
        let is_read = mounts.any(|mount| mount.read_only && mount.source == found.name);
        // Only that zone and the head office know whether a slot still needs it.
        let is_of_other_zone = view.other_zone(one.id, node).is_some_and(|zone| {
            let mut slots = volumes
                .iter()
                .filter(|other| other.slot.is_some() && other.service == service);
            !slots.any(|other| {
                other
                    .node_id
                    .parse()
                    .is_ok_and(|node| view.zone_of(node) == zone)
            })
        });
        one.spec.name == service && (one.spec.mode.is_global() || is_read || is_of_other_zone)
    });
    let name = view
        .nodes
        .get(&node)
        .map_or(id.as_str(), |node| node.hostname.as_str());
    let first_used_at = found
        .copy_of
        .filter(|at| *at > 0)
        .map(|at| rfc3339(Duration::from_millis(at)));
    volumes.push(Volume {
        name: harmless(&found.name),
        node_id: id.clone(),
        node: name.to_owned(),
        service: harmless(service),
        slot: None,
        is_left: !is_used || found.copy_of.is_some() || found.is_partial,
        is_copy: found.copy_of.is_some(),
        is_partial: found.is_partial,
        bytes: found.bytes,
        first_used_at: first_used_at.or_else(|| found.created_at.as_deref().map(harmless)),
        ..Default::default()
    });
}
