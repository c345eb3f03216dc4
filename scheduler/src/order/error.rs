//! The reasons why an order is refused.

use shoal_membership::NodeId;

use super::Drafted;
use crate::{
    registry::Denied,
    spec::{FileKind, PublishMode, SpecError},
};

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
    /// The grants don't allow the order.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The order about people, quotas or the lock is not valid.
    #[error("{0}")]
    People(String),
    /// The person must sign this draft, and hand it in with [`Order::Signed`](super::Order::Signed).
    #[error("the order needs the signature of its person")]
    NeedsSignature(Box<Drafted>),
    /// The cluster has changed since the order was drafted. Give the order again.
    #[error("the cluster has changed while the order was being signed; try again")]
    StaleDraft,
    /// This node is working on too many orders already.
    #[error("this node is working on too many changes already; try again later")]
    Busy,
}
