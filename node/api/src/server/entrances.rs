//! Puts the API together: the handlers, behind the check of who sends a request.

use axum::{Extension, Router, middleware};
use tokio_util::sync::CancellationToken;

use super::{headers, versioned_path};
use crate::{
    backend::handle::AgentHandle, http::streams::StreamPermits, people, people::Entrance,
    router::routes,
};

/// The whole API. Cancelling `stop` ends answers that could go on forever, such as followed logs.
pub fn router(handle: impl Into<AgentHandle>, stop: CancellationToken) -> Router {
    let handle: AgentHandle = handle.into();
    let gate = middleware::from_fn_with_state((handle.clone(), stop.clone()), people::gate);
    // The layers of the outer router run before the inner router looks at the path.
    Router::new()
        .fallback_service(routes(handle.clone(), stop, StreamPermits::default()))
        .layer(gate)
        .layer(middleware::from_fn_with_state(
            handle.clone(),
            versioned_path::strip,
        ))
        .layer(middleware::from_fn_with_state(handle, headers::add))
}

/// The API for the clients of another entrance than a unix socket.
pub fn router_at(
    entrance: Entrance,
    handle: impl Into<AgentHandle>,
    stop: CancellationToken,
) -> Router {
    Router::new()
        .fallback_service(router(handle, stop))
        .layer(Extension(entrance))
}
