//! Forwards requests about this node's own containers, images and volumes to the local engine. This includes
//! connections that become raw streams (attach, exec, build).

use std::time::Duration;

use axum::{
    body::Body,
    extract::{FromRequestParts, Request, State},
    http::{HeaderValue, Method, StatusCode, Uri, header, request::Parts, uri::PathAndQuery},
    response::{IntoResponse, Response},
};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::json;
use shoal_runtime::docker::EngineRefusal;
use tokio::{net::UnixStream, time::timeout};
use tokio_util::sync::CancellationToken;

use super::{raw_streams, raw_streams::RawStream};
use crate::{
    backend::{handle::AgentHandle, other_nodes::Connection},
    http::{body, error::ApiError, query::is_below, version::ApiVersion},
};

/// Paths that the engine serves, unless this API has a handler for them.
pub(crate) const ENGINE_PATHS: [&str; 13] = [
    "/auth",
    "/build",
    "/commit",
    "/containers",
    "/distribution",
    "/exec",
    "/grpc",
    "/images",
    "/networks",
    "/plugins",
    "/session",
    "/system/df",
    "/volumes",
];
/// The oldest version that Docker 29 accepts.
const OLDEST_OF_DOCKER_29: ApiVersion = ApiVersion(44);
/// Timeout for connecting to the engine.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// Timeout for an answer of the engine that is merged with this node's own.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// The engine answers before a command has started. A pause waits this much longer.
const COMMAND_START_TIME: Duration = Duration::from_secs(1);
/// Maximum size of an answer that is merged, in bytes.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// The end of a container's output if the agent stops.
pub(crate) const STOPPED: &str =
    "the connection to the container has ended, because Shoal's agent stops";

/// Ends raw streams when the agent stops.
#[derive(Clone)]
pub(crate) struct Stop(pub(crate) CancellationToken);

/// Handles all paths that have no other handler: forwards those of the engine, and refuses the rest.
pub(crate) async fn pass(
    State(handle): State<AgentHandle>,
    request: Request,
) -> Result<Response, ApiError> {
    match is_below(request.uri().path(), &ENGINE_PATHS) {
        true => forward(&handle, request).await,
        false => Err(ApiError::PageNotFound),
    }
}

/// Forwards a request to the engine, and returns the answer while it arrives.
pub(crate) async fn forward(
    handle: &AgentHandle,
    mut request: Request,
) -> Result<Response, ApiError> {
    let version = request.extensions().get::<ApiVersion>().copied();
    let stop = request.extensions().get::<Stop>().cloned();
    let parts = Vec::from_iter(request.uri().path().split('/'));
    let command = match parts[..] {
        ["", "containers", _, "exec"] | ["", "exec", _, "start"] => {
            Some(handle.engine.begin_command().await)
        }
        _ => None,
    };
    let Some(engine) = connect(handle).await else {
        return match handle.engine.silence() {
            Some(silence) => Err(ApiError::Engine(silence)),
            None => answer_without_engine(request.method(), request.uri().path()),
        };
    };
    let (client, is_output) = (
        hyper::upgrade::on(&mut request),
        raw_streams::is_output(request.uri().path()),
    );
    *request.uri_mut() = versioned(request.uri(), version.unwrap_or_default())?;
    let host = HeaderValue::from_static("engine");
    request.headers_mut().insert(header::HOST, host);
    let is_read = request.method() == Method::GET;
    let mut answer = tokio::select! {
        answer = send(engine, request) => answer?,
        // If the engine hangs, only reads are given up. A write waits, because its outcome would be unknown.
        () = handle.engine.hangs(), if is_read => {
            return Err(handle.engine.silence().map_or(ApiError::Stopping, ApiError::Engine));
        }
    };
    if let Some(command) = command {
        tokio::spawn(async move {
            tokio::time::sleep(COMMAND_START_TIME).await;
            drop(command);
        });
    }
    if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
        let engine = hyper::upgrade::on(&mut answer);
        let stop = stop.map_or_else(CancellationToken::new, |stop| stop.0);
        let stopped = async move {
            stop.cancelled().await;
            STOPPED.to_owned()
        };
        tokio::spawn(
            RawStream {
                client,
                engine,
                is_output,
                broken: String::new(),
            }
            .carry(stopped),
        );
    }
    Ok(answer.map(Body::new).into_response())
}

/// Asks the engine for data that is merged with this node's own. None: there is no engine, it did not answer in time,
/// or it refused.
pub(crate) async fn ask<T: serde::de::DeserializeOwned>(
    handle: &AgentHandle,
    version: ApiVersion,
    path: &str,
) -> Option<T> {
    let answer = async {
        let answer = get(handle, version, path).await?;
        let is_fine = answer.status().is_success();
        let body = Body::new(answer.into_body());
        let bytes = axum::body::to_bytes(body, ANSWER_BYTES_MAX).await.ok()?;
        is_fine
            .then(|| serde_json::from_slice(&bytes).ok())
            .flatten()
    };
    timeout(ANSWER_TIME_MAX, answer).await.ok()?
}

/// The version in which the engine is asked for data that is merged with this node's own. A new engine refuses the
/// versions of old clients. `newest` is the newest version that the engine and this node support.
fn for_merging(client: ApiVersion, newest: ApiVersion) -> ApiVersion {
    client.max(OLDEST_OF_DOCKER_29).min(newest)
}

/// Sends a GET request to the engine, and returns the answer while it arrives. None: there is no engine, or it has not
/// answered.
pub(crate) async fn get(
    handle: &AgentHandle,
    version: ApiVersion,
    path: &str,
) -> Option<hyper::Response<hyper::body::Incoming>> {
    let engine = connect(handle).await?;
    let version = for_merging(version, handle.newest_api());
    let request = Request::get(format!("/v{version}{path}"))
        .header(header::HOST, "engine")
        .body(Body::empty());
    send(engine, request.ok()?).await.ok()
}

/// A request without its body. The handler keeps it in case the request belongs to the engine.
pub(crate) struct Head(Parts);

impl<S: Sync> FromRequestParts<S> for Head {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Self(parts.clone()))
    }
}

impl Head {
    /// The whole request, with this body.
    pub(crate) fn with(self, text: String) -> Request {
        let mut request = Request::from_parts(self.0, Body::from(text));
        for old in [header::CONTENT_LENGTH, header::TRANSFER_ENCODING] {
            request.headers_mut().remove(old);
        }
        request
    }
}

async fn connect(handle: &AgentHandle) -> Option<UnixStream> {
    let socket = handle.engine.socket()?;
    let connected = timeout(CONNECT_TIME_MAX, UnixStream::connect(socket)).await;
    connected.ok()?.ok()
}

pub(crate) async fn send(
    engine: impl Connection,
    request: Request,
) -> Result<hyper::Response<hyper::body::Incoming>, ApiError> {
    let broken = |error: hyper::Error| {
        ApiError::Engine(EngineRefusal {
            status: 502,
            message: format!("the connection to this node's container engine failed: {error}"),
        })
    };
    let (mut sender, connection) = http1::handshake(TokioIo::new(engine))
        .await
        .map_err(broken)?;
    tokio::spawn(async move {
        if let Err(error) = connection.with_upgrades().await {
            tracing::debug!(%error, "a connection to the engine ended early");
        }
    });
    sender.send_request(request).await.map_err(broken)
}

/// The path with the API version in front, as the engine expects it.
pub(crate) fn versioned(uri: &Uri, version: ApiVersion) -> Result<Uri, ApiError> {
    let rest = uri.path_and_query().map_or("/", PathAndQuery::as_str);
    format!("/v{version}{rest}")
        .parse()
        .map_err(|_| ApiError::PageNotFound)
}

/// Commands that stand in a path where otherwise the name of an object stands, as in `/containers/create`.
const COMMANDS: [&str; 6] = ["create", "get", "json", "load", "prune", "search"];

/// The answer on a node without an engine. Lists are empty, named objects are not found, and all else gets a 503.
fn answer_without_engine(method: &Method, path: &str) -> Result<Response, ApiError> {
    match path {
        "/containers/json" | "/images/json" | "/plugins" if method == Method::GET => {
            return body::json(&[(); 0]);
        }
        "/volumes" if method == Method::GET => {
            return body::json(&json!({ "Volumes": [], "Warnings": null }));
        }
        _ => {}
    }
    for (prefix, what) in [
        ("/containers/", "container"),
        ("/images/", "image"),
        ("/volumes/", "volume"),
        ("/plugins/", "plugin"),
        ("/networks/", "network"),
    ] {
        let name = path
            .strip_prefix(prefix)
            .and_then(|rest| rest.split('/').next());
        if let Some(name) = name.filter(|name| !COMMANDS.contains(name)) {
            return Err(ApiError::not_found(what, name));
        }
    }
    Err(ApiError::Unavailable(
        "this node has no container engine: it runs commands as processes".to_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_that_refuses_old_clients_still_gives_its_part_of_an_answer() {
        let asked = |client, newest| for_merging(ApiVersion(client), ApiVersion(newest));
        assert_eq!(asked(24, 50), ApiVersion(44), "Docker 29");
        assert_eq!(asked(24, 41), ApiVersion(41), "Docker 20.10");
        assert_eq!(asked(48, 50), ApiVersion(48));
    }
}
