//! Lets the engine prune, but not the volumes and images that services need. The engine still applies its own filters.

use axum::{
    extract::{Request, State},
    http::Method,
    response::Response,
};
use shoal_api_types::jobs::Job;
use tokio::sync::Mutex;

use super::engine_proxy;
use crate::{
    backend::handle::{AgentHandle, NodeState},
    http::error::ApiError,
};

/// Another prune would remove the pins of this one.
static ALONE: Mutex<()> = Mutex::const_new(());

/// Passes on all requests that have no handler.
pub(crate) async fn pass(
    State(handle): State<AgentHandle>,
    request: Request,
) -> Result<Response, ApiError> {
    let (state, node) = (*handle.state.borrow(), handle.view.borrow().this_node);
    let may_lose = request.method() == Method::POST
        && handle.engine.socket().is_some()
        && state != NodeState::Inactive;
    let pinning = match request.uri().path() {
        "/volumes/prune" if may_lose => Some(Job::PinVolumes),
        "/images/prune" if may_lose => Some(Job::PinImages),
        "/containers/prune" if may_lose => None,
        _ => return engine_proxy::pass(State(handle), request).await,
    };
    if !state.is_known() {
        return Err(ApiError::Unavailable(
            "this node does not know yet what its services need: prune later".to_owned(),
        ));
    }
    // This goes on if the client goes away, so that no pin stays.
    let pruning = tokio::spawn(async move {
        let _alone = ALONE.lock().await;
        let pruned =
            async {
                if let Some(job) = pinning {
                    handle.volumes.run(node, job).await.map_err(|why| {
                        ApiError::Unavailable(format!("nothing was pruned: {why}"))
                    })?;
                }
                engine_proxy::forward(&handle, request).await
            };
        let answer = pruned.await;
        handle.engine.unpin().await;
        answer
    });
    pruning.await.map_err(|_| ApiError::Stopping)?
}
