//! `/shoal/v1/round` and `/shoal/v1/packages`: orders to upgrade or reboot all machines in turn.

use axum::{
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use shoal_api_types::objects::{RoundOrder, Status};
use shoal_host::wall_time;
use shoal_scheduler::{
    maintenance::{self, Round, debian_architecture},
    order::Order,
    view::{ClusterView, harmless},
};

use super::swarm::read;
use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out, receipt_headers, until_seen},
    },
    http::{
        body::RawText,
        error::ApiError,
        query::{Id, Parameters},
    },
    monitor::words::listed,
};

/// `POST /shoal/v1/packages/{sha256}?offset=&last=`, with a piece as a JSON string in base64.
pub(crate) async fn add_piece(
    State(handle): State<AgentHandle>,
    Id(hash): Id,
    parameters: Parameters,
    RawText(text): RawText,
) -> Result<StatusCode, ApiError> {
    let storage = handle.volumes.storage().ok_or(ApiError::PageNotFound)?;
    let bytes = STANDARD
        .decode(read::<String>(&text)?)
        .map_err(|error| ApiError::Bad(error.to_string()))?;
    let offset = parameters.number("offset")?.unwrap_or(0);
    let adding = storage.add_to_package(&hash, offset, bytes, parameters.flag("last"));
    adding
        .await
        .map_err(|error| ApiError::Bad(error.to_string()))?;
    Ok(StatusCode::OK)
}

/// `POST /shoal/v1/round`, with a [`RoundOrder`]. Its packages must be on this machine.
pub(crate) async fn begin(
    State(handle): State<AgentHandle>,
    concern: Concern,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    let (order, view) = (read::<RoundOrder>(&text)?, handle.view.borrow().clone());
    let storage = handle.volumes.storage().ok_or(ApiError::PageNotFound)?;
    let (state, earlier) = (handle.recovery().maintenance, Round::of(&view.spec));
    let going = earlier
        .as_ref()
        .filter(|one| state.failure(&view, one).is_none());
    if let Some(words) = going.and_then(|one| state.progress(&view, one)) {
        return Err(ApiError::Bad(format!(
            "{words}. To end that round: shoal machine cancel"
        )));
    }
    let now = u64::try_from(wall_time::now().as_millis()).unwrap_or(0);
    let mut round = Round::new(
        &view,
        earlier.map_or(1, |one| one.id.saturating_add(1)).max(now),
    );
    (round.version, round.packages) = (order.version, order.packages);
    round.first_zone = order.first_zone.or(round.first_zone);
    if let Some(hash) = round
        .packages
        .values()
        .find(|hash| !storage.has_package(hash))
    {
        return Err(ApiError::Bad(harmless(&format!(
            "this machine lacks the package {hash:.64}"
        ))));
    }
    check(&view, &round).map_err(|words| ApiError::Bad(harmless(&words)))?;
    set(
        &handle,
        &view,
        Some(serde_json::to_string(&round)?),
        concern,
    )
    .await
}

fn check(view: &ClusterView, round: &Round) -> Result<(), String> {
    let nodes = view.nodes.values().filter(|node| round.includes(node));
    let old = nodes
        .clone()
        .filter(|node| node.facts.lacks_level(maintenance::LEVEL));
    let old = listed(old.map(|node| node.hostname.as_str()));
    let is_zone = |zone: &&String| nodes.clone().any(|node| node.spec.zone() == *zone);
    if !old.is_empty() {
        Err(format!(
            "the version of Shoal on {old} is too old for this: upgrade it there by hand"
        ))
    } else if view.zone_of(view.this_node) != view.main_zone() {
        Err(format!(
            "type this at the head office, in zone {}",
            view.main_zone()
        ))
    } else if let Some(zone) = round.first_zone.as_ref().filter(|zone| !is_zone(zone)) {
        Err(format!("there is no zone {zone:.100}: see shoal zone ls"))
    } else if let Some(node) = nodes
        .clone()
        .find(|node| !round.packages.is_empty() && round.package_for(node).is_none())
    {
        Err(format!(
            "there is no package for {}, which {} needs",
            debian_architecture(&node.facts.architecture),
            node.hostname
        ))
    } else {
        Ok(())
    }
}

/// `DELETE /shoal/v1/round`. A machine that has begun its turn ends it.
pub(crate) async fn cancel(
    State(handle): State<AgentHandle>,
    concern: Concern,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    set(&handle, &view, None, concern).await
}

async fn set(
    handle: &AgentHandle,
    view: &ClusterView,
    round: Option<String>,
    concern: Concern,
) -> Result<Response, ApiError> {
    let (mut spec, version) = (view.spec.clone(), view.spec_version);
    spec.labels.remove(Round::LABEL);
    spec.labels
        .extend(round.map(|json| (Round::LABEL.to_owned(), json)));
    let receipt = carry_out(handle, Order::UpdateCluster { version, spec }, concern).await?;
    until_seen(handle, |view| view.spec_version != version).await;
    Ok(receipt_headers(&receipt).into_response())
}

pub(crate) fn add_to_status(handle: &AgentHandle, status: &mut Status) {
    let view = handle.view.borrow().clone();
    let state = handle.recovery().maintenance;
    status
        .warnings
        .extend(state.failed_reboots(&view).map(|(_, words)| words));
    let Some(round) = Round::of(&view.spec) else {
        return;
    };
    status.round.failure = state.failure(&view, &round).unwrap_or_default();
    status.round.progress = state.progress(&view, &round).unwrap_or_default();
    status.round.name = round.name();
    status
        .alarms
        .extend(crate::monitor::events::stopped_round(&view, &state));
    let is_going = status.round.failure.is_empty() && !status.round.progress.is_empty();
    status
        .advice
        .extend(is_going.then(|| status.round.progress.clone()));
}
