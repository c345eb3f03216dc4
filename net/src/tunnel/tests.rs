//! The tunnel's decisions, without a kernel.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use rand::{RngExt, SeedableRng};
use shoal_membership::{NetworkId, NodeId, ServiceId, TaskId};
use tokio::time::Instant;

use super::{
    counters::Outcome,
    plan::Plan,
    services::Services,
    wire::{Hop, Packet},
};
use crate::{directory::*, packet_filter::claims::Claim, virtual_addresses::VirtualAddresses};

/// The last byte of the address of each network's service.
const SERVICE: u8 = 200;

fn node(number: u8) -> NodeId {
    NodeId::from_bytes([number; 16])
}

fn address(network: u8, host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, network, 0, 10 + host)
}

/// The plan of node 1. Nodes 1 to 3 have a task on each of the networks 1 and 2.
fn plan(change: impl FnOnce(&mut Directory, &mut Overlay)) -> Plan {
    let (mut directory, mut local) = (Directory::empty(node(1)), LocalNetworks::default());
    let all = [1, 2, 3].map(node);
    let mut overlay = Overlay {
        tunnels: all.into(),
        relays: all.into(),
        ..Overlay::default()
    };
    directory.nodes = all
        .map(|id| {
            (
                id,
                Node {
                    is_ready: true,
                    ..Node::default()
                },
            )
        })
        .into();
    for number in [1, 2] {
        let (id, service, task) = (
            NetworkId(number.into()),
            ServiceId(number.into()),
            TaskId(number.into()),
        );
        let range = Range::of(format!("10.{number}.0.0/24").parse().unwrap());
        local.networks.insert(
            id,
            LocalNetwork {
                id,
                range,
                is_shared: true,
                ..LocalNetwork::on_bridge("sh0")
            },
        );
        local.tasks.insert(task, [(id, address(number, 1))].into());
        let tasks = all.map(|node| Backend { task, node });
        let owners = (1..)
            .zip(tasks.map(AddressOwner::Task))
            .chain([(SERVICE, AddressOwner::Service(service))]);
        directory.networks.insert(
            id,
            Network {
                subnet: Some(range.subnet),
                services: [(service, Vec::new())].into(),
                addresses: owners
                    .map(|(host, owner)| (address(number, host), owner))
                    .collect(),
                ..Network::default()
            },
        );
        directory.services.insert(service, Service::default());
        directory.backends.insert(service, tasks.into());
    }
    change(&mut directory, &mut overlay);
    let addresses = VirtualAddresses::default();
    addresses.update(&local, &directory);
    Plan::of(&local, &Arc::new(directory), &overlay, &addresses)
}

fn packet(source: Ipv4Addr, destination: Ipv4Addr, length: u16) -> Vec<u8> {
    let mut bytes = [
        &[0x45, 0][..],
        &length.to_be_bytes(),
        &[0, 0, 0, 0, 64, 6, 0, 0],
        &source.octets(),
        &destination.octets(),
    ]
    .concat();
    bytes.resize(length.into(), 0);
    bytes
}

#[test]
fn a_node_may_send_only_from_its_own_containers_and_within_their_network() {
    let close = |directory: &mut Directory, _: &mut Overlay| {
        directory.networks.get_mut(&NetworkId(2)).unwrap().closed_to = [node(3)].into()
    };
    let routes = plan(close).routes.unwrap();
    for (source, destination, origin, by, expected) in [
        ((1, 2), (1, 1), 2, 2, Ok(())),
        ((1, 2), (1, 1), 2, 3, Ok(())),
        ((1, 3), (1, 1), 2, 2, Err(Outcome::Forbidden)),
        ((1, 1), (1, 1), 1, 2, Err(Outcome::Forbidden)),
        ((2, 2), (1, 1), 2, 2, Err(Outcome::Forbidden)),
        ((2, 3), (2, 1), 3, 3, Err(Outcome::Forbidden)),
        ((2, 2), (2, 1), 2, 3, Err(Outcome::Forbidden)),
        ((1, 9), (1, 1), 2, 2, Err(Outcome::UnknownSource)),
        ((1, 2), (1, 3), 2, 2, Err(Outcome::NoRoute)),
        ((1, 2), (1, SERVICE), 2, 2, Err(Outcome::NoRoute)),
    ] {
        let bytes = packet(
            address(source.0, source.1),
            address(destination.0, destination.1),
            40,
        );
        assert_eq!(
            routes.incoming(Packet::of(&bytes).unwrap(), node(origin), node(by)),
            expected,
            "{source:?} to {destination:?} by {by}"
        );
    }
}

#[test]
fn the_proxy_keeps_what_the_tunnel_cannot_reach() {
    let is_proxied = |plan: Plan| {
        let network = &plan.networks[0];
        (
            network
                .claims
                .contains(&Claim::Machine(address(1, 3).into())),
            network.targets.is_empty(),
        )
    };
    assert_eq!(is_proxied(plan(|_, _| ())), (false, false));
    assert_eq!(
        is_proxied(plan(|_, overlay| overlay.tunnels = [node(2)].into())),
        (true, true)
    );
    let behind_older_relay = plan(|directory, overlay| {
        directory
            .nodes
            .get_mut(&node(3))
            .unwrap()
            .apart_from
            .insert(node(1));
        overlay.relays.remove(&node(2));
    });
    assert_eq!(is_proxied(behind_older_relay), (true, true));
    let with_header = plan(|directory, _| {
        directory
            .services
            .get_mut(&ServiceId(1))
            .unwrap()
            .proxy_protocol = Some(ProxyProtocol::V1)
    });
    assert_eq!(is_proxied(with_header), (false, true));
}

#[test]
fn connections_to_a_dead_node_end_after_a_grace_if_another_task_can_take_them() {
    let with_dead_node = |tasks: usize| {
        plan(|directory, _| {
            directory.nodes.get_mut(&node(3)).unwrap().is_ready = false;
            directory
                .backends
                .get_mut(&ServiceId(1))
                .unwrap()
                .truncate(tasks);
        })
    };
    let (mut services, start) = (Services::new("test", false), Instant::now());
    let mut lost = |plan: Plan, seconds| {
        Vec::from_iter(services.lost(
            &plan,
            &plan.networks[0].targets,
            start + Duration::from_secs(seconds),
        ))
    };
    assert_eq!(lost(plan(|_, _| ()), 0), []);
    assert_eq!(lost(with_dead_node(2), 1), []);
    assert_eq!(lost(with_dead_node(2), 15), []);
    assert_eq!(lost(with_dead_node(0), 60), []);
    assert_eq!(
        lost(with_dead_node(1), 61),
        [(IpAddr::V4(address(1, SERVICE)), IpAddr::V4(address(1, 3)))]
    );
}

#[test]
fn only_whole_packets_pass_and_damaged_ones_cause_no_panic() {
    let (mut random, mut table) = (
        rand_chacha::ChaCha8Rng::seed_from_u64(1),
        tun_rs::GROTable::default(),
    );
    for _ in 0..20_000 {
        let bytes = packet(
            address(1, 2),
            address(1, 1),
            random.random_range(20..2_000) / random.random_range(1..30) + 20,
        );
        let hop =
            [Hop::Direct, Hop::Onward(node(2)), Hop::Relayed(node(3))][random.random_range(0..3)];
        let mut message = hop.message(&bytes).to_vec();
        assert_eq!(
            Hop::of(&message).map(|(hop, packet)| (hop, packet.bytes)),
            (bytes.len() <= 1_500).then_some((hop, &bytes[..]))
        );
        assert_eq!(
            Hop::of(&message[..random.random_range(0..message.len())]),
            None
        );
        let mut batch = Vec::new();
        for _ in 0..20 {
            let at = random.random_range(0..message.len().min(60));
            message[at] = random.random();
            batch.extend(
                Hop::of(&message)
                    .map(|(_, packet)| [&[0; tun_rs::VIRTIO_NET_HDR_LEN], packet.bytes].concat()),
            );
        }
        // The device's library reads the headers of TCP and UDP.
        let _ = table.apply_gro(&mut batch, tun_rs::VIRTIO_NET_HDR_LEN, true);
    }
}
