//! The state that all watchers of containers share, and the channels through which they get requests.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_scheduler::task::{NetworkId, TaskId};
use tokio::{
    runtime::Handle,
    sync::{Notify, Semaphore, watch},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    CredentialSource, EngineFacts, NetworkSource, ends::Ends, engine::Engine, images::Images,
    local_images::EngineImages, networks::Networks, task_volumes::TaskVolumes,
    timeouts::EngineTimeouts,
};
use crate::{ApiSockets, Assignment, Change, Events, fence::Fences, wish::Wish};

/// The channels to a task's watcher.
pub(super) struct Watched {
    pub(super) wish: watch::Sender<Wish>,
    /// Tells the watcher to inspect its container, because something may have happened to it.
    pub(super) look: Arc<Notify>,
}

/// What is wrong with a task that goes on.
pub(super) struct Trouble {
    pub(super) words: String,
    pub(super) until: Until,
}

/// What ends a trouble, apart from the end of its task.
#[derive(PartialEq, Eq)]
pub(super) enum Until {
    Never,
    /// The removal of this container.
    Removed(String),
    SharesAnswer,
}

/// A task that has a watcher.
pub(super) struct Task {
    pub(super) watched: Watched,
    pub(super) container: Option<String>,
    pub(super) address: Option<IpAddr>,
    pub(super) networks: Vec<NetworkId>,
    /// Whether somebody has had the engine send a signal to the container, as `docker restart` does.
    pub(super) was_signalled: bool,
    pub(super) launch: Arc<Assignment>,
    /// The task in the labels of its container.
    pub(super) first: TaskId,
    /// Whether the task and its fence have ended.
    pub(super) has_ended: bool,
    /// Whether its container had ended before this run of the agent found it.
    pub(super) was_found_ended: bool,
    /// Whether the container was told to stop through the engine's API, and has not started since.
    pub(super) is_stopped_by_hand: bool,
    /// Whether the agent itself kills the container, to have it restarted.
    pub(super) must_crash: bool,
    /// When another program has started the container between two tasks, since 1970.
    pub(super) started_by_hand: Option<Duration>,
    /// When the task has got its predecessor's container, since 1970.
    pub(super) inherited_at: Option<Duration>,
    /// The container that its successor has got, and when.
    pub(super) passed_on: Option<(String, Duration)>,
    pub(super) trouble: Option<Trouble>,
    /// Whether `trouble` has changed since the last report.
    pub(super) has_news: bool,
    /// Whether its container is known to have the image of its spec.
    pub(super) has_own_image: bool,
}

/// The state that all watchers share.
pub(super) struct Shared {
    pub(super) engine: Arc<Engine>,
    pub(super) owner: String,
    /// The [place](crate::data_dir_place) of the data directory, if it has one.
    pub(super) place: Option<String>,
    pub(super) ends: Ends,
    pub(super) holders: super::holders::Holders,
    pub(super) resolver_files: super::resolver_file::ResolverFiles,
    /// Notified when a container may run without a task.
    pub(super) strays_changed: Notify,
    pub(super) fences: Fences,
    pub(super) sockets: ApiSockets,
    pub(super) is_expected: bool,
    pub(super) timeouts: EngineTimeouts,
    pub(super) node: NodeId,
    pub(super) credentials: Arc<dyn CredentialSource>,
    pub(super) network_source: Arc<dyn NetworkSource>,
    pub(super) networks: Networks,
    /// Notified when a network may have lost its last container.
    pub(super) unused: Notify,
    /// Notified when a container that is not a task was attached to a network, or detached from it.
    pub(super) guests_changed: Notify,
    pub(super) events: Events,
    pub(super) images: Images,
    /// The engine's own settings for logs, once they are known.
    pub(super) log_settings: Mutex<Option<bollard::models::HostConfigLogConfig>>,
    pub(super) volumes: TaskVolumes,
    pub(super) gate: super::gate::Gate,
    pub(super) starts: Semaphore,
    pub(super) tasks: Mutex<BTreeMap<TaskId, Task>>,
    /// The tasks that are being prepared: see `preparing.rs`.
    pub(super) preparing: Mutex<BTreeMap<TaskId, watch::Sender<Wish>>>,
    pub(super) facts: watch::Sender<EngineFacts>,
    pub(super) watchers: TaskTracker,
    pub(super) end: CancellationToken,
    pub(super) handle: Handle,
}

impl Shared {
    pub(super) fn tasks(&self) -> MutexGuard<'_, BTreeMap<TaskId, Task>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this machine should have an engine: a person said so, the engine's socket exists, or an engine has
    /// answered before. An engine removes its socket when it stops.
    pub(super) fn should_have_engine(&self) -> bool {
        let has_answered = *self.facts.borrow() != EngineFacts::default();
        let is_known = has_answered || self.ends.had_engine();
        self.is_expected || is_known || self.engine.socket().exists()
    }

    pub(super) fn facts(&self) -> EngineFacts {
        self.facts.borrow().clone()
    }

    pub(super) fn images_of(&self, docker: &bollard::Docker) -> EngineImages {
        EngineImages {
            docker: docker.clone(),
            architecture: self.facts().architecture,
        }
    }

    pub(super) fn knows(&self, task: TaskId) -> bool {
        self.tasks().contains_key(&task)
    }

    pub(super) fn forget(&self, task: TaskId) {
        self.tasks().remove(&task);
        self.ends.forget(task);
        self.fences.remove(task);
        self.sockets.forget(task);
        self.networks.set_addresses(task, None);
        self.unused.notify_one();
    }

    /// The networks that tasks of this machine use or are going to use.
    pub(super) fn needed(&self) -> BTreeSet<NetworkId> {
        let in_use = self.networks.watch().borrow().tasks.clone();
        let in_use = in_use.into_values().flat_map(BTreeMap::into_keys);
        let tasks = self.tasks();
        let planned = tasks
            .values()
            .flat_map(|task| task.networks.iter().copied());
        planned.chain(in_use).collect()
    }

    pub(super) fn set_networks(&self, task: TaskId, networks: Vec<NetworkId>) {
        if let Some(known) = self.tasks().get_mut(&task) {
            known.networks = networks;
        }
    }

    /// Lets the networks of an ended task be removed if their ranges were not free here. When a task needs such a
    /// network again, it is created anew, and gets its range if that is free by then. All other networks stay as long
    /// as the ended container, because the slot's next task usually needs them soon.
    pub(super) fn leave_networks(&self, task: TaskId) {
        let local = self.networks.watch().borrow().clone();
        let has_its_range = |id: &NetworkId| {
            let network = local.networks.get(id);
            network.is_none_or(|network| network.trouble.is_empty())
        };
        if let Some(ended) = self.tasks().get_mut(&task)
            && !ended.networks.iter().all(has_its_range)
        {
            ended.networks.retain(has_its_range);
            self.unused.notify_one();
        }
    }

    pub(super) fn container_of(&self, task: TaskId) -> Option<String> {
        self.tasks().get(&task)?.container.clone()
    }

    /// Whether a container belongs to a task that has a watcher.
    pub(super) fn has_container(&self, container: &str) -> bool {
        self.holder_of(container).is_some()
    }

    pub(super) fn holder_of(&self, container: &str) -> Option<TaskId> {
        self.tasks()
            .iter()
            .find_map(|(id, task)| (task.container.as_deref() == Some(container)).then_some(*id))
    }

    /// Reads or changes a task. `None`: it has no watcher.
    pub(super) fn change<T>(&self, task: TaskId, change: impl FnOnce(&mut Task) -> T) -> Option<T> {
        self.tasks().get_mut(&task).map(change)
    }

    pub(super) fn set_container(&self, task: TaskId, container: &str) {
        let launch = self.change(task, |known| {
            known.container = Some(container.to_owned());
            known.launch.clone()
        });
        if let Some(launch) = launch {
            self.holders.record(container, &launch);
        }
    }

    /// Records whether a task's container has got a signal. Returns what was recorded before.
    pub(super) fn set_signalled(&self, task: TaskId, is_so: bool) -> bool {
        self.tasks()
            .get_mut(&task)
            .is_some_and(|known| std::mem::replace(&mut known.was_signalled, is_so))
    }

    pub(super) fn set_address(&self, task: TaskId, address: Option<IpAddr>) {
        if let Some(known) = self.tasks().get_mut(&task) {
            known.address = address;
        }
    }

    /// Tells all watchers to inspect their containers.
    pub(super) fn look(&self) {
        for known in self.tasks().values() {
            known.watched.look.notify_one();
        }
    }

    /// Passes the wish to the task's watcher. If there is none, reports the task as removed.
    pub(super) fn wish(&self, task: TaskId, wish: Wish) {
        if self.stop_preparing(task) {
            return;
        }
        let tasks = self.tasks();
        let Some(known) = tasks.get(&task) else {
            drop(tasks);
            self.events.send(task, Change::Removed);
            return;
        };
        wish.send(&known.watched.wish);
    }
}
