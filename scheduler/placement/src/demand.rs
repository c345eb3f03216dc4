//! The requirements of a service, worked out from its spec once.

use shoal_membership::NodeId;
use shoal_scheduler_types::spec::{DataPolicy, Mount, Protocol, PublishMode, ServiceSpec};

use super::input::PREFERRED_LABEL;

/// A host port, which only one task on a node can use.
pub(super) type HostPort = (Protocol, u16);

/// A resource that tasks reserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource<'a> {
    /// In billionths of a core.
    Processors,
    /// In bytes.
    Memory,
    /// A generic resource of this kind, in pieces.
    Generic(&'a str),
}

/// The requirements of a service, except for those in its [`Filter`](super::filter::Filter).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Demand {
    pub(super) priority: i32,
    pub(super) is_global: bool,
    /// Whether its tasks are runs of a job, which end by themselves.
    pub(super) is_job: bool,
    /// Number of replicas. 0 for a global service.
    pub(super) slots: u32,
    /// Billionths of a core reserved for each task.
    pub(super) nano_cpus: i64,
    /// Bytes reserved for each task.
    pub(super) memory_bytes: i64,
    /// Generic resources reserved for each task, by kind.
    pub(super) generic: Vec<(String, u64)>,
    pub(super) host_ports: Vec<HostPort>,
    /// The maximum number of replicas on one node.
    pub(super) max_replicas: u32,
    /// Whether its tasks write to volumes that exist on one node only.
    pub(super) has_data: bool,
    /// Whether its tasks see something that may differ between nodes. Then no newcomer draws them.
    pub(super) is_tied: bool,
    /// Whether it must never run twice. Then no newcomer draws its task, since the task would be away for a moment.
    pub(super) is_singleton: bool,
    /// Whether a slot with data waits for the node that holds its volume. If false, the slot may start elsewhere
    /// without the data. With version 1 of the function, only a single replica waits.
    pub(super) waits_for_data: bool,
    /// See [`PREFERRED_LABEL`].
    pub(super) preferred: Option<NodeId>,
}

impl Demand {
    /// Whether newcomers may draw its running tasks from other nodes: see `drawing.rs`.
    pub(super) fn may_be_drawn(&self) -> bool {
        !(self.is_global
            || self.is_tied
            || self.is_job
            || self.is_singleton
            || self.preferred.is_some())
    }

    pub(super) fn of(spec: &ServiceSpec) -> Self {
        let reserved = &spec.task_template.resources.reservations;
        let slots = u32::try_from(spec.mode.slots()).unwrap_or(u32::MAX);
        let max_replicas = match spec.task_template.placement.max_replicas {
            0 => u32::MAX,
            limit => u32::try_from(limit).unwrap_or(u32::MAX),
        };
        let mounts = &spec.container().mounts;
        Self {
            priority: spec.priority(),
            is_global: spec.mode.is_global(),
            is_job: spec.mode.is_job(),
            slots: if spec.mode.is_global() { 0 } else { slots },
            nano_cpus: reserved.nano_cpus.max(0),
            memory_bytes: reserved.memory_bytes.max(0),
            generic: spec.task_template.resources.generic().into_iter().collect(),
            host_ports: host_ports(spec),
            max_replicas,
            has_data: mounts.iter().any(Mount::is_local_data),
            is_tied: mounts.iter().any(Mount::is_of_node),
            is_singleton: spec.is_singleton(),
            waits_for_data: spec.data_policy() == DataPolicy::Home,
            preferred: spec
                .labels
                .get(PREFERRED_LABEL)
                .and_then(|id| id.parse().ok())
                .filter(|_| slots == 1),
        }
    }
}

/// The host ports of a task. Ports that the engine chooses (0) never conflict, so they are left out.
fn host_ports(spec: &ServiceSpec) -> Vec<HostPort> {
    let mut ports: Vec<_> = spec
        .ports()
        .iter()
        .filter(|port| port.publish_mode == PublishMode::Host && port.published_port != 0)
        .map(|port| (port.protocol, port.published_port))
        .collect();
    ports.sort_unstable();
    ports.dedup();
    ports
}
