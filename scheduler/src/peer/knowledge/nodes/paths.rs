//! The paths of this node that are not plain: links to other zones, and relays to members that it can't dial.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use super::Nodes;
use crate::peer::knowledge::Desired;

/// A link to a node of another zone. All times are monotonic.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) zone: String,
    pub(crate) expires_at: Duration,
    pub(crate) ping_at: Option<Duration>,
}

/// See `members/uplinks.rs`.
#[derive(Debug, Default)]
pub(crate) struct Uplinks {
    pub(crate) links: BTreeMap<NodeId, Link>,
    /// The links that this node keeps up. The other ends keep up the rest.
    pub(crate) hubs: Vec<NodeId>,
    /// Whether something has changed from which the presence of other zones follows.
    pub(crate) is_stale: bool,
    /// Linked nodes that their neighbours have just declared dead.
    pub(crate) doubted: BTreeSet<NodeId>,
    /// Since when this node has reached most zones (monotonic).
    pub(crate) majority_since: Option<Duration>,
    /// Zones whose living nodes don't all reach each other.
    pub(crate) split: BTreeSet<String>,
    /// What this node tells the branches about updates.
    pub(crate) turns: Vec<crate::observed::Turn>,
    /// The bytes that the driver has exchanged with other zones.
    pub(crate) bytes: u64,
}

/// The way to a member that this node has not heard directly for a while. All times are monotonic.
#[derive(Debug)]
pub(crate) struct Detour {
    /// The relay through which the member was last heard.
    pub(crate) relay: Option<NodeId>,
    /// Whether a dial has failed.
    pub(crate) is_blocked: bool,
    pub(crate) failures: usize,
    pub(crate) since: Duration,
    pub(crate) dialled_at: Duration,
}

/// See `members/relaying.rs`.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    pub(crate) detours: BTreeMap<NodeId, Detour>,
    /// The relay that has worked last.
    pub(crate) best: Option<NodeId>,
    /// The members for which this node relays, and when it last did (monotonic).
    pub(crate) clients: BTreeMap<NodeId, Duration>,
    /// The members that were not heard since a probe of them has failed.
    pub(crate) silent: BTreeSet<NodeId>,
}

impl Nodes {
    /// Whether a member is in this zone, and needs no relay.
    pub(crate) fn is_near(&self, node: &NodeId) -> bool {
        !self.relays.detours.contains_key(node) && !self.presence.is_distant(node)
    }

    /// Whether a question reaches this member. Behind a NAT, or in another zone, it may not.
    pub(crate) fn can_ask(&self, node: &NodeId) -> bool {
        (self.is_near(node) && !self.relays.silent.contains(node))
            || self.uplinks.links.contains_key(node)
    }

    /// Whether a zone has a node that is known to be alive.
    pub(crate) fn reaches_zone(&self, desired: &Desired, zone: &str) -> bool {
        zone == desired.zone()
            || desired
                .catalog
                .nodes_in(zone)
                .iter()
                .any(|node| self.presence.is_alive(node))
    }
}
