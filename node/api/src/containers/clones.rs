//! Creates the clone of a task's container on the task's machine, where its data is. The updater may run on another one.

use serde_json::Value;
use shoal_membership::NodeId;
use shoal_runtime::docker::ImageName;
use shoal_scheduler::task::ServiceId;

use super::engine_proxy;
use crate::{backend::handle::AgentHandle, http::error::ApiError};

/// The node and the service whose labels a new container has.
pub(super) fn origin(handle: &AgentHandle, wanted: &Value) -> Option<(NodeId, ServiceId)> {
    let label = |name: &str| wanted["Labels"][name].as_str();
    let node = label("com.docker.swarm.node.id")?.parse().ok()?;
    let service = label("com.docker.swarm.service.id")?.parse().ok()?;
    let view = handle.view.borrow();
    view.tasks
        .values()
        .any(|task| (task.node, task.report.service) == (node, service))
        .then_some((node, service))
}

/// Whether a request connects a clone with the fixed address of its service. That may be anywhere in the subnet.
pub(super) async fn has_fixed_address(handle: &AgentHandle, wanted: &Value) -> bool {
    let address = &wanted["EndpointConfig"]["IPAMConfig"]["IPv4Address"];
    let fixed = handle.view.borrow().fixed_addresses();
    let Some((_, service)) = fixed
        .into_iter()
        .find(|(one, _)| *address == one.address.to_string())
    else {
        return false;
    };
    let path = format!(
        "/containers/{}/json",
        wanted["Container"].as_str().unwrap_or_default()
    );
    let found: Option<Value> = engine_proxy::ask(handle, Default::default(), &path).await;
    found
        .and_then(|found| origin(handle, &found["Config"]))
        .is_some_and(|(_, of)| of == service)
}

/// The node for a clone. If that is another one, the image gets the digest that its name has here. `None`: it is no clone.
pub(super) async fn place(handle: &AgentHandle, wanted: &mut Value) -> Option<NodeId> {
    let ((node, _), me) = (origin(handle, wanted)?, handle.view.borrow().this_node);
    if node != me
        && let Some(image) = wanted["Image"].as_str()
        && let Some(resolved) = handle.others.resolve_image(image, None).await
    {
        wanted["Image"] = format!("{image}@{}", resolved.digest).into();
    }
    Some(node)
}

/// Fetches the image for a request of another node, whose client would pull it on its own machine.
pub(super) async fn fetch_image(handle: &AgentHandle, wanted: &mut Value) -> Result<(), ApiError> {
    let Some(image) = wanted["Image"].as_str().map(str::to_owned) else {
        return Ok(());
    };
    let fetched = match origin(handle, wanted).filter(|_| image.contains('@')) {
        Some((_, service)) => {
            wanted["Image"] = ImageName::of(&image).tagged().into();
            handle.engine.fetch_and_tag(service, &image).await
        }
        None => handle.engine.fetch_image(ServiceId(0), &image).await,
    };
    fetched.map_err(ApiError::Engine)
}
