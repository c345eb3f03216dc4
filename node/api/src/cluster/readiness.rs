//! Delays requests about the cluster until this node knows what the cluster runs. Refuses them if the node is in no
//! cluster.
//!
//! Right after its start, or after joining, a node does not know yet what its cluster runs. Scripts would believe its
//! empty lists. So a request waits until the node knows the cluster, or gets a 503.

use std::time::Duration;

use axum::{
    extract::{Request, State},
    http::{HeaderValue, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use tokio::time::timeout;

use crate::{
    backend::handle::{AgentHandle, NodeState},
    http::{error::ApiError, query::is_below},
};

/// Longest time that a request waits. Most nodes know their cluster within a second.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The header `Retry-After` of a 503, in seconds.
const RETRY_AFTER: HeaderValue = HeaderValue::from_static("5");

/// Paths that only a member of a cluster can answer.
const OF_MEMBERS: [&str; 7] = [
    "/configs",
    "/nodes",
    "/secrets",
    "/services",
    "/shoal",
    "/swarm",
    "/tasks",
];
/// A node that is in no cluster answers this path from its engine alone.
const NETWORKS: &str = "/networks";
/// A new container may need a network of the cluster. So this path waits, too, but only on a node that is in a cluster.
const NEW_CONTAINER: &str = "/containers/create";
/// Paths that never wait, because they create, join or leave a cluster.
const AT_ONCE: [&str; 3] = ["/swarm/init", "/swarm/join", "/swarm/leave"];

const NO_PART: &str = "This node is not part of a swarm";

/// Delays a request about the cluster until this node knows it. Refuses the request if the node is in no cluster.
pub(crate) async fn until_known(
    State(handle): State<AgentHandle>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let is_learning = *handle.state.borrow() == NodeState::Learning;
    let is_of_members = is_below(path, &OF_MEMBERS) && !AT_ONCE.contains(&path);
    let is_of_the_cluster = is_of_members || is_below(path, &[NETWORKS]);
    if is_of_the_cluster || is_learning && path == NEW_CONTAINER {
        let mut state = handle.state.clone();
        let known = state.wait_for(NodeState::is_known);
        match timeout(WAIT_MAX, known).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) => return ApiError::Stopping.into_response(),
            Err(_) => return not_yet(*handle.state.borrow()),
        }
    }
    let is_inactive = *handle.state.borrow() == NodeState::Inactive;
    match path {
        "/swarm/leave" if is_inactive => ApiError::Unavailable(NO_PART.into()).into_response(),
        _ if is_inactive && is_of_members => {
            ApiError::InNoCluster(StatusCode::SERVICE_UNAVAILABLE).into_response()
        }
        _ => next.run(request).await,
    }
}

fn not_yet(state: NodeState) -> Response {
    let why = match state {
        NodeState::Pending => {
            "this node has not joined its cluster yet; the agent's log says why. Try again when it has joined"
        }
        _ => {
            "this node has just started, and no other node has told it yet what the cluster runs; \
             try again in a few seconds"
        }
    };
    let mut response = ApiError::Unavailable(why.to_owned()).into_response();
    let headers = response.headers_mut();
    headers.insert(header::RETRY_AFTER, RETRY_AFTER);
    response
}
