//! Finds strays: containers that have the labels of a task, but that no running task holds.
//!
//! A stray is a clone of a task's container, or the container of an ended task that somebody has started. Whether it may run
//! depends on the cluster, so the API's crate decides that.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use bollard::{
    Docker,
    models::{ContainerSummary, ContainerSummaryStateEnum as ListedState},
    query_parameters::ListContainersOptionsBuilder,
};
use shoal_host::wall_time;
use shoal_scheduler::{
    spec::{Folder, MountType},
    task::TaskId,
    volume,
};

use super::{
    EngineClient,
    labels::{self, ContainerOwner},
    watcher,
    watchers::Shared,
};
use crate::Assignment;

/// A container that competes with the tasks of a slot.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Stray {
    /// Its id.
    pub container: String,
    /// Its name.
    pub name: String,
    /// The task whose labels it has.
    pub launch: Arc<Assignment>,
    /// Whether it runs.
    pub runs: bool,
    /// Whether a halted task is about to take it in place of its own container.
    pub is_replacement: bool,
    /// Whether the slot's next task can take it while it runs.
    pub can_be_inherited: bool,
}

/// The containers with the labels of a task, or of any task of this agent. `None`: the engine does not answer.
pub(super) async fn with_labels_of(
    shared: &Shared,
    docker: &Docker,
    task: Option<TaskId>,
) -> Option<Vec<ContainerSummary>> {
    let mut wanted = vec![format!("{}={}", labels::OWNER, shared.owner)];
    wanted.extend(task.map(|task| format!("{}={task}", labels::TASK)));
    let options = ListContainersOptionsBuilder::default()
        .all(true)
        .filters(&HashMap::from([("label", wanted)]));
    docker.list_containers(Some(options.build())).await.ok()
}

/// Whether a container has the name of a slot's container. `first`: the task in its labels.
pub(super) fn has_name_of(
    container: &ContainerSummary,
    launch: &Assignment,
    first: TaskId,
) -> bool {
    let own = launch.spec.container_name(launch.slot.number());
    let own =
        own.unwrap_or_else(|| format!("{}.{}.{first}", launch.service_name, launch.slot_name()));
    container
        .names
        .iter()
        .flatten()
        .any(|name| name.trim_start_matches('/') == own)
}

/// Whether a container may write to a task's data, or would be a second singleton. An image from `docker commit` has the
/// task's labels too, but its containers are harmless.
fn competes(container: &ContainerSummary, launch: &Assignment) -> bool {
    let written = launch
        .spec
        .container()
        .mounts
        .iter()
        .filter(|mount| !mount.read_only && !mount.source.is_empty());
    let mut pairs = written.flat_map(|own| {
        container
            .mounts
            .iter()
            .flatten()
            .map(move |other| (own, other))
    });
    launch.spec.is_singleton()
        || pairs.any(|(own, other)| match own.kind {
            MountType::Bind => {
                !Folder::is_of_system(&own.source)
                    && other.rw != Some(false)
                    && other.source.as_ref() == Some(&own.source)
            }
            // An anchor is read-only, and stands for a folder that may have moved.
            _ => {
                (other.rw != Some(false) || own.target.starts_with(Folder::ANCHORS))
                    && other.name
                        == Some(volume::name_on_engine(
                            &own.source,
                            &launch.service_name,
                            &launch.slot_name(),
                            &launch.node_name,
                        ))
            }
        })
}

fn runs(container: &ContainerSummary) -> bool {
    matches!(
        container.state,
        Some(ListedState::RUNNING | ListedState::PAUSED | ListedState::RESTARTING)
    )
}

impl Shared {
    fn ended_tasks(&self) -> BTreeSet<TaskId> {
        self.tasks()
            .iter()
            .filter(|(_, task)| task.has_ended)
            .map(|(id, _)| *id)
            .collect()
    }

    fn stray(
        &self,
        container: &ContainerSummary,
        all: &[ContainerSummary],
        ended: &BTreeSet<TaskId>,
    ) -> Option<Stray> {
        let id = container.id.clone()?;
        let holder = self.holder_of(&id);
        if holder.is_some_and(|task| !ended.contains(&task)) {
            return None;
        }
        let ContainerOwner::Ours(launch) =
            labels::read(container.labels.as_ref()?, &self.owner, self.node)
        else {
            return None;
        };
        let is_kept = launch.spec.keeps_containers();
        let is_in_place = is_kept && has_name_of(container, &launch, launch.task);
        let is_awaited = self.tasks().values().any(|task| {
            task.first == launch.task
                && !task.has_ended
                && task.is_stopped_by_hand
                && !all.iter().any(|one| one.id == task.container && runs(one))
        });
        let is_last = self
            .predecessor(&launch)
            .is_some_and(|last| last.first == launch.task);
        let can_be_inherited = is_in_place && is_last && launch.fence.is_none();
        let counts =
            can_be_inherited || (is_kept && holder.is_some()) || competes(container, &launch);
        let name = container
            .names
            .as_ref()?
            .first()?
            .trim_start_matches('/')
            .to_owned();
        (counts && !launch.spec.is_one_off()).then(|| Stray {
            container: id,
            name,
            launch: launch.into(),
            runs: runs(container),
            is_replacement: is_in_place && is_awaited,
            can_be_inherited,
        })
    }

    /// Gives a task a clone in place of its container.
    pub(super) fn replace_container(&self, launch: &Assignment, clone: &str) {
        tracing::info!(task = %launch.task, service = %launch.service_name, container = %clone, "another program has replaced a container: its task goes on with the new one");
        if let Err(error) = self.holders.write(clone, launch) {
            tracing::warn!(task = %launch.task, %error, "can't record a task's new container: the agent's next start may restart it");
        }
        if let Some(Some(old)) =
            self.change(launch.task, |task| task.container.replace(clone.to_owned()))
        {
            self.holders.forget(&old);
        }
        self.change(launch.task, |task| task.has_own_image = false);
        self.strays_changed.notify_one();
    }

    /// Removes the clones of a container that is removed. They would keep its volumes in use.
    pub(super) async fn remove_clones(&self, launch: &Assignment, first: TaskId) {
        let docker = self.engine.up().await;
        let all = with_labels_of(self, &docker, Some(first))
            .await
            .into_iter()
            .flatten();
        for clone in all.filter(|one| competes(one, launch) || has_name_of(one, launch, first)) {
            watcher::remove(&docker, &clone.id.unwrap_or_default()).await;
        }
    }
}

impl EngineClient {
    /// Returns when a stray may have started, or has replaced a container. Only one caller may wait.
    pub async fn strays_changed(&self) {
        match &self.0 {
            Some(shared) => shared.strays_changed.notified().await,
            None => std::future::pending().await,
        }
    }

    /// The strays, also those that don't run. `None`: the engine does not answer.
    pub async fn strays(&self) -> Option<Vec<Stray>> {
        let shared = self.0.as_ref()?;
        // The list may show a container as running whose task ends before the answer arrives.
        let ended = shared.ended_tasks();
        let all = with_labels_of(shared, &self.now()?, None).await?;
        Some(
            all.iter()
                .filter_map(|one| shared.stray(one, &all, &ended))
                .collect(),
        )
    }

    /// Lets the slot's next task take a stray as it is then. If its program has ended by then, it does not run again.
    pub async fn bequeath(&self, stray: &Stray) {
        let Some((shared, docker)) = self.0.as_ref().zip(self.now()) else {
            return;
        };
        let found = docker.inspect_container(&stray.container, None).await;
        let since = found.map_or_else(
            |_| wall_time::now(),
            |found| super::observed::started_at(&found),
        );
        if let Some(last) = shared.predecessor(&stray.launch) {
            if last.container != stray.container {
                shared.replace_container(&last.launch, &stray.container);
            }
            shared.ends.set_halted(last.launch.task, false);
            shared.change(last.launch.task, |task| task.started_by_hand = Some(since));
        }
    }

    /// Kills a stray. Returns false if it has ended, or if a task has taken it meanwhile.
    pub async fn kill_stray(&self, stray: &Stray) -> bool {
        let is_taken = self.0.as_ref().and_then(|shared| {
            shared.change(shared.holder_of(&stray.container)?, |task| {
                task.started_by_hand.take_if(|_| task.has_ended);
                !task.has_ended
            })
        });
        is_taken != Some(true) && self.kill(&stray.container).await.is_ok()
    }
}
