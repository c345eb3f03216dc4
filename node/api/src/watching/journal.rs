//! `GET /shoal/v1/journal`: a page of the journal that an agent keeps for `shoal record`. Only admins may ask.

use std::time::Duration;

use axum::{extract::State, response::Response};
use shoal_membership::NodeId;
use shoal_scheduler::{
    recording::{MEMBERS_MAX, Request},
    view::{ClusterView, harmless},
};
use tokio::time::timeout;

use crate::{
    backend::{
        handle::{AgentHandle, Question},
        orders::ask_for_all,
    },
    containers::container_search::get_from,
    http::{body, error::ApiError, query::Parameters},
};

/// Time limit for the answer of another node. The recorder asks again, and loses nothing.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// `GET /shoal/v1/journal?node=ID&run=N&next=N&state=1&last=1`. Without `node`, this node's own journal.
pub(crate) async fn page(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let request = Request {
        run: parameters.number("run")?.unwrap_or(0),
        next: parameters.number("next")?.unwrap_or(0),
        wants_state: parameters.flag("state"),
        is_last: parameters.flag("last"),
    };
    let view = handle.view.borrow().clone();
    if request.wants_state {
        check_can_record(&view)?;
    }
    let node = parameters.non_empty("node").map(str::parse::<NodeId>);
    let bad = |_| ApiError::Bad("node must be the whole id of a node".to_owned());
    match node.transpose().map_err(bad)? {
        Some(node) if node != view.this_node => page_of(&handle, node, request).await,
        _ => body::json(&ask_for_all(&handle, |reply| Question::Journal { request, reply }).await?),
    }
}

fn check_can_record(view: &ClusterView) -> Result<(), ApiError> {
    let (own, nodes) = (view.nodes.get(&view.this_node), view.nodes.len());
    if own.is_some_and(|node| node.is_demoted) {
        let words = "this node is a worker, so it can't ask the other nodes: record on a manager";
        return Err(ApiError::Forbidden(words.to_owned()));
    }
    if nodes > MEMBERS_MAX {
        return Err(ApiError::Bad(format!(
            "this cluster has {nodes} nodes, but at most {MEMBERS_MAX} can be recorded: describe it in a plan of the simulator instead"
        )));
    }
    Ok(())
}

/// Asks another node. Nodes that count as down are asked too: a recording must not depend on the failure detector.
async fn page_of(
    handle: &AgentHandle,
    node: NodeId,
    request: Request,
) -> Result<Response, ApiError> {
    let (run, next, last) = (request.run, request.next, u8::from(request.is_last));
    let path = format!("/shoal/v1/journal?run={run}&next={next}&last={last}");
    let page = timeout(ANSWER_TIME_MAX, get_from(handle, node, &path)).await;
    let page = page.unwrap_or_else(|_| Err("it does not answer".to_owned()));
    body::json(&page.map_err(|why| ApiError::Unavailable(harmless(&why)))?)
}
