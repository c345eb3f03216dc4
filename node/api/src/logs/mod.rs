//! `/services/{id}/logs` and `/tasks/{id}/logs`: log lines of tasks on any node.

pub(crate) mod log_frame;
pub(crate) mod log_gaps;
pub(crate) mod log_merge;
pub(crate) mod log_request;
pub(crate) mod log_stream;

use std::collections::BTreeSet;

use axum::{
    Router,
    extract::State,
    http::{HeaderValue, header},
    response::Response,
    routing::get,
};
use shoal_scheduler::task::TaskId;
use tokio_util::sync::CancellationToken;

use self::{
    log_request::{LogRequest, Scope},
    log_stream::{LINES_WAITING_MAX, send_all},
};
use crate::{
    backend::{handle::AgentHandle, lookup, lookup::Purpose},
    http::{
        error::ApiError,
        query::{ClientVersion, Id, Parameters},
        streams,
        version::ApiVersion,
    },
};

/// The routes of logs. Cancelling `stop` ends all answers that are still being sent.
pub(super) fn routes(stop: CancellationToken) -> Router<AgentHandle> {
    let for_tasks = stop.clone();
    Router::new()
        .route(
            "/services/{id}/logs",
            get(|state, id, parameters, version| of_service(state, id, parameters, version, stop)),
        )
        .route(
            "/tasks/{id}/logs",
            get(|state, id, parameters, version| {
                of_task(state, id, parameters, version, for_tasks)
            }),
        )
}

async fn of_service(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    parameters: Parameters,
    version: ClientVersion,
    stop: CancellationToken,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let service = lookup::service(&view, &id, Purpose::Read)?;
    let raw = service.spec.container().tty;
    let request = LogRequest::read(&parameters, Scope::Service(service.id), raw)?;
    request.check_number(&view)?;
    Ok(answer(handle, request, version.0, stop))
}

async fn of_task(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    parameters: Parameters,
    version: ClientVersion,
    stop: CancellationToken,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let ids: BTreeSet<TaskId> = view.tasks.keys().map(|key| key.task).collect();
    let task = lookup::task(ids.iter().copied(), &id)?;
    let service = view.task(task).map(|task| task.report.service);
    let raw = service
        .and_then(|service| view.services.get(&service))
        .is_some_and(|service| service.spec.container().tty);
    let request = LogRequest::read(&parameters, Scope::Task(task), raw)?;
    Ok(answer(handle, request, version.0, stop))
}

fn answer(
    handle: AgentHandle,
    request: LogRequest,
    version: ApiVersion,
    stop: CancellationToken,
) -> Response {
    let raw = request.style.raw;
    let mut response = streams::answer(LINES_WAITING_MAX, stop, |frames| {
        send_all(handle, request, frames)
    });
    if version > ApiVersion(41) {
        let kind = match raw {
            true => "application/vnd.docker.raw-stream",
            false => "application/vnd.docker.multiplexed-stream",
        };
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    }
    response
}
