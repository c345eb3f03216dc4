//! Services and clusters for tests.

pub mod pages;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use shoal_membership::{ClusterId, NodeId, PublicKey};
use shoal_scheduler::{
    spec::{NetworkSpec, ServiceSpec},
    task::{NetworkId, ServiceId, Slot, TaskId, TaskReport},
    view::{Clients, ClusterView, NetworkView, NodeStatus, NodeView, ServiceView, TaskView},
};

/// A service with this spec.
pub fn service(id: u128, spec: &str) -> ServiceView {
    let spec_json: Arc<str> = spec.into();
    let spec: ServiceSpec = serde_json::from_str(spec).expect("a valid sample");
    ServiceView {
        id: ServiceId(id),
        ports: spec.ports().to_vec(),
        virtual_ips: Default::default(),
        spec: Arc::new(spec),
        spec_json,
        previous_spec_json: None,
        previous_template: None,
        update_id: 0,
        job: None,
        update: None,
        version: 1,
        template: 1,
        created_at: Duration::ZERO,
        recorded_at: Duration::ZERO,
        updated_at: Duration::ZERO,
        desired_tasks: 2,
        conflicts: Vec::new(),
    }
}

/// The node with this number, which is up and was not demoted.
pub fn node(number: u8) -> NodeView {
    NodeView {
        id: NodeId::from_bytes([number; 16]),
        key: PublicKey::from_bytes([0; 32]),
        hostname: "pi".into(),
        spec: Default::default(),
        is_demoted: false,
        placed: Default::default(),
        version: 1,
        status: NodeStatus::Ready,
        has_left: false,
        addresses: Vec::new(),
        apart_from: Default::default(),
        facts: Default::default(),
        port_troubles: Vec::new(),
        guests: Vec::new(),
        draws_at: Duration::ZERO,
        created_at: Duration::ZERO,
        updated_at: Duration::ZERO,
    }
}

/// A running task on the node with this number.
pub fn task(id: u128, service: u128, slot: u64, node: u8) -> TaskView {
    TaskView {
        node: NodeId::from_bytes([node; 16]),
        node_is_alive: true,
        heard_at: Duration::ZERO,
        clients: Clients::OfService,
        report: Arc::new(TaskReport {
            template: 1,
            container: "c".into(),
            ..TaskReport::running(TaskId(id), ServiceId(service), Slot::Number(slot))
        }),
    }
}

/// A cluster with these services, one network with this name, and no tasks. This node is number 1.
pub fn view(network: &str, services: &[ServiceView]) -> ClusterView {
    let id = NetworkId(1);
    let network = NetworkView {
        id,
        spec: NetworkSpec {
            name: network.into(),
            ..NetworkSpec::default()
        },
        subnet: None,
        subnet6: None,
        share: None,
        created_at: Duration::ZERO,
    };
    let services = services.iter().cloned();
    ClusterView {
        cluster: ClusterId::from_bytes([0; 16]),
        created_at: Duration::ZERO,
        this_node: NodeId::from_bytes([1; 16]),
        nodes: BTreeMap::new(),
        services: services.map(|one| (one.id, one)).collect(),
        networks: [(id, network)].into(),
        spec: Default::default(),
        spec_version: 0,
        secrets: Default::default(),
        configs: Default::default(),
        tasks: BTreeMap::new(),
        pending: Vec::new(),
        pending_since: BTreeMap::new(),
        homes: Default::default(),
        copies: Vec::new(),
        tokens: Vec::new(),
        people: Default::default(),
        held_back: Vec::new(),
        partitions: Vec::new(),
        desired_root: 0,
        warnings: Vec::new(),
    }
}

/// Reads JSON as the type that a test needs.
pub fn typed<T: serde::de::DeserializeOwned>(json: impl serde::Serialize) -> T {
    serde_json::from_value(serde_json::json!(json)).expect("the sample fits its type")
}
