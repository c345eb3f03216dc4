//! Gives the container of a task the name that Docker Compose would give it.
//!
//! The containers of ended tasks stay for a while. So each container is created under the name of its task, and gets that
//! name back when its successor needs the other one, or its data has moved.

use bollard::{Docker, query_parameters::RenameContainerOptions};
use shoal_membership::NodeId;

use super::{client::EngineClient, labels, watcher::Watcher};

async fn rename(docker: &Docker, container: &str, name: &str) -> bool {
    docker
        .rename_container(
            container,
            RenameContainerOptions {
                name: name.to_owned(),
            },
        )
        .await
        .is_ok()
}

impl EngineClient {
    /// Takes a name from the container of a task that has ended. Returns whether no task has it now.
    pub async fn release_name(&self, name: &str, me: NodeId) -> bool {
        let Some((shared, docker)) = self.0.as_ref().zip(self.docker().ok()) else {
            return false;
        };
        let holder = match docker.inspect_container(name, None).await {
            Ok(holder) => holder,
            Err(error) => {
                return matches!(
                    error,
                    bollard::errors::Error::DockerResponseServerError { .. }
                );
            }
        };
        let all = holder
            .config
            .and_then(|config| config.labels)
            .unwrap_or_default();
        let labels::ContainerOwner::Ours(task) = labels::read(&all, &shared.owner, me) else {
            return true;
        };
        // The slot has gone on elsewhere, so a `docker stop` here must not outlast the return of its data.
        if let Some(last) = holder.id.as_deref().and_then(|id| shared.holder_of(id)) {
            shared.ends.set_halted(last, false);
        }
        holder.name != Some(format!("/{name}"))
            || (holder
                .state
                .is_some_and(|state| state.running == Some(false))
                && rename(&docker, &holder.id.unwrap_or_default(), &task.task_name()).await)
    }
}

impl Watcher {
    /// If another program has a container with that name, the task runs all the same, with a warning.
    pub(super) async fn take_name(&mut self, container: &str) {
        let (Some(name), Some(docker)) = (
            self.launch.spec.container_name(self.launch.slot.number()),
            self.shared.engine.now(),
        ) else {
            return;
        };
        // The name becomes a part of a path.
        let is_valid = name.starts_with(char::is_alphanumeric)
            && name
                .chars()
                .all(|one| one.is_ascii_alphanumeric() || "_.-".contains(one));
        let is_named = is_valid
            && (self.free_name(&docker, &name, container).await.as_deref() == Some(container)
                || rename(&docker, container, &name).await);
        if !is_named {
            self.warnings.push(format!(
                "its container can't have the name {name}: it is taken or not valid"
            ));
        }
    }

    /// Takes a name from an ended task, or from the predecessor of this one. Returns the container that had it.
    async fn free_name(&self, docker: &Docker, name: &str, own: &str) -> Option<String> {
        let holder = docker.inspect_container(name, None).await.ok()?;
        let labels::ContainerOwner::Ours(other) = labels::read(
            &holder.config?.labels?,
            &self.shared.owner,
            self.launch.node,
        ) else {
            return None;
        };
        let gives_way =
            other.service_name == self.launch.service_name || holder.state?.running != Some(true);
        let id = holder.id?;
        if id != own && gives_way && holder.name?.trim_start_matches('/') == name {
            rename(docker, &id, &other.task_name()).await;
        }
        Some(id)
    }
}
