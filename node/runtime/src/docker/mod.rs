//! The Docker runtime: it runs each task as a container of this machine's engine.
//!
//! The engine is Docker, or another one with Docker's API, such as Podman. The labels of a container contain what the
//! agent must know about its task after a restart. The data directory records how a container ended (`ends.rs`), and
//! which task has inherited it (`holders.rs`).
//!
//! The runtime changes only what Shoal created, so it can share the engine with a Docker Swarm. After each event of the
//! engine, the runtime inspects the container. It never derives a task's state from the event itself. If the engine
//! restarts or hangs, the runtime waits for it.

mod anchor;
mod attaching;
mod client;
mod config;
mod container_addresses;
mod containerd_store;
mod copy_mark;
pub mod cover;
mod creating;
mod credentials;
mod ends;
mod engine;
mod error;
mod extras;
mod facts;
mod failed_pulls;
mod fenced;
mod folders;

mod gate;
mod given_addresses;
mod halting;
mod holders;
mod hooks;
mod identity;
mod image_fit;
mod image_source;
mod images;
mod incomplete_images;
mod inheriting;
mod inner_disks;
mod labels;
mod lan_networks;
mod last_seen;
mod late_guests;
mod leftovers;
mod local_images;
mod local_volumes;
mod log_limit;
mod logs;
mod memo;
mod mirrored;
mod monitor;
mod mounts;
mod naming;
mod networks;
mod new_network;
mod newest;
mod observed;
mod one_off;
mod other_containers;
mod pause_guard;
mod pause_timing;
mod pins;
mod preparing;
mod probing;
mod pulling;
mod quiet_tasks;
mod ranges;
mod resolver_file;
mod safe_filling;
#[cfg(test)]
mod samples;
pub mod sandbox;
mod security;
mod shared_volumes;
mod shares;
mod socket_mounts;
mod strays;
mod superseded;
mod taking_over;
mod task_volumes;
mod terminal_lines;
#[cfg(test)]
mod tests;
mod timeouts;
mod troubles;
mod unfit;
mod unnamed_volumes;
mod updated_images;
mod used_ranges;
mod volumes;
mod watcher;
mod watchers;

use std::{
    io,
    net::IpAddr,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use shoal_host::own_binary::OWN_BINARY;
use shoal_membership::NodeId;
use shoal_scheduler::{spec::ContainerSpec, task::TaskId};
use tokio::{
    runtime::Handle,
    sync::{Notify, Semaphore, mpsc, watch},
    time::{Instant, timeout_at},
};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::TaskTracker,
};

pub use self::mirrored::copy_files;
pub use self::{
    anchor::SINGLE_FILE,
    client::{EngineClient, EngineRefusal},
    containerd_store::image_folder,
    copy_mark::CopyMark,
    credentials::{CREDENTIALS_BYTES_MAX, CredentialSource, CredentialStore, Credentials},
    facts::EngineFacts,
    identity::Mismatch,
    image_source::{ImageSource, Order, Progress},
    inner_disks::disks_inside,
    labels::LAUNCH,
    local_images::{EngineImages, ImageContent, ImageName, LocalImage},
    local_volumes::LocalVolume,
    networks::NetworkSource,
    newest::{RegistryError, registry_of},
    pause_guard::PauseGuard,
    quiet_tasks::Paused,
    shared_volumes::MOUNT_LABEL,
    strays::Stray,
    updated_images::UpdatedImage,
};
use self::{
    ends::Ends, engine::Engine, images::Images, networks::Networks, task_volumes::TaskVolumes,
    timeouts::EngineTimeouts, watchers::Shared,
};
use super::{
    ApiSockets, Assignment, BoxFuture, Events, FoundTask, HealthCheck, Launch, LogLines,
    LogOptions, Runtime, data_dir_place, fence::Fences, installation, proc_table::boot_id,
    wish::Wish,
};
#[allow(deprecated, reason = "released paths")]
pub use crate::compat::{LocalNetwork, LocalNetworks, Range, Range6, Routed};

/// How many containers are created or started at the same time. Others wait.
const STARTS_MAX: usize = 8;
/// How long a starting agent waits for the engine, which may be starting, too. If the engine answers later, the agent
/// gets [`EngineNews::Up`].
const ADOPTION_TIME_MAX: Duration = Duration::from_secs(10);
/// How many [`EngineNews`] may wait for the agent.
const NEWS_MAX: usize = 16;

/// A change of the engine: it became available, or it was lost.
#[derive(Debug)]
pub enum EngineNews {
    /// The engine answers, for the first time or again, or its facts have changed.
    Up {
        /// The engine's description of itself and its machine.
        facts: EngineFacts,
        /// Tasks of earlier runs that this run did not know yet.
        adopted: Vec<FoundTask>,
    },
    /// The engine has not answered for some seconds. It may be restarting.
    Silent {
        /// Why, for people.
        trouble: String,
    },
    /// The engine has not answered for a while.
    Down {
        /// Why, for people. Empty if no engine is expected here.
        trouble: String,
    },
}

/// Settings of a Docker runtime.
#[derive(Clone)]
pub struct DockerSettings {
    /// The engine's socket.
    pub socket: PathBuf,
    /// The agent's data directory. It determines which containers belong to this agent.
    pub data_dir: PathBuf,
    /// The `shoal` binary. `None` if it is the program of this process.
    pub binary: Option<PathBuf>,
    /// Whether a person said that there is an engine. If so, the agent logs a warning while there is none.
    pub is_expected: bool,
    /// The id of this node.
    pub node: NodeId,
    /// Finds the credentials for registries.
    pub credentials: Arc<dyn CredentialSource>,
    /// Finds the networks of services.
    pub networks: Arc<dyn NetworkSource>,
    /// Fetches images from other nodes.
    pub images: Arc<dyn ImageSource>,
}

/// The runtime for containers. Dropping it leaves them running.
pub struct DockerRuntime {
    shared: Arc<Shared>,
    /// Stops the watchers when dropped.
    _end: DropGuard,
}

impl DockerRuntime {
    /// Creates a runtime that reports changes of tasks to `events`. The returned receiver gets the changes of the
    /// engine. Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// If the agent's name can't be created or read.
    pub fn new(
        settings: DockerSettings,
        events: Events,
    ) -> io::Result<(Self, mpsc::Receiver<EngineNews>)> {
        Self::with_timeouts(settings, events, EngineTimeouts::default())
    }

    fn with_timeouts(
        settings: DockerSettings,
        events: Events,
        timeouts: EngineTimeouts,
    ) -> io::Result<(Self, mpsc::Receiver<EngineNews>)> {
        let end = CancellationToken::new();
        let owner = installation::load_or_create(&settings.data_dir)?;
        let boot = boot_id().unwrap_or_default();
        let binary = settings.binary.unwrap_or_else(|| OWN_BINARY.into());
        let shared = Arc::new(Shared {
            engine: Arc::new(Engine::new(settings.socket)),
            sockets: ApiSockets::open(&settings.data_dir, binary.clone()),
            fences: Fences::new(&owner, binary),
            log_settings: None.into(),
            owner,
            place: data_dir_place::of(&settings.data_dir),
            ends: Ends::open(&settings.data_dir, boot),
            holders: holders::Holders::open(&settings.data_dir),
            resolver_files: resolver_file::ResolverFiles::open(&settings.data_dir),
            strays_changed: Notify::new(),
            is_expected: settings.is_expected,
            timeouts,
            node: settings.node,
            credentials: settings.credentials,
            network_source: settings.networks,
            networks: Networks::default(),
            unused: Notify::new(),
            guests_changed: Notify::new(),
            events,
            images: Images::new(settings.images),
            volumes: TaskVolumes::default(),
            gate: Default::default(),
            starts: Semaphore::new(STARTS_MAX),
            tasks: Mutex::default(),
            preparing: Mutex::default(),
            facts: watch::Sender::default(),
            watchers: TaskTracker::new(),
            end: end.clone(),
            handle: Handle::current(),
        });
        let (news, receiver) = mpsc::channel(NEWS_MAX);
        let watching = monitor::run(shared.clone(), news);
        let clearing = monitor::clear_networks(shared.clone());
        let listing = monitor::follow_guests(shared.clone());
        let ended = end.clone();
        tokio::spawn(async move {
            let all = async { tokio::join!(watching, clearing, listing) };
            ended.run_until_cancelled(all).await;
        });
        let runtime = Self {
            shared,
            _end: end.drop_guard(),
        };
        Ok((runtime, receiver))
    }
}

impl DockerRuntime {
    /// A client for requests to the engine that are not about tasks.
    #[must_use]
    pub fn client(&self) -> EngineClient {
        EngineClient::new(self.shared.clone())
    }

    /// The sockets of the API that containers mount.
    #[must_use]
    pub fn sockets(&self) -> ApiSockets {
        self.shared.sockets.clone()
    }

    /// The networks of services on this engine. The receiver is notified when they change.
    #[must_use]
    pub fn networks(&self) -> watch::Receiver<Arc<shoal_net::directory::LocalNetworks>> {
        self.shared.networks.watch()
    }
}

/// Waits for the engine at the start of the agent. Returns its facts and the tasks of earlier runs.
///
/// # Errors
/// If the engine did not answer in time. The error is the reason, for people. It may be empty. If the engine answers
/// later, `news` reports it.
pub async fn first_news(
    news: &mut mpsc::Receiver<EngineNews>,
) -> Result<(EngineFacts, Vec<FoundTask>), String> {
    let end = Instant::now() + ADOPTION_TIME_MAX;
    let mut reason = String::new();
    loop {
        match timeout_at(end, news.recv()).await {
            Ok(Some(EngineNews::Up { facts, adopted })) => return Ok((facts, adopted)),
            Ok(Some(EngineNews::Silent { trouble } | EngineNews::Down { trouble })) => {
                reason = trouble;
            }
            Ok(None) | Err(_) => return Err(reason),
        }
    }
}

impl Runtime for DockerRuntime {
    fn name(&self) -> &'static str {
        "docker"
    }

    fn takes(&self, container: &ContainerSpec) -> bool {
        !container.is_process()
    }

    /// Returns nothing. Tasks of earlier runs come with [`EngineNews::Up`].
    fn adopt(&self) -> BoxFuture<'_, Vec<FoundTask>> {
        Box::pin(async { Vec::new() })
    }

    fn knows(&self, task: TaskId) -> bool {
        self.shared.knows(task) || self.shared.is_preparing(task)
    }

    fn prepare(&self, launch: Launch) {
        self.prepare_assigned(launch.into());
    }

    fn start(&self, launch: Launch) {
        self.start_assigned(launch.into());
    }

    fn prepare_assigned(&self, assignment: Assignment) {
        self.shared.prepare(assignment);
    }

    fn start_assigned(&self, assignment: Assignment) {
        self.shared.watch(assignment, None, None);
    }

    fn stop(&self, task: TaskId) {
        self.shared.fences.forbid_freezing(task);
        self.shared.wish(task, Wish::Stop);
    }

    fn remove(&self, task: TaskId) {
        self.shared.fences.forbid_freezing(task);
        self.shared.wish(task, Wish::Remove);
    }

    fn extend(&self, task: TaskId, until: Duration) {
        self.shared.fences.extend(task, until);
    }

    fn thaw(&self, task: TaskId, until: Duration) {
        self.shared.fences.thaw(task, until);
    }

    fn address(&self, task: TaskId) -> Option<IpAddr> {
        self.shared.tasks().get(&task)?.address
    }

    fn trouble(&self, task: TaskId) -> Option<String> {
        Some(
            self.shared
                .tasks()
                .get(&task)?
                .trouble
                .as_ref()?
                .words
                .clone(),
        )
    }

    fn last_check(&self, task: TaskId) -> BoxFuture<'_, Option<HealthCheck>> {
        Box::pin(async move {
            let (docker, container) = (self.shared.engine.now()?, self.shared.container_of(task)?);
            let found = docker.inspect_container(&container, None).await.ok()?;
            let last = found.state?.health?.log?.pop()?;
            Some(HealthCheck {
                exit_code: last.exit_code?,
                output: last.output.unwrap_or_default(),
            })
        })
    }

    fn logs(&self, task: TaskId, options: LogOptions) -> LogLines {
        let _entered = self.shared.handle.enter();
        match self.shared.log_of(task, options) {
            Some((container, options)) => logs::stream(&self.shared.engine, container, options),
            None => LogLines::new(mpsc::channel(1).1),
        }
    }
}
