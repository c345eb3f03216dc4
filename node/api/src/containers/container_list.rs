//! `GET /shoal/v1/containers`: the containers of all machines. The parameters are those of `/containers/json`.

use std::time::Duration;

use axum::{
    body::Body,
    extract::{Request, State},
    http::Uri,
    response::Response,
};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use shoal_api_types::objects::Containers;
use shoal_scheduler::view::{NodeStatus, harmless};
use tokio::time::timeout;

use super::{
    container_search::{get_from, json_of},
    engine_proxy,
};
use crate::{
    backend::handle::AgentHandle,
    http::{body, error::ApiError},
};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// How many nodes are asked at the same time.
const ASKED_MAX: usize = 64;

pub(crate) async fn list(
    State(handle): State<AgentHandle>,
    uri: Uri,
) -> Result<Response, ApiError> {
    let (containers, warnings) = all(&handle, &uri).await;
    body::json(&Containers {
        containers,
        warnings,
    })
}

/// The containers, and warnings about machines whose containers are missing.
pub(crate) async fn all(handle: &AgentHandle, uri: &Uri) -> (Vec<Value>, Vec<String>) {
    let view = handle.view.borrow().clone();
    let path = &format!("/containers/json?{}", uri.query().unwrap_or_default());
    let nodes: Vec<_> = view
        .nodes
        .values()
        .filter(|node| !node.has_left)
        .map(|node| (node.id, node.hostname.clone(), node.status))
        .collect();
    let me = view.this_node;
    let answers = stream::iter(nodes).map(|(node, name, status)| async move {
        let asking = async {
            match status {
                _ if node == me => of_this_node(handle, path).await,
                _ if handle.view.borrow().is_offline(node) => Err("its zone is offline".to_owned()),
                NodeStatus::Down => Err("it is down".to_owned()),
                _ => get_from(handle, node, path).await,
            }
        };
        (
            name,
            timeout(ANSWER_TIME_MAX, asking)
                .await
                .unwrap_or_else(|_| Err("it does not answer".to_owned())),
        )
    });
    let (mut containers, mut warnings) = (Vec::new(), Vec::new());
    for (name, answer) in answers.buffered(ASKED_MAX).collect::<Vec<_>>().await {
        match answer {
            Ok(Value::Array(listed)) => {
                containers.extend(listed.into_iter().filter(Value::is_object).map(|mut one| {
                    one["Node"] = name.as_str().into();
                    one
                }))
            }
            Ok(_) => warnings.push(format!("the list of {name} can't be read")),
            Err(why) => warnings.push(harmless(&format!(
                "the containers of {name} are missing: {why}"
            ))),
        }
    }
    (containers, warnings)
}

async fn of_this_node(handle: &AgentHandle, path: &str) -> Result<Value, String> {
    let mut request = Request::get(path)
        .body(Body::empty())
        .map_err(|error| error.to_string())?;
    request.extensions_mut().insert(handle.newest_api());
    json_of(
        engine_proxy::forward(handle, request)
            .await
            .map_err(|error| error.to_string())?,
    )
    .await
}
