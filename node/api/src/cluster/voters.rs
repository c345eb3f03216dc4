//! `/shoal/v1/voters`: the nodes that vote on the leases of singletons.

use std::time::Duration;

use axum::{
    extract::State,
    response::{IntoResponse, Response},
};
use shoal_api_types::objects::Warnings;
use shoal_scheduler::order::Order;

use crate::{
    backend::{
        handle::{AgentHandle, Question},
        orders::{Concern, ask, carry_out, receipt_headers},
    },
    http::{body, error::ApiError, query::Parameters},
};

/// `GET /shoal/v1/voters`
pub(crate) async fn list(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    body::json(&ask(&handle, |reply| Question::Voters { reply }).await?)
}

/// `POST /shoal/v1/voters/start[?force=]`: makes this node the only voter, because most of the others are gone.
pub(crate) async fn start(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let force = parameters.flag("force");
    order(&handle, Order::StartVoters { force }, concern).await
}

/// `POST /shoal/v1/voters/update?lease=MILLISECONDS`: changes how long leases last.
pub(crate) async fn update(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let lease = parameters.number("lease")?;
    let lease = lease.ok_or_else(|| ApiError::Bad("lease is missing".into()))?;
    let length = Duration::from_millis(lease);
    order(&handle, Order::UpdateVoters { length }, concern).await
}

async fn order(handle: &AgentHandle, order: Order, concern: Concern) -> Result<Response, ApiError> {
    let receipt = carry_out(handle, order, concern).await?;
    let answer = body::json(&Warnings {
        warnings: receipt.warnings.clone(),
    })?;
    Ok((receipt_headers(&receipt), answer).into_response())
}
