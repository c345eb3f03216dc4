//! `docker run --volumes-from NAME`, and `--network`, `--pid` or `--ipc container:NAME`: the new container is created on the
//! machine of the other one. With the volume of a service, it is created where the data is.

use serde_json::Value;
use shoal_membership::NodeId;
use shoal_scheduler::{spec::Folder, view::ClusterView, volume};

use super::container_search;
use crate::{backend::handle::AgentHandle, http::error::ApiError, monitor::failures::node_name};

/// Replaces the names of other containers in the body of a creation by their ids. Returns their node. `None`: nothing has
/// changed.
pub(super) async fn resolve(
    handle: &AgentHandle,
    wanted: &mut Value,
) -> Result<Option<NodeId>, ApiError> {
    let Some(host) = wanted.get_mut("HostConfig").and_then(Value::as_object_mut) else {
        return Ok(None);
    };
    let mut node = None;
    for (key, value) in host.iter_mut() {
        let (start, references) = match (key.as_str(), value) {
            ("VolumesFrom", Value::Array(all)) => ("", &mut all[..]),
            ("NetworkMode" | "PidMode" | "IpcMode", one) => {
                ("container:", std::slice::from_mut(one))
            }
            _ => continue,
        };
        for reference in references {
            let Some(text) = reference.as_str().and_then(|text| text.strip_prefix(start)) else {
                continue;
            };
            let (name, mode) = text.split_at(text.find(':').unwrap_or(text.len()));
            if let Some((found, id)) = container_search::find(handle, name).await? {
                if *node.get_or_insert(found) != found {
                    return Err(ApiError::Bad("the containers whose volumes or namespaces are wanted run on different machines".to_owned()));
                }
                *reference = format!("{start}{id}{mode}").into();
            }
        }
    }
    let view = handle.view.borrow().clone();
    let listed = |key| {
        host.get(key)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    };
    let binds = listed("Binds").filter_map(|one| one.as_str()?.split(':').next());
    let sources = binds.chain(listed("Mounts").filter_map(|one| one["Source"].as_str()));
    let homes = Vec::from_iter(
        sources
            .filter(|source| !source.is_empty() && !Folder::is_of_system(source))
            .map(|source| home_of(&view, source)),
    );
    let node = node.or(homes.iter().copied().find(|home| *home != view.this_node));
    let is_apart = homes.iter().any(|home| Some(*home) != node);
    match node
        .into_iter()
        .chain(homes)
        .find(|one| is_apart && *one != view.this_node)
    {
        // A backup would be empty, or end up where nobody looks for it.
        Some(other) => Err(ApiError::Bad(format!(
            "the container or volume that you name is on {0}, which can't mount this machine's files. Type the command on {0}, or pass the files through the standard input or output",
            node_name(&view, other)
        ))),
        None => Ok(node),
    }
}

/// The machine that has the data of a volume or path: this one, unless a service has it on exactly one other.
fn home_of(view: &ClusterView, source: &str) -> NodeId {
    let is_of = |service| {
        view.services
            .get(service)
            .is_some_and(|one| volume::is_mounted(&one.spec, source))
    };
    let mut homes = view
        .homes
        .iter()
        .filter(|((service, _), _)| is_of(service))
        .map(|(_, home)| *home);
    homes
        .next()
        .filter(|first| homes.all(|other| other == *first))
        .unwrap_or(view.this_node)
}
