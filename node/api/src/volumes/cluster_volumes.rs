//! Docker's `/volumes`: adds the volumes that services have on other machines to those of the local engine, and creates
//! and removes shared volumes.

use std::{collections::BTreeMap, time::Duration};

use axum::{
    Extension,
    extract::{Request, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use shoal_api_types::{jobs::Job, objects::Volume};
use shoal_runtime::docker::MOUNT_LABEL;
use shoal_scheduler::{
    order::{Order, OrderError},
    spec::{Mount, ServiceSpec},
    view::ClusterView,
};

use super::{
    volume_list,
    volume_names::{name_on_engine, server_of},
};
use crate::{
    backend::{
        handle::{AgentHandle, NodeState},
        orders::{Concern, carry_out, receipt_headers},
        requests::AgentRequest,
    },
    containers::{engine_proxy, engine_proxy::Head},
    http::{
        body,
        body::JsonText,
        error::ApiError,
        filters::Filters,
        query::{Id, Parameters},
        version::ApiVersion,
    },
};

/// How often the removal of a shared volume is tried while its server stops, and the pause in between.
const ATTEMPTS: usize = 30;
const PAUSE: Duration = Duration::from_millis(500);

/// A volume of the cluster, as Docker's `Volume`. `known`: one of its places, if it has any.
fn object(view: &ClusterView, name: &str, known: &Volume) -> Value {
    let server = server_of(view, name);
    let mut services = view.services.values();
    let service = server.or_else(|| services.find(|one| known.service == one.spec.name));
    let mut mounts = service.iter().flat_map(|one| &one.spec.container().mounts);
    let mount = mounts.find(|mount| mount.source == name || known.name == mount.source);
    let mut labels = mount.map(Mount::volume_labels).unwrap_or_default();
    labels.extend(server.map(|_| (Mount::SHARED_LABEL.to_owned(), "true".to_owned())));
    json!({
        "Name": name,
        "Driver": "local",
        "Mountpoint": "",
        "CreatedAt": known.first_used_at.as_deref().unwrap_or_default(),
        "Labels": labels,
        "Options": null,
        "Scope": "global",
    })
}

/// The volumes of the cluster, by their names. Empty if this node is in no cluster.
async fn of_cluster(handle: &AgentHandle) -> Result<BTreeMap<String, Value>, ApiError> {
    if *handle.state.borrow() != NodeState::Active {
        return Ok(BTreeMap::new());
    }
    let known = handle.request(AgentRequest::Volumes).await?;
    let view = handle.view.borrow().clone();
    let shared = view
        .services
        .values()
        .filter_map(|one| one.spec.served_volume());
    let nowhere = Volume::default();
    let shared = shared.map(|name| (name.to_owned(), &nowhere));
    // Volumes in use come first in the answer, and last here, so that they count.
    let known = known.iter().rev();
    let all = shared.chain(known.map(|one| (name_on_engine(one), one)));
    let all = all.filter(|(name, _)| !name.contains("{{"));
    Ok(all
        .map(|(name, known)| (name.clone(), object(&view, &name, known)))
        .collect())
}

/// Whether the client is a person who sees only the volumes of services.
fn is_confined(handle: &AgentHandle) -> bool {
    handle
        .person
        .as_ref()
        .is_some_and(|person| !person.grant.is_admin())
}

/// `GET /volumes`. With the filter `dangling`, only the local engine's volumes are listed.
pub(crate) async fn list(
    State(handle): State<AgentHandle>,
    Extension(version): Extension<ApiVersion>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let (mut others, filters) = (
        of_cluster(&handle).await?,
        Filters::read(&parameters, &["driver", "label", "name"]),
    );
    let path = request
        .uri()
        .path_and_query()
        .map(ToString::to_string)
        .unwrap_or_default();
    let local = match filters {
        Ok(_) if is_confined(&handle) => Some(json!({"Volumes": [], "Warnings": null})),
        Ok(_) if !others.is_empty() => engine_proxy::ask::<Value>(&handle, version, &path).await,
        _ => None,
    };
    let (Ok(filters), Some(mut answer)) = (filters, local) else {
        return engine_proxy::forward(&handle, request).await;
    };
    let mut volumes = answer["Volumes"].as_array().cloned().unwrap_or_default();
    volumes.retain(|volume| volume["Labels"][MOUNT_LABEL].is_null());
    for volume in &volumes {
        others.remove(volume["Name"].as_str().unwrap_or_default());
    }
    let others = others.into_iter().filter(|(name, volume)| {
        let labels = serde_json::from_value(volume["Labels"].clone()).unwrap_or_default();
        filters.any("name", |part| name.contains(part))
            && filters.any("driver", |driver| driver == "local")
            && filters.labels("label", &labels)
    });
    volumes.extend(others.map(|(_, volume)| volume));
    answer["Volumes"] = volumes.into();
    body::json(&answer)
}

/// `GET /volumes/{name}`. For a volume of the cluster, `Status` has its size, users and copies on each machine.
pub(crate) async fn inspect(
    State(handle): State<AgentHandle>,
    Extension(version): Extension<ApiVersion>,
    Id(name): Id,
    request: Request,
) -> Result<Response, ApiError> {
    let Some(elsewhere) = of_cluster(&handle).await?.remove(&name) else {
        return engine_proxy::forward(&handle, request).await;
    };
    let local = engine_proxy::ask::<Value>(&handle, version, request.uri().path()).await;
    let mut volume = local.unwrap_or(elsewhere);
    let mut places = volume_list::all(&handle).await?;
    places.retain(|place| name_on_engine(place) == name);
    let is_shared = server_of(&handle.view.borrow(), &name).is_some();
    volume["Status"] = json!({ "Shared": is_shared, "Machines": places });
    body::json(&volume)
}

/// `POST /volumes/create`. The local engine creates all volumes except shared ones.
pub(crate) async fn create(
    State(handle): State<AgentHandle>,
    concern: Concern,
    head: Head,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let wanted: Value = serde_json::from_str(&text).unwrap_or_default();
    let name = wanted["Name"].as_str().unwrap_or_default();
    let mount = json!({"Type": "volume", "Source": name, "VolumeOptions": {"Labels": wanted["Labels"], "DriverConfig": {"Name": wanted["Driver"], "Options": wanted["DriverOpts"]}}});
    let spec = json!({"TaskTemplate": {"ContainerSpec": {"Image": "any", "Mounts": [mount]}}});
    let spec: ServiceSpec = serde_json::from_value(spec).unwrap_or_default();
    spec.check_volumes().map_err(OrderError::from)?;
    if spec.copies().is_some() {
        return Err(ApiError::Bad(format!(
            "volume {name}: only a service's volumes and shared volumes get copies. Put the label into the service's mount, or add shoal.shared=true"
        )));
    }
    let Some(mount) = spec
        .container()
        .mounts
        .iter()
        .find(|mount| mount.is_shared())
    else {
        if is_confined(&handle) {
            return Err(ApiError::Forbidden(format!(
                "volume {name} needs no command: it is created when a service mounts it"
            )));
        }
        return engine_proxy::forward(&handle, head.with(text)).await;
    };
    if *handle.state.borrow() != NodeState::Active {
        return Err(ApiError::Unavailable(
            "a shared volume needs a cluster, and this node is not in one yet".to_owned(),
        ));
    }
    // As with Docker, creating a volume that exists changes nothing.
    if server_of(&handle.view.borrow(), name).is_none() {
        let spec_json = ServiceSpec::server_json(name, mount.volume_labels());
        carry_out(&handle, Order::CreateService { spec_json }, concern).await?;
    }
    let volume = object(&handle.view.borrow(), name, &Volume::default());
    Ok((StatusCode::CREATED, body::json(&volume)?).into_response())
}

/// Deletes a volume on a node, which may be another one, and lets the cluster forget it. `is_recorded`: whether the
/// registry knows it. `attempts`: more than one if its last task may still be stopping.
pub(crate) async fn remove_on(
    handle: &AgentHandle,
    node: shoal_membership::NodeId,
    volume: &str,
    is_recorded: bool,
    attempts: usize,
) -> Result<(), ApiError> {
    for left in (0..attempts).rev() {
        match handle
            .volumes
            .run(
                node,
                Job::RemoveVolume {
                    volume: volume.to_owned(),
                },
            )
            .await
        {
            Ok(_) => break,
            Err(why) if left == 0 => return Err(OrderError::Volume(why).into()),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
    if is_recorded {
        let volume = volume.to_owned();
        carry_out(handle, Order::ForgetVolume { node, volume }, Concern(None)).await?;
    }
    Ok(())
}

/// Removes a shared volume with its files, unless a service mounts it. `None`: there is no such volume.
pub(crate) async fn remove_shared(
    handle: &AgentHandle,
    volume: &str,
) -> Result<Option<Response>, ApiError> {
    let view = handle.view.borrow().clone();
    let Some(service) = server_of(&view, volume).map(|server| server.id) else {
        return Ok(None);
    };
    let receipt = carry_out(handle, Order::RemoveService { service }, Concern(None)).await?;
    if let Some((_, node)) = view.homes.iter().find(|(slot, _)| slot.0 == service) {
        remove_on(handle, *node, volume, true, ATTEMPTS).await?;
    }
    Ok(Some(
        (StatusCode::NO_CONTENT, receipt_headers(&receipt)).into_response(),
    ))
}
