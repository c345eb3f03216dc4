//! A zone, as this node sees it.

use std::time::Duration;

use shoal_membership::NodeId;

use super::ClusterView;
use super::CopiesView;
use super::NodeStatus;
use crate::spec::zone;
use crate::task::{ServiceId, Slot};

/// A zone, as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ZoneView {
    /// Its name.
    pub name: String,
    /// The number of its nodes.
    pub nodes: usize,
    /// How many of them are known to be alive. 0: the zone is unreachable.
    pub alive: usize,
    /// Whether its outage is this node's concern. That of one branch is not another's.
    pub is_watched: bool,
    /// Whether two of its living nodes can't reach each other.
    pub is_split: bool,
    /// For how long it has been unreachable. `None`: it is reachable, or has not been since this agent started.
    pub silent_for: Option<Duration>,
    /// The bytes that its agents have exchanged with other zones since they started, as they last reported.
    pub uplink_bytes: u64,
    /// The services that it runs or should run.
    pub services: Vec<ServiceInZone>,
    /// The host names of its voters. It has some once a service for each zone needs a lease.
    pub voters: Vec<String>,
}

/// The state of a service in one zone. For an unreachable zone, it is the last known one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceInZone {
    /// The name of the service.
    pub name: String,
    /// The number of running tasks.
    pub running: u64,
    /// The number of tasks that the zone should run. 0 unless the service runs in each zone.
    pub wanted: u64,
    /// Whether tasks have an earlier spec, or are missing.
    pub is_behind: bool,
    /// Why no node of the zone can run a task. Empty if one can.
    pub pending: String,
}

impl ClusterView {
    /// The zone of a node.
    #[must_use]
    pub fn zone_of(&self, node: NodeId) -> &str {
        self.nodes
            .get(&node)
            .map_or(zone::DEFAULT, |node| node.spec.zone())
    }

    /// Whether a node is in another zone than this one.
    #[must_use]
    pub fn is_distant(&self, node: NodeId) -> bool {
        self.zone_of(node) != self.zone_of(self.this_node)
    }

    /// A zone of the head office: `default` if it has a node, and else that of the oldest node.
    #[must_use]
    pub fn main_zone(&self) -> &str {
        zone::main(
            self.nodes
                .values()
                .map(|node| (node.created_at, node.spec.zone())),
        )
    }

    /// The zone of a node, if the service runs in each zone and that zone is another one.
    #[must_use]
    pub fn other_zone(&self, service: ServiceId, node: NodeId) -> Option<&str> {
        let zone = self.nodes.get(&node)?.spec.zone();
        (zone != self.zone_of(self.this_node) && self.services.get(&service)?.spec.is_per_zone())
            .then_some(zone)
    }

    /// A slot on a node, for users: `1`, or `1@shop-2` if it belongs to [another zone](Self::other_zone).
    #[must_use]
    pub fn slot_on(&self, service: ServiceId, slot: Slot, node: NodeId) -> String {
        match self.other_zone(service, node) {
            Some(zone) => format!("{slot}@{zone}"),
            None => slot.to_string(),
        }
    }

    /// The copies of a slot, in the zone of a node if its service runs in each.
    #[must_use]
    pub fn copies_near(&self, node: NodeId, service: ServiceId, slot: Slot) -> Option<&CopiesView> {
        let zone = self.other_zone(service, node);
        self.copies.iter().find(|one| {
            (one.service, one.slot) == (service, slot)
                && one.home.and_then(|home| self.other_zone(service, home)) == zone
        })
    }

    /// Whether a node has a zone, or a service runs in each zone.
    #[must_use]
    pub fn uses_zones(&self) -> bool {
        self.nodes
            .values()
            .any(|node| node.spec.zone() != zone::DEFAULT)
            || self
                .services
                .values()
                .any(|service| service.spec.is_per_zone())
    }

    /// Whether a node is in another zone, of which no node can be reached.
    #[must_use]
    pub fn is_offline(&self, node: NodeId) -> bool {
        let zone = self.zone_of(node);
        self.is_distant(node)
            && !self
                .nodes
                .values()
                .any(|one| one.status == NodeStatus::Ready && one.spec.zone() == zone)
    }
}
