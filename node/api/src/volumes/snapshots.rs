//! `/shoal/v1/snapshots`: work with snapshots and backups, which `shoal snapshot` and `shoal backup` ask for.

use std::time::Duration;

use axum::{extract::State, response::Response};
use futures_util::{StreamExt, TryStreamExt, stream};
use shoal_api_types::jobs::{DataJob, FileRequest, Job};
use shoal_scheduler::order::{Order, OrderError};

use super::carry_out_and_answer;
use crate::{
    backend::{
        handle::AgentHandle, lookup, lookup::Purpose, orders::Concern, requests::AgentRequest,
    },
    http::{body, body::RawText, error::ApiError, query::Parameters},
};

#[derive(serde::Deserialize)]
#[serde(untagged)]
enum AnyJob {
    First(Box<Job>),
    Further(DataJob),
}

/// `POST /shoal/v1/snapshots/jobs[?node=]`: a node does the job in the body. The answer may take hours. If the client
/// goes away, the work ends.
pub(crate) async fn run(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    // The parser's message could quote a password.
    let job: AnyJob = serde_json::from_str(&text).map_err(|_| {
        ApiError::Bad("the body is no job that this version of Shoal knows".to_owned())
    })?;
    let view = handle.view.borrow().clone();
    if view
        .nodes
        .get(&view.this_node)
        .is_some_and(|node| node.is_demoted)
    {
        return Err(OrderError::Volume(
            "this node is a worker: type the command on a manager".to_owned(),
        )
        .into());
    }
    let node = match parameters.non_empty("node") {
        Some(node) => lookup::node(&view, node, Purpose::Write)?.id,
        None => view.this_node,
    };
    let answer = match job {
        AnyJob::First(job) => handle.volumes.run(node, *job).await,
        AnyJob::Further(job) => {
            let storage = handle.volumes.storage().ok_or(ApiError::PageNotFound)?;
            storage
                .run_data_job(node, job)
                .await
                .map_err(|failure| failure.reason)
        }
    };
    body::json(&answer.map_err(OrderError::Volume)?)
}

/// `POST /shoal/v1/snapshots/restored?service=&slot=&node=&volumes=&taken-at=`: makes the node the slot's home. `volumes`
/// are separated by commas, and `taken-at` is in seconds since 1970.
pub(crate) async fn restored(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let order = Order::RecordRestore {
        service: lookup::service_id(&handle, parameters.text("service"), Purpose::Write)?,
        // While it is restored, the service has no slots.
        slot: shoal_scheduler::task::Slot::Number(parameters.number("slot")?.unwrap_or(1).max(1)),
        node: lookup::node(&view, parameters.text("node"), Purpose::Write)?.id,
        volumes: parameters
            .text("volumes")
            .split(',')
            .map(str::to_owned)
            .collect(),
        taken_at: Duration::from_secs(parameters.number("taken-at")?.unwrap_or(0)),
    };
    carry_out_and_answer(&handle, order, concern).await
}

/// `POST /shoal/v1/snapshots/forget?snapshot=`: the cluster no longer counts on a snapshot.
pub(crate) async fn forget(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let snapshot = parameters.text("snapshot").to_owned();
    if snapshot.is_empty() {
        return Err(ApiError::Bad("snapshot must be provided".to_owned()));
    }
    carry_out_and_answer(&handle, Order::ForgetSnapshot { snapshot }, concern).await
}

/// `POST /shoal/v1/snapshots/file`: the file that the [`FileRequest`] in the body names. After a later failure, the answer
/// breaks off.
pub(crate) async fn file(
    State(handle): State<AgentHandle>,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    // The parser's message could quote a password.
    let request: FileRequest = serde_json::from_str(&text)
        .map_err(|_| ApiError::Bad("the body names no file of a snapshot".to_owned()))?;
    let mut pieces = handle
        .volumes
        .storage()
        .ok_or(ApiError::PageNotFound)?
        .extract(request);
    let first = pieces
        .recv()
        .await
        .transpose()
        .map_err(|failure| OrderError::Volume(failure.reason))?;
    let rest =
        stream::poll_fn(move |context| pieces.poll_recv(context)).map_err(|failure| failure.reason);
    Ok(Response::new(axum::body::Body::from_stream(
        stream::iter(first.map(Ok)).chain(rest),
    )))
}

/// `GET /shoal/v1/recovery[?zone=]`: what happens to the data that has copies, and what endangers data.
pub(crate) async fn recovery(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let storage = handle.volumes.storage().ok_or(ApiError::PageNotFound)?;
    let (view, mut overview) = (
        handle.view.borrow().clone(),
        storage.overview().borrow().clone(),
    );
    if let Some(zone) = parameters.non_empty("zone") {
        overview = handle
            .request_for_all(|reply| AgentRequest::RecoveryInZone(zone.to_owned(), reply))
            .await?;
        overview.retain(|id| {
            view.services
                .get(id)
                .is_some_and(|one| one.spec.is_per_zone())
        });
    }
    overview.retain(|service| view.services.contains_key(service));
    body::json(&overview)
}
