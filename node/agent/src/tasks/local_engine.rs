//! The container engine of this machine, and what it adds to the facts about the node.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use shoal_membership::NodeId;
use shoal_net::directory::LocalNetworks;
use shoal_options::agent::{AgentArgs, RuntimeChoice};
use shoal_runtime::{
    ApiSockets, Events, FoundTask, Runtime,
    docker::{
        CredentialSource, DockerRuntime, DockerSettings, EngineClient, EngineFacts, EngineNews,
        ImageSource, NetworkSource, first_news,
    },
};
use shoal_scheduler::view::NodeFacts;
use tokio::sync::{mpsc, watch};

use super::devices::Presence;
use crate::system::tunnel;

/// Docker's default socket.
const DEFAULT_SOCKET: &str = "/var/run/docker.sock";

/// The container engine, which may be missing, and news about it.
#[derive(Default)]
pub(crate) struct LocalEngine {
    /// The facts about this machine, without those of the engine.
    machine: NodeFacts,
    /// The facts that the peer has now.
    latest: NodeFacts,
    client: EngineClient,
    networks: Option<watch::Receiver<Arc<LocalNetworks>>>,
    news: Option<mpsc::Receiver<EngineNews>>,
    devices: Option<watch::Receiver<Presence>>,
    full_disks: Option<watch::Receiver<Vec<String>>>,
    sockets: Option<ApiSockets>,
    tunnel: Option<watch::Receiver<bool>>,
}

/// News about the engine, for the peer.
pub(crate) struct EngineChange {
    pub(crate) adopted: Vec<FoundTask>,
    pub(crate) facts: NodeFacts,
}

impl LocalEngine {
    /// Opens the engine and its runtime. There is no runtime if this node is to run only processes.
    pub(crate) fn open(
        args: &AgentArgs,
        node: NodeId,
        credentials: Arc<dyn CredentialSource>,
        networks: Arc<dyn NetworkSource>,
        images: Arc<dyn ImageSource>,
        events: Events,
    ) -> Result<(Self, Option<Box<dyn Runtime>>), String> {
        if args.runtime == RuntimeChoice::Process {
            return Ok((Self::default(), None));
        }
        let settings = DockerSettings {
            socket: socket(args),
            data_dir: args.data_dir.clone(),
            binary: None,
            is_expected: args.runtime == RuntimeChoice::Docker || args.docker_host.is_some(),
            node,
            credentials,
            networks,
            images,
        };
        let folder = args.data_dir.display();
        let (runtime, news) = DockerRuntime::new(settings, events).map_err(|error| {
            format!("can't read or write the id of this installation in {folder}: {error}")
        })?;
        let engine = Self {
            machine: NodeFacts::default(),
            latest: NodeFacts::default(),
            client: runtime.client(),
            networks: Some(runtime.networks()),
            news: Some(news),
            devices: None,
            full_disks: None,
            sockets: Some(runtime.sockets()),
            tunnel: None,
        };
        Ok((engine, Some(Box::new(runtime))))
    }

    /// Access to the engine, for the API.
    pub(crate) fn client(&self) -> EngineClient {
        self.client.clone()
    }

    /// The sockets that containers mount. `None`: this node uses no engine.
    pub(crate) fn sockets(&self) -> Option<ApiSockets> {
        self.sockets.clone()
    }

    /// The networks that the engine has for tasks. `None`: this node uses no engine.
    pub(crate) fn networks(&self) -> Option<watch::Receiver<Arc<LocalNetworks>>> {
        self.networks.clone()
    }

    /// Whether this machine has the tunnel. `None`: it never will.
    pub(crate) fn tunnel(&self) -> Option<watch::Receiver<bool>> {
        self.tunnel.clone()
    }

    /// Adds the facts about the engine to those about the machine, and finds the containers that earlier runs of the
    /// agent left. If there is no engine, returns only the facts about the machine. If the engine does not answer soon,
    /// adds the reason to them.
    pub(crate) async fn begin(
        &mut self,
        args: &AgentArgs,
        mut machine: NodeFacts,
        devices: watch::Receiver<Presence>,
    ) -> (NodeFacts, Vec<FoundTask>) {
        if let Some(networks) = self.networks().filter(|_| !args.no_tunnel) {
            let works = self.tunnel.insert(tunnel::follow(networks).await);
            tunnel::offer(&mut machine, *works.borrow());
        }
        machine.devices = devices.borrow().clone();
        self.devices = Some(devices);
        self.machine = machine.clone();
        self.latest = machine.clone();
        let Some(news) = &mut self.news else {
            return (machine, Vec::new());
        };
        let is_expected = args.runtime == RuntimeChoice::Docker || args.docker_host.is_some();
        if !is_expected && !socket(args).exists() {
            return (machine, Vec::new());
        }
        let (facts, adopted) = match first_news(news).await {
            Ok((facts, adopted)) => (with_engine(&machine, &facts), adopted),
            Err(trouble) => (in_trouble(&machine, trouble), Vec::new()),
        };
        self.latest.clone_from(&facts);
        (facts, adopted)
    }

    /// Adds the disks that are nearly full to the facts from now on.
    pub(crate) fn follow_disks(&mut self, full_disks: watch::Receiver<Vec<String>>) {
        self.full_disks = Some(full_disks);
    }

    /// Waits for the next news about the engine, the devices or the disks. Nothing is lost if this is cancelled. `None`: there will
    /// be none.
    pub(crate) async fn next(&mut self) -> Option<EngineChange> {
        let news = tokio::select! {
            Some(news) = async { self.news.as_mut()?.recv().await } => news,
            Some(devices) = next_value(&mut self.devices) => {
                self.machine.devices.clone_from(&devices);
                self.latest.devices = devices;
                return Some(EngineChange { adopted: Vec::new(), facts: self.latest.clone() });
            }
            Some(disks) = next_value(&mut self.full_disks) => {
                self.machine.full_disks.clone_from(&disks);
                self.latest.full_disks = disks;
                return Some(EngineChange { adopted: Vec::new(), facts: self.latest.clone() });
            }
            Some(works) = next_value(&mut self.tunnel) => {
                tunnel::offer(&mut self.machine, works);
                tunnel::offer(&mut self.latest, works);
                return Some(EngineChange { adopted: Vec::new(), facts: self.latest.clone() });
            }
            else => return None,
        };
        let (facts, adopted) = match news {
            EngineNews::Up { facts, adopted } => (with_engine(&self.machine, &facts), adopted),
            // The node keeps its runtime, and so its tasks, because the engine may be restarting.
            EngineNews::Silent { trouble } => (in_trouble(&self.latest, trouble), Vec::new()),
            EngineNews::Down { trouble } => (in_trouble(&self.machine, trouble), Vec::new()),
        };
        self.latest.clone_from(&facts);
        Some(EngineChange { adopted, facts })
    }
}

async fn next_value<T: Clone>(values: &mut Option<watch::Receiver<T>>) -> Option<T> {
    let values = values.as_mut()?;
    values.changed().await.ok()?;
    Some(values.borrow_and_update().clone())
}

/// These facts, with the reason why the engine can't be used.
fn in_trouble(facts: &NodeFacts, trouble: String) -> NodeFacts {
    NodeFacts {
        engine_trouble: trouble,
        ..facts.clone()
    }
}

/// `--docker-host`, or Docker's own socket.
fn socket(args: &AgentArgs) -> PathBuf {
    let given = args.docker_host.as_ref().map(|socket| socket.path());
    given.unwrap_or(Path::new(DEFAULT_SOCKET)).to_owned()
}

/// The facts about a machine with an engine. The engine's facts take precedence, except for generic resources.
fn with_engine(machine: &NodeFacts, engine: &EngineFacts) -> NodeFacts {
    let mut facts = machine.clone();
    facts.runtimes.insert(0, "docker".to_owned());
    facts.architecture.clone_from(&engine.architecture);
    facts.nano_cpus = engine.nano_cpus;
    facts.memory_bytes = engine.memory_bytes;
    facts.engine_version.clone_from(&engine.version);
    facts.engine_labels.clone_from(&engine.labels);
    facts.plugins.extend_from_slice(&engine.plugins);
    facts.plugins.sort();
    facts.used_ranges.clone_from(&engine.used_ranges);
    // Resources from the agent's own options take precedence.
    for (kind, stock) in &engine.generic_resources {
        let known = &mut facts.generic_resources;
        known.entry(kind.clone()).or_insert_with(|| stock.clone());
    }
    facts
}

#[cfg(test)]
mod tests {
    use shoal_scheduler::generic::Stock;

    use super::*;

    #[test]
    fn the_facts_of_an_engine_take_precedence_over_those_of_the_machine() {
        let machine = NodeFacts {
            hostname: "pi".into(),
            architecture: "amd64".into(),
            os: "linux".into(),
            nano_cpus: 1,
            memory_bytes: 2,
            runtimes: vec!["process".into()],
            placement_version: 3,
            generic_resources: [("GPU".to_owned(), Stock::Count(2))].into(),
            ..NodeFacts::default()
        };
        let engine = EngineFacts {
            architecture: "arm/v7".into(),
            nano_cpus: 4,
            memory_bytes: 5,
            version: "20.10.24".into(),
            labels: [("disk".to_owned(), "ssd".to_owned())].into(),
            plugins: vec!["Volume/local".into()],
            used_ranges: vec!["192.168.1.0/24".parse().unwrap()],
            generic_resources: [
                ("GPU".to_owned(), Stock::Count(1)),
                ("SSD".to_owned(), Stock::Count(3)),
            ]
            .into(),
            ..EngineFacts::default()
        };
        let facts = with_engine(&machine, &engine);
        assert_eq!(facts.runtimes, ["docker", "process"]);
        assert_eq!((facts.nano_cpus, facts.memory_bytes), (4, 5));
        assert_eq!(
            (facts.architecture.as_str(), facts.engine_version.as_str()),
            ("arm/v7", "20.10.24")
        );
        assert_eq!(facts.engine_labels["disk"], "ssd");
        assert_eq!(facts.plugins, ["Volume/local"]);
        assert_eq!(facts.used_ranges, engine.used_ranges);
        assert_eq!(facts.generic_resources["GPU"], Stock::Count(2));
        assert_eq!(facts.generic_resources["SSD"], Stock::Count(3));
        assert_eq!(
            (facts.hostname.as_str(), facts.placement_version),
            ("pi", 3)
        );
    }
}
