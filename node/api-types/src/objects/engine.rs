//! What the command line reads of a container engine's answers. The agent passes these on with all their other fields.

use std::collections::BTreeMap;

use serde_json::Value;

use super::TlsInfo;

use super::Labels;

objects! {
    pub struct Info {
        name: String,
        server_version: String,
        operating_system: String,
        architecture: String,
        #[serde(rename = "NCPU")]
        ncpu: u64,
        mem_total: u64,
        containers: u64,
        containers_running: u64,
        swarm: SwarmInfo,
        warnings: Vec<String>,
    }

    pub struct SwarmInfo {
        #[serde(rename = "NodeID")]
        node_id: String,
        node_addr: String,
        local_node_state: String,
        control_available: bool,
        error: String,
        nodes: u64,
        cluster: SwarmCluster,
    }

    pub struct SwarmCluster {
        #[serde(rename = "ID")]
        id: String,
        #[serde(rename = "TLSInfo")]
        tls_info: TlsInfo,
        version: super::Version,
        spec: shoal_scheduler::spec::ClusterSpec,
    }

    pub struct ServerVersion {
        version: String,
        api_version: String,
        #[serde(rename = "MinAPIVersion")]
        min_api_version: String,
        os: String,
        arch: String,
        components: Vec<Component>,
    }

    pub struct Component {
        name: String,
        version: String,
    }

    pub struct Network {
        id: String,
        name: String,
        driver: String,
        scope: String,
        attachable: bool,
        internal: bool,
        labels: Labels,
    }

    /// The containers of all machines.
    pub struct Containers<C = Container> {
        containers: Vec<C>,
        warnings: Vec<String>,
    }

    pub struct Container {
        id: String,
        names: Vec<String>,
        /// Only in [`Containers`].
        node: String,
        image: String,
        command: String,
        state: String,
        status: String,
        labels: Labels,
        mounts: Vec<ContainerMount>,
        network_settings: ContainerNetworks,
    }

    pub struct ContainerMount {
        name: String,
        destination: String,
    }

    pub struct ContainerNetworks {
        networks: BTreeMap<String, Value>,
    }

    pub struct EngineVolumes {
        volumes: Vec<EngineVolume>,
    }

    pub struct EngineVolume {
        name: String,
        labels: Labels,
    }

    /// What a registry or another machine knows about an image.
    pub struct Distribution {
        descriptor: Descriptor,
        platforms: Vec<ImagePlatform>,
    }

    pub struct Descriptor {
        #[serde(rename = "digest")]
        digest: Option<String>,
    }

    pub struct ImagePlatform {
        #[serde(rename = "architecture")]
        architecture: String,
        #[serde(rename = "os")]
        os: String,
    }

    pub struct Event {
        #[serde(rename = "Type")]
        kind: String,
        action: String,
        actor: Actor,
        #[serde(rename = "timeNano")]
        time_nano: u64,
    }

    pub struct Actor {
        #[serde(rename = "ID")]
        id: String,
        attributes: Labels,
    }
}

impl Container {
    pub fn name(&self) -> &str {
        self.names
            .first()
            .map_or("", |name| name.trim_start_matches('/'))
    }
}
