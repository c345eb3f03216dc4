//! Nodes.

use serde_json::Value;
use shoal_scheduler::spec::{NodeSpec, Platform, Protocol};

use super::{Labels, Spec, Version, is_default};

objects! {
    pub struct Node<S = Spec<NodeSpec>> {
        #[serde(rename = "ID")]
        id: String,
        version: Version,
        created_at: String,
        updated_at: String,
        spec: S,
        description: NodeDescription,
        status: NodeStatus,
        #[serde(skip_serializing_if = "Option::is_none")]
        manager_status: Option<ManagerStatus>,
        /// None: a node of Docker Swarm.
        shoal: Option<NodeExtras>,
    }

    pub struct NodeDescription {
        hostname: String,
        platform: Platform,
        resources: NodeResources,
        engine: EngineDescription,
        #[serde(rename = "TLSInfo", skip_serializing_if = "is_default")]
        tls_info: TlsInfo,
    }

    pub struct NodeResources {
        #[serde(rename = "NanoCPUs")]
        nano_cpus: i64,
        memory_bytes: i64,
        #[serde(skip_serializing_if = "is_default")]
        generic_resources: Value,
    }

    pub struct EngineDescription {
        engine_version: String,
        #[serde(skip_serializing_if = "is_default")]
        labels: Labels,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        plugins: Vec<Plugin>,
    }

    pub struct Plugin {
        #[serde(rename = "Type")]
        kind: String,
        name: String,
    }

    pub struct TlsInfo {
        trust_root: String,
    }

    pub struct NodeStatus {
        state: String,
        #[serde(skip_serializing_if = "is_default")]
        message: String,
        addr: String,
    }

    pub struct ManagerStatus {
        #[serde(skip_serializing_if = "is_default")]
        leader: bool,
        reachability: String,
        addr: String,
    }

    /// Fields that Docker's API lacks.
    pub struct NodeExtras {
        version: String,
        /// The address at which the node that answers reaches the shown node.
        #[serde(skip_serializing_if = "Option::is_none")]
        address: Option<String>,
        /// All addresses that the shown node advertises.
        addresses: Vec<String>,
        /// The addresses that the node that answers has tried in vain, and the result of each attempt.
        #[serde(skip_serializing_if = "Option::is_none")]
        unreachable: Option<String>,
        /// What to do if the shown node can't be reached.
        #[serde(skip_serializing_if = "Option::is_none")]
        advice: Option<String>,
        runtimes: Vec<String>,
        /// Ids of living nodes that the shown node can't reach.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        apart_from: Vec<String>,
        /// Whether the shown node has left the cluster for good.
        #[serde(skip_serializing_if = "is_default")]
        has_left: bool,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        port_troubles: Vec<PortTrouble>,
        /// For each network whose range of addresses the shown node can't have: a sentence that says why.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        network_troubles: Vec<String>,
        /// Why the shown node can't write to its disk, in one sentence.
        #[serde(skip_serializing_if = "Option::is_none")]
        disk_trouble: Option<String>,
    }

    /// A published port on which a node can't listen.
    pub struct PortTrouble {
        published_port: u16,
        protocol: Protocol,
        error: String,
    }
}
