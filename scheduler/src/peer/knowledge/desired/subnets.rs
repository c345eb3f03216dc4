//! The subnets of networks, and what they depend on. `addressing/` has the rules.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use ipnet::Ipv4Net;
use shoal_membership::NodeId;

use super::Desired;
use crate::{
    addressing::{self, NetworkRange, Pools},
    task::NetworkId,
};

/// The maximum number of used ranges of one machine that count.
const RANGES_MAX: usize = 32;

impl Desired {
    /// The ranges from which networks get their subnets.
    fn pools(&self) -> Pools {
        Pools::of(self.catalog.cluster_spec())
    }

    /// The subnet of each network. A network has none if its user chose one that another network has.
    pub(crate) fn subnets(&self) -> BTreeMap<NetworkId, Ipv4Net> {
        let networks = self
            .catalog
            .networks()
            .values()
            .filter(|record| !record.spec.is_lan())
            .map(|record| {
                let named = record.spec.subnet();
                NetworkRange {
                    created_at: record.created_at,
                    network: record.id,
                    subnet: named.or(record.subnet),
                    is_named: named.is_some(),
                }
            });
        addressing::subnets(&self.pools(), &networks.collect())
    }

    /// A subnet for a new network. Returns `None` if none is free.
    pub(crate) fn free_subnet(&self, network: NetworkId) -> Option<Ipv4Net> {
        let members = self.catalog.roster().values();
        let members = members.chain(self.catalog.evicted().values());
        let used = members.flat_map(|node| node.facts.used_ranges.iter().take(RANGES_MAX));
        let of_machines: BTreeSet<Ipv4Net> = used.copied().collect();
        let of_others = self.subnets().into_values().collect();
        addressing::choose_subnet(&self.pools(), network, &of_others, &of_machines)
    }

    /// All members, each with the time of its admission.
    pub(crate) fn by_admission(&self) -> BTreeSet<(Duration, NodeId)> {
        let roster = self.catalog.roster().iter();
        let members = roster.chain(self.catalog.evicted());
        members.map(|(id, node)| (node.admitted_at, *id)).collect()
    }
}
