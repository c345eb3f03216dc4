//! Orders, which are changes that a user asks for, and their results. An order becomes one or more writes of the
//! registry.
//!
//! This file is over 400 lines because it lists all orders and all their errors.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use shoal_membership::NodeId;

use crate::{
    file::SealedKeys,
    spec::{ClusterSpec, FileKind, FileSpec, NetworkSpec, NodeSpec, PublishMode, SpecError},
    task::{FileId, NetworkId, ServiceId, Slot},
};

/// A change that a user asks for.
#[derive(Clone, Debug, PartialEq)]
pub enum Order {
    /// Create a service. Its name must be free.
    CreateService {
        /// Docker's `ServiceSpec`.
        spec_json: String,
    },
    /// Replace a service's spec.
    UpdateService {
        /// The service to change.
        service: ServiceId,
        /// The version that the change is based on. If the service has another version now, the order is refused.
        version: u64,
        /// The whole new spec. `None`: return to the spec before the last update.
        spec_json: Option<String>,
    },
    /// Carry out this `UpdateService`, and keep the service's conflicting changes. A plain update discards them.
    KeepConflicts(Box<Order>),
    /// Remove a service and its tasks.
    RemoveService {
        /// The service to remove.
        service: ServiceId,
    },
    /// Create a network that services share. Its name must be free.
    CreateNetwork {
        /// The network to create.
        spec: NetworkSpec,
    },
    /// Remove a network that no service uses.
    RemoveNetwork {
        /// The network to remove.
        network: NetworkId,
    },
    /// Create a secret or a config. Its name must be free.
    CreateFile(Box<NewFile>),
    /// Change the labels of a secret or a config.
    UpdateFile {
        /// The secret or config to change.
        file: FileId,
        /// The version that the change is based on. If the file has another version now, the order is refused.
        version: u64,
        /// The whole new spec.
        spec: FileSpec,
    },
    /// Remove a secret or a config that no service uses.
    RemoveFile {
        /// The secret or config to remove.
        file: FileId,
    },
    /// Change the labels, role or availability of a node.
    UpdateNode {
        /// The node to change.
        node: NodeId,
        /// The version that the change is based on. If the node has another version now, the order is refused.
        version: u64,
        /// The whole new spec.
        spec: NodeSpec,
    },
    /// Remove a node from the cluster and revoke its key. Refused while the node is up, unless `force` is set.
    RemoveNode {
        /// The node to remove.
        node: NodeId,
        /// Remove it even if it is up.
        force: bool,
    },
    /// Remove a node that was stolen. After that, its writes count only if the node that takes this order already holds
    /// them, or if a user accepts them.
    RemoveStolenNode {
        /// The stolen node.
        node: NodeId,
    },
    /// Accept or drop writes that this node holds back because they may come from a thief.
    SettleHeldBack {
        /// Hashes of the writes. Empty: all of them.
        writes: BTreeSet<u128>,
        /// Whether the writes are accepted.
        is_accepted: bool,
    },
    /// Create a join token.
    CreateToken {
        /// How long it is valid. `None`: it never expires.
        ttl: Option<Duration>,
        /// How many nodes may use it. `None`: any number.
        uses: Option<u32>,
        /// Whether it is a standing token. `RotateTokens` removes all of these, and so does the removal or demotion of
        /// a node.
        is_standing: bool,
    },
    /// Remove all standing join tokens.
    RotateTokens,
    /// Change the settings of the cluster.
    UpdateCluster {
        /// The version that the change is based on. If the cluster's spec has another version now, the order is
        /// refused.
        version: u64,
        /// The whole new spec.
        spec: ClusterSpec,
    },
    /// Make the node that takes this order the only voter for leases. Refused while most voters can vote. Voters that
    /// can't vote must be off. Otherwise, singletons may run twice.
    StartVoters {
        /// Whether the user has confirmed that these voters are off.
        force: bool,
    },
    /// Change how long leases last. Refused if the voters are too slow for that.
    UpdateVoters {
        /// The new length.
        length: Duration,
    },
    /// Remove a join token.
    RemoveToken {
        /// The id of the token.
        id: String,
    },
    /// Let a slot start without the local volume that it is bound to. Refused while a task of the slot runs
    /// with that volume, unless `force` is set.
    ReleaseVolume {
        /// The service of the slot.
        service: ServiceId,
        /// The slot.
        slot: Slot,
        /// Release the volume even if a task runs with it.
        force: bool,
    },
    /// Let a slot run on a node with the local volumes that exist there, such as those of a removed service.
    AdoptVolume {
        /// The service of the slot.
        service: ServiceId,
        /// The slot.
        slot: Slot,
        /// The node with the volumes.
        node: NodeId,
        /// Do it even if the slot runs with its own data, or if the node is down or may have no such volume.
        force: bool,
    },
    /// Move a slot with its data to another node. Slots that share its volumes move along.
    MoveVolume {
        /// The service of the slot.
        service: ServiceId,
        /// The slot.
        slot: Slot,
        /// The node that gets the data. `None`: cancel an earlier order.
        node: Option<NodeId>,
        /// The maximum rate while the tasks still run, in bytes per second. 0: no limit.
        rate_max: u64,
    },
    /// Forget a local volume after its data was removed. Refused if an existing slot uses the volume.
    ForgetVolume {
        /// The node that had it.
        node: NodeId,
        /// Its name on the node's engine.
        volume: String,
    },
}

/// A secret or a config to create. A secret's value is already encrypted here.
#[derive(Clone, Debug, PartialEq)]
pub struct NewFile {
    /// Secret or config.
    pub kind: FileKind,
    /// Its id, chosen at random.
    pub id: FileId,
    /// Its name, labels and other settings.
    pub spec: FileSpec,
    /// Its contents. Those of a secret are encrypted.
    pub contents: Bytes,
    /// A digest that identifies a secret's value without revealing it.
    pub digest: String,
    /// The key of a secret's contents, sealed to each node that keeps it.
    pub sealed: SealedKeys,
}

/// How many nodes should hold a write on disk before it is acknowledged. If that takes too long, the write is
/// acknowledged with a warning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WriteConcern {
    /// This node only.
    Local,
    /// This node and one other live node, if there is one.
    #[default]
    One,
    /// More than half of the roster: the members that were neither removed nor evicted.
    Majority,
    /// The whole roster.
    All,
}

impl WriteConcern {
    const ALL: [Self; 4] = [Self::Local, Self::One, Self::Majority, Self::All];

    /// The name in the options of commands and in requests to the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::One => "one",
            Self::Majority => "majority",
            Self::All => "all",
        }
    }

    /// The write concern with this name, if there is one.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|concern| concern.name() == name)
    }
}

/// The result of an order that was carried out. Its writes are on the disks of `holders` nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The id of the object that was created or changed. For a new token: the token itself.
    pub id: String,
    /// The number of nodes that hold the write on disk, this one included.
    pub holders: u32,
    /// Warnings for the user, such as fewer holders than asked for, or ports that no node listens on.
    pub warnings: Vec<String>,
}

/// Why an order was refused. Nothing was written then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// The object doesn't exist.
    #[error("{kind} {id} not found")]
    NotFound {
        /// The kind of object: `service`, `node`, `token`...
        kind: &'static str,
        /// The id or name that was looked for.
        id: String,
    },
    /// The name is taken.
    #[error("name conflicts with an existing object: {kind} {name} already exists")]
    NameTaken {
        /// The kind of object, such as `service`.
        kind: &'static str,
        /// The name.
        name: String,
    },
    /// The name of a secret or a config is taken.
    #[error("{kind} {name} already exists")]
    FileTaken {
        /// Secret or config.
        kind: FileKind,
        /// The name.
        name: String,
    },
    /// The name of a network is taken.
    #[error("network with name {0} already exists")]
    NetworkTaken(String),
    /// Services are attached to the network.
    #[error(
        "network {network} is in use by {services}: remove each of these services first, or detach it with \
         `shoal service update --network-rm {network} SERVICE`"
    )]
    NetworkInUse {
        /// The name of the network.
        network: String,
        /// Names of the services, separated by commas.
        services: String,
    },
    /// A service refers to a secret or a config that doesn't exist.
    #[error("{kind} not found: {name}")]
    NoSuchFile {
        /// Secret or config.
        kind: FileKind,
        /// Its name.
        name: String,
    },
    /// Two secrets or configs of a service have the same target path.
    #[error("{kind} references '{first}' and '{second}' have a conflicting target: '{target}'")]
    FileTarget {
        /// Secret or config.
        kind: FileKind,
        /// The name of the first one.
        first: String,
        /// The name of the second one.
        second: String,
        /// The target path.
        target: String,
    },
    /// Services still use the secret or config.
    #[error("{kind} '{name}' is in use by the following service{}: {services}", if services.contains(',') { "s" } else { "" })]
    FileInUse {
        /// Secret or config.
        kind: FileKind,
        /// Its name.
        name: String,
        /// Names of the services, separated by commas.
        services: String,
    },
    /// The order changes something other than the labels of a secret or a config.
    #[error("only updates to Labels are allowed")]
    OnlyLabelsChange,
    /// The object has changed since it was read.
    #[error("update out of sequence")]
    OutOfSequence,
    /// The spec is not valid.
    #[error(transparent)]
    Spec(#[from] SpecError),
    /// The spec is not JSON of the expected shape.
    #[error("the spec can't be read: {0}")]
    Json(String),
    /// A change that is not supported, such as a new name.
    #[error("{0}")]
    Unsupported(String),
    /// The spec doesn't say which port to publish, and no port is free.
    #[error(
        "no free port from 30000 to 32767 is left for target port {0}: choose a published port outside that range"
    )]
    NoPortLeft(u16),
    /// Another service already publishes this port, and one of both services needs it on all nodes.
    #[error("port '{port}' is already in use by service '{service}' ({id}) as {}", match mode { PublishMode::Ingress => "an ingress port", PublishMode::Host => "a host-published port" })]
    PortTaken {
        /// The port.
        port: u16,
        /// How the other service publishes it.
        mode: PublishMode,
        /// The name of the other service.
        service: String,
        /// Its id.
        id: String,
    },
    /// Another service already answers this site.
    #[error("site {site} is already served by service '{service}'")]
    SiteTaken {
        /// The host name and path.
        site: String,
        /// The name of the other service.
        service: String,
    },
    /// A task still runs with the volume that the order should release.
    #[error(
        "node {node} is up and runs {slot} with its volume {volume}: there is nothing to release. With --force, the next \
         task may start on another node with an empty volume"
    )]
    VolumeInUse {
        /// Name of the volume.
        volume: String,
        /// The service's name, and the slot.
        slot: String,
        /// Name of the node.
        node: String,
    },
    /// The order could separate a slot from its data.
    #[error("{0}")]
    Volume(String),
    /// Tasks have their only data on the node that is to be removed.
    #[error("{0}")]
    HasData(String),
    /// The node is up.
    #[error("node {0} is not down and can't be removed (drain and stop it first, or use --force)")]
    NotDown(NodeId),
    /// The node that should carry out the order is the one to remove.
    #[error(
        "node {0} can't remove itself: type `docker swarm leave` on its machine, or remove it on another machine"
    )]
    OwnNode(NodeId),
    /// The spec is larger than an entry of the registry may be.
    #[error("the spec has {size} bytes and the limit is {limit}")]
    TooLarge {
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// This node could not write to its disk.
    #[error("this node could not write the change to its disk: {0}")]
    Disk(String),
    /// This node was demoted to a worker, so users can't change the cluster through it.
    #[error(
        "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this \
         command on a manager node or promote the current node to a manager.{}{managers}",
        if managers.is_empty() { "" } else { " Managers that answer: " }
    )]
    NotAManager {
        /// Names and addresses of some managers.
        managers: String,
    },
    /// No manager would be left.
    #[error("attempting to demote the last manager of the swarm")]
    LastManager,
    /// This node is no longer a member.
    #[error("this node was removed from its cluster, so it can't change the cluster any more")]
    Removed,
    /// This node is working on too many orders already.
    #[error("this node is working on too many changes already; try again later")]
    Busy,
}
