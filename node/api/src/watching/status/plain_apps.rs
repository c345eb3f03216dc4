//! `GET /shoal/v1/status/compose`: the apps that Docker Compose runs on the machines of this zone, and how to take them over.

use std::{collections::BTreeMap, time::Duration};

use axum::{extract::State, response::Response};
use futures_util::future::join_all;
use shoal_api_types::{
    apps::plain::{HASH_LABEL, ONE_OFF_LABEL, PlainApp},
    objects::Container,
};
use shoal_membership::NodeId;
use shoal_scheduler::view::NodeStatus;
use tokio::time::timeout;

use crate::{
    backend::handle::AgentHandle,
    containers::{container_search::get_from, engine_proxy},
    http::{body, error::ApiError},
};

/// The status must not wait for a slow machine.
const PATIENCE: Duration = Duration::from_secs(2);
/// In a larger zone, the list has only the apps of this machine.
const ASKED_MAX: usize = 64;

pub(crate) async fn list(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    if let Some(person) = &handle.person {
        person
            .grant
            .check_admin("list the apps of Docker Compose")
            .map_err(ApiError::Forbidden)?;
    }
    let view = handle.view.borrow().clone();
    let up = view
        .nodes
        .values()
        .filter(|node| node.status == NodeStatus::Ready);
    let mut nodes = Vec::from_iter(up.filter(|node| !view.is_distant(node.id)));
    if nodes.len() > ASKED_MAX {
        nodes.retain(|node| node.id == view.this_node);
    }
    let answers = join_all(
        nodes
            .iter()
            .map(|node| timeout(PATIENCE, running_on(&handle, node.id))),
    )
    .await;
    let mut apps = BTreeMap::new();
    for (node, answer) in nodes.iter().zip(answers) {
        let containers = answer.ok().flatten().into_iter().flatten();
        let services = containers.filter(|one| {
            one.labels
                .get(ONE_OFF_LABEL)
                .is_none_or(|word| word != "True")
        });
        // The newest container comes first, and has the options of the last `up`.
        for app in services.filter_map(|one| PlainApp::of(&one, &node.hostname)) {
            apps.entry((app.name.clone(), app.machine.clone()))
                .or_insert(app);
        }
    }
    body::json(&Vec::from_iter(apps.into_values()))
}

async fn running_on(handle: &AgentHandle, node: NodeId) -> Option<Vec<Container>> {
    let path = format!("/containers/json?filters=%7B%22label%22%3A%5B%22{HASH_LABEL}%22%5D%7D");
    let is_here = node == handle.view.borrow().this_node;
    match is_here {
        true => engine_proxy::ask(handle, Default::default(), &path).await,
        false => serde_json::from_value(get_from(handle, node, &path).await.ok()?).ok(),
    }
}
