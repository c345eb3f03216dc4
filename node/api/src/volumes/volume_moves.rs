//! `/shoal/v1/volumes/move?service=&slot=`: moves a slot with its data to another node.

use axum::{extract::State, response::Response};
use shoal_api_types::objects::{MoveEstimate, SlotData};
use shoal_membership::NodeId;
use shoal_scheduler::{
    order::{Order, OrderError},
    task::{ServiceId, Slot},
};

use super::carry_out_and_answer;
use crate::{
    backend::{
        handle::AgentHandle,
        lookup,
        lookup::Purpose,
        orders::{Concern, dry_run},
        requests::AgentRequest,
    },
    cluster::{shoal::read_slot, zones},
    http::{body, error::ApiError, query::Parameters},
};

fn slot_of(handle: &AgentHandle, parameters: &Parameters) -> Result<(ServiceId, Slot), ApiError> {
    let view = handle.view.borrow().clone();
    let service = lookup::service_id(handle, parameters.text("service"), Purpose::Write)?;
    Ok((service, read_slot(&view, service, parameters.text("slot"))?))
}

fn node_of(handle: &AgentHandle, parameters: &Parameters) -> Result<NodeId, ApiError> {
    let view = handle.view.borrow().clone();
    Ok(lookup::node(&view, parameters.text("node"), Purpose::Write)?.id)
}

fn new_order(
    handle: &AgentHandle,
    parameters: &Parameters,
    node: Option<NodeId>,
) -> Result<Order, ApiError> {
    let (service, slot) = slot_of(handle, parameters)?;
    Ok(Order::MoveVolume {
        service,
        slot,
        node,
        rate_max: parameters.number("rate")?.unwrap_or(0),
    })
}

/// The zone that `&zone=` or `&node=` means.
fn zone_of(handle: &AgentHandle, parameters: &Parameters) -> Option<String> {
    let node = parameters
        .non_empty("node")
        .and_then(|_| node_of(handle, parameters).ok());
    zones::meant(
        handle,
        parameters,
        slot_of(handle, parameters).ok()?.0,
        node,
    )
}

async fn data_of(handle: &AgentHandle, parameters: &Parameters) -> Result<SlotData, ApiError> {
    let slot = slot_of(handle, parameters)?;
    let request = |reply| match zone_of(handle, parameters) {
        Some(zone) => AgentRequest::DataInZone(zone, slot, reply),
        None => AgentRequest::Data(slot, reply),
    };
    handle.request(request).await
}

/// `GET`: which node has the data, and how far its move has come.
pub(crate) async fn inspect(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    body::json(&data_of(&handle, &parameters).await?)
}

/// `POST` with `&node=[&rate=]`: orders the move. `rate` is in bytes per second.
pub(crate) async fn order(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let order = new_order(&handle, &parameters, Some(node_of(&handle, &parameters)?))?;
    carry_out_and_answer(&handle, order, concern).await
}

/// `DELETE`: cancels the order.
pub(crate) async fn cancel(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    super::answer_in(
        zone_of(&handle, &parameters),
        &handle,
        new_order(&handle, &parameters, None)?,
        concern,
    )
    .await
}

/// `GET .../plan` with `&node=`: checks the order, and tells the size of the data and the rate of the link.
pub(crate) async fn plan(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let to = node_of(&handle, &parameters)?;
    let order = new_order(&handle, &parameters, Some(to))?;
    let warnings = dry_run(
        &handle,
        vec![("the order would be refused".to_owned(), order)],
    )
    .await?;
    let data = data_of(&handle, &parameters).await?;
    let from = lookup::node(
        &handle.view.borrow(),
        data.node_id.as_deref().unwrap_or_default(),
        Purpose::Write,
    )?
    .clone();
    let names = data.volumes.unwrap_or_default();
    let estimate = handle
        .volumes
        .estimate(from.id, to, names.clone())
        .await
        .map_err(OrderError::Volume)?;
    body::json(&MoveEstimate {
        from: from.hostname.clone(),
        volumes: names,
        bytes: estimate.bytes,
        rate: estimate.rate,
        warnings,
    })
}
