//! `/swarm`: whether this node is in a cluster, and the settings of the whole cluster.

use std::time::Duration;

use axum::{
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use shoal_scheduler::spec::floating;
use shoal_scheduler::spec::zone;
use shoal_scheduler::{
    order::{Order, OrderError},
    spec::{ClusterSpec, UnusedSettings},
};
use tokio::{sync::oneshot, time::timeout};

use super::{info, join_token};
use crate::{
    backend::{
        handle::{AgentHandle, LeaveRequest},
        orders::{Concern, carry_out, enqueue, receipt_headers, until_seen},
    },
    http::{
        body,
        body::JsonText,
        error::ApiError,
        query::{Parameters, ReadOnly},
    },
};

/// Timeout for the answer to a request to leave. Other nodes have 90 s to take over the node's tasks. After that, the
/// tasks have 60 s to stop. The docker client waits for the answer without a limit.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(180);
pub(crate) const NO_LOCK: &str = "there is nothing to lock: each node's key is in its own data directory, and secrets are \
    encrypted for the nodes that may read them";
const NO_CA: &str =
    "there is no certificate authority: nodes know each other by their keys, which don't expire";
const WORKER_REMARK: &str =
    "0000ThisTokenMakesAManager0000ForAWorkerThenType0DockerNodeDemote0000000";
/// The address pool that Swarm shows if a user has chosen none, and the prefix length of its subnets.
const SWARMS_POOL: (&str, u32) = ("10.0.0.0/8", 24);

/// `GET /swarm`
pub(crate) async fn inspect(
    State(handle): State<AgentHandle>,
    read_only: Option<axum::Extension<ReadOnly>>,
) -> Result<Response, ApiError> {
    let is_locked = handle.view.borrow().people.grants.is_locked();
    let token = match read_only {
        Some(_) => String::new(),
        None if is_locked => {
            "(the cluster is locked: get a token with `shoal token create`)".to_owned()
        }
        None => join_token::standing(&handle, false).await?,
    };
    let view = handle.view.borrow().clone();
    let mut cluster = serde_json::to_value(info::cluster(&view))?;
    let has_level = handle.requests.is_some()
        && !view
            .nodes
            .values()
            .any(|node| node.facts.lacks_level(zone::FLEET_LEVEL));
    let worker = match token.parse::<shoal_net::JoinToken>() {
        Ok(_) if has_level => Some(join_token::standing(&handle, true).await?),
        // With older nodes, one token serves for both roles. The docker client prints nothing but the token, so the token has
        // to say that.
        Ok(token) => token.with_remark(WORKER_REMARK),
        Err(_) => None,
    };
    cluster["JoinTokens"] =
        json!({ "Worker": worker.as_ref().unwrap_or(&token), "Manager": token });
    cluster["TLSInfo"] = json!({});
    if view.spec.default_addr_pool.is_empty() {
        // Only for programs. People read `/info`, which shows no pool in this case, because Shoal's networks have other
        // sizes.
        cluster["DefaultAddrPool"] = json!([SWARMS_POOL.0]);
        cluster["SubnetSize"] = json!(SWARMS_POOL.1);
    }
    body::json(&cluster)
}

pub(crate) fn read<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, ApiError> {
    serde_json::from_str(text)
        .map_err(|error| ApiError::Bad(format!("the request can't be read: {error}")))
}

/// `POST /swarm/leave?force=`. Answers when the node has left.
pub(crate) async fn leave(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<StatusCode, ApiError> {
    let (reply, left) = oneshot::channel();
    let force = parameters.flag("force");
    enqueue(&handle.leaving, LeaveRequest { force, reply }).await?;
    match timeout(LEAVE_TIME_MAX, left).await {
        Ok(Ok(Ok(()))) => Ok(StatusCode::OK),
        Ok(Ok(Err(why))) => Err(ApiError::Unavailable(why)),
        Ok(Err(_)) => Err(ApiError::Stopping),
        Err(_) => Err(ApiError::NoAnswer(LEAVE_TIME_MAX.as_secs())),
    }
}

/// `POST /swarm/update?version=&rotateWorkerToken=&rotateManagerToken=&rotateManagerUnlockKey=`
pub(crate) async fn update(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let version = parameters.version("swarm")?;
    if parameters.flag("rotateManagerUnlockKey") {
        return Err(OrderError::Unsupported(NO_LOCK.into()).into());
    }
    let view = handle.view.borrow().clone();
    let spec = changed(&view.spec, &read(&text)?)?;
    let rotation = |spec: &ClusterSpec| spec.ca_config.get("ForceRotate").copied();
    if rotation(&spec) != rotation(&view.spec) {
        return Err(OrderError::Unsupported(NO_CA.into()).into());
    }
    let mut answer = StatusCode::OK.into_response();
    let with_former_history = ClusterSpec {
        orchestration: view.spec.orchestration.clone(),
        ..spec.clone()
    };
    let is_same =
        with_former_history == view.spec && spec.task_history() == view.spec.task_history();
    if !is_same || version != view.spec_version {
        let receipt = carry_out(&handle, Order::UpdateCluster { version, spec }, concern).await?;
        until_seen(&handle, |view| view.spec_version != version).await;
        answer.headers_mut().extend(receipt_headers(&receipt));
    }
    if parameters.flag("rotateWorkerToken") || parameters.flag("rotateManagerToken") {
        carry_out(&handle, Order::RotateTokens, Concern(None)).await?;
        until_seen(&handle, |view| {
            !view.tokens.iter().any(|token| token.is_standing)
        })
        .await;
    }
    Ok(answer)
}

/// The settings of a cluster after a change. As on Swarm, settings that the request leaves out stay as they are.
///
/// # Errors
/// If the request is invalid, or asks for protection that Shoal does not have.
pub(crate) fn changed(current: &ClusterSpec, asked: &Value) -> Result<ClusterSpec, ApiError> {
    for (setting, why) in [
        ("/EncryptionConfig", NO_LOCK),
        ("/CAConfig/ExternalCAs", NO_CA),
        ("/CAConfig/SigningCACert", NO_CA),
        ("/CAConfig/SigningCAKey", NO_CA),
    ] {
        if asked.pointer(setting).is_some_and(says_something) {
            return Err(OrderError::Unsupported(why.into()).into());
        }
    }
    let spec: Option<ClusterSpec> = serde_json::from_value(asked.clone())
        .map_err(|error| ApiError::Bad(format!("the request can't be read: {error}")))?;
    let mut spec = spec.unwrap_or_default();
    if !asked["Labels"].is_object() {
        spec.labels.clone_from(&current.labels);
    }
    // A client that replaces the labels does not mean the floating addresses. An empty list removes those.
    for (zone, list) in current.floating_zones() {
        spec.labels
            .entry(format!("{}{zone}", floating::LABEL))
            .or_insert_with(|| list.to_owned());
    }
    spec.labels
        .retain(|label, list| !(label.starts_with(floating::LABEL) && list.is_empty()));
    let history = &mut spec.orchestration.task_history_retention_limit;
    *history = history.or(current.orchestration.task_history_retention_limit);
    let merged = |former: &UnusedSettings, new: UnusedSettings| {
        let mut all = former.clone();
        all.extend(new);
        all
    };
    Ok(ClusterSpec {
        raft: merged(&current.raft, spec.raft),
        dispatcher: merged(&current.dispatcher, spec.dispatcher),
        ca_config: merged(&current.ca_config, spec.ca_config),
        labels: spec.labels,
        orchestration: spec.orchestration,
        // Only a new cluster can get these.
        default_addr_pool: current.default_addr_pool.clone(),
        subnet_size: current.subnet_size,
        data_path_port: current.data_path_port,
    })
}

/// Whether a value contains anything except null, false, zeros and empty texts. Clients send only these for settings
/// that the user has not chosen.
fn says_something(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_set) => *is_set,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(list) => list.iter().any(says_something),
        Value::Object(map) => map.values().any(says_something),
    }
}

/// `GET /swarm/unlockkey`
pub(crate) async fn unlock_key() -> Result<Response, ApiError> {
    body::json(&json!({ "UnlockKey": "" }))
}

/// `POST /swarm/unlock`
pub(crate) async fn unlock() -> ApiError {
    ApiError::Conflict("swarm is not locked")
}
