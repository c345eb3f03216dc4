//! A node in Docker's format. All nodes are managers unless they were demoted.

use std::net::SocketAddr;

use serde_json::json;
use shoal_api_types::objects::{
    self, EngineDescription, ManagerStatus, Node, NodeDescription, NodeExtras, NodeResources,
    Plugin, PortTrouble, TlsInfo, Version,
};
use shoal_host::architecture::kernel_word;
use shoal_membership::NodeId;
use shoal_scheduler::spec::Platform;
use shoal_scheduler::{
    spec::NodeSpec,
    view::{NodeFacts, NodeStatus, NodeView},
};

use super::generic;
use crate::{backend::reach::Reach, http::date::rfc3339};

/// `leader`: the node that all nodes name as the leader. `reach`: how the node that answers reaches the others.
pub(crate) fn of(node: &NodeView, leader: Option<NodeId>, reach: &Reach) -> Node<NodeSpec> {
    let in_use = reach.addresses.get(&node.id);
    let address = in_use.or(node.addresses.first()).copied();
    // Nobody needs to reach a node that has left.
    let failure = reach.failures.get(&node.id).filter(|_| !node.has_left);
    let unreachable = failure.cloned();
    Node {
        id: node.id.to_string(),
        version: Version {
            index: node.version,
        },
        created_at: rfc3339(node.created_at),
        updated_at: rfc3339(node.updated_at),
        spec: NodeSpec {
            role: role(node).into(),
            ..node.spec.clone()
        },
        description: description(node),
        status: status(node, address),
        manager_status: (!node.is_demoted).then(|| ManagerStatus {
            leader: leader == Some(node.id),
            reachability: reachability(node.status).to_owned(),
            addr: address
                .map(|address| address.to_string())
                .unwrap_or_default(),
        }),
        shoal: Some(NodeExtras {
            version: node.facts.agent_version.clone(),
            address: address.map(|address| address.to_string()),
            addresses: node.addresses.iter().map(ToString::to_string).collect(),
            advice: unreachable.as_ref().map(|_| reach.advice().to_owned()),
            unreachable,
            runtimes: node.facts.runtimes.clone(),
            apart_from: node.apart_from.iter().map(ToString::to_string).collect(),
            has_left: node.has_left,
            port_troubles: port_troubles(node),
            network_troubles: network_troubles(node),
            disk_trouble: node.disk_trouble().map(str::to_owned),
        }),
    }
}

/// Docker's role for a node. Users can change the cluster through managers, but not through workers.
pub(crate) fn role(node: &NodeView) -> &'static str {
    match node.is_demoted {
        true => NodeSpec::WORKER,
        false => NodeSpec::MANAGER,
    }
}

fn port_troubles(node: &NodeView) -> Vec<PortTrouble> {
    let troubles = node.port_troubles.iter();
    let troubles = troubles.filter(|trouble| trouble.is_of_port());
    let shown = troubles.map(|trouble| PortTrouble {
        published_port: trouble.port,
        protocol: trouble.protocol,
        error: trouble.words.clone(),
    });
    shown.collect()
}

fn network_troubles(node: &NodeView) -> Vec<String> {
    let troubles = node.port_troubles.iter();
    let troubles = troubles.filter(|trouble| trouble.network.is_some());
    let mut all = Vec::from_iter(troubles.map(|trouble| trouble.words.clone()));
    all.dedup();
    all
}

fn description(node: &NodeView) -> NodeDescription {
    let facts: &NodeFacts = &node.facts;
    NodeDescription {
        hostname: node.hostname.clone(),
        platform: Platform {
            architecture: kernel_word(&facts.architecture).to_owned(),
            os: facts.os.clone(),
        },
        resources: NodeResources {
            nano_cpus: facts.nano_cpus,
            memory_bytes: facts.memory_bytes,
            generic_resources: json!(generic::of_machine(&facts.generic_resources)),
        },
        engine: EngineDescription {
            engine_version: match has_engine(facts) {
                true => facts.engine_version.clone(),
                false => String::new(),
            },
            labels: facts.engine_labels.clone(),
            plugins: plugins(facts),
        },
        tls_info: TlsInfo::default(),
    }
}

/// Whether the node has a container engine that works. Otherwise `engine_version` may be the version of Shoal: earlier
/// versions report that.
fn has_engine(facts: &NodeFacts) -> bool {
    facts.engine_trouble.is_empty() && facts.runtimes.iter().any(|runtime| runtime == "docker")
}

/// Docker's list of plugins.
fn plugins(facts: &NodeFacts) -> Vec<Plugin> {
    let named = facts
        .plugins
        .iter()
        .filter_map(|plugin| plugin.split_once('/'));
    named
        .map(|(kind, name)| Plugin {
            kind: kind.to_owned(),
            name: name.to_owned(),
        })
        .collect()
}

fn status(node: &NodeView, address: Option<SocketAddr>) -> objects::NodeStatus {
    let said = |words: &str| Some(words.to_owned());
    let (state, message) = match node.status {
        NodeStatus::Ready => ("ready", engine_trouble(node)),
        NodeStatus::Down if node.has_left => (
            "down",
            Some(format!(
                "it has left the cluster. To remove it from the list: shoal node rm {}",
                node.hostname
            )),
        ),
        NodeStatus::Down => ("down", said("the node does not answer")),
        NodeStatus::Away => (
            "disconnected",
            said("the node has announced that it will be back"),
        ),
        NodeStatus::Unknown => ("unknown", said("no news from the node yet")),
    };
    objects::NodeStatus {
        state: state.to_owned(),
        message: message.unwrap_or_default(),
        addr: address
            .map(|address| address.ip().to_string())
            .unwrap_or_default(),
    }
}

/// Why a node that should have a container engine runs no containers.
fn engine_trouble(node: &NodeView) -> Option<String> {
    let trouble = &node.facts.engine_trouble;
    (!trouble.is_empty()).then(|| format!("it can't run containers: {trouble}"))
}

fn reachability(status: NodeStatus) -> &'static str {
    match status {
        NodeStatus::Ready => "reachable",
        NodeStatus::Down | NodeStatus::Away => "unreachable",
        NodeStatus::Unknown => "unknown",
    }
}
