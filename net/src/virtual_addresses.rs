//! The addresses for which this node answers on its networks. Each stands for one service, or for one task on another
//! node.
//!
//! Most of them are the same on all machines, and come from the service directory. Some are valid on this machine only:
//! all those of a network whose subnet this machine can't have, and those of tasks that have no address of the network's
//! subnet. This node chooses them itself, by the id of the service or task. So an address usually stays the same when
//! the agent restarts, and clients that have cached it can still use it.

mod range_change;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use ipnet::Ipv4Net;
use shoal_membership::{NetworkId, ServiceId};
use tokio::sync::watch;

use self::range_change::RangeChange;
pub use crate::directory::AddressOwner;
use crate::directory::Overlay;
use crate::directory::{Directory, LocalNetwork, LocalNetworks, Range};

#[derive(Debug)]
struct Table {
    range: Range,
    by_owner: BTreeMap<AddressOwner, Ipv4Addr>,
    /// Also has addresses that an owner had earlier, until another one gets them.
    by_address: BTreeMap<Ipv4Addr, AddressOwner>,
    range_change: RangeChange,
    /// The addresses of this machine's containers. A fixed address may be among the virtual ones.
    taken: BTreeSet<Ipv4Addr>,
}

/// The addresses for which this node answers, on all its networks. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct VirtualAddresses(
    Arc<Mutex<BTreeMap<NetworkId, Table>>>,
    watch::Sender<Arc<Overlay>>,
);

impl VirtualAddresses {
    /// The overlay of the directory for which the addresses were chosen.
    pub(crate) fn overlay(&self) -> Arc<Overlay> {
        self.1.borrow().clone()
    }

    pub(crate) fn set_overlay(&self, overlay: Arc<Overlay>) {
        self.1.send_replace(overlay);
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<NetworkId, Table>> {
        // A panic can't leave the data half changed, so a poisoned lock is safe to use.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The address of a service, or of a task on another node, if it has one on this network.
    pub(crate) fn of(&self, network: NetworkId, owner: AddressOwner) -> Option<Ipv4Addr> {
        self.held().get(&network)?.by_owner.get(&owner).copied()
    }

    /// The virtual addresses of a service, each with the prefix length of its network.
    #[must_use]
    pub fn of_service(&self, service: ServiceId) -> Vec<(NetworkId, Ipv4Net)> {
        let held = self.held();
        let addresses = held.iter().filter_map(|(network, table)| {
            let address = *table.by_owner.get(&AddressOwner::Service(service))?;
            let length = table.range.subnet.prefix_len();
            Some((*network, Ipv4Net::new(address, length).ok()?))
        });
        addresses.collect()
    }

    /// All addresses on a network for which this node answers.
    pub(crate) fn all(&self, network: NetworkId) -> Vec<(AddressOwner, Ipv4Addr)> {
        let held = self.held();
        let table = held.get(&network).map(|table| &table.by_owner);
        let all = table.into_iter().flatten();
        all.map(|(owner, address)| (*owner, *address)).collect()
    }

    /// The service or task that an address on a network stands for.
    pub(crate) fn at(&self, network: NetworkId, address: Ipv4Addr) -> Option<AddressOwner> {
        self.held().get(&network)?.by_address.get(&address).copied()
    }

    /// Gives addresses to new services and tasks, and frees those of removed ones.
    pub(crate) fn update(&self, local: &LocalNetworks, directory: &Directory) {
        let mut held = self.held();
        held.retain(|id, table| {
            let network = local.networks.get(id);
            network.is_some_and(|network| network.range == table.range)
        });
        for (id, network) in &local.networks {
            let table = held.entry(*id).or_insert_with(|| Table::of(network.range));
            let known = directory.networks.get(id);
            let warning = known.and_then(|known| table.range_change.check(network, known));
            if let Some(warning) = warning {
                tracing::warn!(target: crate::BALANCER_LOG, "{warning}");
            }
            // After a partition, a container of this machine may have the same address as one of another machine. And a
            // hostile node could report a task with this machine's own address.
            let own = local.containers_on(network).chain([network.range.gateway]);
            let taken: BTreeSet<Ipv4Addr> = own.collect();
            table.by_owner.retain(|_, address| !taken.contains(address));
            table
                .by_address
                .retain(|address, _| !taken.contains(address));
            let mut known = known_everywhere(directory, network);
            known.retain(|_, address| !taken.contains(address));
            table.taken = taken;
            let mut wanted = wanted(directory, *id);
            // A task has its address before it is healthy, and until it has stopped.
            wanted.extend(known.keys().filter(|owner| matches!(owner, AddressOwner::Task(task) if task.node != directory.this_node)));
            table.update(&wanted, &known);
        }
    }
}

/// The services and tasks that need an address on a network.
fn wanted(directory: &Directory, network: NetworkId) -> BTreeSet<AddressOwner> {
    let services = directory.networks.get(&network).map(|one| &one.services);
    let Some(services) = services.filter(|services| !services.is_empty()) else {
        return BTreeSet::new();
    };
    let tasks = directory.tasks.iter().filter(|(key, task)| {
        key.node != directory.this_node && services.contains_key(&task.service) && task.has_address
    });
    let tasks = tasks.map(|(key, _)| AddressOwner::Task(*key));
    let named = services.keys().filter(|id| {
        let service = directory.services.get(id);
        service.is_some_and(|service| !service.is_round_robin)
    });
    named
        .map(|id| AddressOwner::Service(*id))
        .chain(tasks)
        .collect()
}

/// The addresses on a network that are the same on all machines. Empty if this machine can't have the network's subnet.
fn known_everywhere(
    directory: &Directory,
    network: &LocalNetwork,
) -> BTreeMap<AddressOwner, Ipv4Addr> {
    let known = directory.networks.get(&network.id);
    let known = known.filter(|known| is_usable(network, known.subnet));
    let addresses = known.into_iter().flat_map(|known| &known.addresses);
    addresses
        .map(|(address, owner)| (*owner, *address))
        .collect()
}

/// Whether addresses of a network's subnet are valid on this machine.
pub(crate) fn is_usable(network: &LocalNetwork, subnet: Option<Ipv4Net>) -> bool {
    network.is_shared && subnet == Some(network.range.subnet)
}

impl Table {
    fn of(range: Range) -> Self {
        Self {
            range,
            by_owner: BTreeMap::new(),
            by_address: BTreeMap::new(),
            range_change: RangeChange::default(),
            taken: BTreeSet::new(),
        }
    }

    /// `known` are the addresses that are the same on all machines.
    fn update(
        &mut self,
        wanted: &BTreeSet<AddressOwner>,
        known: &BTreeMap<AddressOwner, Ipv4Addr>,
    ) {
        self.by_owner.retain(|owner, _| wanted.contains(owner));
        self.by_address.retain(|_, owner| wanted.contains(owner));
        for (owner, address) in known.iter().filter(|(owner, _)| wanted.contains(*owner)) {
            self.set(*owner, *address);
        }
        for owner in wanted {
            if self.by_owner.contains_key(owner) {
                continue;
            }
            let Some(address) = self.free(owner) else {
                // The name of a service without a virtual address resolves to the addresses of its tasks.
                tracing::debug!(target: crate::BALANCER_LOG, ?owner, range = %self.range.virtuals, "a service or task gets no virtual address: the range is full");
                return;
            };
            self.set(*owner, address);
        }
    }

    fn set(&mut self, owner: AddressOwner, address: Ipv4Addr) {
        let before = self.by_address.insert(address, owner);
        if let Some(before) = before.filter(|before| *before != owner)
            && self.by_owner.get(&before) == Some(&address)
        {
            self.by_owner.remove(&before);
        }
        self.by_owner.insert(owner, address);
    }

    fn free(&self, owner: &AddressOwner) -> Option<Ipv4Addr> {
        let range = self.range.virtuals;
        let first = u32::from(range.network());
        // The last address is the broadcast address.
        let number = u32::from(range.broadcast()) - first;
        let seed = match owner {
            AddressOwner::Service(id) => id.0,
            AddressOwner::Task(key) => key.task.0,
        };
        let start = u32::try_from(seed % u128::from(number)).unwrap_or_default();
        let mut addresses = (0..number).map(|step| Ipv4Addr::from(first + (start + step) % number));
        addresses
            .find(|address| !self.by_address.contains_key(address) && !self.taken.contains(address))
    }
}

#[cfg(test)]
mod tests {
    use shoal_membership::{NodeId, TaskId};

    use super::*;
    use crate::directory::{Backend, Network, Service, Task};

    fn service(id: u128) -> AddressOwner {
        AddressOwner::Service(ServiceId(id))
    }

    fn backend(id: u128, node: u8) -> Backend {
        Backend {
            task: TaskId(id),
            node: NodeId::from_bytes([node; 16]),
        }
    }

    #[test]
    fn each_service_and_task_keeps_an_address_of_its_own() {
        let mut table = Table::of(Range::of("10.0.0.0/28".parse().unwrap()));
        let last = |address: Option<&Ipv4Addr>| address.unwrap().octets()[3];
        // Both ids lead to the same address at first.
        table.update(&[service(3), service(10)].into(), &BTreeMap::new());
        assert_eq!(last(table.by_owner.get(&service(3))), 11);
        assert_eq!(last(table.by_owner.get(&service(10))), 12);
        table.update(&[service(10)].into(), &BTreeMap::new());
        let kept = last(table.by_owner.get(&service(10)));
        assert_eq!(kept, 12, "the address stays");
        assert_eq!(table.by_address.len(), 1);
        // Two nodes may report the same task id.
        let many: BTreeSet<_> = (0..20)
            .map(|id| AddressOwner::Task(backend(id / 2, id as u8 % 2)))
            .collect();
        table.update(&many, &BTreeMap::new());
        assert_eq!(table.by_owner.len(), 7, "all but the broadcast address");
        let addresses: BTreeSet<_> = table.by_owner.values().collect();
        assert_eq!(addresses.len(), 7);
    }

    #[test]
    fn an_old_address_of_a_service_is_served_until_another_one_gets_it() {
        let mut table = Table::of(Range::of("10.0.0.0/28".parse().unwrap()));
        let address = |last: u8| Ipv4Addr::new(10, 0, 0, last);
        let both = [service(1), service(2)].into();
        let known = |one, two| [(service(1), address(one)), (service(2), address(two))].into();
        table.update(&both, &known(3, 4));
        table.update(&both, &known(5, 4));
        assert_eq!(table.by_address[&address(3)], service(1));
        table.update(&both, &known(5, 3));
        assert_eq!(table.by_address[&address(3)], service(2));
        let all = [(service(1), address(5)), (service(2), address(3))];
        assert_eq!(table.by_owner, all.into());
    }

    /// A directory with one service on one network. It has the tasks 1 and 2 on node 1, and 3 on node 2.
    fn directory(subnet: &str) -> Directory {
        let task = Task {
            service: ServiceId(9),
            slot: None,
            is_running: true,
            node_is_alive: true,
            takes_connections: true,
            serves: true,
            has_address: true,
            host_ports: BTreeMap::new(),
        };
        let address = |last: u8| Ipv4Addr::new(10, 0, 0, last);
        let owned = |id, node| AddressOwner::Task(backend(id, node));
        let network = Network {
            services: [(ServiceId(9), Vec::new())].into(),
            subnet: subnet.parse().ok(),
            addresses: [
                (address(2), owned(1, 1)),
                (address(7), owned(3, 2)),
                (address(99), service(9)),
            ]
            .into(),
            ..Network::default()
        };
        let tasks = [(1, 1), (2, 1), (3, 2)].map(|(id, node)| (backend(id, node), task.clone()));
        Directory {
            networks: [(NetworkId(1), network)].into(),
            services: [(ServiceId(9), Service::default())].into(),
            tasks: tasks.into(),
            ..Directory::empty(NodeId::from_bytes([2; 16]))
        }
    }

    #[test]
    fn addresses_of_the_cluster_are_used_only_if_this_machine_has_the_subnet() {
        let found = |is_shared, subnet: &str, own: &[u8]| {
            let network = LocalNetwork {
                is_shared,
                ..LocalNetwork::on_bridge("sh0")
            };
            let own = own.iter().map(|last| {
                let address = Ipv4Addr::new(10, 0, 0, *last);
                (TaskId(u128::from(*last)), [(NetworkId(1), address)].into())
            });
            let local = LocalNetworks {
                networks: [(NetworkId(1), network)].into(),
                tasks: own.collect(),
                ..LocalNetworks::default()
            };
            let addresses = VirtualAddresses::default();
            addresses.update(&local, &directory(subnet));
            let owners = [
                AddressOwner::Task(backend(1, 1)),
                AddressOwner::Task(backend(2, 1)),
                service(9),
                AddressOwner::Task(backend(3, 2)),
            ];
            owners.map(|owner| {
                let found = addresses.of(NetworkId(1), owner);
                found.map(|found| [found.octets()[2], found.octets()[3]])
            })
        };
        let chosen_here = |id: u8| Some([8, id]);
        let same = [Some([0, 2]), chosen_here(2), Some([0, 99]), None];
        assert_eq!(found(true, "10.0.0.0/20", &[7]), same);
        let own = [chosen_here(1), chosen_here(2), chosen_here(9), None];
        assert_eq!(found(false, "10.0.0.0/20", &[7]), own);
        assert_eq!(found(true, "10.9.0.0/20", &[7]), own);
        let doubled = [chosen_here(1), chosen_here(2), Some([0, 99]), None];
        assert_eq!(found(true, "10.0.0.0/20", &[7, 2]), doubled);
    }

    #[test]
    fn a_task_loses_its_address_to_a_container_of_this_machine() {
        let network = LocalNetwork {
            is_shared: true,
            ..LocalNetwork::on_bridge("sh0")
        };
        let mut local = LocalNetworks {
            networks: [(NetworkId(1), network)].into(),
            ..LocalNetworks::default()
        };
        let (addresses, directory) = (VirtualAddresses::default(), directory("10.0.0.0/20"));
        let address = Ipv4Addr::new(10, 0, 0, 2);
        let task = AddressOwner::Task(backend(1, 1));
        addresses.update(&local, &directory);
        assert_eq!(addresses.of(NetworkId(1), task), Some(address));
        local.tasks = [(TaskId(5), [(NetworkId(1), address)].into())].into();
        addresses.update(&local, &directory);
        assert_ne!(addresses.of(NetworkId(1), task), Some(address));
        assert_eq!(addresses.at(NetworkId(1), address), None);
    }

    #[test]
    fn no_task_of_another_machine_has_the_address_of_the_gateway() {
        let mut network = LocalNetwork {
            is_shared: true,
            ..LocalNetwork::on_bridge("sh0")
        };
        // The task 1 of another node reports this address.
        network.range.gateway = Ipv4Addr::new(10, 0, 0, 2);
        let gateway = network.range.gateway;
        let local = LocalNetworks {
            networks: [(NetworkId(1), network)].into(),
            ..LocalNetworks::default()
        };
        let addresses = VirtualAddresses::default();
        addresses.update(&local, &directory("10.0.0.0/20"));
        assert_eq!(addresses.at(NetworkId(1), gateway), None);
        let all = addresses.all(NetworkId(1));
        assert!(all.iter().all(|(_, address)| *address != gateway));
    }
}
