//! Decides where a packet goes, and whether one from another node may pass.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use shoal_membership::NetworkId;
use shoal_membership::NodeId;

use super::{counters::Outcome, wire::Packet};
use crate::directory::Directory;

/// Where a container is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) node: NodeId,
    pub(super) network: NetworkId,
}

pub(super) struct Routes {
    /// The containers on this machine's networks, on all nodes with the tunnel.
    pub(super) places: BTreeMap<IpAddr, Place>,
    pub(super) relays: BTreeSet<NodeId>,
    pub(super) directory: Arc<Directory>,
}

impl Routes {
    pub(super) fn outgoing(&self, packet: Packet<'_>) -> Result<Place, Outcome> {
        self.places
            .get(&packet.destination)
            .copied()
            .filter(|place| place.node != self.directory.this_node)
            .ok_or(Outcome::NoRoute)
    }

    /// `origin` has sent the packet, and `by` has delivered it: the same node, or a relay.
    pub(super) fn incoming(
        &self,
        packet: Packet<'_>,
        origin: NodeId,
        by: NodeId,
    ) -> Result<(), Outcome> {
        let me = self.directory.this_node;
        let to = self
            .places
            .get(&packet.destination)
            .filter(|place| place.node == me)
            .ok_or(Outcome::NoRoute)?;
        let from = self
            .places
            .get(&packet.source)
            .ok_or(Outcome::UnknownSource)?;
        let may_enter = |node| self.directory.may_enter(node, to.network);
        let is_allowed = from.node == origin
            && origin != me
            && from.network == to.network
            && may_enter(origin)
            && may_enter(by);
        is_allowed.then_some(()).ok_or(Outcome::Forbidden)
    }

    /// Whether one of two nodes reports that it can't reach the other.
    pub(super) fn are_apart(&self, one: NodeId, other: NodeId) -> bool {
        self.directory.are_apart(one, other) || self.directory.are_apart(other, one)
    }

    /// The nodes that reach both this node and a container's, of any version.
    pub(super) fn between(&self, to: Place) -> impl Iterator<Item = NodeId> {
        let directory = &self.directory;
        directory.nodes.keys().copied().filter(move |node| {
            [directory.this_node, to.node]
                .iter()
                .all(|end| end != node && !self.are_apart(*node, *end))
                && directory.is_ready(*node)
                && directory.may_enter(*node, to.network)
        })
    }

    /// Whether only older nodes could relay to a container.
    pub(super) fn needs_older_relay(&self, to: Place) -> bool {
        self.are_apart(self.directory.this_node, to.node)
            && self
                .between(to)
                .map(|node| self.relays.contains(&node))
                .max()
                == Some(false)
    }
}
