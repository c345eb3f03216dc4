//! Serves the API on the sockets that containers mount.
//!
//! On Docker, `:ro` changes nothing about what a program can do with the socket. Here, it allows only requests that read, and
//! none that give more rights: no join tokens, and no files of containers.

use axum::{
    Extension, Router,
    extract::{Request, State},
    http::{Method, Uri},
    middleware::{self, Next},
    response::{IntoResponse, Response},
};
use shoal_runtime::ApiSockets;
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

use super::{entrances::router, serve::Connections, versioned_path};
use crate::{
    backend::handle::AgentHandle,
    containers::companions::Companion,
    http::{error::ApiError, query::ReadOnly},
};

/// The maximum number of connections to each socket. It leaves room for users' requests to other nodes.
const CONNECTIONS_MAX: usize = 128;

/// Answers requests until `stop` is cancelled.
pub async fn serve_containers(
    sockets: ApiSockets,
    handle: impl Into<AgentHandle>,
    stop: CancellationToken,
) {
    let handle: AgentHandle = handle.into();
    let mut listeners = sockets.listeners();
    while !stop.is_cancelled() {
        let (now, end) = (listeners.borrow_and_update().clone(), stop.child_token());
        for (listener, is_read_only) in now.iter().flat_map(|all| all.iter()).zip([false, true]) {
            let routes = router(handle.clone(), end.clone());
            let routes = match is_read_only {
                true => Router::new()
                    .fallback_service(routes)
                    .layer(middleware::from_fn_with_state(handle.clone(), only_read)),
                false => routes,
            };
            let engine = handle.engine.clone();
            let routes = move |client: &UnixStream| {
                Router::new()
                    .fallback_service(routes.clone())
                    .layer(Extension(Companion::of(&engine, client)))
            };
            match listener.try_clone().and_then(UnixListener::from_std) {
                Ok(listener) => drop(tokio::spawn(Connections::serve_all(
                    listener,
                    routes,
                    CONNECTIONS_MAX,
                    end.clone(),
                ))),
                Err(error) => {
                    tracing::warn!(%error, "can't serve the socket that containers mount")
                }
            }
        }
        stop.run_until_cancelled(listeners.changed()).await;
        end.cancel();
    }
}

async fn only_read(
    State(handle): State<AgentHandle>,
    Extension(companion): Extension<Companion>,
    mut request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    if passes_arguments_to_ps(request.uri()) {
        let words =
            "this container has Docker's socket read-only, which does not allow arguments for ps";
        return ApiError::Forbidden(words.to_owned()).into_response();
    }
    if !may_read(
        request.method(),
        versioned_path::split(path).map_or(path, |(_, rest)| rest),
    ) {
        let words = format!(
            "this container has Docker's socket read-only, which does not allow {} {path}: mount the socket without :ro",
            request.method()
        );
        // Many programs probe for paths that they can do without.
        if let Some(task) = companion
            .task
            .filter(|_| !request.method().is_safe() || path.contains("/containers/"))
        {
            let trouble = format!(
                "its request {:.10} {path:.120} was refused, because it has Docker's socket read-only. To allow that, remove :ro from the mount",
                request.method().as_str()
            );
            handle.engine.report_trouble(task, trouble, None);
        }
        // Otherwise the client may see a broken pipe instead of the answer.
        let _ = axum::body::to_bytes(request.into_body(), 1 << 20).await;
        return ApiError::Forbidden(words).into_response();
    }
    request.extensions_mut().insert(ReadOnly);
    next.run(request).await
}

/// The engine runs `ps` as root on the machine. With arguments, that shows the environment of any process.
fn passes_arguments_to_ps(uri: &Uri) -> bool {
    uri.path().ends_with("/top") && !matches!(uri.query(), None | Some("" | "ps_args="))
}

fn may_read(method: &Method, path: &str) -> bool {
    let parts: Vec<&str> = path.split('/').skip(1).collect();
    let is_harmless = matches!(
        parts[..],
        ["_ping" | "events" | "info" | "plugins" | "swarm" | "version"]
            | ["configs" | "networks" | "nodes" | "secrets" | "services" | "tasks" | "volumes"]
            | [
                "configs" | "networks" | "nodes" | "secrets" | "services" | "tasks" | "volumes",
                _
            ]
            | ["services" | "tasks", _, "logs"]
            | ["containers", "json"]
            | ["containers", _, "json" | "logs" | "stats" | "top"]
            | ["images", .., "json" | "history"]
            | ["system", "df"]
            | [
                "shoal",
                "v1",
                "containers"
                    | "metrics"
                    | "timeline"
                    | "partitions"
                    | "traffic"
                    | "volumes"
                    | "voters"
                    | "zones"
                    | "why",
                ..
            ]
    );
    is_harmless
        && matches!(*method, Method::GET | Method::HEAD)
        && !path.contains("..")
        && !path.contains('%')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_only_socket_allows_nothing_that_gives_more_rights() {
        for path in [
            "/nodes",
            "/services/web",
            "/containers/json",
            "/containers/web.1/logs",
            "/images/a/b:1/json",
        ] {
            assert!(
                may_read(&Method::GET, path)
                    && !may_read(&Method::POST, path)
                    && !may_read(&Method::DELETE, path),
                "{path}"
            );
        }
        for path in [
            "/containers/a/archive",
            "/containers/a/export",
            "/containers/a/attach/ws",
            "/containers/a%2Farchive%3F/json",
            "/images/a/get",
            "/images/../containers/a/json",
            "/shoal/v1/tokens",
            "/swarm/unlockkey",
        ] {
            assert!(!may_read(&Method::GET, path), "{path}");
        }
        let passes = |uri| passes_arguments_to_ps(&Uri::from_static(uri));
        assert!(passes("/containers/a/top?ps%5Fargs=axeww") && !passes("/containers/a/top"));
    }
}
