//! `/nodes`: the nodes of the cluster.

use axum::{
    extract::State,
    response::{IntoResponse, Response},
};
use shoal_membership::NodeId;
use shoal_scheduler::{
    order::Order,
    spec::{Availability, NodeSpec},
    view::{ClusterView, NodeStatus, NodeView},
};

use super::node_object::{self, role};
use crate::{
    AgentRequest,
    backend::{
        handle::{AgentHandle, Question},
        lookup,
        lookup::Purpose,
        orders::{Concern, ask, carry_out, receipt_headers, until_seen},
    },
    http::{
        body::{JsonText, json},
        error::ApiError,
        filters::Filters,
        query::{Id, Parameters},
    },
};

const FILTERS: [&str; 6] = ["id", "name", "label", "node.label", "role", "membership"];

/// `GET /nodes`
pub(crate) async fn list(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let filters = Filters::read(&parameters, &FILTERS)?;
    check_values(&filters, "role", &["manager", "worker"])?;
    check_values(&filters, "membership", &["accepted", "pending"])?;
    let view = handle.view.borrow().clone();
    let nodes = view.nodes.values().filter(|node| matches(node, &filters));
    let reach = handle.reach.borrow().clone();
    let leader = view.leader();
    let objects = nodes.map(|node| node_object::of(node, leader, &reach));
    json(&objects.collect::<Vec<_>>())
}

fn check_values(filters: &Filters, key: &str, known: &[&str]) -> Result<(), ApiError> {
    let bad = filters
        .values(key)
        .and_then(|values| values.iter().find(|value| !known.contains(&value.as_str())));
    match bad {
        Some(value) => Err(ApiError::Bad(format!("Invalid {key} filter: '{value}'"))),
        None => Ok(()),
    }
}

fn matches(node: &NodeView, filters: &Filters) -> bool {
    filters.any("role", |word| word == role(node))
        && filters.any("membership", |membership| membership == "accepted")
        && filters.any("name", |name| node.hostname.starts_with(name))
        && filters.any("id", |id| node.id.to_string().starts_with(id))
        && filters.labels("node.label", &node.spec.labels)
        && filters.labels("label", &node.facts.engine_labels)
}

/// `GET /nodes/{id}`
pub(crate) async fn inspect(
    State(handle): State<AgentHandle>,
    Id(id): Id,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let node = lookup::node(&view, &id, Purpose::Read)?;
    let reach = handle.reach.borrow().clone();
    json(&node_object::of(node, view.leader(), &reach))
}

/// `POST /nodes/{id}/update?version=`
pub(crate) async fn update(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    parameters: Parameters,
    concern: Concern,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let spec: NodeSpec = serde_json::from_str(&text)
        .map_err(|error| ApiError::Bad(format!("the node's spec can't be read: {error}")))?;
    let version = parameters.version("node")?;
    if !matches!(
        spec.role.as_str(),
        "" | NodeSpec::MANAGER | NodeSpec::WORKER
    ) {
        let role = spec.role.escape_debug();
        return Err(ApiError::Bad(format!(
            "invalid role '{role}': it must be manager or worker"
        )));
    }
    let node = find(&handle, &id)?;
    let warnings = warnings_of_drain(&handle, node, &spec).await;
    let order = Order::UpdateNode {
        node,
        version,
        spec,
    };
    let mut receipt = carry_out(&handle, order, concern).await?;
    receipt.warnings.extend(warnings);
    until_seen(&handle, |view| {
        view.nodes
            .get(&node)
            .is_none_or(|node| node.version != version)
    })
    .await;
    Ok(receipt_headers(&receipt).into_response())
}

/// `POST /shoal/v1/plan/nodes/{id}`: what a new spec of the node would start, stop and move.
pub(crate) async fn plan(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let spec: NodeSpec = serde_json::from_str(&text)
        .map_err(|error| ApiError::Bad(format!("the node's spec can't be read: {error}")))?;
    let (node, availability) = (find(&handle, &id)?, spec.availability);
    json(
        &ask(&handle, |reply| Question::NodeForecast {
            node,
            availability,
            reply,
        })
        .await?,
    )
}

/// Names the tasks that will stop because no other node can run them. Empty if the new spec does not drain the node.
async fn warnings_of_drain(handle: &AgentHandle, node: NodeId, spec: &NodeSpec) -> Vec<String> {
    let is_drained = |view: &ClusterView| {
        let known = view.nodes.get(&node);
        known.is_some_and(|node| node.spec.availability == Availability::Drain)
    };
    if spec.availability != Availability::Drain || is_drained(&handle.view.borrow()) {
        return Vec::new();
    }
    // If there is no answer, the node is drained without warnings.
    handle
        .request(|reply| AgentRequest::Drain(node, reply))
        .await
        .unwrap_or_default()
}

/// `DELETE /nodes/{id}?force=&stolen=`
pub(crate) async fn remove(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let node = find_to_remove(&handle, &id)?;
    let order = match parameters.flag("stolen") {
        true => Order::RemoveStolenNode { node },
        false => Order::RemoveNode {
            node,
            force: parameters.flag("force"),
        },
    };
    let receipt = carry_out(&handle, order, concern).await?;
    Ok(receipt_headers(&receipt).into_response())
}

/// Finds the node to remove. If several nodes have this name, and exactly one of them is down, finds that node.
fn find_to_remove(handle: &AgentHandle, id: &str) -> Result<NodeId, ApiError> {
    let ambiguous = match find(handle, id) {
        Err(error @ ApiError::Ambiguous { .. }) => error,
        found => return found,
    };
    let view = handle.view.borrow().clone();
    let is_dead = |node: &&NodeView| node.hostname == id && node.status == NodeStatus::Down;
    let mut dead = view.nodes.values().filter(is_dead);
    match (dead.next(), dead.next()) {
        (Some(node), None) => Ok(node.id),
        _ => Err(ambiguous),
    }
}

fn find(handle: &AgentHandle, id: &str) -> Result<NodeId, ApiError> {
    let view = handle.view.borrow().clone();
    lookup::node(&view, id, Purpose::Write).map(|node| node.id)
}
