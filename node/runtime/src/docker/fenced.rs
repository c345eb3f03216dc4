//! Containers with a [fence](crate::fence), which may run only as long as this node has a lease.
//!
//! The fence starts before the container is created. It needs no engine: it finds the container's processes by their
//! cgroup.

use bollard::{
    models::{ContainerInspectResponse, Mount},
    query_parameters::InspectContainerOptions,
};
use nix::unistd::Pid;
use tokio::task::spawn_blocking;

use super::{creating::NoContainer, mounts, watcher::Watcher};
use crate::{Fence, fence::Target, files::PlacedFile};

/// Where a container has the file with the number of its lease.
const LEASE_FILE: &str = "/run/shoal/lease";
/// Why a container was refused although it had started.
const OUT_OF_REACH: &str = "this node can't guarantee that the service runs only once: the agent can't see the processes of the engine's containers. It must run on the engine's machine as root, and outside of containers";

impl Watcher {
    /// Starts the task's fence. Returns the mount without which the engine refuses to start the container.
    pub(super) async fn start_fence(&self, fence: Fence) -> Result<Mount, NoContainer> {
        let (shared, task) = (self.shared.clone(), self.task());
        let started = spawn_blocking(move || shared.fences.start(task, fence)).await;
        let started = started.unwrap_or_else(|error| Err(error.to_string()));
        started.map_err(refused)?;
        if self.launch.spec.freezes_without_lease() {
            let allowed = self.shared.fences.allow_freezing(task);
            allowed.map_err(|error| refused(error.to_string()))?;
        }
        Ok(mounts::file(&PlacedFile {
            source: self.shared.fences.lease_file(task),
            target: LEASE_FILE.to_owned(),
        }))
    }

    /// Whether a container counts as unhealthy only because of checks that failed while it was frozen, by its fence or for a snapshot.
    pub(super) fn is_unhealthy_by_freeze(&self, found: &ContainerInspectResponse) -> bool {
        let until = self.shared.fences.frozen_until(self.task());
        let first = super::observed::last_checks(found)
            .last()
            .unwrap_or_default();
        until.is_some_and(|until| first.start < until) || self.shared.gate.has_spoilt_check(found)
    }

    /// Tells the fence which container it guards. Call this before the container starts.
    pub(super) fn aim_fence(&self, container: &str) -> Result<(), NoContainer> {
        match self.launch.fence {
            Some(_) => {
                let target = Target::Group(container.to_owned());
                let aimed = self.shared.fences.aim(self.task(), &target);
                aimed.map_err(refused)
            }
            None => Ok(()),
        }
    }

    /// Refuses a container that has started, if its fence can't find or kill its processes.
    pub(super) async fn check_fence(&self, container: &str) -> Result<(), NoContainer> {
        if self.launch.fence.is_none() {
            return Ok(());
        }
        let docker = self.shared.engine.up().await;
        let target = Target::Group(container.to_owned());
        // The engine names the process of a container for a moment after its end.
        for wait in [0, 50, 200, 750] {
            tokio::time::sleep(std::time::Duration::from_millis(wait)).await;
            let found = docker
                .inspect_container(container, None::<InspectContainerOptions>)
                .await;
            let pid = found
                .ok()
                .and_then(|found| i32::try_from(found.state?.pid?).ok());
            if pid.is_some_and(|pid| pid == 0 || target.reaches(Pid::from_raw(pid))) {
                return Ok(());
            }
        }
        Err(NoContainer::Refused(OUT_OF_REACH.to_owned()))
    }
}

fn refused(trouble: String) -> NoContainer {
    NoContainer::Refused(format!("the task's fence can't be started: {trouble}"))
}
