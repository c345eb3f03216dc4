//! Removes volumes, and gives them to slots or takes them away. Docker's other requests about volumes go to the local
//! engine.

use std::collections::BTreeSet;

use axum::{
    extract::{Request, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use shoal_scheduler::{
    order::{Order, OrderError},
    spec::ServiceSpec,
    task::TaskState,
    view::ClusterView,
    volume,
};

use super::{
    body, engine_proxy,
    error::ApiError,
    handle::{Handle, NodeState, Question},
    lookup::{self, Purpose},
    orders::{Concern, ask, carry_out, receipt_headers},
    query::{Id, Parameters},
    shoal::read_slot,
};
use crate::runtime::docker::EngineRefusal;

/// The name that a known volume has on its engine.
pub(super) fn name_on_engine(known: &Value) -> String {
    let [name, service, slot, node] =
        ["Name", "Service", "Slot", "Node"].map(|key| known[key].as_str().unwrap_or_default());
    volume::name_on_engine(name, service, slot, node)
}

/// Whether a known volume may have this name on its engine. If the name has a template that only a task can fill in,
/// the text before the template counts.
pub(super) fn may_be_named(known: &Value, volume: &str) -> bool {
    let name = name_on_engine(known);
    match name.split_once("{{") {
        None => name == volume,
        // Each task has a volume of its own, which nobody needs after the task.
        Some(_) if name.contains("{{.Task.") => false,
        Some((start, _)) => !start.is_empty() && volume.starts_with(start),
    }
}

/// Whether this node may remove the containers of ended tasks that use a volume, so that the engine can remove it.
///
/// An engine does not remove a volume that a container uses. This protects the data of a task that is about to start
/// again, if the data belongs to no slot. So the answer is false for the volumes of global services, of services that
/// only read them, and of services with a template in the volume's name.
pub(super) fn may_free(view: &ClusterView, volume: &str) -> bool {
    let specs = view.services.values().map(|one| &*one.spec);
    let users = specs.filter(|spec| {
        let mut mounts = spec.container().mounts.iter();
        mounts.any(|mount| match mount.source.split_once("{{") {
            Some((start, _)) => volume.starts_with(start),
            None => mount.source == volume,
        })
    });
    let users: Vec<&ServiceSpec> = users.collect();
    let has_global = users.iter().any(|spec| spec.mode.is_global());
    let mut mounts = users.iter().flat_map(|spec| &spec.container().mounts);
    let is_of_slots = mounts.any(|mount| mount.is_local_data() && mount.source == volume);
    users.is_empty() || (is_of_slots && !has_global)
}

/// The refusal to remove a volume that a slot needs, even if no container uses it now.
fn needed_by_slot(view: &ClusterView, volume: &str, known: &Value) -> OrderError {
    let [source, service, slot] =
        ["Name", "Service", "Slot"].map(|key| known[key].as_str().unwrap_or_default());
    let mut specs = view.services.values().map(|one| &one.spec);
    let spec = specs.find(|spec| spec.name == service);
    // Don't advise to release the slot: this would also give up the data that it uses now.
    if spec.is_some_and(|spec| !volume::is_mounted(spec, source)) {
        return OrderError::Volume(format!(
            "volume {volume} is kept for a rollback of service {service}. To remove it, first give up the rollback: \
             shoal service update {service}"
        ));
    }
    let holds = match name_on_engine(known) == volume {
        true => "holds",
        false => "may hold",
    };
    let data = format!("volume {volume} {holds} the data of {service}.{slot}");
    OrderError::Volume(match has_task_here(view, service, slot) {
        true => format!("{data}, which runs on this node. Remove the service first"),
        false => format!(
            "{data}. Remove the service first, or give up the data: shoal volume release {service} {slot}"
        ),
    })
}

/// Whether a task of a slot runs on this node, or will run soon. If so, an order to release the slot's volume is
/// refused.
fn has_task_here(view: &ClusterView, service: &str, slot: &str) -> bool {
    let mut tasks = view.tasks.values().map(|task| (task.node, &task.report));
    tasks.any(|(node, task)| {
        let is_of_slot = task.service_name == service && task.slot.to_string() == slot;
        let is_to_run = !task.state.is_terminal() && task.desired < TaskState::Shutdown;
        node == view.this_node && is_of_slot && is_to_run
    })
}

/// The refusal to remove a volume that this node (`me`) does not have, if other nodes have it.
fn only_elsewhere(known: &Value, me: &str, volume: &str) -> Option<ApiError> {
    let all = known.as_array().into_iter().flatten();
    let there = all.filter(|one| one["NodeID"] != me && may_be_named(one, volume));
    let nodes: BTreeSet<&str> = there.filter_map(|one| one["Node"].as_str()).collect();
    let nodes = Vec::from_iter(nodes).join(" and ");
    (!nodes.is_empty()).then(|| {
        ApiError::Engine(EngineRefusal {
            status: StatusCode::NOT_FOUND.as_u16(),
            message: format!(
                "volume {volume} is not on this machine, but on {nodes}: type the command there"
            ),
        })
    })
}

/// `DELETE /volumes/{name}`: the engine removes the volume, unless a slot needs it. If it was left behind, the cluster
/// forgets it, too. This also works if the engine no longer has it.
pub(super) async fn remove(
    State(handle): State<Handle>,
    Id(volume): Id,
    concern: Concern,
    request: Request,
) -> Result<Response, ApiError> {
    let node = handle.view.borrow().this_node;
    let state = *handle.state.borrow();
    let known = match state {
        // No slot needs the volume, and nobody would answer the question.
        NodeState::Inactive | NodeState::Pending => Value::Null,
        // Without an answer, the volume stays: a slot may need it.
        NodeState::Learning | NodeState::Active => {
            ask(&handle, |reply| Question::Volumes { reply }).await?
        }
    };
    let id = node.to_string();
    let here = known.as_array().into_iter().flatten();
    let here: Vec<&Value> = here.filter(|one| one["NodeID"] == id).collect();
    let needed = here
        .iter()
        .find(|one| one["IsLeft"] == false && may_be_named(one, &volume));
    if let Some(needed) = needed {
        return Err(needed_by_slot(&handle.view.borrow(), &volume, needed).into());
    }
    let is_left = here
        .iter()
        .any(|one| one["IsLeft"] == true && name_on_engine(one) == volume);
    let may_free = may_free(&handle.view.borrow(), &volume);
    if may_free {
        handle.engine.free_volume(&volume).await;
    }
    let answer = engine_proxy::forward(&handle, request).await;
    let is_missing = match &answer {
        Ok(answer) => answer.status() == StatusCode::NOT_FOUND,
        Err(error) => matches!(error, ApiError::NotFound { .. }),
    };
    if !is_left {
        let elsewhere = is_missing.then(|| only_elsewhere(&known, &id, &volume));
        return elsewhere.flatten().map_or(answer, Err);
    }
    let is_removed = matches!(&answer, Ok(answer) if answer.status().is_success());
    if !is_missing && !is_removed {
        return answer;
    }
    let order = Order::ForgetVolume {
        node,
        volume: volume.clone(),
    };
    match carry_out(&handle, order, concern).await {
        Ok(_) => Ok(StatusCode::NO_CONTENT.into_response()),
        Err(error) => {
            tracing::warn!(%volume, %error, "a volume was removed, but the cluster still lists it as left behind");
            answer
        }
    }
}

/// `POST /shoal/v1/volumes/release?service=&slot=[&force=]`
pub(super) async fn release(
    State(handle): State<Handle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let service = lookup::service_id(&handle, parameters.text("service"), Purpose::Write)?;
    let order = Order::ReleaseVolume {
        service,
        slot: read_slot(&view, service, parameters.text("slot"))?,
        force: parameters.flag("force"),
    };
    carry_out_and_answer(&handle, order, concern).await
}

/// `POST /shoal/v1/volumes/adopt?service=&slot=&node=[&force=]`
pub(super) async fn adopt(
    State(handle): State<Handle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let service = lookup::service_id(&handle, parameters.text("service"), Purpose::Write)?;
    let order = Order::AdoptVolume {
        service,
        slot: read_slot(&view, service, parameters.text("slot"))?,
        node: lookup::node(&view, parameters.text("node"), Purpose::Write)?.id,
        force: parameters.flag("force"),
    };
    carry_out_and_answer(&handle, order, concern).await
}

pub(super) async fn carry_out_and_answer(
    handle: &Handle,
    order: Order,
    concern: Concern,
) -> Result<Response, ApiError> {
    let receipt = carry_out(handle, order, concern).await?;
    let answer = body::json(&json!({ "ID": receipt.id, "Warnings": receipt.warnings }))?;
    Ok((receipt_headers(&receipt), answer).into_response())
}
