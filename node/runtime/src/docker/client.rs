//! Requests to the local container engine that come from Shoal's API: for the engine's description, for images in
//! registries, for networks of containers that are not tasks, and for volumes that are removed.

use std::collections::BTreeSet;
use std::{collections::HashMap, path::Path, sync::Arc, time::Duration};

use bollard::{
    Docker,
    errors::Error,
    models::{
        ContainerStatsResponse, ContainerSummary, ContainerSummaryStateEnum as ListedState,
        SystemInfo,
    },
    query_parameters::{ListContainersOptionsBuilder, StatsOptionsBuilder},
};
use futures_util::StreamExt;
use serde_json::Value;
use shoal_membership::TaskId;
use shoal_net::directory::{LocalNetwork, LocalNetworks};
use shoal_scheduler::{task::NetworkId, view::NetworkView};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::{Credentials, error::EngineError, labels, other_containers, watcher, watchers::Shared};

/// Time limit for the engine's description of itself. An engine with many containers needs some time to count them.
const INFO_TIME_MAX: Duration = Duration::from_secs(10);
/// Time limit for the statistics of a container. Docker 20.10 collects them once a second.
const STATS_TIME_MAX: Duration = Duration::from_secs(3);
/// While a client waits for an answer of the engine, the engine is pinged this often.
const PING_EVERY: Duration = Duration::from_secs(5);
/// Time limit for the answer to such a ping.
const PING_TIME_MAX: Duration = Duration::from_secs(10);
/// Time limit for creating a network.
const NETWORK_TIME_MAX: Duration = Duration::from_secs(30);
/// Time limit for a request that the engine sends to a registry.
const REGISTRY_TIME_MAX: Duration = Duration::from_secs(30);

/// The local engine. On a node without one, all requests return nothing or an error.
#[derive(Clone, Default)]
pub struct EngineClient(pub(super) Option<Arc<Shared>>);

/// Why a request to the engine failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineRefusal {
    /// The HTTP status.
    pub status: u16,
    /// The reason.
    pub message: String,
}

impl EngineClient {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self(Some(shared))
    }

    pub(super) fn now(&self) -> Option<Docker> {
        self.0.as_ref()?.engine.now()
    }

    /// The engine's images. `None`: the engine is not available.
    pub fn images(&self) -> Option<super::EngineImages> {
        Some(self.0.as_ref()?.images_of(&self.now()?))
    }

    /// Waits some seconds for an engine that may be starting, as after a boot.
    pub async fn await_start(&self) {
        if let Some(shared) = self.0.as_ref().filter(|one| one.should_have_engine()) {
            let _ = timeout(shared.timeouts.start, shared.engine.up()).await;
        }
    }

    /// The path of the engine's socket, if the engine is available.
    #[must_use]
    pub fn socket(&self) -> Option<&Path> {
        self.now()?;
        Some(self.0.as_ref()?.engine.socket())
    }

    /// The error to return while the engine does not answer. `None` if this machine is not expected to have an engine.
    #[must_use]
    pub fn silence(&self) -> Option<EngineRefusal> {
        let shared = self.0.as_ref()?;
        let socket = shared.engine.socket().display();
        shared.should_have_engine().then(|| EngineRefusal {
            status: 503,
            message: format!(
                "the container engine of this machine does not answer at {socket}: restart it"
            ),
        })
    }

    /// Waits until the engine no longer answers pings, or is known to be lost.
    pub async fn hangs(&self) {
        loop {
            sleep(PING_EVERY).await;
            let Some(docker) = self.now() else {
                return;
            };
            if !matches!(timeout(PING_TIME_MAX, docker.ping()).await, Ok(Ok(_))) {
                return;
            }
        }
    }

    /// Minor version of the newest API that both the engine and this agent speak. `None` if the engine is not
    /// available.
    #[must_use]
    pub fn api_minor(&self) -> Option<u16> {
        let version = self.now()?.client_version();
        u16::try_from(version.minor_version).ok()
    }

    /// The engine's description of itself. `None` if the engine is not available, refuses, or takes too long.
    pub async fn info(&self) -> Option<SystemInfo> {
        let docker = self.now()?;
        let said = timeout(INFO_TIME_MAX, docker.info()).await;
        match said {
            Ok(Ok(info)) => Some(info),
            Ok(Err(error)) => {
                tracing::debug!(%error, "the engine refuses to describe itself");
                None
            }
            Err(_) => {
                tracing::debug!("the engine takes too long to describe itself");
                None
            }
        }
    }

    /// What a container has used so far. `None` if the engine is not available, refuses, or takes too long.
    pub async fn stats(&self, container: &str) -> Option<ContainerStatsResponse> {
        let options = StatsOptionsBuilder::new()
            .stream(false)
            .one_shot(true)
            .build();
        let mut answers = self.now()?.stats(container, Some(options));
        timeout(STATS_TIME_MAX, answers.next()).await.ok()??.ok()
    }

    /// Looks up an image in its registry: Docker's `DistributionInspect`.
    ///
    /// # Errors
    /// If the engine is not available, or if the engine or the registry refuses or does not answer.
    pub async fn distribution(
        &self,
        image: &str,
        credentials: Option<Credentials>,
    ) -> Result<Value, EngineRefusal> {
        let refusal = |status, message: String| EngineRefusal { status, message };
        let docker = self.now().ok_or_else(absent)?;
        let credentials = credentials.and_then(|known| known.docker());
        let asked = docker.inspect_registry_image(image, credentials);
        let answer = timeout(REGISTRY_TIME_MAX, asked).await;
        let answer =
            answer.map_err(|_| refusal(504, format!("the registry of {image} does not answer")))?;
        let found = answer.map_err(|error| match error {
            Error::DockerResponseServerError {
                status_code,
                message,
            } => refusal(status_code, message),
            other => refusal(502, other.to_string()),
        })?;
        serde_json::to_value(found).map_err(|error| refusal(500, error.to_string()))
    }

    /// The networks of services on this engine.
    #[must_use]
    pub fn networks(&self) -> Arc<LocalNetworks> {
        let shared = self.0.as_ref();
        shared.map_or_else(Arc::default, |shared| {
            shared.networks.watch().borrow().clone()
        })
    }

    /// A network of services as this engine has it. A macvlan network has no bridge.
    #[must_use]
    pub fn network(&self, id: NetworkId) -> Option<LocalNetwork> {
        let lan = self.0.as_ref()?.networks.lans.borrow().get(&id).cloned();
        lan.or_else(|| self.networks().networks.get(&id).cloned())
    }

    /// The containers that were connected to a network of services after they were created.
    #[must_use]
    pub fn late_guests(&self) -> watch::Receiver<BTreeSet<TaskId>> {
        let shared = self.0.as_ref();
        shared.map_or_else(
            || watch::Sender::default().subscribe(),
            |shared| shared.networks.late_guests.subscribe(),
        )
    }

    /// Finds or creates a service's network on this engine, for a container that is not a task. The container is
    /// created later, so the network stays for at least a minute. After that, it stays as long as a container is on it.
    ///
    /// # Errors
    /// If the engine is not available or refuses.
    pub async fn network_for_container(
        &self,
        wanted: &NetworkView,
    ) -> Result<LocalNetwork, EngineRefusal> {
        let docker = self.now().ok_or_else(absent)?;
        let shared = self.0.as_ref().ok_or_else(absent)?;
        shared.networks.promised.add(wanted.id);
        shared.unused.notify_one();
        let made = async {
            shared
                .networks
                .free_range(&docker, &shared.owner, wanted)
                .await;
            shared.networks.ensure(&docker, &shared.owner, wanted).await
        };
        let made = timeout(NETWORK_TIME_MAX, made).await;
        let made = made.unwrap_or(Err(EngineError::Unreachable));
        made.map_err(|trouble| EngineRefusal {
            status: if matches!(trouble, EngineError::Unreachable) {
                503
            } else {
                400
            },
            message: trouble.message().to_owned(),
        })
    }

    /// Names of the running containers on a service's network, without those of tasks.
    /// `None` if the network is unknown here, or if the engine does not answer.
    pub async fn other_containers(&self, network: NetworkId) -> Option<Vec<String>> {
        let shared = self.0.as_ref()?;
        let name = self.networks().networks.get(&network)?.name.clone();
        let docker = self.now()?;
        let others = other_containers::other_containers(&docker, &shared.owner, &name, false);
        timeout(INFO_TIME_MAX, others).await.ok()?
    }

    /// Removes this engine's part of a network that the cluster has removed, so that its subnet can be used at once.
    pub async fn free_network(&self, network: NetworkId) {
        if let Some((shared, docker)) = self.0.as_ref().zip(self.now()) {
            // What stays is removed later, with the other unused networks.
            let _ = timeout(
                INFO_TIME_MAX,
                shared.networks.free(&docker, &shared.owner, network),
            )
            .await;
        }
    }

    /// Removes the ended containers of tasks that use this volume, because the engine keeps the volume for them. If any
    /// other container uses it too, they all stay, with their logs.
    pub async fn free_volume(&self, volume: &str) {
        let Some((shared, docker)) = self.0.as_ref().zip(self.now()) else {
            return;
        };
        let filters = HashMap::from([("volume", vec![volume.to_owned()])]);
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&filters)
            .build();
        let listed = timeout(INFO_TIME_MAX, docker.list_containers(Some(options))).await;
        let Ok(Ok(users)) = listed else {
            return;
        };
        let is_ended_task = |user: &ContainerSummary| {
            let labels = user.labels.as_ref();
            let owner = labels.and_then(|labels| labels.get(labels::OWNER));
            let has_ended = matches!(user.state, Some(ListedState::EXITED | ListedState::DEAD));
            has_ended && owner == Some(&shared.owner)
        };
        if !users.iter().all(is_ended_task) {
            return;
        }
        for container in users.iter().filter_map(|user| user.id.as_ref()) {
            tracing::info!(%container, %volume, "removing an ended container, because its volume is being removed");
            watcher::remove(&docker, container).await;
        }
    }
}

pub(super) fn absent() -> EngineRefusal {
    EngineRefusal {
        status: 503,
        message: "this node has no container engine, or the engine does not answer".to_owned(),
    }
}
