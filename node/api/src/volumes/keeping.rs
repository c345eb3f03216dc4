//! The label `shoal.keep`: gives homes to the folders of a service, and to its volumes without a name.
//!
//! The spec gets the same mounts that `shoal compose` would give it. Doing that again changes nothing.

use std::{collections::BTreeSet, path::Path, time::Duration};

use axum::{extract::State, response::Response};
use serde_json::{Value, json};
use shoal_api_types::protection::{KEEP_ADVICE, unkept_folders, unnamed_volumes};
use shoal_compose::{ANONYMOUS_LABEL, Dialect, anonymous_volume, set_extras, volume_name};
use shoal_membership::NodeId;
use shoal_scheduler::{
    placement,
    spec::{Folder, MountType, ServiceSpec, namespace},
    view::{ClusterView, NodeStatus},
};
use tokio::time::timeout;

use crate::{
    backend::handle::AgentHandle,
    http::{body, body::JsonText, error::ApiError},
};

/// A machine that hangs delays an order by at most this time, and costs only a warning.
const WARNING_TIME_MAX: Duration = Duration::from_secs(1);

/// `POST /shoal/v1/keep`: the spec as it would be stored, so that a client can compare and sign it.
pub(crate) async fn expand(
    State(handle): State<AgentHandle>,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    body::json(&serde_json::from_str::<Value>(&expanded(&handle, text).await?).unwrap_or_default())
}

/// `None`: the spec is not valid, has no container, or `shoal compose` has made it.
fn read(text: &str) -> Option<ServiceSpec> {
    let spec: ServiceSpec = serde_json::from_str(text).ok()?;
    (!spec.container().is_process()
        && !spec.labels.contains_key(Dialect::LABEL)
        && spec.validate().is_ok())
    .then_some(spec)
}

async fn declared(handle: &AgentHandle, spec: &ServiceSpec) -> Option<Vec<String>> {
    let namespace = handle.person.as_ref().and_then(|person| person.namespace());
    handle
        .others
        .image_volumes(&spec.container().image, namespace)
        .await
}

fn current<'a>(view: &'a ClusterView, spec: &ServiceSpec) -> Option<&'a ServiceSpec> {
    view.services
        .values()
        .map(|one| &*one.spec)
        .find(|one| one.name == spec.name)
}

/// Warnings about the data of a service that gets this spec.
pub(crate) async fn warnings(handle: &AgentHandle, text: &str) -> Vec<String> {
    let spec: ServiceSpec = serde_json::from_str(text).unwrap_or_default();
    let kept = spec
        .labels
        .get(ServiceSpec::KEEP_LABEL)
        .into_iter()
        .flat_map(|all| all.split(','));
    let mut all = Vec::from_iter(
        kept.filter(|path| {
            *path != "all"
                && !spec.container().mounts.iter().any(|mount| {
                    [&mount.source, &mount.target]
                        .iter()
                        .any(|own| Path::new(own).starts_with(path))
                })
        })
        .map(|path| {
            format!(
                "service {} should keep {path}, but mounts no such folder or volume",
                spec.name
            )
        }),
    );
    all.extend(unkept(handle, text).await);
    all
}

/// Warnings about data that new tasks with this spec would not keep.
async fn unkept(handle: &AgentHandle, text: &str) -> Vec<String> {
    let view = handle.view.borrow().clone();
    let is_new = |spec: &ServiceSpec| {
        current(&view, spec).is_none_or(|now| now.template_hash() != spec.template_hash())
    };
    let Some(spec) = read(text).filter(is_new) else {
        return Vec::new();
    };
    let (name, declared) = (
        &spec.name,
        timeout(WARNING_TIME_MAX, declared(handle, &spec))
            .await
            .ok()
            .flatten(),
    );
    let unknown = (declared.is_none() && spec.labels.contains_key(ServiceSpec::KEEP_LABEL)).then(|| {
        format!("service {name}: no manager has its image yet, so volumes that the image declares are not kept. Deploy it again once it runs")
    });
    let volumes = unnamed_volumes(&spec, &declared.unwrap_or_default()).into_iter().map(|target| {
        format!("service {name}: the volume {target} has no name, so it is empty in each new task. To keep it, {KEEP_ADVICE}")
    });
    let is_told =
        current(&view, &spec).is_some_and(|now| now.container().mounts == spec.container().mounts);
    let folders = unkept_folders(&spec).into_iter().filter(|mount| {
        !is_told && !spec.mode.is_global() && (!mount.read_only || spec.copies().is_some())
    });
    let folders = folders.map(|mount| {
        format!(
            "service {name}: moves, copies and backups leave out {}. To include it, {KEEP_ADVICE}",
            mount.source
        )
    });
    volumes.chain(folders).chain(unknown).collect()
}

pub(crate) async fn expanded(handle: &AgentHandle, text: String) -> Result<String, ApiError> {
    let Some(spec) = read(&text).filter(|spec| spec.labels.contains_key(ServiceSpec::KEEP_LABEL))
    else {
        return Ok(text);
    };
    let (view, mut json) = (
        handle.view.borrow().clone(),
        serde_json::from_str::<Value>(&text)?,
    );
    if !json["Labels"].is_object()
        || !json["TaskTemplate"]["ContainerSpec"].is_object()
        || json["TaskTemplate"]["Placement"].is_array()
    {
        return Err(ApiError::Bad(
            "the service's spec can't be read: it has a list in place of an object".to_owned(),
        ));
    }
    // The image may be out of reach now.
    let before = current(&view, &spec)
        .into_iter()
        .flat_map(|now| &now.container().mounts);
    let before = Vec::from_iter(
        before
            .filter(|mount| mount.volume_labels().contains_key(ANONYMOUS_LABEL))
            .map(|mount| mount.target.clone()),
    );
    let targets = unnamed_volumes(&spec, &declared(handle, &spec).await.unwrap_or(before));
    let mut added = Vec::from_iter(
        targets
            .iter()
            .filter(|target| spec.keeps(Path::new(target)))
            .map(|target| {
                let mut mount = json!({"Type": "volume", "Target": target});
                anonymous_volume(
                    &mut mount,
                    spec.stack().unwrap_or_default(),
                    &spec.name,
                    !spec.mode.is_global() && !spec.mode.is_job(),
                );
                mount
            }),
    );
    if !spec.mode.is_global() {
        added.extend(add_folders(handle, &view, &spec, &mut json)?);
    }
    if added.is_empty() {
        return Ok(text);
    }
    for labels in added
        .iter_mut()
        .filter_map(|mount| mount["VolumeOptions"]["Labels"].as_object_mut())
    {
        labels.retain(|label, _| label != ServiceSpec::STACK_LABEL || spec.stack().is_some());
    }
    let mounts = &mut json["TaskTemplate"]["ContainerSpec"]["Mounts"];
    let others = mounts
        .as_array()
        .into_iter()
        .flatten()
        .filter(|old| added.iter().all(|new| new["Target"] != old["Target"]));
    *mounts = others.chain(&added).cloned().collect();
    Ok(json.to_string())
}

/// Adds the folders that lack an anchor to the labels. Returns the mounts of their anchors.
fn add_folders(
    handle: &AgentHandle,
    view: &ClusterView,
    spec: &ServiceSpec,
    json: &mut Value,
) -> Result<Vec<Value>, ApiError> {
    let (mut extras, mounts, mut anchors) = (spec.extras(), &spec.container().mounts, Vec::new());
    extras
        .folders
        .retain(|folder| mounts.iter().any(|mount| mount.target == folder.anchor));
    let binds = mounts.iter().filter(|mount| {
        mount.kind == MountType::Bind
            && !Folder::is_of_system(&mount.source)
            && !mount.source.ends_with(".sock")
    });
    let paths = BTreeSet::from_iter(
        binds
            .filter(|mount| !mount.source.contains("{{"))
            .map(|mount| Path::new(&mount.source)),
    );
    let known = Vec::from_iter(
        view.services
            .values()
            .filter(|one| one.spec.stack() == spec.stack())
            .flat_map(|one| one.spec.extras().folders),
    );
    for path in paths.into_iter().filter(|path| spec.keeps(path)) {
        if extras
            .folders
            .iter()
            .any(|folder| path.starts_with(&folder.path))
        {
            continue;
        }
        let name = volume_name(spec.stack().unwrap_or("folder"), &path.to_string_lossy());
        let folder = match known.iter().find(|folder| path.starts_with(&folder.path)) {
            Some(folder) => Folder {
                moves: true,
                ..folder.clone()
            },
            None => Folder {
                path: path.display().to_string(),
                // An anchor with a home knows where its data is.
                node: if home_of(handle, &name).is_some() {
                    String::new()
                } else {
                    first_home(view, spec)?.to_string()
                },
                anchor: format!("{}{name}", Folder::ANCHORS),
                moves: true,
            },
        };
        let name = folder.anchor.trim_start_matches(Folder::ANCHORS);
        if let Some(home) = home_of(handle, name).or(folder.node.parse().ok()) {
            json["Labels"][ServiceSpec::FIRST_HOME_LABEL] = home.to_string().into();
        }
        let labels =
            json!({ServiceSpec::STACK_LABEL: spec.stack(), Folder::PATH_LABEL: folder.path});
        anchors.push(json!({"Type": "volume", "Source": name, "Target": folder.anchor, "VolumeOptions": {"Labels": labels}}));
        extras.folders.push(folder);
    }
    for (own, other) in extras.folders.iter().flat_map(|own| {
        known
            .iter()
            .map(|other| (Path::new(&own.path), Path::new(&other.path)))
    }) {
        if own != other && (own.starts_with(other) || other.starts_with(own)) {
            return Err(ApiError::Bad(format!(
                "{} can't be kept, because it overlaps with the kept folder {}. Mount the outer one in both services",
                own.display(),
                other.display()
            )));
        }
    }
    set_extras(json, &extras);
    Ok(anchors)
}

fn home_of(handle: &AgentHandle, anchor: &str) -> Option<NodeId> {
    let own = handle.person.as_ref().and_then(|person| person.namespace());
    let name = own.map_or_else(
        || anchor.to_owned(),
        |own| namespace::full_name(own, anchor),
    );
    handle
        .monitor
        .data
        .borrow()
        .volumes
        .iter()
        .find(|one| {
            one.name == name
                && !one.is_released
                && handle
                    .view
                    .borrow()
                    .other_zone(one.service_id, one.node)
                    .is_none()
        })
        .map(|one| one.node)
}

/// The node on which the service ran last, or else this one, unless the constraints exclude it.
fn first_home(view: &ClusterView, spec: &ServiceSpec) -> Result<NodeId, ApiError> {
    let id = view
        .services
        .values()
        .find(|one| one.spec.name == spec.name)
        .map(|one| one.id);
    let tasks = view
        .tasks
        .values()
        .filter(|task| Some(task.report.service) == id && task.report.ran_at.is_some());
    let running = BTreeSet::from_iter(
        tasks
            .clone()
            .filter(|task| !task.report.state.is_terminal())
            .map(|task| task.node),
    );
    if running.len() > 1 {
        return Err(ApiError::Bad(format!(
            "service {} has its folders on several machines, so they can't get one home. Scale it to 1 first",
            spec.name
        )));
    }
    let last = tasks
        .max_by_key(|task| (!task.report.state.is_terminal(), task.report.ran_at))
        .map(|task| task.node);
    let able = view
        .nodes
        .values()
        .filter(|node| placement::may_run(spec, node.id, &node.for_placement(spec)));
    let best = able
        .min_by_key(|node| (node.id != view.this_node, node.status != NodeStatus::Ready))
        .map(|node| node.id);
    last.or(best).ok_or_else(|| {
        ApiError::Bad(format!(
            "no machine meets the constraints of service {}, so its folders can't get a home",
            spec.name
        ))
    })
}
