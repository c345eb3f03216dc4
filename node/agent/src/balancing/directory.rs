//! Turns the cluster's view into the service directory of the data path.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use shoal_membership::TaskId;
use shoal_membership::{NetworkId, NodeId, ServiceId};
use shoal_net::balancer::BalancerOptions;
use shoal_net::directory::{
    AddressOwner, Backend, Directory, Network, Node, Port, PortAddresses, ProxyProtocol, Service,
    Task,
};
use shoal_scheduler::{
    app::Updates,
    recovery::DataOverview,
    spec::{self, PublishMode},
    task::{Slot, TaskState},
    view::{Clients, ClusterView, NodeStatus, ServiceView, TaskView},
};
use tokio::sync::watch;

use super::{
    admission::Admission,
    attached, guests,
    published::{self, protocol},
    sites,
};

/// Returns the service directory for the current view of the cluster, and the options that go with it. They are
/// updated with each new view. `overview` must change before its view. Must be called within a tokio runtime.
pub(crate) fn follow(
    mut view: watch::Receiver<Arc<ClusterView>>,
    overview: watch::Receiver<DataOverview>,
    mut late_guests: watch::Receiver<BTreeSet<TaskId>>,
) -> (watch::Receiver<Arc<Directory>>, BalancerOptions) {
    let (overlays, current_overlay) = watch::channel(Arc::default());
    let guests = late_guests.clone();
    let (addresses, current_addresses) = watch::channel(PortAddresses::new());
    let (directories, mut current) =
        watch::channel(Arc::new(Directory::empty(view.borrow().this_node)));
    let update = move |view: Arc<ClusterView>| {
        let updates = overview.borrow().updates.clone();
        let new = Arc::new(directory(&view, &updates));
        let only = published::addresses(view.services.values(), &new.published);
        let mut overlay = super::overlay::of(&view);
        overlay.late_guests = guests.borrow().clone();
        directories.send_modify(|old| {
            overlays.send_replace(Arc::new(overlay));
            *old = new;
            addresses.send_replace(only);
        });
    };
    update(view.borrow_and_update().clone());
    current.mark_unchanged();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                changed = view.changed() => if changed.is_err() { break },
                Ok(()) = late_guests.changed() => {}
            }

            let now = view.borrow_and_update().clone();
            update(now);
        }
    });
    let mut options = BalancerOptions::default();
    (options.addresses, options.overlay) = (Some(current_addresses), Some(current_overlay));
    (current, options)
}

fn directory(view: &ClusterView, updates: &BTreeMap<String, Updates>) -> Directory {
    let admission = Admission::of(view, updates);
    let nodes = view.nodes.iter().map(|(id, node)| {
        let node = Node {
            name: node.hostname.clone(),
            is_ready: node.status == NodeStatus::Ready,
            apart_from: node.apart_from.clone(),
        };
        (*id, node)
    });
    let tasks = view
        .tasks
        .values()
        .map(|one| (backend(one), task(one, &admission)));
    let mut services = services(view);
    let sites = sites::of(view.services.values(), &mut services);
    let published = published::of(view.services.values());
    let mut directory = Directory {
        this_node: view.this_node,
        nodes: nodes.collect(),
        networks: networks(view),
        services,
        tasks: tasks.collect(),
        backends: backends(view, &admission),

        published,
        site_ports: match sites.is_empty() {
            true => BTreeSet::new(),
            false => sites::ports(view.services.values()),
        },
        sites,
    };
    guests::add(view, &mut directory);
    directory
}

fn backend(task: &TaskView) -> Backend {
    Backend {
        task: task.report.id,
        node: task.node,
    }
}

fn task(task: &TaskView, admission: &Admission) -> Task {
    let mut host_ports = BTreeMap::new();
    for port in task.report.ports.iter().filter(|port| port.host != 0) {
        if let Some(protocol) = protocol(port.protocol) {
            host_ports
                .entry((port.target, protocol))
                .or_insert(port.host);
        }
    }
    Task {
        service: task.report.service,
        slot: match task.report.slot {
            Slot::Number(number) => Some(number),
            Slot::Node(_) => None,
        },
        is_running: task.report.state == TaskState::Running || admission.admits(task),
        node_is_alive: task.node_is_alive,
        takes_connections: admission.takes_connections(task),
        serves: admission.serves(task),
        has_address: admission.takes_connections(task) && task.clients != Clients::None,
        host_ports,
    }
}

/// All networks, with the addresses on them that are the same on all machines.
fn networks(view: &ClusterView) -> BTreeMap<NetworkId, Network> {
    let ids = view.networks.keys();
    let mut networks: BTreeMap<_, _> = ids.map(|id| (*id, network(view, *id))).collect();
    let services = view.services.values().flat_map(|service| {
        let addresses = service.virtual_ips.iter();
        addresses.map(move |(id, address)| (*id, *address, AddressOwner::Service(service.id)))
    });
    let tasks = view.tasks.values().flat_map(|task| {
        let addresses = task.report.addresses.iter();
        addresses.map(move |one| (one.network, one.address, AddressOwner::Task(backend(task))))
    });
    for (id, address, owner) in services.chain(tasks) {
        if let Some(network) = networks.get_mut(&id) {
            network.addresses.insert(address, owner);
        }
    }
    networks
}

/// A network, the services on it, and the nodes that may not use it.
fn network(view: &ClusterView, id: NetworkId) -> Network {
    let services = attached::to(view, id);
    let demoted = view.nodes.values().filter(|node| node.is_demoted);
    let closed_to = demoted.filter(|node| !attached::may_enter(view, node, id));
    let known = view.networks.get(&id);
    Network {
        name: known.map_or_else(String::new, |known| known.spec.name.clone()),
        services: services
            .map(|one| (one.service.id, one.other_names()))
            .collect(),
        closed_to: closed_to.map(|node| node.id).collect(),
        subnet: view.networks.get(&id).and_then(|known| known.subnet),
        addresses: BTreeMap::new(),
    }
}

fn services(view: &ClusterView) -> BTreeMap<ServiceId, Service> {
    let mut ports = known_ports(view);
    let services = view.services.values().map(|known| {
        let spec = &known.spec;
        let ingress = spec
            .ports()
            .iter()
            .filter(|port| port.publish_mode == PublishMode::Ingress);
        let published =
            ingress.filter_map(|port| Some((port.target_port, protocol(port.protocol)?)));
        let endpoint = spec.endpoint_spec.as_ref();
        let servers = spec.container().dns_config.as_ref();
        let servers = servers.into_iter().flat_map(|config| &config.nameservers);
        let service = Service {
            name: spec.name.clone(),
            is_round_robin: endpoint.is_some_and(|endpoint| endpoint.mode == "dnsrr"),
            is_guest: false,
            proxy_protocol: spec.proxy_protocol().map(|version| match version {
                spec::ProxyProtocol::V1 => ProxyProtocol::V1,
                spec::ProxyProtocol::V2 => ProxyProtocol::V2,
            }),
            published: published.collect(),
            known_ports: ports.remove(&known.id).unwrap_or_default(),
            name_servers: servers.filter_map(|one| one.parse().ok()).collect(),
        };
        (known.id, service)
    });
    services.collect()
}

/// The ports on which tasks of each service are known to listen: those that the service publishes, and those that the
/// images of its tasks expose.
fn known_ports(view: &ClusterView) -> BTreeMap<ServiceId, BTreeSet<Port>> {
    let mut known: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let of_spec = |service: &ServiceView| {
        let ports = service.spec.ports().iter();
        let ports = ports.filter_map(|port| Some((port.target_port, protocol(port.protocol)?)));
        ports.collect()
    };
    known.extend(
        view.services
            .values()
            .map(|service| (service.id, of_spec(service))),
    );
    for task in view.tasks.values() {
        if task.clients == Clients::None {
            continue;
        }
        if let Some(of) = known.get_mut(&task.report.service) {
            let ports = task.report.ports.iter();
            of.extend(ports.filter_map(|port| Some((port.target, protocol(port.protocol)?))));
        }
    }
    known
}

/// The tasks of each service that take clients, on this node and on all nodes that are ready.
fn backends(view: &ClusterView, admission: &Admission) -> BTreeMap<ServiceId, Vec<Backend>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    let mut slots = BTreeSet::new();
    for task in view.tasks.values() {
        // Only one task counts for each slot and node. So a hostile node gets no additional clients by reporting
        // several tasks for one slot.
        let slot = (task.report.service, task.report.slot, task.node);
        if admission.serves(task) && answers(view, task.node) && slots.insert(slot) {
            all.entry(task.report.service)
                .or_default()
                .push(backend(task));
        }
    }
    // Clients stay in their zone if it has a task.
    for tasks in all
        .values_mut()
        .filter(|tasks| tasks.iter().any(|task| !view.is_distant(task.node)))
    {
        tasks.retain(|task| !view.is_distant(task.node));
    }
    all
}

fn answers(view: &ClusterView, node: NodeId) -> bool {
    let known = view.nodes.get(&node);
    node == view.this_node || known.is_some_and(|known| known.status == NodeStatus::Ready)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use shoal_net::directory::Protocol;
    use shoal_samples as samples;
    use shoal_scheduler::task::TaskAddress;

    use super::*;

    fn directory(view: &ClusterView) -> Directory {
        super::directory(view, &BTreeMap::new())
    }

    fn backends(view: &ClusterView) -> BTreeMap<ServiceId, Vec<Backend>> {
        directory(view).backends
    }

    #[test]
    fn only_one_task_of_a_node_counts_for_each_slot() {
        let web = samples::service(1, r#"{"Name":"web","Mode":{"Replicated":{"Replicas":2}}}"#);
        let honest = [samples::task(7, 1, 1, 1), samples::task(8, 1, 2, 1)];
        // The first one has the same id as a task of the honest node.
        let invented = (8..100).map(|id| samples::task(id, 1, u64::from(id as u32) % 2 + 1, 2));
        let mut view = samples::view("n", &[web]);
        view.tasks = honest
            .into_iter()
            .chain(invented)
            .map(|task| (task.key(), task))
            .collect();
        let node_id = |node: u8| NodeId::from_bytes([node; 16]);
        view.this_node = node_id(1);
        let own = backends(&view)[&ServiceId(1)].clone();
        assert_eq!(own.len(), 2, "the other node is not ready");
        view.this_node = node_id(2);
        let invented = backends(&view)[&ServiceId(1)].clone();
        assert_eq!(invented.len(), 2);
    }

    #[test]
    fn the_ports_that_a_service_publishes_are_known() {
        let spec = r#"{"Name":"web","EndpointSpec":{"Ports":[{"TargetPort":80,"PublishedPort":8080},
            {"TargetPort":53,"Protocol":"udp"},{"TargetPort":9,"Protocol":"sctp"}]}}"#;
        let services = [
            samples::service(1, spec),
            samples::service(2, r#"{"Name":"db"}"#),
        ];
        let known = known_ports(&samples::view("n", &services));
        let expected = [(53, Protocol::Udp), (80, Protocol::Tcp)];
        assert_eq!(known[&ServiceId(1)], expected.into());
        assert!(known[&ServiceId(2)].is_empty());
    }

    #[test]
    fn services_and_tasks_have_their_addresses_on_each_network() {
        let mut web = samples::service(1, r#"{"Name":"web"}"#);
        let (network, first) = (NetworkId(1), Ipv4Addr::new(10, 5, 192, 1));
        web.virtual_ips.insert(network, first);
        let mut view = samples::view("n", &[web]);
        let mut one = samples::task(7, 1, 1, 2);
        let address = Ipv4Addr::new(10, 5, 3, 7);
        Arc::make_mut(&mut one.report).addresses = vec![TaskAddress { network, address }];
        view.tasks = [(one.key(), one.clone())].into();
        let expected = [
            (first, AddressOwner::Service(ServiceId(1))),
            (address, AddressOwner::Task(backend(&one))),
        ];
        assert_eq!(
            directory(&view).networks[&network].addresses,
            expected.into()
        );
    }

    /// Scripts that wait for a port rely on this.
    #[test]
    fn a_task_of_a_stack_gets_clients_only_when_it_is_healthy() {
        let mut view = samples::view("n", &[samples::service(1, r#"{"Name":"web"}"#)]);
        let mut one = samples::task(7, 1, 1, 1);
        for (state, expected) in [(TaskState::Starting, false), (TaskState::Running, true)] {
            Arc::make_mut(&mut one.report).state = state;
            view.tasks = [(one.key(), one.clone())].into();
            let has_task = backends(&view).contains_key(&ServiceId(1));
            assert_eq!(has_task, expected, "{state:?}");
        }
    }

    #[test]
    fn tasks_that_get_no_clients_have_no_address() {
        let mut view = samples::view("n", &[samples::service(1, r#"{"Name":"web"}"#)]);
        let mut one = samples::task(7, 1, 1, 2);
        for (clients, expected) in [
            (Clients::OfService, (true, true)),
            (Clients::OfAddress, (false, true)),
            (Clients::None, (false, false)),
        ] {
            one.clients = clients;
            view.tasks = [(one.key(), one.clone())].into();
            let known = &directory(&view).tasks[&backend(&one)];
            assert_eq!((known.serves, known.has_address), expected, "{clients:?}");
        }
    }
}
