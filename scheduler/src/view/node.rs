//! What one node knows of another node and its machine.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use shoal_membership::{NodeId, PublicKey};
use shoal_scheduler_types::machine::NodeFacts;

use crate::{
    observed::{Guest, PortTrouble},
    placement,
    spec::{NodeSpec, ServiceSpec},
    task::ServiceId,
};

/// One node on the roster.
#[derive(Clone, Debug)]
pub struct NodeView {
    /// Its id.
    pub id: NodeId,
    /// Its public key.
    pub key: PublicKey,
    /// Its name for users: `--name`, or else the machine's host name.
    pub hostname: String,
    /// The settings that users chose for it, and its role.
    pub spec: NodeSpec,
    /// Whether it was demoted to a worker, so that users can't change the cluster through it.
    pub is_demoted: bool,
    /// For a demoted node: the services that it runs according to the plans of the node that made this view.
    pub placed: BTreeSet<ServiceId>,
    /// Changes whenever `spec` does. Equal on nodes that hold the same registry.
    pub version: u64,
    /// Whether it is up.
    pub status: NodeStatus,
    /// Whether it has left the cluster for good. It stays on the roster until a user removes it.
    pub has_left: bool,
    /// Addresses at which it can be reached, the preferred one first. Empty if this node doesn't know any.
    pub addresses: Vec<SocketAddr>,
    /// Living nodes with which it can't exchange traffic directly. Such traffic goes through other nodes.
    pub apart_from: BTreeSet<NodeId>,
    /// What is known of its machine.
    pub facts: NodeFacts,
    /// Published ports on which the node can't listen, and what else it can't provide.
    pub port_troubles: Vec<PortTrouble>,
    /// Containers that people run by hand on attachable networks.
    pub guests: Vec<Guest>,
    /// When it begins to take over running tasks (wall time since 1970). It waits because its machine has booted again
    /// within an hour. 0: it doesn't wait.
    pub draws_at: Duration,
    /// When it was admitted (wall time since 1970).
    pub created_at: Duration,
    /// When `spec` or `facts` changed last (wall time since 1970).
    pub updated_at: Duration,
}

/// The state of a node, as the node that made this view sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeStatus {
    /// It is up.
    Ready,
    /// It left, or it doesn't answer.
    Down,
    /// Its agent stopped, for example for an upgrade, and announced that it will be back.
    Away,
    /// Not known: the node that made this view started a short while ago, and has not heard from the other one yet.
    Unknown,
}

impl NodeView {
    /// The node as constraints see it. It counts as having the devices for which it has not looked yet.
    #[doc(hidden)]
    #[must_use]
    pub fn for_placement(&self, spec: &ServiceSpec) -> placement::Node {
        let mut facts = self.facts.clone();
        facts.devices = spec
            .needed_equipment()
            .map(|path| (path.to_owned(), true))
            .chain(facts.devices)
            .collect();
        placement::Node {
            hostname: self.hostname.clone(),
            addresses: self.addresses.iter().map(SocketAddr::ip).collect(),
            labels: self.spec.labels.clone(),
            is_demoted: self.is_demoted,
            facts,
            ..placement::Node::default()
        }
    }
}
