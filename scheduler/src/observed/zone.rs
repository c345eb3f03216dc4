//! What a node tells the other zones. They don't probe it, so they learn from this whether and where it lives.

use shoal_membership::{Addresses, NodeId, numbered};

use super::Refusal;
use crate::{lease::Voters, task::ServiceId};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneReport {
    pub(crate) addresses: Addresses,
    /// The nodes of other zones to which this node keeps a link.
    pub(crate) hubs: Vec<NodeId>,
    /// The nodes that name this node as their hub, but are silent. Sorted.
    pub(crate) lost: Vec<NodeId>,
    /// The nodes of this node's zone that it takes for dead. Sorted.
    pub(crate) missing: Vec<NodeId>,
    /// The random number in its name as a voter of its zone. 0: it can't vote.
    pub(crate) voter: u64,
    /// The latest voters of its zone that it knows.
    pub(crate) voters: Option<Voters>,
    /// The root digest of its desired state. A change of this field or the next causes no new report.
    pub(crate) root: u64,
    /// The bytes that this run of its agent has exchanged with other zones.
    pub(crate) uplink_bytes: u64,
    /// The zone that `missing` and the voters belong to.
    pub(crate) zone: String,
    /// In place of [`Topic::ZONE_PENDING`], while a node's version lacks that topic.
    pub(crate) pending: Vec<Refusal>,
    /// Like `root`, for the entries that belong to no zone.
    pub(crate) common_root: u64,
    /// From a manager of the head office: the updates that branches may begin.
    pub(crate) turns: Vec<Turn>,
}

numbered!(ZoneReport { 1 addresses, 2 hubs, 3 lost, 4 missing, 5 voter, 6 voters, 7 root, 8 uplink_bytes, 9 zone, 10 pending, 11 common_root, 12 turns });

/// The zones whose turn it is in an update or a rollback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) service: ServiceId,
    pub(crate) update: u64,
    pub(crate) template: u64,
    pub(crate) zones: Vec<String>,
}

numbered!(Turn { 1 service required, 2 update, 3 template, 4 zones });

impl ZoneReport {
    pub(crate) const HUBS_MAX: usize = 2;
    pub(crate) const PENDING_MAX: usize = 16;

    pub(super) fn read(body: &[u8]) -> Self {
        let mut report: Self = shoal_membership::codec::decode(body).unwrap_or_default();
        report.hubs.truncate(Self::HUBS_MAX);
        report.pending.truncate(Self::PENDING_MAX);
        report.lost.sort_unstable();
        report.missing.sort_unstable();
        report
    }

    /// Whether the two say the same about who lives, and where.
    pub(crate) fn has_links_of(&self, other: &Self) -> bool {
        (
            &self.addresses,
            &self.hubs,
            &self.lost,
            &self.missing,
            &self.zone,
        ) == (
            &other.addresses,
            &other.hubs,
            &other.lost,
            &other.missing,
            &other.zone,
        )
    }
}
