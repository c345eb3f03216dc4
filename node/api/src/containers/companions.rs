//! Shows the Compose containers of all machines to programs that mount Docker's socket, such as proxies and backup tools.
//! Under Compose, they would all be on one engine.

use std::{collections::BTreeSet, time::Duration};

use axum::response::Response;
use futures_util::{StreamExt, stream};
use serde_json::Value;
use shoal_runtime::docker::EngineClient;
use shoal_scheduler::{
    task::TaskId,
    view::{ClusterView, NodeStatus, ServiceView, TaskView},
};
use tokio::{net::UnixStream, time::timeout};

use super::container_search::{get_from, json_of};
use crate::{
    backend::handle::AgentHandle,
    http::{body, error::ApiError},
};

/// A machine that has just died must not hold the list up for long.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
/// How many nodes are asked at the same time.
const ASKED_MAX: usize = 64;

/// The client of a socket that containers mount.
#[derive(Clone, Copy)]
pub(crate) struct Companion {
    /// `None`: the agent can't see the client's process.
    pub(crate) task: Option<TaskId>,
    /// A global service looks after each machine with a task of its own, so it sees no other machines.
    pub(crate) sees_all: bool,
}

impl Companion {
    pub(crate) fn of(engine: &EngineClient, client: &UnixStream) -> Self {
        let found = client
            .peer_cred()
            .ok()
            .and_then(|peer| engine.task_of_process(peer.pid()?));
        Self {
            task: found.map(|(task, _)| task),
            sees_all: !found.is_some_and(|(_, is_global)| is_global),
        }
    }
}

/// The tasks of other machines whose containers companions see. A worker counts only for the services that are placed on it.
pub(crate) fn remote_tasks(view: &ClusterView) -> impl Iterator<Item = (&TaskView, &ServiceView)> {
    view.tasks.values().filter_map(|task| {
        let service = view.services.get(&task.report.service)?;
        let is_seen = task.node != view.this_node
            && task.node_is_alive
            && service.spec.project().is_some()
            && view.nodes.get(&task.node)?.may_use(service.id)
            && !(service.spec.is_per_zone() && view.is_distant(task.node));
        is_seen.then_some((task, service))
    })
}

/// Adds the containers of other machines to this engine's list. `query`: that of the client's request.
pub(super) async fn complete(
    handle: &AgentHandle,
    query: &str,
    limit: Option<usize>,
    local: Response,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let placed =
        BTreeSet::from_iter(remote_tasks(&view).map(|(task, service)| (task.node, service.id)));
    let mut nodes = BTreeSet::from_iter(placed.iter().map(|(node, _)| *node));
    nodes.retain(|node| view.nodes[node].status == NodeStatus::Ready);
    if nodes.is_empty() || !local.status().is_success() {
        return Ok(local);
    }
    let mut all: Vec<Value> =
        serde_json::from_value(json_of(local).await.map_err(ApiError::Unavailable)?)?;
    let path = &format!("/containers/json?{query}");
    let asking = stream::iter(nodes).map(|node| async move {
        (
            node,
            timeout(ANSWER_TIME_MAX, get_from(handle, node, path)).await,
        )
    });
    for (node, answer) in asking.buffered(ASKED_MAX).collect::<Vec<_>>().await {
        let Ok(Ok(Value::Array(listed))) = answer else {
            tracing::debug!(%node, "a list of containers lacks those of a node that does not answer");
            continue;
        };
        all.extend(listed.into_iter().filter(|one| {
            let service = one["Labels"]["com.docker.swarm.service.id"]
                .as_str()
                .and_then(|id| id.parse().ok());
            service.is_some_and(|service| placed.contains(&(node, service)))
        }));
    }
    all.sort_by_key(|one| std::cmp::Reverse(one["Created"].as_i64()));
    all.truncate(limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX));
    body::json(&all)
}
