//! Watches one task from its start or adoption to its removal.
//!
//! After each event of the engine, the watcher inspects the container. It never derives the task's state from the
//! event.

use std::{net::IpAddr, sync::Arc, time::Duration};

use bollard::{
    Docker,
    models::ContainerInspectResponse,
    query_parameters::{
        InspectContainerOptions, RemoveContainerOptionsBuilder, StopContainerOptions,
    },
};
use shoal_host::wall_time::now;
use shoal_scheduler::{
    spec::{Extras, RestartCondition},
    task::{NetworkId, TaskId},
};
use tokio::{
    sync::{Notify, watch},
    time::sleep,
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    config,
    error::EngineError,
    last_seen::LastSeen,
    observed::{Observed, address, gone, observe},
    probing::Probing,
    watchers::{Shared, Task, Watched},
};
use crate::{Assignment, Change, Live, files::TaskFilesFolder, wish::Wish};

/// Shortest and longest pause between attempts to reach an engine that does not answer.
pub(super) const RETRY_MIN: Duration = Duration::from_millis(200);
pub(super) const RETRY_MAX: Duration = Duration::from_secs(10);
/// If a container still runs this long after its grace period, the engine is asked again to stop it.
const STOP_MARGIN: Duration = Duration::from_secs(30);
/// Time for other machines to stop sending clients to a task, because their kernels try no other one. A task whose successor
/// waits for its data or its lease stops at once.
const LAST_CLIENTS: Duration = Duration::from_millis(500);
/// Within this time after a container has ended, `docker restart` begins to start it again. Then the task goes on.
const RESTART_GAP: Duration = Duration::from_secs(1);

/// A task's container, and whether it was ever started.
#[derive(Clone, Debug)]
pub(super) struct FoundContainer {
    pub(super) container: String,
    pub(super) was_started: bool,
    /// The task in its labels.
    pub(super) first: TaskId,
    /// The networks that must stay, because the container may start again.
    pub(super) networks: Vec<NetworkId>,
    pub(super) address: Option<IpAddr>,
}

pub(super) struct Watcher {
    pub(super) shared: Arc<Shared>,
    pub(super) launch: Assignment,
    pub(super) wishes: watch::Receiver<Wish>,
    /// Wakes the watcher to inspect the container again.
    pub(super) look: Arc<Notify>,
    pub(super) warnings: Vec<String>,
    /// The last change that was reported.
    pub(super) told: Option<Change>,
}

impl Shared {
    /// Starts a watcher for a task that has none.
    pub(super) fn watch(
        self: &Arc<Self>,
        launch: Assignment,
        found: Option<FoundContainer>,
        told: Option<Change>,
    ) {
        let (wish, wishes) = watch::channel(Wish::Run);
        let look = Arc::new(Notify::new());
        let watched = Watched {
            wish,
            look: look.clone(),
        };
        let container = found.as_ref().map(|found| found.container.clone());
        let mut tasks = self.tasks();
        if tasks.contains_key(&launch.task) {
            tracing::debug!(task = %launch.task, "the task already has a watcher");
            return;
        }
        let task = Task {
            watched,
            container,
            address: found.as_ref().and_then(|found| found.address),
            networks: found
                .as_ref()
                .map(|found| found.networks.clone())
                .unwrap_or_default(),
            was_signalled: false,
            launch: Arc::new(launch.clone()),
            first: found.as_ref().map_or(launch.task, |found| found.first),
            has_ended: false,
            is_stopped_by_hand: matches!(&told, Some(Change::Running(live)) if live.pid == 0)
                && self.ends.is_halted(launch.task),
            was_found_ended: told.as_ref().is_some_and(Change::is_final),
            must_crash: false,
            started_by_hand: None,
            inherited_at: None,
            passed_on: None,
            trouble: None,
            has_news: false,
            has_own_image: false,
        };
        if task.container.is_some() {
            self.volumes.adopt(&launch);
            self.adopt_socket(&launch, told.as_ref());
        }
        tasks.insert(launch.task, task);
        drop(tasks);
        self.fences.add(launch.task, launch.fence);
        let warnings = config::warnings(&launch.spec);
        let watcher = Watcher {
            shared: self.clone(),
            launch,
            wishes,
            look,
            warnings,
            told,
        };
        let end = self.end.clone();
        self.watchers.spawn_on(
            async move {
                end.run_until_cancelled(watcher.run(found)).await;
            },
            &self.handle,
        );
    }
}

impl Watcher {
    pub(super) fn task(&self) -> TaskId {
        self.launch.task
    }

    pub(super) fn is_wanted(&self) -> bool {
        *self.wishes.borrow() == Wish::Run
    }

    /// Reports the task's state, unless the last report had the same state.
    pub(super) fn tell(&mut self, change: Change) {
        if self.told.as_ref() != Some(&change) {
            self.told = Some(change.clone());
            self.shared.events.send(self.task(), change);
        }
    }

    pub(super) async fn run(mut self, found: Option<FoundContainer>) {
        if found.is_some() {
            // The agent must get the list of adopted tasks before their changes: see `attend` in `monitor`.
            self.shared.engine.up().await;
        }
        if let Some(end) = self
            .told
            .clone()
            .filter(|told| told.is_final() && self.launch.spec.keeps_containers())
        {
            // A successor may run the container at any moment, so this watcher must not follow it.
            self.shared.fences.end(self.task(), end).await;
            self.shared
                .change(self.task(), |task| task.has_ended = true);
        } else {
            let end = self.run_to_end(found).await;
            let end = self.shared.fences.end(self.task(), end).await;
            self.shared.networks.set_addresses(self.task(), None);
            self.shared.leave_networks(self.task());
            self.shared.change(self.task(), |task| {
                (task.has_ended, task.started_by_hand) = (true, None)
            });
            self.tell(end);
        }
        if self.launch.spec.keeps_containers() {
            self.shared.strays_changed.notify_one();
        }
        self.shared.volumes.ended(self.task());
        // This fails only if the runtime is being dropped, and this watcher with it.
        let _ = self.wishes.wait_for(|wish| *wish == Wish::Remove).await;
        self.remove_container().await;
        self.shared.forget(self.task());
        self.shared.events.send(self.task(), Change::Removed);
    }

    async fn run_to_end(&mut self, found: Option<FoundContainer>) -> Change {
        let probing = Probing::new(now());
        match self.container(found).await {
            Ok(container) => {
                self.shared.volumes.started(self.task());
                let _watching = self.watch_shares();
                self.follow(container, probing).await
            }
            Err(no) => {
                // An inherited container keeps its files, unless it may be the reason why the task can't start.
                let is_inherited = self
                    .shared
                    .change(self.task(), |task| task.inherited_at)
                    .flatten()
                    .is_some();
                if !(is_inherited && no.is_interruption()) {
                    self.remove_container().await;
                }
                no.change()
            }
        }
    }

    pub(super) fn memory_limit(&self) -> i64 {
        self.launch.spec.task_template.resources.limits.memory_bytes
    }

    fn observe(&self, found: &ContainerInspectResponse, was_unhealthy: bool) -> Observed {
        let addresses = self.shared.networks.shared_addresses(found);
        observe(
            found,
            addresses,
            &self.warnings,
            self.memory_limit(),
            was_unhealthy,
        )
    }

    /// Watches a container until it has ended.
    async fn follow(&mut self, mut container: String, mut probing: Probing) -> Change {
        let (mut was_asked_to_stop, mut was_unhealthy) = (false, false);
        let mut stopping: Option<AbortOnDropHandle<()>> = None;
        let mut last_seen = LastSeen::never(&self.shared);
        let mut is_halted = self.shared.ends.is_halted(self.task());
        loop {
            self.tell_trouble();
            let inspected = self.inspect(&container, &last_seen).await;
            if let Some((_, found)) = &inspected {
                self.note_failed_restart(found);
            }
            let observed = inspected
                .as_ref()
                .map(|(_, found)| self.observe(found, was_unhealthy));
            let Shared { engine, ends, .. } = &*self.shared;
            if matches!(observed, Some(Observed::Live(_) | Observed::Unhealthy(_)))
                || !self.is_stopped_by_hand()
            {
                if std::mem::take(&mut is_halted) {
                    ends.set_halted(self.task(), false);
                }
            } else if is_halted && !self.is_wanted() {
                ends.record_stop(self.task());
                return gone(true);
            // An engine that shuts down sends the same events as for `docker stop`.
            } else if stopping.is_none()
                && self.is_wanted()
                && !ends.was_stopped(self.task())
                && (is_halted || !last_seen.was_stopped_with(engine))
            {
                (is_halted, last_seen) = (true, LastSeen::never(&self.shared));
                self.stay_halted(&mut container).await;
                continue;
            }
            let Some(((docker, found), observed)) = inspected.zip(observed) else {
                return gone(was_asked_to_stop || ends.was_stopped(self.task()));
            };
            if matches!(observed, Observed::Ended(_))
                && stopping.is_none()
                && self.shared.set_signalled(self.task(), false)
            {
                sleep(RESTART_GAP).await;
                continue;
            }
            self.shared.set_address(self.task(), address(&found));
            self.shared
                .networks
                .set_addresses(self.task(), Some(&found));
            let is_excused =
                matches!(observed, Observed::Unhealthy(_)) && self.is_unhealthy_by_freeze(&found);
            match self.as_under_compose(observed, &mut probing, &docker, &found) {
                Observed::Ended(end) => {
                    let Shared { engine, ends, .. } = &*self.shared;
                    let ended_with_engine =
                        gets_successor(&self.launch) && last_seen.was_stopped_with(engine);
                    let was_stopped = was_asked_to_stop || ended_with_engine;
                    return ends.record_end(self.task(), end, was_stopped);
                }
                // It does not run yet. Wait for the next event.
                Observed::Created => {}
                _ if is_excused => {}
                Observed::Live(change) => {
                    self.check_start_by_hand(&container, &change).await;
                    self.tell_live(change);
                }
                Observed::Unhealthy(live) => {
                    was_unhealthy = true;
                    if !was_asked_to_stop {
                        self.tell(Change::Unhealthy(live));
                    }
                }
            }
            last_seen = LastSeen::now(&self.shared, &found);
            let wish = *self.wishes.borrow_and_update();
            if wish > Wish::Run && !was_unhealthy && !was_asked_to_stop {
                was_asked_to_stop = true;
                self.shared.ends.record_stop(self.task());
            }
            let is_over = stopping.as_ref().is_none_or(AbortOnDropHandle::is_finished);
            if (wish > Wish::Run || was_unhealthy) && is_over {
                stopping = Some(self.stop(docker, &container));
            }
            let is_stopping = stopping.is_some();
            let patience = self.launch.spec.container().stop_grace() + STOP_MARGIN;
            tokio::select! {
                () = self.look.notified() => {}
                () = probing.news() => {}
                Ok(()) = self.wishes.changed() => {}
                () = sleep(patience), if is_stopping => {}
                // If it stays unhealthy, the engine sends no further event.
                () = sleep(RETRY_MAX), if is_excused => {}
            }
        }
    }

    /// The container of a Compose project goes on whatever its health is. Its task runs from the first verdict on its health.
    fn as_under_compose(
        &self,
        observed: Observed,
        probing: &mut Probing,
        docker: &Docker,
        found: &ContainerInspectResponse,
    ) -> Observed {
        if !self.launch.spec.extras().runs_unhealthy {
            return observed;
        }
        let (mut live, has_verdict) = match observed {
            Observed::Live(Change::Starting(live)) => {
                let has_passed = probing.has_passed(docker, found, live.pid);
                (live, has_passed)
            }
            Observed::Unhealthy(mut live) => {
                probing.end();
                // Long warnings are cut.
                live.warnings.insert(0, Extras::UNHEALTHY.to_owned());
                (live, true)
            }
            other => {
                probing.end();
                return other;
            }
        };
        Observed::Live(match &self.told {
            Some(Change::Running(known)) if known.pid == live.pid => {
                live.since = known.since;
                Change::Running(live)
            }
            _ if has_verdict => Change::Running(live),
            _ => Change::Starting(live),
        })
    }

    /// Asks the engine about the task's container until the engine answers. `None`: the container is gone, or it has
    /// ended while the engine did not answer. In the second case, the task is recorded as stopped.
    async fn inspect(
        &self,
        container: &str,
        last_seen: &LastSeen,
    ) -> Option<(Docker, ContainerInspectResponse)> {
        let engine = &self.shared.engine;
        let mut pause = RETRY_MIN;
        loop {
            let mut is_silent = true;
            if let Some(docker) = engine.now() {
                let options = None::<InspectContainerOptions>;
                let found = docker.inspect_container(container, options).await;
                match found.map_err(|error| EngineError::of(&error)) {
                    Ok(found) => return Some((docker, found)),
                    Err(EngineError::NotFound(_)) => return None,
                    Err(trouble) => {
                        let error = trouble.message();
                        tracing::debug!(task = %self.task(), %error, "can't inspect a task's container");
                        is_silent = trouble == EngineError::Unreachable;
                    }
                }
            }
            let next_attempt = async {
                match engine.now() {
                    Some(_) => sleep(pause).await,
                    None => {
                        engine.up().await;
                    }
                }
            };
            tokio::select! {
                () = next_attempt => {}
                () = last_seen.end(), if is_silent && last_seen.can_be_replaced(&self.launch) => {
                    tracing::info!(task = %self.task(), "a container has ended while its engine does not answer");
                    self.shared.ends.record_stop(self.task());
                    self.shared.fences.record_silent_engine(self.task());
                    self.stop_later(container);
                    return None;
                }
            }
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    /// Stops a container that has probably ended, as soon as its engine answers. The slot gets another task, so this
    /// container must not go on. It may still run if the agent or the engine has process ids of its own, for example in
    /// a container.
    fn stop_later(&self, container: &str) {
        let (shared, container) = (self.shared.clone(), container.to_owned());
        let stopping = async move {
            loop {
                let docker = shared.engine.up().await;
                let options = None::<StopContainerOptions>;
                let stopped = docker.stop_container(&container, options).await;
                match stopped.map_err(|error| EngineError::of(&error)) {
                    Err(EngineError::Unreachable) => sleep(RETRY_MAX).await,
                    _ => return,
                }
            }
        };
        tokio::spawn(self.shared.end.clone().run_until_cancelled_owned(stopping));
    }

    fn tell_live(&mut self, mut change: Change) {
        match (&self.told, &mut change) {
            // Don't report the same process in the same state again.
            (Some(Change::Running(known)), Change::Running(live))
            | (Some(Change::Starting(known)), Change::Starting(live))
                if known.pid == live.pid && known.warnings == live.warnings =>
            {
                return;
            }
            // Its health check has just succeeded.
            (Some(Change::Starting(known)), Change::Running(live)) if known.pid == live.pid => {
                live.since = now();
            }
            _ => {}
        }
        self.tell(change);
    }

    /// Asks the engine to stop the container: with its stop signal, and after the grace period with SIGKILL.
    fn stop(&self, docker: Docker, container: &str) -> AbortOnDropHandle<()> {
        let (container, task) = (container.to_owned(), self.task());
        let patience = self.launch.spec.container().stop_grace() + STOP_MARGIN;
        let (look, hooks) = (self.look.clone(), self.launch.spec.extras().pre_stop);
        let spec = &self.launch.spec;
        let is_balanced = !super::config::own_networks(spec).is_empty()
            && !spec.mode.is_job()
            && !spec.is_singleton()
            && !spec
                .container()
                .mounts
                .iter()
                .any(|mount| mount.is_local_data());
        AbortOnDropHandle::new(tokio::spawn(async move {
            if is_balanced {
                sleep(LAST_CLIENTS).await;
            }
            super::hooks::run_before_stop(&docker, &container, hooks).await;
            let docker = docker.with_timeout(patience);
            let stopped = docker
                .stop_container(&container, None::<StopContainerOptions>)
                .await;
            if let Err(error) = stopped {
                tracing::debug!(%task, %error, "the engine can't stop the task's container");
                sleep(RETRY_MAX).await;
            }
            look.notify_one();
        }))
    }

    /// Removes the task's container with its anonymous volumes, unless a successor has it. Tries until the engine has done it.
    async fn remove_container(&self) {
        let shared = &self.shared;
        let held = shared.change(self.task(), |task| {
            task.passed_on
                .is_none()
                .then(|| (task.container.take(), task.first))
        });
        let Some((container, first)) = held.flatten() else {
            return;
        };
        if let Some(container) = &container {
            let mut pause = RETRY_MIN;
            while !remove(&shared.engine.up().await, container).await {
                sleep(pause).await;
                pause = (pause * 2).min(RETRY_MAX);
            }
            shared.holders.forget(container);
        }
        if self.launch.spec.keeps_containers() {
            TaskFilesFolder::of(&shared.owner).unlink(first);
            if container.is_some() {
                shared.remove_clones(&self.launch, first).await;
            }
        }
    }
}

/// Whether another task follows if this task is stopped with its engine. If not, the task counts as failed or
/// completed.
pub(super) fn gets_successor(launch: &Assignment) -> bool {
    launch.spec.restart_policy().condition != RestartCondition::None
}

/// Removes a container. Returns true if it is gone, or if another attempt would not help.
pub(super) async fn remove(docker: &Docker, container: &str) -> bool {
    let options = RemoveContainerOptionsBuilder::default()
        .force(true)
        .v(true)
        .build();
    let Err(error) = docker.remove_container(container, Some(options)).await else {
        return true;
    };
    match EngineError::of(&error) {
        EngineError::NotFound(_) | EngineError::Conflict(_) => true,
        trouble => {
            let error = trouble.message();
            tracing::warn!(%container, %error, "can't remove a container");
            false
        }
    }
}

/// The state of a task whose container could not be inspected yet.
pub(super) fn unknown() -> Change {
    Change::Starting(Live::default())
}
