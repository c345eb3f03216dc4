//! Finds the machine that has a container.
//!
//! A container of a task is found by its id, the first four or more digits of that, its name, or the name of its slot, such
//! as `web.2`. That of a project is also found by the name that Docker Compose would give it.
//! Any other container of another machine is found only by twelve or more digits of its id. Otherwise
//! `docker rm web` could hit a container that merely has the same name. The id of a task finds no container, because
//! `docker inspect` would then no longer show the task.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use axum::{body::Body, extract::Request, http::header};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use shoal_membership::NodeId;
use shoal_scheduler::{
    task::Slot,
    view::{ClusterView, NodeStatus, TaskView},
};
use tokio::time::timeout;

use super::engine_proxy;
use crate::{backend::handle::AgentHandle, http::error::ApiError};

/// A request with this header is about the containers of the node that gets it.
pub(crate) const HERE: &str = "shoal-this-node";
const TASK_PREFIX_MIN: usize = 4;
const OTHER_PREFIX_MIN: usize = 12;
/// Containers that are no tasks are searched only in clusters up to this size.
const SEARCHED_MAX: usize = 64;
const SEARCH_TIME_MAX: Duration = Duration::from_secs(3);
const ANSWER_BYTES_MAX: usize = 8 << 20;
/// The maximum memory that a parsed answer may take, in bytes.
const PARSED_BYTES_MAX: usize = 32 << 20;

pub(crate) fn is_hexadecimal(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The node and the id of a container. `None`: the name is for the local engine, as it is.
pub(crate) async fn find(
    handle: &AgentHandle,
    wanted: &str,
) -> Result<Option<(NodeId, String)>, ApiError> {
    let view = handle.view.borrow().clone();
    let tasks = of_tasks(&view, wanted);
    let is_id = (OTHER_PREFIX_MIN..=64).contains(&wanted.len()) && is_hexadecimal(wanted);
    let is_local =
        |task: &&TaskView| task.node == view.this_node && task.report.container.starts_with(wanted);
    if tasks.iter().all(is_local) && !(is_id && tasks.is_empty() && view.nodes.len() > 1) {
        return Ok(None);
    }
    let here: Option<Value> = engine_proxy::ask(
        handle,
        Default::default(),
        &format!("/containers/{wanted}/json"),
    )
    .await;
    // A worker may claim the container of another node. So one id on two nodes is ambiguous.
    let mut found: BTreeSet<(String, NodeId)> = tasks
        .iter()
        .map(|task| (task.report.container.clone(), task.node))
        .collect();
    // An ended task keeps Compose's name on this engine if its successor runs elsewhere.
    let is_named_task = |here: &Value| {
        here["Config"]["Labels"]["com.docker.swarm.task.id"].is_string()
            && here["Name"] == format!("/{wanted}")
    };
    // The engine knows of a replaced container before the view does.
    let is_here = found.iter().all(|(_, node)| *node == view.this_node);
    let here = here.filter(|here| {
        is_here || !is_named_task(here) || found.iter().any(|(id, _)| id.is_empty())
    });
    match here.as_ref().and_then(|here| here["Id"].as_str()) {
        Some(id) if id == wanted || !id.starts_with(wanted) => return Ok(None),
        Some(id) => drop(found.insert((id.to_owned(), view.this_node))),
        None if found.is_empty() && view.nodes.len() <= SEARCHED_MAX => {
            found = of_other_engines(handle, &view, wanted).await
        }
        None => {}
    }
    match (found.pop_first(), found.len()) {
        (None, _) => Ok(None),
        (Some((id, node)), 0) if id.len() == 64 && is_hexadecimal(&id) => Ok(Some((node, id))),
        (Some(_), 0) => Err(ApiError::Bad(format!(
            "task {wanted} has no container: it is a process, or has not started yet"
        ))),
        (Some(_), others) => Err(ApiError::Ambiguous {
            kind: "container",
            id: wanted.to_owned(),
            matches: others + 1,
            choices: String::new(),
        }),
    }
}

pub(crate) fn compose_name(view: &ClusterView, task: &TaskView) -> Option<String> {
    view.services
        .get(&task.report.service)?
        .spec
        .container_name(task.report.slot.number())
}

/// The tasks that a name or id may mean.
pub(crate) fn of_tasks<'a>(view: &'a ClusterView, wanted: &str) -> Vec<&'a TaskView> {
    // A worker could report tasks of any service.
    let tasks = view.tasks.values().filter(|task| {
        view.nodes
            .get(&task.node)
            .is_some_and(|node| !node.is_demoted || node.may_use(task.report.service))
    });
    let rank = |task: &&TaskView| {
        (
            task.node_is_alive,
            !task.report.container.is_empty(),
            !task.report.state.is_terminal() || task.report.is_halted(),
            task.report.slot == Slot::Node(view.this_node),
            task.report.created_at,
        )
    };
    // A name must not capture the requests for another container's id.
    let may_be_name = wanted.len() < OTHER_PREFIX_MIN || !is_hexadecimal(wanted);
    let mut of_compose = Vec::from_iter(
        tasks
            .clone()
            .filter(|task| may_be_name && compose_name(view, task).as_deref() == Some(wanted)),
    );
    // A program asks about its own container by its host name.
    if of_compose.is_empty() && may_be_name {
        of_compose.extend(tasks.clone().filter(|task| {
            let service = view
                .services
                .get(&task.report.service)
                .filter(|_| task.node == view.this_node);
            service
                .and_then(|one| one.spec.default_host_name(task.report.slot.number()))
                .as_deref()
                == Some(wanted)
        }));
    }
    if !of_compose.is_empty() {
        of_compose.sort_by_key(rank);
        return BTreeMap::from_iter(
            of_compose
                .into_iter()
                .map(|task| (task.report.service, task)),
        )
        .into_values()
        .collect();
    }
    if is_hexadecimal(wanted) {
        return tasks
            .filter(|task| {
                wanted.len() >= TASK_PREFIX_MIN && task.report.container.starts_with(wanted)
            })
            .collect();
    }
    let named = view.services.values().filter_map(|service| {
        Some((
            service.id,
            wanted.strip_prefix(&service.spec.name)?.strip_prefix('.')?,
        ))
    });
    let named: BTreeMap<_, &str> = named.collect();
    let is_meant = |task: &&TaskView| {
        let (report, Some(rest)) = (&task.report, named.get(&task.report.service)) else {
            return false;
        };
        let slot = match report.slot {
            // Swarm counts the runs of a job from 0.
            Slot::Number(_) if report.run > 0 => (report.run - 1).to_string(),
            slot => slot.to_string(),
        };
        let is_on = |name: &str| {
            matches!(report.slot, Slot::Node(_))
                && view
                    .nodes
                    .get(&task.node)
                    .is_some_and(|node| node.hostname == name)
        };
        *rest == slot || *rest == format!("{slot}.{}", report.id) || is_on(rest)
    };
    tasks
        .filter(is_meant)
        .max_by_key(rank)
        .into_iter()
        .collect()
}

async fn of_other_engines(
    handle: &AgentHandle,
    view: &ClusterView,
    wanted: &str,
) -> BTreeSet<(String, NodeId)> {
    let others = view
        .nodes
        .values()
        .filter(|node| node.id != view.this_node && node.status == NodeStatus::Ready);
    let (others, path): (Vec<NodeId>, _) = (
        others.map(|node| node.id).collect(),
        &format!("/containers/{wanted}/json"),
    );
    let answers = stream::iter(others).map(|node| async move {
        let found = timeout(SEARCH_TIME_MAX, get_from(handle, node, path))
            .await
            .ok()?
            .ok()?;
        Some((
            found["Id"]
                .as_str()
                .filter(|id| id.starts_with(wanted))?
                .to_owned(),
            node,
        ))
    });
    answers
        .buffer_unordered(SEARCHED_MAX)
        .collect::<Vec<_>>()
        .await
        .into_iter()
        .flatten()
        .collect()
}

/// Asks the API of another node about its own containers. The error is for users.
pub(crate) async fn get_from(
    handle: &AgentHandle,
    node: NodeId,
    path: &str,
) -> Result<Value, String> {
    let request = Request::get(path)
        .header(header::HOST, "shoal")
        .header(HERE, "true")
        .body(Body::empty());
    let request = request.map_err(|error| error.to_string())?;
    let answer = engine_proxy::send(handle.others.connect(node).await?, request)
        .await
        .map_err(|_| "the connection broke")?;
    json_of(answer.map(Body::new)).await
}

/// The body of an answer. The error is for users.
pub(crate) async fn json_of(answer: axum::response::Response) -> Result<Value, String> {
    let is_fine = answer.status().is_success();
    let bytes = axum::body::to_bytes(answer.into_body(), ANSWER_BYTES_MAX)
        .await
        .map_err(|error| error.to_string())?;
    // An object takes hundreds of bytes in memory, even if its text has only a few.
    let weights = bytes.iter().map(|byte| match byte {
        b'{' => 800,
        b'[' | b':' => 128,
        b',' => 64,
        _ => 0,
    });
    if weights.fold(0, usize::saturating_add) > PARSED_BYTES_MAX {
        return Err("its answer is too large".to_owned());
    }
    match serde_json::from_slice::<Value>(&bytes).map_err(|error| error.to_string())? {
        body if is_fine => Ok(body),
        body => Err(body["message"]
            .as_str()
            .unwrap_or("it refuses")
            .chars()
            .take(300)
            .collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_that_would_fill_the_memory_is_not_parsed() {
        let list = |length| {
            axum::response::Response::new(format!("[{}{{}}]", "{},".repeat(length)).into())
        };
        assert!(json_of(list(1_000)).await.is_ok());
        assert!(json_of(list(100_000)).await.is_err());
    }
}
