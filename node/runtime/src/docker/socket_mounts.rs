//! Gives Shoal's socket to containers that mount Docker's.

use shoal_scheduler::task::TaskId;

use super::{
    EngineClient, config::Container, creating::NoContainer, watcher::Watcher, watchers::Shared,
};
use crate::{Change, Launch};

impl Watcher {
    /// Replaces the source of each mount of Docker's socket.
    pub(super) fn mount_socket(&self, made: &mut Container) -> Result<(), NoContainer> {
        let (spec, shared) = (&self.launch.spec, &self.shared);
        let of_engine = made
            .body
            .host_config
            .iter_mut()
            .flat_map(|host| &mut host.mounts)
            .flatten();
        // The engine's mounts are in the same order as those of the spec.
        for (mount, of_engine) in spec
            .container()
            .mounts
            .iter()
            .zip(of_engine)
            .filter(|(mount, _)| spec.gets_cluster_socket(mount))
        {
            let path =
                shared
                    .sockets
                    .path_for(self.task(), mount.read_only, shared.engine.socket());
            let path = path.map_err(|error| {
                NoContainer::Refused(format!(
                    "can't create the socket for {}: {error}",
                    mount.target
                ))
            })?;
            of_engine.source = Some(path.display().to_string());
        }
        Ok(())
    }
}

impl EngineClient {
    /// The task in whose container a process of this machine runs, and whether its service is global.
    #[must_use]
    pub fn task_of_process(&self, pid: i32) -> Option<(TaskId, bool)> {
        let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
        let tasks = self.0.as_ref()?.tasks();
        let found = tasks.values().find(|task| {
            task.container
                .as_ref()
                .is_some_and(|id| groups.contains(id))
        })?;
        let spec = &found.launch.spec;
        Some((
            found.launch.task,
            spec.mode.is_global() && !spec.is_one_off(),
        ))
    }
}

impl Shared {
    /// Keeps the sockets for a task of an earlier agent, if it mounts one.
    pub(super) fn adopt_socket(&self, launch: &Launch, state: Option<&Change>) {
        let has_socket = launch
            .spec
            .container()
            .mounts
            .iter()
            .any(|mount| launch.spec.gets_cluster_socket(mount));
        if has_socket
            && !self.sockets.adopt(launch.task)
            && state.is_some_and(|state| state.live().is_some())
        {
            let service = &launch.service_name;
            tracing::warn!(task = %launch.task, "a task can't reach Shoal through its Docker socket until it restarts: shoal service update --force {service}");
        }
    }
}
