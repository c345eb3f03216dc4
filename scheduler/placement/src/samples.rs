//! Inputs for tests, fixed and random.

use std::sync::Arc;

use proptest::{collection::vec, option, prelude::*, sample::select};
use shoal_membership::NodeId;
use shoal_scheduler_types::{
    machine::NodeFacts,
    spec::{
        Availability, EndpointSpec, Mode, Mount, PortConfig, Preference, PublishMode, ServiceSpec,
        SpreadOver,
    },
    task::{ServiceId, Slot},
};

use super::{
    Plan,
    input::{Home, Input, LoadCaps, Node, RunningSlot, Version},
};

/// A node id that looks random.
pub(super) fn node_id(number: u64) -> NodeId {
    let mut bytes = [7; 16];
    bytes[..8].copy_from_slice(&number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
    NodeId::from_bytes(bytes)
}

/// A service id that looks random.
pub(super) fn service_id(number: u64) -> ServiceId {
    ServiceId(u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

/// An active node with an engine, four cores and 8 GiB.
pub(super) fn node(number: u64) -> Node {
    Node {
        hostname: format!("node-{number}"),
        facts: NodeFacts {
            architecture: "arm64".into(),
            os: "linux".into(),
            runtimes: vec!["docker".into()],
            nano_cpus: 4_000_000_000,
            memory_bytes: 8 << 30,
            ..NodeFacts::default()
        },
        ..Node::default()
    }
}

/// A service with this number of replicas of an image, and no other requirements.
pub(super) fn service(replicas: u64) -> ServiceSpec {
    let mut spec = ServiceSpec {
        name: "web".into(),
        mode: Mode::replicas(replicas),
        ..ServiceSpec::default()
    };
    spec.task_template.container_spec.image = "nginx".into();
    spec
}

/// An input with equal nodes and these services, both numbered from 0.
pub(super) fn input(nodes: u64, services: impl IntoIterator<Item = ServiceSpec>) -> Input {
    Input {
        nodes: (0..nodes)
            .map(|number| (node_id(number), Arc::new(node(number))))
            .collect(),
        services: (0..)
            .zip(services)
            .map(|(number, spec)| (service_id(number), Arc::new(spec)))
            .collect(),
        ..Input::default()
    }
}

/// Changes one node of an input.
pub(super) fn change_node(input: &mut Input, number: u64, change: impl FnOnce(&mut Node)) {
    change(Arc::make_mut(
        input.nodes.get_mut(&node_id(number)).unwrap(),
    ));
}

/// An input for version 1 of the function.
pub(super) fn first_version(input: Input) -> Input {
    Input {
        version: Version::lowest([1]).unwrap(),
        ..input
    }
}

/// Lets a node run a slot that has never moved.
pub(super) fn run(input: &mut Input, node: NodeId, slot: (ServiceId, Slot)) {
    run_moved(input, node, slot, 0);
}

/// Lets a node run a slot that has moved this many times.
pub(super) fn run_moved(input: &mut Input, node: NodeId, slot: (ServiceId, Slot), moves: u64) {
    let running = Arc::make_mut(input.running.entry(node).or_default());
    if let Err(place) = running.binary_search_by_key(&slot, RunningSlot::key) {
        let (service, slot) = slot;
        running.insert(
            place,
            RunningSlot {
                service,
                slot,
                moves,
            },
        );
    }
}

/// Lets each node run the replicated slots that a plan gives it.
pub(super) fn run_all(input: &mut Input, plan: &Plan) {
    input.running.clear();
    for (service, slot, owner) in plan.iter() {
        run(input, owner, (service, slot));
    }
}

/// Adds a local volume to a service.
pub(super) fn with_volume(mut spec: ServiceSpec) -> ServiceSpec {
    spec.task_template.container_spec.mounts.push(Mount {
        source: "data".into(),
        target: "/data".into(),
        ..Mount::default()
    });
    spec
}

/// Adds the host port 80 to a service.
pub(super) fn with_host_port(mut spec: ServiceSpec) -> ServiceSpec {
    let port = PortConfig {
        target_port: 80,
        published_port: 80,
        publish_mode: PublishMode::Host,
        ..PortConfig::default()
    };
    spec.endpoint_spec = Some(EndpointSpec {
        ports: vec![port],
        ..EndpointSpec::default()
    });
    spec
}

/// A home of a slot, on a node that is on the roster.
pub(super) fn home(number: u64) -> Home {
    Home {
        node: node_id(number),
        hostname: format!("node-{number}"),
        volume: "data".into(),
        on_roster: true,
    }
}

fn any_node() -> impl Strategy<Value = Node> {
    let labels = (
        option::weighted(0.6, select(vec!["a", "b", "c"])),
        option::weighted(0.3, select(vec!["0.5", "2", "2.5"])),
    );
    let availability = prop_oneof![
        8 => Just(Availability::Active),
        1 => Just(Availability::Pause),
        1 => Just(Availability::Drain),
    ];
    (labels, availability, 1..=8_i64, prop::bool::weighted(0.9)).prop_map(
        |((zone, weight), availability, cores, has_engine)| {
            let mut node = node(0);
            let labels = [("zone", zone), ("shoal.weight", weight)];
            for (name, value) in labels {
                node.labels
                    .extend(value.map(|value| (name.to_owned(), value.to_owned())));
            }
            node.availability = availability;
            node.facts.nano_cpus = cores * 1_000_000_000;
            if !has_engine {
                node.facts.runtimes = vec!["process".into()];
            }
            node
        },
    )
}

/// A random service. Many of them have requirements.
pub(super) fn any_service() -> impl Strategy<Value = ServiceSpec> {
    let mode =
        prop_oneof![9 => (0..12_u64).prop_map(Mode::replicas), 1 => Just(Mode::everywhere())];
    let constraint = option::weighted(
        0.2,
        select(vec![
            "node.labels.zone==a",
            "node.labels.zone!=b",
            "node.colour==red",
        ]),
    );
    let spread = option::weighted(0.2, Just("node.labels.zone"));
    let wants = (
        option::weighted(0.3, 1..=3_i64),
        prop::bool::weighted(0.15),
        option::weighted(0.2, 1..=2_u64),
        prop::bool::weighted(0.3),
    );
    let priority = select(vec!["0", "0", "0", "5", "-3"]);
    (mode, constraint, spread, wants, priority).prop_map(
        |(mode, constraint, spread, (cores, has_port, max_replicas, has_data), priority)| {
            let mut spec = service(1);
            spec.mode = mode;
            spec.labels
                .insert(ServiceSpec::PRIORITY_LABEL.into(), priority.into());
            if has_port {
                spec = with_host_port(spec);
            }
            if has_data {
                spec = with_volume(spec);
            }
            let task = &mut spec.task_template;
            task.resources.reservations.nano_cpus = cores.unwrap_or(0) * 1_000_000_000;
            task.placement.constraints = constraint.map(str::to_owned).into_iter().collect();
            task.placement.max_replicas = max_replicas.unwrap_or(0);
            task.placement.preferences = spread
                .map(|label| Preference {
                    spread: SpreadOver {
                        spread_descriptor: label.into(),
                    },
                })
                .into_iter()
                .collect();
            spec
        },
    )
}

/// A random input with up to 40 nodes, for any version. It has refusals, homes, running slots and newcomers.
pub(super) fn any_input() -> impl Strategy<Value = Input> {
    let some_pairs = |most| vec((0..10_u64, 1..12_u64, 0..45_u64, any::<bool>()), 0..most);
    let pairs = || some_pairs(8);
    let nodes = prop_oneof![vec(any_node(), 0..8), vec(any_node(), 15..40)];
    let services = vec(any_service(), 0..10);
    let load_caps = prop_oneof![4 => Just(LoadCaps::On), 1 => Just(LoadCaps::Off)];
    let running = prop_oneof![some_pairs(8), some_pairs(150)];
    let settings = (load_caps, any::<bool>(), vec(0..45_u64, 0..6));
    (nodes, services, pairs(), pairs(), running, settings).prop_map(
        |(nodes, services, refusals, homes, running, (load_caps, is_first, newcomers))| {
            let mut built = input(0, services);
            if is_first {
                built = first_version(built);
            }
            built.load_caps = load_caps;
            built.newcomers = newcomers.into_iter().map(node_id).collect();
            built.nodes = (0..)
                .zip(nodes)
                .map(|(number, node)| (node_id(number), Arc::new(node)))
                .collect();
            let place = |service, slot, node, everywhere| {
                let node = node_id(node);
                let slot = if everywhere {
                    Slot::Node(node)
                } else {
                    Slot::Number(slot)
                };
                (service_id(service), slot, node)
            };
            for (service, slot, node, everywhere) in refusals {
                let key = place(service, slot, node, everywhere);
                built.refusals.insert(key, "no".into());
            }
            for (service, slot, node, everywhere) in running {
                let moves = (service + slot + node) % 3;
                let (service, slot, node) = place(service, slot, node, everywhere);
                run_moved(&mut built, node, (service, slot), moves);
            }
            for (service, slot, node, on_roster) in homes {
                let home = Home {
                    on_roster,
                    ..home(node)
                };
                let key = (service_id(service), Slot::Number(slot));
                built.homes.insert(key, home);
            }
            built
        },
    )
}
