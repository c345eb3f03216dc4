//! `GET /shoal/v1/rebalance`: the moves that would spread the apps of this node's zone. It moves nothing.

use std::collections::BTreeSet;

use axum::{extract::State, response::Response};
use shoal_api_types::objects::{AppMove, MachineMemory, Rebalance};
use shoal_membership::NodeId;
use shoal_scheduler::{
    capacity::{Cluster, Move},
    task::{ServiceId, Slot, TaskState},
    view::ClusterView,
};

use crate::{
    backend::handle::AgentHandle,
    http::{body, error::ApiError},
    monitor::failures::node_name,
};

/// A machine with fewer apps is worth a rebalance only if it is nearly full.
const MANY_APPS: usize = 4;

pub(crate) async fn get(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let (mut cluster, mut answer) = (
        own_zone(&view, handle.capacity().await),
        Rebalance::default(),
    );
    answer.moves = cluster
        .rebalance()
        .iter()
        .map(|one| describe(&view, one))
        .collect();
    answer.machines = cluster
        .machines
        .keys()
        .filter_map(|id| Some((node_name(&view, *id), memory_of(&cluster, *id)?)))
        .collect();
    answer.machines.sort_by(|one, other| one.0.cmp(&other.0));
    body::json(&answer)
}

fn own_zone(view: &ClusterView, mut cluster: Cluster) -> Cluster {
    cluster.machines.retain(|id, _| !view.is_distant(*id));
    cluster
}

pub(super) fn memory_of(cluster: &Cluster, node: NodeId) -> Option<MachineMemory> {
    let mut memory = MachineMemory::default();
    (memory.size, memory.used) = (cluster.machines.get(&node)?.memory, cluster.used_on(node));
    Some(memory)
}

fn describe(view: &ClusterView, planned: &Move) -> AppMove {
    let (mut one, parts) = (AppMove::default(), &planned.parts);
    (one.app, one.to_id) = (parts[0].app.clone(), planned.to.to_string());
    [one.from, one.to] = [planned.from, planned.to].map(|node| node_name(view, node));
    one.memory = parts
        .iter()
        .map(|part| part.footprint.memory)
        .fold(0, u64::saturating_add);
    // The command waits for these slots, so a finished migration must not stand for its database.
    let runs = |slot: &(ServiceId, Slot)| {
        let mut tasks = view.tasks.values().map(|task| &task.report);
        view.homes.contains_key(slot)
            && tasks
                .any(|task| (task.service, task.slot) == *slot && task.state == TaskState::Running)
    };
    let firsts = parts.iter().filter(|part| part.has_data()).map(|part| {
        part.slots
            .iter()
            .copied()
            .find(runs)
            .unwrap_or(part.slots[0])
    });
    one.slots = firsts
        .filter_map(|(id, slot)| Some((view.services.get(&id)?.spec.name.clone(), slot.number()?)))
        .collect();
    let services = parts
        .iter()
        .flat_map(|part| &part.slots)
        .filter_map(|slot| view.services.get(&slot.0));
    let left = services
        .flat_map(|service| service.spec.extras().folders)
        .filter(|folder| folder.node == planned.from.to_string());
    one.folders = BTreeSet::from_iter(left.map(|folder| folder.path))
        .into_iter()
        .collect();
    one
}

/// Suggests a rebalance if it would relieve a machine that is nearly full, or runs most apps.
pub(super) fn advice(view: &ClusterView, cluster: &Cluster) -> Option<String> {
    let moves = own_zone(view, cluster.clone()).rebalance();
    let from = moves.first()?.from;
    let (memory, name) = (memory_of(cluster, from)?, node_name(view, from));
    let (own, all) = (
        cluster
            .apps()
            .filter(|app| app[0].place() == Some(from))
            .count(),
        cluster.apps().count(),
    );
    let state = if memory.used > memory.size / 5 * 4 {
        format!("{name} has little memory left")
    } else if own >= MANY_APPS && own * 3 > all * 2 {
        format!("{name} runs {own} of {all} apps")
    } else {
        return None;
    };
    Some(format!(
        "{state}. To see how the apps could be spread: shoal rebalance --plan"
    ))
}
