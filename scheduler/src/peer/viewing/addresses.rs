//! Adds the addresses that are the same on all machines to a view of the cluster: subnets of networks, virtual
//! addresses of services, and which task has which address.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use ipnet::{Ipv4Net, Ipv6Net};
use shoal_membership::NodeId;

use crate::{
    addressing::{Layout, shares, virtual_ips_beside},
    observed::Guest,
    peer::knowledge::Desired,
    spec::NetworkSpec,
    task::{ADDRESSES_MAX, NetworkId, ServiceId, TaskAddress},
    view::{Clients, ClusterView, TaskKey, TaskView},
};

/// The maximum number of warnings about tasks with the same address.
const WARNINGS_MAX: usize = 8;
/// The first byte of unique local IPv6 addresses (RFC 4193).
const UNIQUE_LOCAL: u128 = 0xfd << 120;

/// The networks whose subnets are divided, and the shares of nodes in them.
struct Divided {
    layouts: BTreeMap<NetworkId, Layout>,
    /// The number of each node's share, by the number of shares that a subnet has.
    numbers: BTreeMap<u32, BTreeMap<NodeId, u32>>,
    /// The fixed addresses, each with its service.
    fixed: BTreeMap<TaskAddress, ServiceId>,
    /// The subnets of macvlan networks.
    lans: BTreeMap<NetworkId, Ipv4Net>,
}

impl Divided {
    fn of(subnets: &BTreeMap<NetworkId, Ipv4Net>, members: &BTreeSet<(Duration, NodeId)>) -> Self {
        let layouts = subnets.iter();
        let layouts = layouts.filter_map(|(id, subnet)| Some((*id, Layout::of(*subnet)?)));
        let layouts: BTreeMap<NetworkId, Layout> = layouts.collect();
        let counts: BTreeSet<u32> = layouts.values().map(Layout::shares).collect();
        let numbers = counts.into_iter();
        let numbers = numbers.map(|count| (count, shares(members, count)));
        Self {
            numbers: numbers.collect(),
            fixed: BTreeMap::new(),
            lans: BTreeMap::new(),
            layouts,
        }
    }

    fn share(&self, network: NetworkId, node: &NodeId) -> Option<Ipv4Net> {
        let layout = self.layouts.get(&network)?;
        let number = self.numbers.get(&layout.shares())?.get(node)?;
        Some(layout.share(*number))
    }

    /// Whether a container can have this address on its network.
    fn is_possible(&self, one: &TaskAddress) -> bool {
        let layout = self.layouts.get(&one.network);
        layout.is_some_and(|layout| layout.is_for_containers(one.address))
            || self
                .lans
                .get(&one.network)
                .is_some_and(|subnet| subnet.contains(&one.address))
    }
}

/// Adds the addresses to a view that has everything else.
pub(in crate::peer) fn fill_in(desired: &Desired, view: &mut ClusterView) {
    let subnets = desired.subnets();
    let mut divided = Divided::of(&subnets, &desired.by_admission());
    for network in view.networks.values_mut() {
        if network.spec.is_lan() {
            divided
                .lans
                .extend(network.spec.subnet().map(|subnet| (network.id, subnet)));
        }
        network.subnet = subnets.get(&network.id).copied();
        network.subnet6 = network
            .subnet
            .and_then(|_| subnet6(network.id, &network.spec));
        network.share = divided.share(network.id, &view.this_node);
    }
    let attached = attached(view);
    divided.fixed = view.fixed_addresses();
    for (network, layout) in &divided.layouts {
        let services = attached.get(network).into_iter().flatten();
        let fixed = divided.fixed.keys().map(|one| one.address);
        for (service, address) in virtual_ips_beside(layout, services.map(|(_, id)| *id), fixed) {
            if let Some(service) = view.services.get_mut(&service) {
                service.virtual_ips.insert(*network, address);
            }
        }
    }
    let guests = view.nodes.iter_mut().flat_map(|(node, known)| {
        let guests = known.guests.iter_mut();
        guests.map(move |guest| (*node, guest))
    });
    let doubles = drop_wrong(&divided, &mut view.tasks, guests.collect());
    let doubles = doubles.iter().take(WARNINGS_MAX);
    let warnings: Vec<String> = doubles.map(|double| warning(view, double)).collect();
    view.warnings.extend(warnings);
}

/// The IPv6 subnet that the user has chosen, or else one that almost certainly nobody else uses.
fn subnet6(network: NetworkId, spec: &NetworkSpec) -> Option<Ipv6Net> {
    let unique = UNIQUE_LOCAL | (network.0 >> 72 << 64);
    let unique = || Ipv6Net::new_assert(unique.into(), 64);
    spec.enable_ipv6
        .then(|| spec.subnet6().unwrap_or_else(unique))
}

/// The services with a virtual address on each network, the oldest first.
fn attached(view: &ClusterView) -> BTreeMap<NetworkId, BTreeSet<(Duration, ServiceId)>> {
    let networks = view.networks.values();
    let by_name: BTreeMap<&str, NetworkId> = networks
        .map(|network| (network.spec.name.as_str(), network.id))
        .collect();
    let mut attached = BTreeMap::<NetworkId, BTreeSet<_>>::new();
    for service in view.services.values() {
        let endpoint = service.spec.endpoint_spec.as_ref();
        if endpoint.is_some_and(|endpoint| endpoint.mode == "dnsrr") {
            continue;
        }
        for one in &service.spec.task_template.networks {
            let named = by_name.get(one.target.as_str()).copied();
            if let Some(network) = named.or_else(|| one.target.parse().ok()) {
                let services = attached.entry(network).or_default();
                services.insert((service.recorded_at, service.id));
            }
        }
    }
    attached
}

/// An address that two tasks report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Double {
    address: TaskAddress,
    /// The task that has the address.
    first: TaskKey,
    /// The task that other machines can't reach at this address.
    second: TaskKey,
}

/// Removes impossible addresses from the reports of tasks and guests. If several of them report the same address, only
/// one keeps it. Those that clients may reach have priority, then those whose node has the address in its share, then
/// the task that ran first.
fn drop_wrong(
    divided: &Divided,
    tasks: &mut BTreeMap<TaskKey, TaskView>,
    guests: Vec<(NodeId, &mut Guest)>,
) -> Vec<Double> {
    let mut claims = BTreeSet::new();
    let mut claim = |key: TaskKey, one: TaskAddress, has_clients: bool, ran_at: Duration| {
        let service = tasks.get(&key).map(|task| &task.report.service);
        let is_allowed = divided.fixed.get(&one).map(|own| Some(own) == service);
        if is_allowed.unwrap_or_else(|| divided.is_possible(&one)) {
            let share = divided.share(one.network, &key.node);
            let is_own = share.is_some_and(|share| share.contains(&one.address));
            claims.insert((one, (!has_clients, !is_own, ran_at), key));
        }
    };
    for (key, task) in tasks.iter() {
        let ran_at = task.report.ran_at.unwrap_or(Duration::MAX);
        for one in task.report.addresses.iter().take(ADDRESSES_MAX) {
            claim(*key, *one, task.clients != Clients::None, ran_at);
        }
    }
    for (node, guest) in &guests {
        if let Some(one) = address_of(guest) {
            claim(key_of(*node, guest), one, true, Duration::MAX);
        }
    }
    let (mut kept, mut doubles) = (BTreeMap::<TaskKey, Vec<_>>::new(), Vec::new());
    let mut last: Option<(TaskAddress, TaskKey)> = None;
    for (address, _, key) in claims {
        match last {
            Some((taken, first)) if taken == address => doubles.push(Double {
                address,
                first,
                second: key,
            }),
            _ => {
                last = Some((address, key));
                kept.entry(key).or_default().push(address);
            }
        }
    }
    for (node, guest) in guests {
        let own = kept.get(&key_of(node, guest));
        let has_it = |one| own.is_some_and(|own| own.contains(&one));
        let is_kept = address_of(guest).is_some_and(has_it);
        guest.address = guest.address.filter(|_| is_kept);
    }
    for (key, task) in tasks {
        let kept = kept.remove(key).unwrap_or_default();
        if task.report.addresses != kept {
            Arc::make_mut(&mut task.report).addresses = kept;
        }
    }
    doubles
}

/// A guest's address in the form in which tasks report theirs.
fn address_of(guest: &Guest) -> Option<TaskAddress> {
    let network = guest.network;
    let address = guest.address?;
    Some(TaskAddress { network, address })
}

fn key_of(node: NodeId, guest: &Guest) -> TaskKey {
    let task = guest.id;
    TaskKey { node, task }
}

fn warning(view: &ClusterView, double: &Double) -> String {
    let name = |key: &TaskKey| {
        let node = view.nodes.get(&key.node);
        let task = view.tasks.get(key).map(|task| &task.report);
        let task = task.map(|report| format!("{}.{}", report.service_name, report.slot));
        let guest = || {
            let mut guests = node?.guests.iter();
            let guest = guests.find(|guest| guest.id == key.task)?;
            Some(format!("container {}", guest.name))
        };
        format!(
            "{} on {}",
            task.or_else(guest).unwrap_or_default(),
            node.map_or("an unknown node", |node| node.hostname.as_str())
        )
    };
    let network = view.networks.get(&double.address.network);
    format!(
        "{} and {} both have the address {} on network {}: other machines reach only the first one there. The other \
         one gets another address when it is restarted",
        name(&double.first),
        name(&double.second),
        double.address.address,
        network.map_or("", |network| network.spec.name.as_str())
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        peer::samples::{at, knowledge, put, secret, view_of},
        registry::{Key, kind},
        task::{Slot, TaskId, TaskReport},
    };

    const NETWORK: NetworkId = NetworkId(1);

    fn address(text: &str) -> TaskAddress {
        TaskAddress {
            network: NETWORK,
            address: text.parse().unwrap(),
        }
    }

    /// The nodes 1 and 2 have the shares 1 and 2 of this network.
    fn divided() -> Divided {
        let members = [1_u8, 2].map(|number| {
            let mut id = [0; 16];
            id[0] = number;
            (Duration::ZERO, NodeId::from_bytes(id))
        });
        let subnets = [(NETWORK, "10.5.0.0/16".parse().unwrap())];
        Divided::of(&subnets.into(), &members.into())
    }

    fn task(id: u128, node: u8, ran_at: u64, addresses: &[&str]) -> (TaskKey, TaskView) {
        let mut node_id = [0; 16];
        node_id[0] = node;
        let report = TaskReport {
            ran_at: Some(Duration::from_secs(ran_at)),
            addresses: addresses.iter().map(|text| address(text)).collect(),
            ..TaskReport::running(TaskId(id), ServiceId(1), Slot::Number(1))
        };
        let task = TaskView {
            node: NodeId::from_bytes(node_id),
            report: Arc::new(report),
            node_is_alive: true,
            clients: Clients::OfService,
            heard_at: Duration::ZERO,
        };
        (task.key(), task)
    }

    #[test]
    fn only_one_task_has_an_address_and_no_task_has_that_of_a_service() {
        let tasks = [
            // Its address is in the share of node 1, so it keeps the address although the other task ran first.
            task(1, 1, 9, &["10.5.2.7"]),
            task(2, 2, 5, &["10.5.2.7", "10.5.3.8"]),
            // In the shares of other nodes, the task that ran first has the address.
            task(3, 1, 7, &["10.5.99.7"]),
            task(4, 2, 6, &["10.5.99.7"]),
            task(5, 2, 1, &["10.5.0.1", "10.5.192.4", "192.168.0.7"]),
        ];
        let keys = tasks.each_ref().map(|(key, _)| *key);
        let mut tasks: BTreeMap<_, _> = tasks.into();
        let doubles = drop_wrong(&divided(), &mut tasks, Vec::new());
        let left = keys.map(|key| tasks[&key].report.addresses.clone());
        let expected = [
            vec![address("10.5.2.7")],
            vec![address("10.5.3.8")],
            vec![],
            vec![address("10.5.99.7")],
            vec![],
        ];
        assert_eq!(left, expected);
        let pairs: Vec<_> = doubles.iter().map(|one| (one.first, one.second)).collect();
        assert_eq!(pairs, [(keys[0], keys[1]), (keys[3], keys[2])]);
    }

    #[test]
    fn the_address_of_a_guest_can_not_be_taken_by_another_node() {
        let guest = |id, address: &str| Guest {
            id: TaskId(id),
            network: NETWORK,
            name: String::new(),
            address: address.parse().ok(),
        };
        // The first guest and the first task are in the shares of their nodes.
        let own = task(3, 2, 5, &["10.5.3.8"]);
        let forged = task(4, 2, 1, &["10.5.2.7"]);
        let keys = [own.0, forged.0];
        let mut tasks = BTreeMap::from([own, forged]);
        let node = task(1, 1, 0, &[]).0.node;
        let mut guests = [
            (node, guest(1, "10.5.2.7")),
            (node, guest(2, "10.5.3.8")),
            (node, guest(5, "8.8.8.8")),
            (node, guest(6, "10.5.0.1")),
        ];
        let all = guests.iter_mut().map(|(node, guest)| (*node, guest));
        drop_wrong(&divided(), &mut tasks, all.collect());
        let left = guests.map(|(_, guest)| guest.address.is_some());
        assert_eq!(left, [true, false, false, false]);
        let left = keys.map(|key| tasks[&key].report.addresses.len());
        assert_eq!(left, [1, 0]);
    }

    #[test]
    fn a_warning_names_two_tasks_with_one_address_and_the_one_that_clients_reach() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let record = format!(r#"{{"ID":"{NETWORK}","CreatedAt":0,"Spec":{{"Name":"back"}}}}"#);
        put(
            &mut known,
            Key::of(kind::NETWORK, "back"),
            Some(record.into()),
        );
        let mut view = view_of(&known);
        fill_in(&known.desired, &mut view);
        // The address is in the share of node 1. Node 2 had the same share on the other side of a partition.
        let address = view.networks[&NETWORK].share.unwrap().addr().to_string();
        for (number, ran_at) in [(1_u8, 9), (2, 5)] {
            let (_, mut task) = task(number.into(), number, ran_at, &[address.as_str()]);
            task.node = secret(number).node_id();
            let report = Arc::make_mut(&mut task.report);
            report.service_name = "web".into();
            report.slot = Slot::Number(number.into());
            view.nodes.get_mut(&task.node).unwrap().hostname = format!("pi-{number}");
            view.tasks.insert(task.key(), task);
        }
        fill_in(&known.desired, &mut view);
        let expected = format!(
            "web.1 on pi-1 and web.2 on pi-2 both have the address {address} on network back: other machines reach \
             only the first one there. The other one gets another address when it is restarted"
        );
        assert_eq!(view.warnings, [expected]);
    }

    #[test]
    fn a_new_network_has_a_subnet_that_no_machine_uses() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let free = known.desired.free_subnet(NetworkId(5)).unwrap();
        assert_eq!(free.to_string(), "10.133.0.0/16");
        let facts = Key::system(kind::FACTS, secret(1).node_id().to_string());
        let used = r#"{"UsedRanges":["10.133.7.0/24"]}"#;
        put(&mut known, facts, Some(used.into()));
        let free = known.desired.free_subnet(NetworkId(5)).unwrap();
        assert_eq!(free.to_string(), "10.134.0.0/16");
        let network = |subnet: &str| {
            format!(r#"{{"ID":"{NETWORK}","CreatedAt":0,"Spec":{{"Name":"back"}}{subnet}}}"#)
        };
        let key = Key::of(kind::NETWORK, "back");
        for (subnet, expected) in [
            (r#","Subnet":"10.9.0.0/16""#, "10.9.0.0/16"),
            ("", "10.1.0.0/16"),
        ] {
            put(&mut known, key.clone(), Some(network(subnet).into()));
            let subnets = known.desired.subnets();
            assert_eq!(subnets[&NETWORK].to_string(), expected);
        }
    }
}
