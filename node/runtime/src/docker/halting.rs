//! Lets other programs stop, start and replace the container of a Compose project, as backup tools and updaters do.
//!
//! Docker restarts no container that was stopped through its API. Here, the task is *halted* then: it goes on without a process,
//! and keeps its fence and its secrets. So the engine can start the container again by itself. If a clone takes the container's
//! place meanwhile, the task goes on with the clone.

use bollard::models::{
    ContainerInspectResponse, ContainerStateStatusEnum as Status,
    ContainerSummaryStateEnum as ListedState,
};
use shoal_host::wall_time;
use shoal_scheduler::task::TaskId;

use super::{EngineClient, EngineRefusal, strays, watcher::Watcher, watchers::Shared};
use crate::{Assignment, Change, Live};

const FROZEN_PACE: std::time::Duration = std::time::Duration::from_secs(1);
/// SIGINT, SIGQUIT, SIGKILL and SIGTERM. Programs take the other signals for commands, such as a reload.
const STOP_SIGNALS: [&str; 4] = ["2", "3", "9", "15"];

/// The state of a halted task. It has no process id.
pub(super) fn halted(container: &str) -> Change {
    Change::Running(Live {
        container: container.to_owned(),
        since: wall_time::now(),
        ..Live::default()
    })
}

impl Shared {
    /// Whether a task's fence has frozen it, and has not thawed it since.
    pub(super) fn is_frozen(&self, task: TaskId) -> bool {
        self.fences.frozen_until(task) == Some(std::time::Duration::MAX)
    }

    /// Notes an event of a task's container. An inspection does not tell why a container has ended.
    pub(super) fn note_event(&self, task: TaskId, action: &str, signal: Option<&str>) {
        self.change(task, |task| match action {
            "start" => task.is_stopped_by_hand = false,
            "kill" | "stop" => {
                task.was_signalled |= action == "kill";
                task.is_stopped_by_hand |= signal
                    .is_none_or(|signal| STOP_SIGNALS.contains(&signal))
                    && !task.must_crash
                    && task.launch.spec.keeps_containers();
            }
            _ => {}
        });
    }

    /// Whether a task that an earlier run of the agent has left halted still has all that its container needs.
    pub(super) fn is_still_halted(&self, launch: &Assignment) -> bool {
        self.ends.is_halted(launch.task)
            && !self.ends.has_rebooted()
            && !self.ends.was_stopped(launch.task)
            && (launch.fence.is_none() || self.fences.lease_file(launch.task).exists())
    }
}

impl EngineClient {
    /// Whether the container with this id is frozen, because its lease has ended.
    #[must_use]
    pub fn is_frozen(&self, container: &str) -> bool {
        self.0.as_ref().is_some_and(|shared| {
            shared.tasks().iter().any(|(id, task)| {
                !task.has_ended
                    && task.container.as_deref() == Some(container)
                    && shared.is_frozen(*id)
            })
        })
    }

    /// Kills the container of a task so that its restart policy applies.
    ///
    /// # Errors
    /// If the engine is not available or refuses.
    pub async fn crash(&self, container: &str) -> Result<(), EngineRefusal> {
        if let Some(shared) = &self.0 {
            for task in shared.tasks().values_mut() {
                task.must_crash |= task
                    .container
                    .as_ref()
                    .is_some_and(|id| id.starts_with(container));
            }
        }
        self.kill(container).await
    }
}

impl Watcher {
    pub(super) fn is_stopped_by_hand(&self) -> bool {
        self.shared
            .change(self.task(), |task| task.is_stopped_by_hand)
            == Some(true)
    }

    /// Finds out whether `docker restart` has stopped a container, and could not start it for lack of a lease. Its task then
    /// ends, and a successor starts the container once there is a lease.
    pub(super) fn note_failed_restart(&self, found: &ContainerInspectResponse) {
        let error = found
            .state
            .as_ref()
            .and_then(|state| state.error.as_deref());
        if self.is_stopped_by_hand()
            && self.shared.is_frozen(self.task())
            && error.is_some_and(|error| !error.is_empty())
        {
            self.shared.ends.record_stop(self.task());
            self.shared
                .change(self.task(), |task| task.is_stopped_by_hand = false);
        }
    }

    /// Keeps a slot halted after a reboot, a lost lease, an update or a change of its protection. A user's order to start it forces an update.
    pub(super) fn inherit_halt(&self, last: &Assignment) {
        let spec = &self.launch.spec;
        let is_forced = spec.task_template.force_update != last.spec.task_template.force_update;
        if self.shared.ends.is_halted(last.task)
            && last.moves == self.launch.moves
            && (last.template == self.launch.template
                || spec.is_update_of(&last.spec)
                || (spec.is_same_version(&last.spec) && !is_forced))
        {
            self.shared.ends.set_halted(self.task(), true);
            self.shared
                .change(self.task(), |task| task.is_stopped_by_hand = true);
        }
    }

    /// Kills a container that another program has started on other data than its own, or beside Docker Compose.
    /// Its successor is refused, with advice.
    pub(super) async fn check_start_by_hand(&self, container: &str, change: &Change) {
        let (spec, told) = (&self.launch.spec, self.told.as_ref().and_then(Change::live));
        let is_restart = told
            .zip(change.live())
            .is_some_and(|(before, now)| !before.container.is_empty() && before.pid != now.pid);
        let engine = EngineClient(Some(self.shared.clone()));
        if is_restart
            && change.live().is_some_and(|now| now.pid != 0)
            && let Some(rival) = engine.rival_of(container).await
            && engine.crash(container).await.is_ok()
        {
            return tracing::warn!(service = %spec.name, "killed a container that another program has started: Docker Compose runs {rival} on the same data");
        }
        if !is_restart || spec.copies().is_none() {
            return;
        }
        for mount in spec
            .container()
            .mounts
            .iter()
            .filter(|one| one.is_local_data())
        {
            if let Ok(Some(volume)) = engine.volume(&mount.source).await
                && let Ok(Some(mismatch)) =
                    tokio::task::spawn_blocking(move || volume.mismatch()).await
                && !matches!(mismatch, super::identity::Mismatch::Covered(_))
                && engine.crash(container).await.is_ok()
            {
                return tracing::warn!(service = %spec.name, "killed a container that another program has started: {mismatch}");
            }
        }
    }

    /// Reports the task as halted, and returns when that may have changed.
    pub(super) async fn stay_halted(&mut self, container: &mut String) {
        self.shared.ends.set_halted(self.task(), true);
        if let Some(clone) = self.take_replacement(container).await {
            *container = clone;
            return;
        }
        let told = self.told.as_ref().and_then(Change::live);
        if told.is_none_or(|live| live.pid != 0 || live.container != *container) {
            tracing::info!(task = %self.task(), service = %self.launch.service_name, "a container was stopped through Docker's API: it stays stopped until it is started");
            self.shared.set_address(self.task(), None);
            self.tell(halted(container));
        }
        tokio::select! {
            () = self.look.notified() => {}
            // A failed start causes no event.
            () = tokio::time::sleep(FROZEN_PACE), if self.shared.is_frozen(self.launch.task) => {}
            Ok(()) = self.wishes.changed() => {}
        }
    }

    /// Makes the clone that has the container's name the task's container, if there is one.
    async fn take_replacement(&self, container: &str) -> Option<String> {
        let (shared, docker) = (&self.shared, self.shared.engine.now()?);
        let first = shared.change(self.task(), |task| task.first)?;
        let mut all = strays::with_labels_of(shared, &docker, Some(first)).await?;
        // The container may have started again a moment ago.
        if all.iter().any(|one| {
            one.id.as_deref() == Some(container) && one.state == Some(ListedState::RUNNING)
        }) {
            return None;
        }
        all.retain(|one| strays::has_name_of(one, &self.launch, first));
        let clone = all.pop()?.id.filter(|id| id != container)?;
        self.aim_fence(&clone).ok()?;
        shared.replace_container(&self.launch, &clone);
        // The clone's start may have been announced before it was known.
        let found = docker.inspect_container(&clone, None).await.ok();
        if found
            .and_then(|found| found.state?.status)
            .is_some_and(|status| status != Status::CREATED)
        {
            shared.note_event(self.task(), "start", None);
        }
        Some(clone)
    }
}
