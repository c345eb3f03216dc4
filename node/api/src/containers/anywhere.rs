//! Sends a request about a container to the node that has the container.
//!
//! `exec` takes several requests, and the later ones name only the id of the command. So the id that the client gets begins
//! with that of the node.

use std::io;

use axum::{
    body::Body,
    extract::{Request, State},
    http::{HeaderValue, StatusCode, Uri, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use shoal_membership::NodeId;
use shoal_scheduler::view::NodeStatus;

use super::{
    container_search,
    container_search::{HERE, is_hexadecimal},
    engine_proxy,
    engine_proxy::{STOPPED, Stop},
    output_frames::OutputFrames,
    passes, raw_streams,
    raw_streams::RawStream,
};
use crate::{
    backend::handle::AgentHandle,
    http::{body, error::ApiError},
};

/// Passes a request on to another node, or to this node's own handlers.
pub(crate) async fn route(
    State(handle): State<AgentHandle>,
    mut request: Request,
    next: Next,
) -> Response {
    if request.headers().contains_key(HERE) {
        return next.run(request).await;
    }
    // The command or the signal may make a program read a config that the user has just edited.
    if let Some(storage) = handle.volumes.storage()
        && ["/exec", "/kill", "/restart"]
            .iter()
            .any(|end| request.uri().path().ends_with(end))
    {
        storage.flush_edits().await;
    }
    let (node, uri) = match place(&handle, request.uri().clone()).await {
        Ok(Some(place)) => place,
        Ok(None) => return next.run(request).await,
        Err(error) => return error.into_response(),
    };
    *request.uri_mut() = uri;
    let is_here = node == handle.view.borrow().this_node;
    match is_here {
        true => next.run(request).await,
        false => forward(&handle, node, request).await.into_response(),
    }
}

/// The node that a request is for, and its path there. `None`: the request is for this node, as it is.
async fn place(handle: &AgentHandle, uri: Uri) -> Result<Option<(NodeId, Uri)>, ApiError> {
    let parts: Vec<&str> = uri.path().splitn(4, '/').collect();
    let found = match parts[..] {
        ["", "containers", "create" | "json" | "prune"] => None,
        ["", "containers", name, ..] => container_search::find(handle, name).await?,
        ["", "exec", id, ..] if id.len() == 96 && is_hexadecimal(id) => {
            let node = u128::from_str_radix(&id[..32], 16).unwrap_or_default();
            Some((NodeId::from_bytes(node.to_be_bytes()), id[32..].to_owned()))
        }
        _ => None,
    };
    let Some((node, id)) = found else {
        return Ok(None);
    };
    let rest = uri.path_and_query().map_or("", |all| {
        &all.as_str()[parts[1].len() + parts[2].len() + 2..]
    });
    Ok(Some((
        node,
        format!("/{}/{id}{rest}", parts[1])
            .parse()
            .map_err(|_| ApiError::PageNotFound)?,
    )))
}

pub(super) async fn forward(
    handle: &AgentHandle,
    node: NodeId,
    mut request: Request,
) -> Result<Response, ApiError> {
    let name = handle
        .view
        .borrow()
        .nodes
        .get(&node)
        .map_or_else(|| node.to_string(), |known| known.hostname.clone());
    passes::add(handle, node, &mut request).await?;
    let (path, client) = (
        request.uri().path().to_owned(),
        hyper::upgrade::on(&mut request),
    );
    let stop = request.extensions().get::<Stop>().cloned();
    let broken = format!("the connection to {name}, which has the container, was lost");
    let mut cut = Box::pin(cut_off(handle.clone(), node, name.clone(), stop));
    *request.uri_mut() = engine_proxy::versioned(
        request.uri(),
        request.extensions().get().copied().unwrap_or_default(),
    )?;
    request
        .headers_mut()
        .insert(HERE, HeaderValue::from_static("true"));
    let asking = async {
        let connected = handle.others.connect(node).await;
        let connection =
            connected.map_err(|why| format!("can't reach the container on {name}: {why}"))?;
        engine_proxy::send(connection, request)
            .await
            .map_err(|_| broken.clone())
    };
    let answer = tokio::select! {
        biased;
        error = &mut cut => Err(error),
        answer = asking => answer,
    };
    let mut answer = answer.map_err(ApiError::Unavailable)?.map(Body::new);
    // A worker must not send the client to another path of this node's API.
    answer.headers_mut().remove(header::LOCATION);
    if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
        let (engine, is_output) = (
            hyper::upgrade::on(&mut answer),
            raw_streams::is_output(&path),
        );
        tokio::spawn(
            RawStream {
                client,
                engine,
                is_output,
                broken,
            }
            .carry(cut),
        );
        return Ok(answer);
    }
    if answer.status().is_success() && path.ends_with("/exec") {
        let created = container_search::json_of(answer).await.unwrap_or_default();
        // The client puts the id into the path of its next request.
        let id = created["Id"]
            .as_str()
            .filter(|id| id.len() == 64 && is_hexadecimal(id));
        let id = hex::encode(node.as_bytes()) + id.ok_or(ApiError::Unavailable(broken))?;
        return Ok((StatusCode::CREATED, body::json(&json!({ "Id": id }))?).into_response());
    }
    if answer.status().is_success() && path == "/containers/create" {
        // Clients go on with this id, so a worker must not name the container of another machine.
        let created = container_search::json_of(answer).await.unwrap_or_default();
        let id = created["Id"]
            .as_str()
            .filter(|id| id.len() == 64 && is_hexadecimal(id))
            .unwrap_or("?");
        if container_search::find(handle, id)
            .await?
            .is_none_or(|(found, _)| found != node)
        {
            return Err(ApiError::Unavailable(format!(
                "can't find the new container on {name}: type the command there"
            )));
        }
        return Ok((
            StatusCode::CREATED,
            body::json(&json!({"Id": id, "Warnings": []}))?,
        )
            .into_response());
    }
    if let ["", "containers", id, "json"] = path.split('/').collect::<Vec<_>>()[..]
        && answer.status().is_success()
    {
        let Ok(Value::Object(mut found)) = container_search::json_of(answer).await else {
            return Err(ApiError::Unavailable(broken));
        };
        // Clients go on with this id, so a worker must not choose it. Go's parser ignores the case of keys.
        found.retain(|key, _| !key.eq_ignore_ascii_case("id"));
        found.insert("Id".to_owned(), id.into());
        return body::json(&found);
    }
    Ok(answer.map(|body| until_cut(body, &path, broken, cut)))
}

/// Returns an error for the client when a node is no longer up, or this agent stops.
async fn cut_off(
    mut handle: AgentHandle,
    node: NodeId,
    name: String,
    stop: Option<Stop>,
) -> String {
    let stop = stop.map(|stop| stop.0).unwrap_or_default();
    let status = |view: &shoal_scheduler::view::ClusterView| {
        view.nodes
            .get(&node)
            .map_or(NodeStatus::Down, |node| node.status)
    };
    let gone = async {
        let view = handle
            .view
            .wait_for(|view| matches!(status(view), NodeStatus::Down | NodeStatus::Away))
            .await;
        view.ok().map(|view| status(&view))
    };
    match stop.run_until_cancelled(gone).await.flatten() {
        Some(NodeStatus::Away) => {
            format!("the agent of {name}, which has the container, is not running")
        }
        Some(_) => format!("{name}, which has the container, is down"),
        None => STOPPED.to_owned(),
    }
}

/// Passes on an answer that may go on for long. If it is cut off, it ends with an error in the form that its client reads.
fn until_cut(
    body: Body,
    path: &str,
    broken: String,
    cut: impl Future<Output = String> + Send + Unpin + 'static,
) -> Body {
    let frames =
        (path.ends_with("/logs") || raw_streams::is_output(path)).then(OutputFrames::default);
    let is_wait = path.ends_with("/wait");
    let pieces = stream::unfold(
        Some((body.into_data_stream(), frames, cut, broken)),
        move |state| async move {
            let (mut body, mut frames, mut cut, broken) = state?;
            let error = tokio::select! {
                piece = body.next() => match piece {
                    Some(Ok(bytes)) => {
                        let bytes = frames.as_mut().map_or(bytes.clone(), |frames| frames.push(&bytes).into());
                        return Some((Ok(bytes), Some((body, frames, cut, broken))));
                    }
                    Some(Err(_)) => broken,
                    None => return frames.map(|frames| (Ok(frames.end(None).into()), None)),
                },
                error = &mut cut => error,
            };
            let last = match frames {
                Some(frames) => Ok(frames.end(Some(&error)).into()),
                None if is_wait => Ok(json!({"StatusCode": 125, "Error": {"Message": error}})
                    .to_string()
                    .into()),
                None => Err(io::Error::other(error)),
            };
            Some((last, None))
        },
    );
    Body::from_stream(pieces)
}
