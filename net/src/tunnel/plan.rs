//! Works out which addresses the tunnel serves, and which ones stay with the proxy. It does no I/O.
//!
//! The proxy keeps a task whose node has no tunnel, or whose address is valid on one machine only. It keeps a service that
//! has such a task, or that expects the PROXY protocol.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use ipnet::IpNet;
use shoal_membership::NetworkId;

use super::routes::{Place, Routes};
use crate::{
    directory::{AddressOwner, Backend, Directory, LocalNetwork, LocalNetworks, Overlay},
    packet_filter::claims::{self, Claim},
    virtual_addresses::{VirtualAddresses, is_usable},
};

/// The addresses of the tasks to which each address of a service leads. Without any, its clients are refused.
pub(super) type Targets = BTreeMap<IpAddr, Vec<IpAddr>>;

#[derive(Default)]
pub(crate) struct Plan {
    pub(super) networks: Vec<NetworkPlan>,
    pub(super) routes: Option<Arc<Routes>>,
    /// Whether the directory knows all networks, and a task of each of their services.
    pub(super) is_complete: bool,
}

pub(super) struct NetworkPlan {
    pub(super) network: LocalNetwork,
    /// The ranges that lead into the device, unless a claim is more specific.
    pub(super) ranges: BTreeSet<IpNet>,
    pub(super) claims: BTreeSet<Claim>,
    pub(super) targets: Targets,
    /// The addresses of containers whose nodes are up.
    pub(super) alive: BTreeSet<IpAddr>,
    /// The addresses of this machine's containers.
    pub(super) containers: BTreeMap<Backend, Ipv4Addr>,
    /// Containers with another IPv6 address than the one at which other machines expect them: the real one, and that one.
    pub(super) renumbered: BTreeMap<Ipv6Addr, Ipv6Addr>,
}

impl Plan {
    pub(crate) fn of(
        local: &LocalNetworks,
        directory: &Arc<Directory>,
        overlay: &Overlay,
        addresses: &VirtualAddresses,
    ) -> Self {
        let mut routes = Routes {
            places: BTreeMap::new(),
            relays: overlay.relays.clone(),
            directory: directory.clone(),
        };
        let networks = Vec::from_iter(local.networks.values().map(|network| {
            let mut plan = NetworkPlan::of_containers(network, local, &mut routes);
            plan.add_others(&addresses.all(network.id), overlay, &mut routes);
            plan.give_way(local);
            plan
        }));
        let is_complete = networks.iter().all(|one| {
            directory.networks.contains_key(&one.network.id)
                && !one.targets.values().any(Vec::is_empty)
        });
        Self {
            networks,
            routes: Some(Arc::new(routes)),
            is_complete,
        }
    }

    /// None: the network has no tunnel.
    pub(crate) fn claims_of(&self, network: NetworkId) -> Option<BTreeSet<Claim>> {
        self.networks
            .iter()
            .find(|one| one.network.id == network)
            .map(|one| one.claims.clone())
    }
}

impl NetworkPlan {
    fn of_containers(network: &LocalNetwork, local: &LocalNetworks, routes: &mut Routes) -> Self {
        let (range, node) = (&network.range, routes.directory.this_node);
        let mut plan = Self {
            network: network.clone(),
            ranges: subnets(network).collect(),
            claims: [Claim::Containers(range.containers)].into(),
            targets: Targets::new(),
            alive: BTreeSet::new(),
            containers: BTreeMap::new(),
            renumbered: BTreeMap::new(),
        };
        if let Some(six) = network.range6 {
            plan.claims.extend([
                Claim::Containers6(six.containers(range)),
                Claim::Machine6(six.own(range)),
            ]);
        }
        let allowed = BTreeSet::from_iter(local.containers_on(network));
        for (&task, addresses) in &local.tasks {
            let Some(&address) = addresses
                .get(&network.id)
                .filter(|one| allowed.contains(one))
            else {
                continue;
            };
            plan.containers.insert(Backend { task, node }, address);
            plan.add_container(
                address,
                Place {
                    node,
                    network: network.id,
                },
                routes,
            );
            if !range.containers.contains(&address) {
                plan.claims.insert(Claim::Containers(address.into()));
            }
            if let Some(expected) = network.v6_for(address)
                && let Some(&real) = local.tasks6.get(&task).and_then(|all| all.get(&network.id))
            {
                plan.claims.insert(Claim::Containers6(real.into()));
                plan.alive.insert(real.into());
                plan.renumbered
                    .extend((real != expected).then_some((real, expected)));
            }
        }
        plan
    }

    /// An IPv4 address, and the IPv6 address that belongs to it.
    fn both(&self, address: Ipv4Addr) -> impl Iterator<Item = IpAddr> + use<> {
        std::iter::once(address.into()).chain(self.network.v6_for(address).map(IpAddr::V6))
    }

    fn add_container(&mut self, address: Ipv4Addr, place: Place, routes: &mut Routes) {
        routes
            .places
            .extend(self.both(address).map(|address| (address, place)));
        if place.node == routes.directory.this_node || routes.directory.is_ready(place.node) {
            self.alive.extend(self.both(address));
        }
    }

    fn add_others(
        &mut self,
        all: &[(AddressOwner, Ipv4Addr)],
        overlay: &Overlay,
        routes: &mut Routes,
    ) {
        let (directory, network) = (routes.directory.clone(), self.network.id);
        let known = directory
            .networks
            .get(&network)
            .filter(|known| is_usable(&self.network, known.subnet));
        let mut reachable = self.containers.clone();
        for &(owner, address) in all {
            if let AddressOwner::Task(task @ Backend { node, .. }) = owner
                && overlay.tunnels.contains(&node)
                && known.is_some_and(|known| known.addresses.get(&address) == Some(&owner))
                && !routes.needs_older_relay(Place { node, network })
            {
                reachable.insert(task, address);
                self.add_container(address, Place { node, network }, routes);
                self.claims
                    .extend(self.network.v6_for(address).map(Claim::Neighbour6));
                if self.network.range.containers.contains(&address) {
                    self.ranges.extend(self.both(address).map(IpNet::from));
                }
            } else {
                self.claims.insert(Claim::Machine(address.into()));
                self.claims
                    .extend(self.network.v6_for(address).map(Claim::Machine6));
            }
        }
        for &(owner, address) in all {
            let AddressOwner::Service(id) = owner else {
                continue;
            };
            // The directory still has a task of this node for a moment after its container has ended.
            let backends = directory
                .backends
                .get(&id)
                .into_iter()
                .flatten()
                .filter(|task| task.node != directory.this_node || reachable.contains_key(task));
            let tasks: Option<Vec<Ipv4Addr>> =
                backends.map(|task| reachable.get(task).copied()).collect();
            if let Some(tasks) = tasks
                && directory
                    .services
                    .get(&id)
                    .is_some_and(|service| service.proxy_protocol.is_none())
            {
                self.add_service(address, &tasks);
            }
        }
    }

    fn add_service(&mut self, address: Ipv4Addr, tasks: &[Ipv4Addr]) {
        self.targets.insert(
            address.into(),
            tasks.iter().copied().map(IpAddr::V4).collect(),
        );
        if let Some(address) = self.network.v6_for(address) {
            let real = |expected| {
                self.renumbered
                    .iter()
                    .find(|pair| *pair.1 == expected)
                    .map_or(expected, |pair| *pair.0)
            };
            let tasks = tasks
                .iter()
                .filter_map(|task| self.network.v6_for(*task))
                .map(real);
            self.targets
                .insert(address.into(), tasks.map(IpAddr::V6).collect());
        }
    }

    /// Leaves out the ranges to which other interfaces lead, or the machine would lose its LAN.
    fn give_way(&mut self, local: &LocalNetworks) {
        let inside = Vec::from_iter(
            local
                .elsewhere
                .iter()
                .copied()
                .filter(|other| self.network.range.subnet.contains(other)),
        );
        self.claims = self
            .claims
            .iter()
            .flat_map(|claim| claim.without(&inside))
            .collect();
        self.ranges = self
            .ranges
            .iter()
            .flat_map(|range| match range {
                IpNet::V4(range) => claims::parts(*range, &inside)
                    .into_iter()
                    .map(IpNet::V4)
                    .collect(),
                IpNet::V6(_) => vec![*range],
            })
            .collect();
    }
}

pub(super) fn subnets(network: &LocalNetwork) -> impl Iterator<Item = IpNet> {
    std::iter::once(network.range.subnet.into()).chain(network.range6.map(|six| six.subnet.into()))
}
