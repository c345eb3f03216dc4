//! `/_ping`: the first request of a client, which learns the API version from the answer.

use axum::{
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};

use crate::backend::handle::{AgentHandle, NodeState};

/// `GET /_ping` and, without the body, `HEAD /_ping`.
pub(crate) async fn ping(State(handle): State<AgentHandle>) -> Response {
    let view = handle.view.borrow().clone();
    let this = view.nodes.get(&view.this_node);
    let state = match *handle.state.borrow() {
        NodeState::Active if this.is_some_and(|node| node.is_demoted) => "active/worker",
        state => state.as_str(),
    };
    let headers = [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
        (header::CACHE_CONTROL, "no-cache, no-store, must-revalidate"),
        (header::PRAGMA, "no-cache"),
    ];
    let more = [("Swarm", state), ("Builder-Version", "1")];
    (headers, more, "OK").into_response()
}
