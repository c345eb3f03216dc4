//! A snapshot of what one node knows of the cluster. The API, `why` and the demo show it.
//!
//! The snapshot is cheap to share. Reading it never asks another node.

mod apart;
mod clients;
mod copies;
pub mod failures;
mod lan;
mod leader;
mod namespace;
mod network;
mod node;
mod partition;
mod port_troubles;
mod troubles;
mod utc;
mod voters;
mod zone;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::Arc,
    time::Duration,
};

pub use apart::SeparatedPair;
pub use clients::{Clients, OwnedEarlier};
pub use copies::{CopiesView, RestoreView, SnapshotView};
pub use namespace::People;
pub use network::NetworkView;
pub use node::{NodeStatus, NodeView};
pub use partition::{MetAgain, PartitionReport, RanTwice, SettledConflict, StoppedTask};
pub use port_troubles::{port_troubles, range_troubles};
use shoal_membership::{ClusterId, NodeId};
pub use shoal_placement::PendingSlot;
pub use shoal_scheduler_types::{harmless::harmless, machine::NodeFacts};
pub use troubles::Trouble;
pub use utc::utc;
pub use voters::{VoterView, VotersView};
pub use zone::{ServiceInZone, ZoneView};

use crate::{
    file::Contents,
    spec::{ClusterSpec, FileSpec, PortConfig, ServiceSpec},
    task::{FileId, NetworkId, ServiceId, Slot, TaskId, TaskReport},
    update::Stage,
};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::Apart;

/// The whole cluster, as this node knows it.
#[derive(Clone, Debug)]
pub struct ClusterView {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// When it was founded (wall time since 1970).
    pub created_at: Duration,
    /// The node that made this view.
    pub this_node: NodeId,
    /// All nodes on the roster (the members that were neither removed nor evicted), this node included.
    pub nodes: BTreeMap<NodeId, NodeView>,
    /// All services.
    pub services: BTreeMap<ServiceId, ServiceView>,
    /// Networks that services share.
    pub networks: BTreeMap<NetworkId, NetworkView>,
    /// Secrets.
    pub secrets: BTreeMap<FileId, FileView>,
    /// Configs.
    pub configs: BTreeMap<FileId, FileView>,
    /// All tasks that any node reports, recently ended ones included.
    pub tasks: BTreeMap<TaskKey, TaskView>,
    /// Slots that have no task, because no node is suitable or because their service wants to wait.
    pub pending: Vec<PendingSlot>,
    /// Since when this node has seen slots pending, or their tasks without a lease or a file (wall time since 1970).
    pub pending_since: BTreeMap<(ServiceId, Slot), Duration>,
    /// The node with the local volumes of each slot that has any.
    pub homes: BTreeMap<(ServiceId, Slot), NodeId>,
    /// The copies of the slots that get any, or that were restored. A slot of a service for each zone is there once for each zone.
    pub copies: Vec<CopiesView>,
    /// The settings of the cluster.
    pub spec: ClusterSpec,
    /// Changes whenever `spec` does. Equal on nodes that hold the same registry.
    pub spec_version: u64,
    /// Join tokens that are still valid.
    pub tokens: Vec<TokenView>,
    /// Who may do what.
    pub people: People,
    /// Writes of stolen nodes that have no effect until a user accepts or drops them.
    pub held_back: Vec<HeldBack>,
    /// This node's reports about the last partitions, the oldest first.
    pub partitions: Vec<Arc<PartitionReport>>,
    /// Digest of the desired state. Two nodes with the same digest hold the same registry, apart from the entries of zones.
    pub desired_root: u64,
    /// Warnings for users, such as clocks that differ, conflicting writes, or two machines with one key.
    pub warnings: Vec<String>,
}

impl ClusterView {
    /// The fixed IPv4 addresses on all networks, each with its service.
    #[must_use]
    pub fn fixed_addresses(&self) -> BTreeMap<crate::task::TaskAddress, ServiceId> {
        let mut all = BTreeMap::new();
        for service in self.services.values() {
            let targets = &service.spec.task_template.networks;
            for address in service.spec.extras().addresses {
                let std::net::IpAddr::V4(address) = address else {
                    continue;
                };
                let networks = self.networks.values().filter(|network| {
                    network
                        .subnet
                        .is_some_and(|subnet| subnet.contains(&address))
                        && targets.iter().any(|one| {
                            one.target == network.spec.name || one.target == network.id.to_string()
                        })
                });
                all.extend(networks.map(|one| {
                    (
                        crate::task::TaskAddress {
                            network: one.id,
                            address,
                        },
                        service.id,
                    )
                }));
            }
        }
        all
    }

    /// Whether the cluster is still unused: this node is alone in it, and it has
    /// no services, networks, secrets or configs.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        let keeps_nothing = self.secrets.is_empty() && self.configs.is_empty();
        self.nodes.len() <= 1
            && self.services.is_empty()
            && self.networks.is_empty()
            && keeps_nothing
    }

    /// The copies of a slot, in this node's zone if its service runs in each.
    #[must_use]
    pub fn copies_of(&self, service: ServiceId, slot: Slot) -> Option<&CopiesView> {
        self.copies_near(self.this_node, service, slot)
    }

    /// A task of this node.
    #[must_use]
    pub fn own_task(&self, task: TaskId) -> Option<&TaskView> {
        let node = self.this_node;
        self.tasks.get(&TaskKey { task, node })
    }

    /// The task with this id. If several nodes report one, the task that this node heard of first.
    #[must_use]
    pub fn task(&self, id: TaskId) -> Option<&TaskView> {
        let key = |byte| TaskKey {
            task: id,
            node: NodeId::from_bytes([byte; 16]),
        };
        let all = self.tasks.range(key(0)..=key(u8::MAX));
        all.map(|(_, task)| task).min_by_key(|task| task.heard_at)
    }
}

/// Identifies a task in the whole cluster. The task's id alone is not enough: each node makes the ids of its own tasks,
/// and a hostile node may reuse the ids of others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskKey {
    /// The id of the task.
    pub task: TaskId,
    /// The node that reports it.
    pub node: NodeId,
}

/// A change by a stolen node that has no effect until a user accepts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldBack {
    /// The hash of the write.
    pub hash: u128,
    /// The node whose key signed it.
    pub author: NodeId,
    /// The kind of object that it changes, such as `service`.
    pub kind: String,
    /// The name of that object.
    pub name: String,
    /// Whether it removes that object.
    pub is_removal: bool,
    /// When it was written, according to the write itself (wall time since 1970).
    pub written_at: Duration,
}

/// One secret or config.
#[derive(Clone, Debug, PartialEq)]
pub struct FileView {
    /// Its id.
    pub id: FileId,
    /// Its name, labels and other settings.
    pub spec: FileSpec,
    /// Changes with every write. Equal on nodes that hold the same registry.
    pub version: u64,
    /// Its contents, or `None` if this node doesn't have all of them yet. Those of a secret are encrypted.
    pub contents: Option<Contents>,
    /// A digest that identifies a secret's value without revealing it.
    pub digest: String,
    /// For a secret: the nodes that can decrypt it.
    pub readers: BTreeSet<NodeId>,
    /// For a secret: the key of its contents, sealed to this node.
    pub own_key: Option<Vec<u8>>,
    /// When it was created (wall time since 1970).
    pub created_at: Duration,
    /// When it was written last (wall time since 1970).
    pub updated_at: Duration,
}

/// One service.
#[derive(Clone, Debug)]
pub struct ServiceView {
    /// Its id.
    pub id: ServiceId,
    /// The spec, as far as this version of Shoal understands it.
    pub spec: Arc<ServiceSpec>,
    /// The spec's JSON, byte for byte as it was written.
    pub spec_json: Arc<str>,
    /// Its published ports, including those that were chosen because the spec doesn't name them.
    pub ports: Vec<PortConfig>,
    /// Its virtual address on each of its networks, the same on all machines. A service with DNS round robin has none.
    pub virtual_ips: BTreeMap<NetworkId, Ipv4Addr>,
    /// The spec before the last update.
    pub previous_spec_json: Option<Arc<str>>,
    /// Changes with every write. Equal on nodes that hold the same registry.
    pub version: u64,
    /// Fingerprint of the task template in `spec` (`ServiceSpec::template_hash`). A task that reports
    /// another fingerprint is out of date, unless the service is a job.
    pub template: u64,
    /// The fingerprint before the last update or rollback. `None`: there was none.
    pub previous_template: Option<u64>,
    /// Identifies the last update of the service, or the last request to run the job. Tasks that are created now carry
    /// this id in [`TaskReport::update`].
    pub update_id: u64,
    /// The progress of the job. `None`: the service is not a job.
    pub job: Option<JobView>,
    /// The progress of the last update. `None`: the last write changed no task, or the service is a job.
    pub update: Option<UpdateStatus>,
    /// When it was created (wall time since 1970). If the recorded time can't be right, this is an estimate.
    pub created_at: Duration,
    /// The creation time as the registry has it, by the clock of the node that created the service. It may be wrong,
    /// but is the same on all nodes.
    pub recorded_at: Duration,
    /// When it was last written (wall time since 1970).
    pub updated_at: Duration,
    /// The number of tasks that should run now. For a global service: the number of nodes to which the plan gives a
    /// task. For a replicated job: the number of tasks that may run at the same time. For a global job: the number of
    /// runs that have not succeeded.
    pub desired_tasks: u64,
    /// Concurrent writes that lost against the one shown. They stay until a user settles the conflict.
    pub conflicts: Vec<Conflict>,
}

/// The progress of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobView {
    /// How many times a user asked for the job to run again.
    pub iteration: u64,
    /// Runs that succeeded since a user last asked for the job to run.
    pub completed: u64,
    /// Runs that failed for good since then.
    pub failed: u64,
}

impl ServiceView {
    /// Whether a task is up to date with the service's spec.
    #[must_use]
    pub fn is_current(&self, task: &TaskReport) -> bool {
        match self.job {
            Some(_) => task.update == self.update_id,
            None => task.template == self.template,
        }
    }
}

/// The progress of a service's update: Swarm's `UpdateStatus`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateStatus {
    /// The stage that the update is in.
    pub stage: Stage,
    /// When the update was ordered (wall time since 1970).
    pub started_at: Duration,
    /// When a node found that the update was complete (wall time since 1970). `None`: it is in progress or paused.
    pub ended_at: Option<Duration>,
    /// A message for users, in Swarm's words.
    pub message: String,
}

/// A concurrent write that lost against the one shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The node that wrote it.
    pub author: NodeId,
    /// When it was written, by that node's clock (wall time since 1970).
    pub written_at: Duration,
    /// The JSON of its spec. `None`: the write removes the service.
    pub spec_json: Option<Arc<str>>,
}

/// One task, and the node that reports it.
#[derive(Clone, Debug)]
pub struct TaskView {
    /// The node that runs it.
    pub node: NodeId,
    /// The report of that node.
    pub report: Arc<TaskReport>,
    /// Whether that node is up, or only away for a short time. If not, this is its last report.
    pub node_is_alive: bool,
    /// Which clients are sent to it.
    pub clients: Clients,
    /// When this node first heard of it (monotonic). Zero for this node's own tasks.
    pub heard_at: Duration,
}

impl TaskView {
    /// The key that identifies the task in the cluster.
    #[must_use]
    pub fn key(&self) -> TaskKey {
        TaskKey {
            task: self.report.id,
            node: self.node,
        }
    }
}

/// A join token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenView {
    /// Its id: the first characters of the token.
    pub id: String,
    /// When it was made (wall time since 1970), by the clock of the node that made it.
    pub created_at: Duration,
    /// When it expires, by this node's clock, in whole seconds. `None`: never.
    pub expires_at: Option<Duration>,
    /// How many nodes may use it. `None`: any number.
    pub uses: Option<u32>,
    /// How many nodes have used it.
    pub used: u32,
    /// Whether it is a standing token, which is valid until the tokens are rotated.
    pub is_standing: bool,
}
