//! Removes volumes, and gives them to slots or takes them away. Docker's other requests about volumes go to the local
//! engine.

pub(crate) mod cluster_volumes;
pub(crate) mod compose_data;
pub(crate) mod keeping;
pub(crate) mod snapshots;
pub(crate) mod volume_list;
pub(crate) mod volume_moves;
pub(crate) mod volume_names;

use std::collections::BTreeSet;

use axum::{
    extract::{Request, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::json;
use shoal_api_types::objects::Volume;
use shoal_membership::NodeId;
use shoal_scheduler::{
    order::{Command, Order, OrderError},
    spec::ServiceSpec,
    task::TaskState,
    view::ClusterView,
    volume,
};

use self::volume_names::{may_be_named, name_on_engine};
use crate::{
    backend::{
        handle::{AgentHandle, NodeState},
        lookup,
        lookup::Purpose,
        orders::{Concern, carry_out, receipt_headers, submit},
        requests::AgentRequest,
    },
    cluster::{shoal::read_slot, zones},
    containers::engine_proxy,
    http::{
        body,
        error::ApiError,
        query::{Id, Parameters},
    },
};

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
fn needed_by_slot(view: &ClusterView, volume: &str, known: &Volume) -> OrderError {
    let (source, service, slot) = (
        known.name.as_str(),
        known.service.as_str(),
        known.slot.as_deref().unwrap_or_default(),
    );
    let mut specs = view.services.values().map(|one| &one.spec);
    let spec = specs.find(|spec| spec.name == service);
    // Don't advise to release the slot: this would also give up the data that it uses now.
    if slot.is_empty() && spec.is_some_and(|spec| spec.is_per_zone()) {
        return OrderError::Volume(format!(
            "volume {volume} may hold the data of {service} in another zone. Remove the service first, or run this in that zone or at the head office"
        ));
    }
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
    let zone = if spec.is_some_and(|spec| spec.is_per_zone()) {
        " --zone ZONE"
    } else {
        ""
    };
    let data = format!("volume {volume} {holds} the data of {service}.{slot}");
    OrderError::Volume(match has_task_here(view, service, slot) {
        true => format!("{data}, which runs on this node. Remove the service first"),
        false => format!(
            "{data}. Remove the service first, or give up the data: shoal volume release {service} {slot}{zone}"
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

/// Removes a volume on the other node that has it. `wanted`: the node that the user has named. `None`: no other node has
/// the volume. If several have, the user must name one: one of them may have the only good copy.
async fn remove_elsewhere(
    handle: &AgentHandle,
    volume: &str,
    wanted: Option<NodeId>,
) -> Result<Option<Response>, ApiError> {
    let view = handle.view.borrow().clone();
    let mut there = volume_list::all(handle).await?;
    let node_of = |one: &Volume| one.node_id.parse::<NodeId>().ok();
    there.retain(|one| {
        may_be_named(one, volume)
            && node_of(one)
                .is_some_and(|node| wanted.map_or(node != view.this_node, |wanted| wanted == node))
    });
    let Some(node) = there.first().and_then(node_of) else {
        return Ok(None);
    };
    if there.iter().any(|one| node_of(one) != Some(node)) {
        let names: BTreeSet<&str> = there.iter().map(|one| one.node.as_str()).collect();
        let names = Vec::from_iter(names).join(" and ");
        return Err(OrderError::Volume(format!("volume {volume} is not on this machine, but on {names}. Choose one: shoal volume rm --node NODE {volume}")).into());
    }
    if let Some(needed) = there.iter().find(|one| !one.is_left) {
        return Err(needed_by_slot(&view, volume, needed).into());
    }
    let is_recorded = there.iter().any(|one| one.slot.is_some());
    cluster_volumes::remove_on(handle, node, volume, is_recorded, 1).await?;
    Ok(Some(StatusCode::NO_CONTENT.into_response()))
}

/// `DELETE /volumes/{name}`: the engine removes the volume, unless a slot needs it. If it was left behind, the cluster
/// forgets it, too. This also works if the engine no longer has it. If only another machine has the volume, or with `?node=`,
/// that machine removes it.
pub(super) async fn remove(
    State(handle): State<AgentHandle>,
    Id(volume): Id,
    parameters: Parameters,
    concern: Concern,
    request: Request,
) -> Result<Response, ApiError> {
    let node = handle.view.borrow().this_node;
    let state = *handle.state.borrow();
    let known = match state {
        // No slot needs the volume, and nobody would answer the question.
        NodeState::Inactive | NodeState::Pending => None,
        // Without an answer, the volume stays: a slot may need it.
        NodeState::Learning | NodeState::Active => {
            Some(handle.request(AgentRequest::Volumes).await?)
        }
    };
    let wanted = parameters
        .non_empty("node")
        .map(|name| lookup::node(&handle.view.borrow(), name, Purpose::Write).map(|one| one.id));
    match wanted.transpose()? {
        Some(other) if other != node => {
            let missing = || ApiError::NotFound {
                kind: "volume",
                id: volume.clone(),
            };
            return remove_elsewhere(&handle, &volume, Some(other))
                .await?
                .ok_or_else(missing);
        }
        Some(_) => {}
        None => {
            if let Some(answer) = cluster_volumes::remove_shared(&handle, &volume).await? {
                return Ok(answer);
            }
        }
    }
    remove_here(&handle, volume, known.as_deref(), concern, request).await
}

/// `known`: the volumes that the cluster knows.
async fn remove_here(
    handle: &AgentHandle,
    volume: String,
    known: Option<&[Volume]>,
    concern: Concern,
    request: Request,
) -> Result<Response, ApiError> {
    let node = handle.view.borrow().this_node;
    let id = node.to_string();
    let here = known.into_iter().flatten();
    let here: Vec<&Volume> = here.filter(|one| one.node_id == id).collect();
    let needed = here
        .iter()
        .find(|one| !one.is_left && may_be_named(one, &volume));
    if let Some(needed) = needed {
        return Err(needed_by_slot(&handle.view.borrow(), &volume, needed).into());
    }
    let is_left = here
        .iter()
        .any(|one| one.is_left && name_on_engine(one) == volume);
    if is_left {
        handle
            .engine
            .check_removable(&volume)
            .await
            .map_err(ApiError::Engine)?;
    }
    let may_free = may_free(&handle.view.borrow(), &volume);
    if may_free {
        handle.engine.free_volume(&volume).await;
    }
    let answer = engine_proxy::forward(handle, request).await;
    let is_missing = match &answer {
        Ok(answer) => answer.status() == StatusCode::NOT_FOUND,
        Err(error) => matches!(error, ApiError::NotFound { .. }),
    };
    if !is_left {
        return match is_missing && known.is_some() {
            true => remove_elsewhere(handle, &volume, None)
                .await?
                .map_or(answer, Ok),
            false => answer,
        };
    }
    let is_removed = matches!(&answer, Ok(answer) if answer.status().is_success());
    if !is_missing && !is_removed {
        return answer;
    }
    let order = Order::ForgetVolume {
        node,
        volume: volume.clone(),
    };
    match carry_out(handle, order, concern).await {
        Ok(_) => Ok(StatusCode::NO_CONTENT.into_response()),
        Err(error) => {
            tracing::warn!(%volume, %error, "a volume was removed, but the cluster still lists it as left behind");
            answer
        }
    }
}

/// `POST /shoal/v1/volumes/release?service=&slot=[&force=][&zone=]`
pub(super) async fn release(
    State(handle): State<AgentHandle>,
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
    answer_in(
        zones::meant(&handle, &parameters, service, None),
        &handle,
        order,
        concern,
    )
    .await
}

/// `POST /shoal/v1/volumes/adopt?service=&slot=&node=[&force=]`
pub(super) async fn adopt(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let service = lookup::service_id(&handle, parameters.text("service"), Purpose::Write)?;
    let slot = read_slot(&view, service, parameters.text("slot"))?;
    let node = lookup::node(&view, parameters.text("node"), Purpose::Write)?;
    let saved = view
        .services
        .get(&service)
        .map(|one| shoal_scheduler::volume::saved_volumes(&one.spec, slot, &node.hostname));
    let names: Vec<String> = saved
        .into_iter()
        .flatten()
        .map(|one| one.volume.name)
        .collect();
    let (force, are_known) = (
        parameters.flag("force"),
        !names.is_empty() && !names.concat().contains("{{"),
    );
    if force
        && are_known
        && let Some(found) = handle.volumes.list_on(node.id, names.clone()).await
        && !found
            .iter()
            .any(|one| !one.is_partial && names.contains(&one.name))
    {
        return Err(ApiError::Bad(format!(
            "{} has no volume {}: see shoal volume ls",
            node.hostname,
            names.join(" or ")
        )));
    }
    let order = Order::AdoptVolume {
        service,
        slot,
        node: node.id,
        force,
    };
    carry_out_and_answer(&handle, order, concern).await
}

pub(super) async fn carry_out_and_answer(
    handle: &AgentHandle,
    order: Order,
    concern: Concern,
) -> Result<Response, ApiError> {
    answer_in(None, handle, order, concern).await
}

/// The same for the data of a zone.
async fn answer_in(
    zone: Option<String>,
    handle: &AgentHandle,
    order: Order,
    concern: Concern,
) -> Result<Response, ApiError> {
    let receipt = match zone {
        Some(zone) => submit(handle, Command::InZone(zone, order), concern).await?,
        None => carry_out(handle, order, concern).await?,
    };
    let answer = body::json(&json!({ "ID": receipt.id, "Warnings": receipt.warnings }))?;
    Ok((receipt_headers(&receipt), answer).into_response())
}
