//! Changes that this node holds back, because their author was removed from the cluster as stolen. They have no effect
//! until a user accepts them.

use std::collections::BTreeSet;

use axum::{
    extract::State,
    response::{IntoResponse, Response},
};
use shoal_api_types::objects::{HeldChange, Settled};
use shoal_scheduler::{order::Order, view::HeldBack};

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out, receipt_headers},
    },
    http::{body, date::rfc3339, error::ApiError, query::Parameters},
};

/// `GET /shoal/v1/held-back`
pub(crate) async fn list(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    body::json(&view.held_back.iter().map(change_object).collect::<Vec<_>>())
}

fn change_object(change: &HeldBack) -> HeldChange {
    HeldChange {
        id: format!("{:032x}", change.hash),
        node_id: change.author.to_string(),
        kind: change.kind.clone(),
        name: change.name.clone(),
        removed: change.is_removal,
        written_at: rfc3339(change.written_at),
    }
}

/// `POST /shoal/v1/held-back?accept=&ids=`: accepts the changes with these ids if `accept` is true, and drops them
/// otherwise. Without `ids`, this applies to all changes that are held back.
pub(crate) async fn settle(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let ids = parameters.non_empty("ids").into_iter();
    let ids = ids.flat_map(|ids| ids.split(','));
    let read = |id: &str| {
        u128::from_str_radix(id, 16)
            .map_err(|_| ApiError::Bad(format!("{id:?} is not the id of a change")))
    };
    let writes: BTreeSet<u128> = ids.map(read).collect::<Result<_, _>>()?;
    let order = Order::SettleHeldBack {
        writes,
        is_accepted: parameters.flag("accept"),
    };
    let receipt = carry_out(&handle, order, concern).await?;
    let answer = body::json(&Settled {
        settled: receipt.id.clone(),
        warnings: receipt.warnings.clone(),
    })?;
    Ok((receipt_headers(&receipt), answer).into_response())
}
