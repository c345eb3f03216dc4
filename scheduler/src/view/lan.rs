//! Chooses addresses on macvlan networks. Each engine alone would begin with the same one, although all share a LAN.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
};

use ipnet::{Ipv4AddrRange, Ipv4Net};
use shoal_membership::{NetworkId, ServiceId};

use super::ClusterView;
use crate::task::Slot;

impl ClusterView {
    /// A free address for a new task of a slot. None: the range is full, or each machine has its own.
    #[must_use]
    pub fn lan_address(&self, network: NetworkId, slot: (ServiceId, Slot)) -> Option<Ipv4Addr> {
        let spec = &self.networks.get(&network)?.spec;
        let (pool, subnet) = spec
            .ipam
            .config
            .iter()
            .find_map(|pool| Some((pool, pool.subnet.parse::<Ipv4Net>().ok()?)))?;
        let range: Ipv4Net = pool.ip_range.parse().unwrap_or(subnet);
        // By default, the engine takes the first address of the range.
        let gateway = pool
            .gateway
            .parse()
            .unwrap_or(range.network().max(subnet.hosts().next()?));
        let mut taken = BTreeSet::from_iter(
            spec.reserved()
                .chain([subnet.network(), subnet.broadcast(), gateway].map(IpAddr::V4)),
        );
        let mut services = Vec::from_iter(self.services.values().filter(|service| {
            service
                .spec
                .task_template
                .networks
                .iter()
                .any(|one| one.target == spec.name || one.target == network.to_string())
        }));
        services.sort_by_key(|service| (service.created_at, service.id));
        // Each slot has its own place in the range, so tasks that start at once get different addresses.
        let mut slots = Vec::new();
        for service in services {
            let fixed = service.spec.extras().addresses;
            if fixed
                .iter()
                .any(|address| matches!(address, IpAddr::V4(address) if subnet.contains(address)))
            {
                taken.extend(fixed);
            } else if service.spec.mode.is_global() {
                slots.extend(
                    self.nodes
                        .keys()
                        .map(|node| (service.id, Slot::Node(*node))),
                );
            } else {
                slots.extend(
                    (1..=service.spec.mode.slots())
                        .map(|number| (service.id, Slot::Number(number))),
                );
            }
        }
        let reports = self
            .tasks
            .values()
            .filter(|task| task.node_is_alive)
            .flat_map(|task| &task.report.addresses);
        let used = BTreeSet::from_iter(
            reports
                .filter(|one| one.network == network)
                .map(|one| one.address),
        );

        let all = Ipv4AddrRange::new(range.network(), range.broadcast())
            .filter(|address| !taken.contains(&IpAddr::V4(*address)));
        let place = slots.iter().take_while(|other| **other != slot).count();
        all.clone()
            .skip(place)
            .step_by(slots.len().max(1))
            .chain(all)
            .find(|address| !used.contains(address))
    }
}
