//! Whose leases a chain of voters grants: those of the cluster, or those of one zone.

use shoal_membership::{NodeId, ServiceId};

use crate::{
    lease::VoterId,
    marks::mark,
    peer::knowledge::{Desired, Knowledge, desired::zones::is_zoned},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Cluster,
    Zone(String),
}

impl Scope {
    pub(super) fn zone(&self) -> Option<&str> {
        match self {
            Self::Cluster => None,
            Self::Zone(name) => Some(name),
        }
    }

    pub(super) fn has(&self, lease: &ServiceId) -> bool {
        is_zoned(*lease) == self.zone().is_some()
    }

    /// Whether a node may vote and replace voters. Workers may in their own zone.
    pub(super) fn trusts(&self, desired: &Desired, node: &NodeId) -> bool {
        match self {
            Self::Cluster => !desired.registry.trust().is_demoted(node),
            Self::Zone(name) => desired.catalog.zone_of(node) == name,
        }
    }

    /// The nodes from which voters are chosen. The cluster's are in [one zone](Knowledge::voting_zone). If that has no manager,
    /// they are in the zone with the most.
    pub(super) fn candidates(&self, known: &Knowledge) -> Vec<NodeId> {
        let desired = &known.desired;
        let nodes = desired
            .catalog
            .nodes_in(self.zone().unwrap_or_else(|| known.voting_zone()));
        let trusted = Vec::from_iter(
            nodes
                .iter()
                .copied()
                .filter(|node| self.trusts(desired, node)),
        );
        if trusted.is_empty() && *self == Self::Cluster {
            mark!(
                "voters-outside-of-the-centre",
                desired.catalog.uses_zones() && desired.promoted().next().is_some()
            );
            // Nodes of different zones may be unable to dial each other.
            let managers = |nodes: &[NodeId]| {
                Vec::from_iter(
                    nodes
                        .iter()
                        .copied()
                        .filter(|node| self.trusts(desired, node)),
                )
            };
            desired
                .catalog
                .zones()
                .values()
                .map(|nodes| managers(nodes))
                .max_by_key(Vec::len)
                .unwrap_or_default()
        } else {
            trusted
        }
    }

    /// The name of a node as a voter, as it last reported it.
    pub(super) fn voter_id(&self, known: &Knowledge, node: &NodeId) -> Option<VoterId> {
        let Self::Zone(name) = self else {
            return known.voter_id(node);
        };
        let report = known
            .nodes
            .observed
            .zone_report(node)
            .filter(|report| report.zone == *name && report.voter != 0)?;
        Some(VoterId {
            node: *node,
            store: report.voter,
        })
    }
}
