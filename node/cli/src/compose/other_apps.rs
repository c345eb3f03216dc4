//! Finds the service behind `network_mode: container:NAME` if it belongs to another app, and likewise for `pid` and `ipc`.
//! Placement then keeps the two services on one machine.

use shoal_api_types::{
    apps::stopped,
    objects::{Service, spec},
};
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::spec::{KernelNamespace, ServiceSpec};

use super::draft::Draft;
use crate::session::Session;

const MODES: [(&str, KernelNamespace); 3] = [
    ("NetworkMode", KernelNamespace::Network),
    ("PidMode", KernelNamespace::Pid),
    ("IpcMode", KernelNamespace::Ipc),
];

/// Replaces the names of containers by their services, and returns these. Other names are left to the engine.
pub(super) async fn join(
    session: &Session,
    drafts: &mut [Draft],
) -> Result<Vec<ServiceSpec>, CliError> {
    let is_single = |spec: &ServiceSpec| !spec.mode.is_global() && stopped::replicas(spec) <= 1;
    let mut joined = Vec::new();
    for draft in drafts.iter_mut().filter(|draft| is_single(&draft.spec())) {
        for (field, kind) in MODES {
            let mode = draft.extras.host_config.get(field);
            let Some(name) = mode.and_then(|mode| mode.as_str()?.strip_prefix("container:")) else {
                continue;
            };
            let all: Vec<Service> = session.client.get(Target::new("/services")).await?;
            let found = all
                .iter()
                .map(|one| spec::of_service(one.spec.json()))
                .find(|spec| {
                    spec.container_name(Some(1)).as_deref() == Some(name)
                        && spec.keeps_containers()
                        && is_single(spec)
                });
            if let Some(other) = found {
                draft.extras.host_config.remove(field);
                draft.extras.foreign_joins.insert(kind, other.name.clone());
                joined.push(other);
            }
        }
    }
    Ok(joined)
}
