//! Creates and starts the container of a task, or finds out why that is impossible.

use std::{
    collections::{BTreeMap, HashMap},
    net::Ipv4Addr,
};

use bollard::{
    Docker,
    models::NetworkingConfig,
    query_parameters::{
        CreateContainerOptionsBuilder, InspectContainerOptions, StartContainerOptions,
    },
};
use shoal_host::wall_time;
use shoal_net::directory::LocalNetwork;
use shoal_scheduler::view::NetworkView;
use tokio::time::sleep;

use super::{
    config,
    config::Container,
    error::EngineError,
    facts::NO_MEMORY_LIMIT,
    image_fit::NoImage,
    labels,
    lan_networks::is_lan,
    networks,
    watcher::{FoundContainer, RETRY_MAX, RETRY_MIN, Watcher},
};
use crate::{Change, wish::Wish};

/// Why a task did not start if the engine is lost and does not return in time.
const NO_ENGINE: &str = "the container engine does not answer";
/// A removed network holds its subnet, and a macvlan network its interface, until its last task has stopped.
const PREDECESSOR_TIME: std::time::Duration = std::time::Duration::from_secs(15);

/// Why a task has no running container.
pub(super) enum NoContainer {
    /// This node can't run the task.
    Refused(String),
    /// The engine is lost and did not return in time.
    EngineLost,
    /// The image's program could not be executed.
    Failed(String),
    /// The task was stopped or removed meanwhile.
    Unwanted,
}

impl NoContainer {
    /// Whether the reason has nothing to do with the container.
    pub(super) fn is_interruption(&self) -> bool {
        matches!(self, Self::Unwanted | Self::EngineLost)
    }

    /// The task's final state.
    pub(super) fn change(self) -> Change {
        let at = wall_time::now();
        match self {
            Self::Refused(reason) => Change::Refused { reason },
            Self::EngineLost => Change::EngineLost {
                reason: NO_ENGINE.to_owned(),
            },
            Self::Failed(error) => Change::Exited {
                code: 127,
                error,
                stopped: false,
                at,
            },
            Self::Unwanted => Change::Exited {
                code: 0,
                error: String::new(),
                stopped: true,
                at,
            },
        }
    }
}

impl Watcher {
    /// Makes sure that the task's container exists and was started. Returns its id.
    pub(super) async fn container(
        &mut self,
        found: Option<FoundContainer>,
    ) -> Result<String, NoContainer> {
        let (container, networks) = match found {
            Some(found) if found.was_started => {
                // A clone may have replaced the container while no agent ran.
                if self.launch.spec.keeps_containers() {
                    self.aim_fence(&found.container)?;
                }
                return Ok(found.container);
            }
            Some(found) => (found.container, self.networks().await?),
            None => {
                self.tell(Change::Preparing);
                let networks = self.networks().await?;
                (self.create(&networks).await?, networks)
            }
        };
        self.shared.set_container(self.task(), &container);
        self.take_name(&container).await;
        self.aim_fence(&container)?;
        let is_halted = self.shared.ends.is_halted(self.task());
        let has_started = self
            .shared
            .change(self.task(), |task| task.started_by_hand)
            .flatten()
            .is_some();
        if !has_started {
            self.start(&container, &networks, is_halted).await?;
        }
        self.shared.ends.forget_stop(self.task());
        if is_halted {
            return Ok(container);
        }
        if self.launch.spec.is_one_off() {
            self.await_client(&container).await?;
        }
        self.check_fence(&container).await?;
        let hooks = self.launch.spec.extras().post_start;
        if let Some(docker) = self.shared.engine.now()
            && let Err(error) = super::hooks::run(&docker, &container, hooks).await
        {
            self.warnings.push(format!("post_start: {error}"));
        }
        Ok(container)
    }

    /// Finds the task's networks, and creates those that the engine does not have yet.
    pub(super) async fn networks(&mut self) -> Result<Vec<LocalNetwork>, NoContainer> {
        let mut wanted = BTreeMap::new();
        for target in config::own_networks(&self.launch.spec) {
            let Some(network) = self.shared.network_source.find(target).await else {
                return Err(NoContainer::Refused(format!("network {target} not found")));
            };
            wanted.insert(network.id, network);
        }
        let ids = wanted.keys().copied().collect();
        self.shared.set_networks(self.task(), ids);
        let mut made = Vec::new();
        for network in wanted.values() {
            made.push(self.network(network).await?);
        }
        // This machine reaches the container only over a bridge, so that comes first.
        made.sort_by_key(is_lan);
        Ok(made)
    }

    async fn network(&mut self, network: &NetworkView) -> Result<LocalNetwork, NoContainer> {
        let mut pause = RETRY_MIN;
        let began = std::time::Instant::now();
        loop {
            let docker = self.engine().await?;
            let (networks, owner) = (&self.shared.networks, &self.shared.owner);
            if !networks.free_range(&docker, owner, network).await
                && began.elapsed() < PREDECESSOR_TIME
            {
                sleep(RETRY_MIN).await;
                continue;
            }
            match networks.ensure(&docker, owner, network).await {
                Ok(network) => return Ok(network),
                Err(EngineError::Unreachable) => {}
                Err(_)
                    if network.spec.is_lan()
                        && !networks.lans.borrow().is_empty()
                        && began.elapsed() < PREDECESSOR_TIME => {}
                Err(trouble) => return Err(NoContainer::Refused(trouble.message().to_owned())),
            }
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    async fn create(&mut self, networks: &[LocalNetwork]) -> Result<String, NoContainer> {
        let made = config::container(
            &self.launch,
            &self.shared.owner,
            &self.shared.facts().architecture,
        );
        let mut made = made.map_err(|unfit| NoContainer::Refused(unfit.to_string()))?;
        if let Some(address) = self.impossible_address(networks) {
            return Err(NoContainer::Refused(format!(
                "another network of this machine uses the subnet of the fixed address {address}"
            )));
        }
        config::attach(&mut made.body, networks);
        self.share_volumes(&mut made).await?;
        self.engine().await?;
        self.mount_socket(&mut made)?;
        let (files, version) = (&self.shared.resolver_files, self.shared.facts().version);
        files
            .mount(&mut made.body, networks, &version)
            .map_err(|error| {
                NoContainer::Refused(format!("can't write the container's resolv.conf: {error}"))
            })?;
        let first = networks.first();
        let endpoint = first.and_then(|first| {
            let endpoint = self.endpoint_on(first, networks);
            if endpoint == Default::default() {
                return None;
            }
            Some(HashMap::from([(first.name.clone(), endpoint)]))
        });
        made.body.networking_config = endpoint.map(|endpoint| NetworkingConfig {
            endpoints_config: Some(endpoint),
        });
        if let Some(place) = &self.shared.place {
            let labels = made.body.labels.get_or_insert_default();
            labels.insert(labels::PLACE.to_owned(), place.clone());
        }
        self.warnings.clone_from(&made.warnings);
        if let Some(fence) = self.launch.fence {
            let lease = self.start_fence(fence).await?;
            let host = made.body.host_config.get_or_insert_default();
            host.mounts.get_or_insert_default().push(lease);
        }
        let mut pause = RETRY_MIN;
        loop {
            let docker = self.engine().await?;
            let trouble = match self.try_create(&docker, &made, networks).await {
                Ok(container) => return Ok(container),
                Err(trouble) => trouble,
            };
            match trouble {
                EngineError::Unreachable => {}
                EngineError::Conflict(words) => {
                    // Perhaps an earlier request succeeded, and only its answer was lost.
                    if let Some(container) = self.ours(&docker, &made.name).await {
                        return Ok(container);
                    }
                    return Err(NoContainer::Refused(words));
                }
                trouble => return Err(NoContainer::Refused(trouble.message().to_owned())),
            }
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    async fn try_create(
        &mut self,
        docker: &Docker,
        made: &Container,
        networks: &[LocalNetwork],
    ) -> Result<String, EngineError> {
        let image = self.image(docker).await?;
        // Data that has returned must not replace a folder under Docker Compose.
        self.check_rivals(docker).await?;
        self.check_shares().await?;
        self.create_folders(docker).await?;
        self.volumes(docker, made).await?;
        let mut body = made.body.clone();
        self.mount_folders(docker, &mut body).await?;
        self.join_namespaces(docker, &mut body).await?;
        self.fill_shared_volumes(docker, &image).await?;
        let facts = self.shared.facts();
        let options = CreateContainerOptionsBuilder::default()
            .name(&made.name)
            .build();
        body.image = Some(image);
        if self.launch.spec.keeps_containers()
            && let Some(container) = self.inherit(docker, &mut body, networks).await?
        {
            return Ok(container);
        }
        // This never fails, because nothing closes the semaphore.
        let _permit = self.shared.starts.acquire().await;
        super::log_limit::apply(&self.shared, docker, &mut body).await;
        let created = super::safe_filling::create(docker, &self.launch.spec, options, body).await?;
        if !facts.limits_memory && self.memory_limit() > 0 {
            self.warnings.push(NO_MEMORY_LIMIT.to_owned());
        }
        self.warnings.extend(created.warnings);
        for warning in &self.warnings {
            tracing::warn!(task = %self.task(), service = %self.launch.service_name, "{warning}");
        }
        Ok(created.id)
    }

    /// Makes sure that the engine has the task's image. Returns the image's name on the engine.
    pub(super) async fn image(&mut self, docker: &Docker) -> Result<String, EngineError> {
        let (task, events) = (self.task(), &self.shared.events);
        let tell = |change| events.send(task, change);
        let (engine, credentials) = (
            self.shared.images_of(docker),
            self.shared.credentials.find(self.launch.service),
        );
        let ensure = self.shared.images.ensure(
            &engine,
            &self.launch.spec.container().image,
            Some(self.launch.template),
            credentials,
            tell,
        );
        let ensured = tokio::select! {
            ensured = ensure => ensured,
            // Cancel the pull when the task is no longer wanted. The next attempt then ends with `Unwanted`.
            _ = self.wishes.wait_for(|wish| *wish > Wish::Run) => Err(NoImage::Unreachable),
        };
        ensured.map_err(|no| match no {
            NoImage::Unreachable => EngineError::Unreachable,
            NoImage::Refused(words) => EngineError::Refused(words),
        })
    }

    /// The id of the container with this name, if it belongs to this task.
    async fn ours(&self, docker: &Docker, name: &str) -> Option<String> {
        let options = None::<InspectContainerOptions>;
        let found = docker.inspect_container(name, options).await.ok()?;
        let labels = found.config.and_then(|config| config.labels)?;
        let is_ours = labels.get(labels::OWNER) == Some(&self.shared.owner);
        (is_ours && labels::task(&labels) == Some(self.task()))
            .then_some(found.id)
            .flatten()
    }

    async fn start(
        &mut self,
        container: &str,
        networks: &[LocalNetwork],
        is_halted: bool,
    ) -> Result<(), NoContainer> {
        let mut pause = RETRY_MIN;
        loop {
            let docker = self.engine().await?;
            // The container must not start without one of its networks.
            if self.attach(&docker, container, networks).await?
                && (is_halted
                    || self.launch.spec.is_one_off()
                    || self.try_start(&docker, container, networks).await?)
            {
                return Ok(());
            }
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    /// The address that a task gets on a network. Returns `None` if the engine chooses it.
    pub(super) fn address_on(&self, network: &LocalNetwork) -> Option<Ipv4Addr> {
        let shared = &self.shared;
        if is_lan(network) {
            return shared
                .network_source
                .lan_address(network.id, (self.launch.service, self.launch.slot));
        }
        let mut taken = shared.network_source.taken(network.id);
        let local = shared.networks.watch().borrow().clone();
        let here = local.tasks.values();
        taken.extend(here.filter_map(|networks| networks.get(&network.id)));
        shared.networks.given.give(self.task(), network, &taken)
    }

    /// Gives a container other addresses, because another container has one of them.
    pub(super) async fn change_addresses(
        &self,
        docker: &Docker,
        container: &str,
        networks: &[LocalNetwork],
    ) {
        tracing::info!(task = %self.task(), "another container has the address of a task: the task gets a new address");
        self.shared.networks.given.free(self.task());
        for network in networks
            .iter()
            .filter(|network| network.is_shared || is_lan(network))
        {
            let endpoint = self.endpoint_on(network, networks);
            networks::disconnect(docker, network, container).await;
            if let Err(trouble) = networks::connect(docker, network, container, endpoint).await {
                let error = trouble.message();
                tracing::debug!(network = %network.name, %error, "can't attach a container again");
            }
        }
    }

    /// Attaches a container to its networks, except the first, which was set when the container was created. Returns
    /// false if the engine does not answer.
    async fn attach(
        &self,
        docker: &Docker,
        container: &str,
        networks: &[LocalNetwork],
    ) -> Result<bool, NoContainer> {
        for network in networks.iter().skip(1) {
            let endpoint = self.endpoint_on(network, networks);
            match networks::connect(docker, network, container, endpoint).await {
                Ok(()) => {}
                Err(EngineError::Unreachable) => return Ok(false),
                Err(trouble) => {
                    let (name, words) = (&network.name, trouble.message());
                    return Err(NoContainer::Refused(format!(
                        "can't attach the container to network {name}: {words}"
                    )));
                }
            }
        }
        Ok(true)
    }

    /// Returns false if the container has to be started again in a moment: the engine does not answer, or the container
    /// got another address.
    async fn try_start(
        &self,
        docker: &Docker,
        container: &str,
        networks: &[LocalNetwork],
    ) -> Result<bool, NoContainer> {
        // The DNS server must know the container at its first question, or `db` could be that of another app.
        if self.launch.spec.project().is_some() {
            let addresses = networks
                .iter()
                .filter(|one| !is_lan(one))
                .filter_map(|one| {
                    Some((
                        one.id,
                        self.endpoint_on(one, networks)
                            .ipam_config?
                            .ipv4_address?
                            .parse()
                            .ok()?,
                    ))
                });
            self.shared
                .networks
                .announce(self.task(), addresses.collect());
        }
        let has_shares = self.check_shares().await;
        let started = {
            let _permit = self.shared.starts.acquire().await;
            let options = None::<StartContainerOptions>;
            let start = docker.start_container(container, options);
            match has_shares.and(self.check_rivals(docker).await) {
                Ok(()) => start
                    .await
                    .map(drop)
                    .map_err(|error| EngineError::of(&error)),
                refused => refused,
            }
        };
        let Err(trouble) = started else {
            return Ok(true);
        };
        match trouble {
            EngineError::Unreachable => Ok(false),
            // The container already runs, because the answer to an earlier attempt was lost.
            EngineError::Conflict(_) => Ok(true),
            trouble if trouble.is_address_taken() => {
                self.change_addresses(docker, container, networks).await;
                Ok(false)
            }
            trouble if trouble.is_of_the_image() => {
                let words = trouble.message();
                Err(NoContainer::Failed(format!(
                    "starting container failed: {words}"
                )))
            }
            trouble => Err(NoContainer::Refused(trouble.message().to_owned())),
        }
    }

    /// Waits until the engine is available, or until the task is no longer wanted. If this takes too long, gives the
    /// task up, so that another node can start it.
    pub(super) async fn engine(&mut self) -> Result<Docker, NoContainer> {
        if !self.is_wanted() {
            return Err(NoContainer::Unwanted);
        }
        let engine = self.shared.engine.clone();
        tokio::select! {
            docker = engine.up() => Ok(docker),
            _ = self.wishes.wait_for(|wish| *wish > Wish::Run) => Err(NoContainer::Unwanted),
            () = sleep(self.shared.timeouts.start) => {
                engine.give_up();
                Err(NoContainer::EngineLost)
            }
        }
    }
}
