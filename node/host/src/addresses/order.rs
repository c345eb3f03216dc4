//! Decides which addresses a node advertises, and in which order the other nodes try them.

use std::net::{IpAddr, SocketAddr};

use shoal_membership::{ADDRESSES_MAX, Addresses};

use super::interfaces::{Interface, Interfaces, Kind, needs_interface};

/// The addresses from which the node chooses those to advertise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Candidates {
    pub(super) interfaces: Interfaces,
    /// The source addresses of the default routes: IPv4, then IPv6.
    pub(super) routed: Vec<IpAddr>,
    /// The address at which other members see this node, if a router with NAT is between them.
    pub(super) seen: Option<SocketAddr>,
}

/// Returns at most four addresses, best first: the sources of the default routes, the address at which other members
/// see this node, and then the addresses of the other interfaces. Returns the loopback address if there is no other.
///
/// Leaves out IPv6 addresses unless `takes_ipv6`. Also leaves out the bridge of a container engine: its address is
/// usually the same on every machine.
pub(super) fn in_order(candidates: &Candidates, port: u16, takes_ipv6: bool) -> Addresses {
    let routed = candidates.routed.iter().map(|ip| lasting(candidates, *ip));
    let mut best: Vec<SocketAddr> = Vec::new();
    let mut add = |address: SocketAddr| {
        if best.len() < ADDRESSES_MAX && !best.contains(&address) {
            best.push(address);
        }
    };
    let is_possible = |ip: &IpAddr| ip.is_ipv4() || takes_ipv6;
    routed
        .filter(|ip| is_possible(ip) && !needs_interface(ip))
        .for_each(|ip| add(SocketAddr::new(ip, port)));
    candidates.seen.into_iter().for_each(&mut add);
    let others = others(candidates).into_iter().filter(is_possible);
    others.for_each(|ip| add(SocketAddr::new(ip, port)));
    if best.is_empty() {
        best.push(SocketAddr::from(([127, 0, 0, 1], port)));
    }
    Addresses::new(&best).unwrap_or_default()
}

/// Replaces a temporary IPv6 address, which the kernel prefers as a source, with the lasting one of the same network.
fn lasting(candidates: &Candidates, source: IpAddr) -> IpAddr {
    let has_source = |one: &Interface| one.addresses.contains(&source);
    if source.is_ipv4() || candidates.interfaces.values().any(has_source) {
        return source;
    }
    let IpAddr::V6(temporary) = source else {
        return source;
    };
    // Temporary and lasting addresses of one link share their first 64 bits.
    let network = |ip: &IpAddr| match ip {
        IpAddr::V6(v6) => Some(v6.octets()[..8].to_vec()),
        IpAddr::V4(_) => None,
    };
    let wanted = Some(temporary.octets()[..8].to_vec());
    let mut all = candidates
        .interfaces
        .values()
        .flat_map(|one| &one.addresses);
    all.find(|ip| network(ip) == wanted)
        .copied()
        .unwrap_or(source)
}

/// Addresses of all interfaces behind which other machines may be: IPv4 first, link-local addresses last, and cards
/// before VPNs. The address of a veth interface counts only if there is no other, as in a container.
fn others(candidates: &Candidates) -> Vec<IpAddr> {
    let of = |wanted: &dyn Fn(u32, &Interface) -> bool| {
        let kept = candidates
            .interfaces
            .iter()
            .filter(|(number, one)| wanted(**number, one));
        let mut kept: Vec<&Interface> = kept.map(|(_, one)| one).collect();
        kept.sort_by_key(|one| one.kind == Kind::Tunnel);
        let mut found: Vec<IpAddr> = kept.iter().flat_map(|one| one.addresses.clone()).collect();
        found.retain(is_usable_elsewhere);
        found.sort_by_key(|ip| (is_link_local(ip), ip.is_ipv6()));
        found
    };
    let outward = of(&|number, one| match one.kind {
        Kind::Card | Kind::Tunnel => true,
        Kind::Bridge => leads_outward(&candidates.interfaces, number),
        Kind::Pair | Kind::Inward => false,
    });
    match outward.is_empty() {
        true => of(&|_, one| one.kind == Kind::Pair),
        false => outward,
    }
}

/// Whether one of this bridge's ports is a network card, as on machines that share the card with their virtual
/// machines.
pub(super) fn leads_outward(interfaces: &Interfaces, bridge: u32) -> bool {
    let mut ports = interfaces.values();
    ports.any(|port| port.bridge == Some(bridge) && port.kind == Kind::Card)
}

/// Whether other machines can use the address.
fn is_usable_elsewhere(ip: &IpAddr) -> bool {
    !ip.is_loopback() && !needs_interface(ip)
}

fn is_link_local(ip: &IpAddr) -> bool {
    matches!(ip, IpAddr::V4(v4) if v4.is_link_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interface(kind: Kind, addresses: &[&str]) -> Interface {
        Interface {
            name: String::new(),
            kind,
            bridge: None,
            addresses: addresses.iter().map(|text| text.parse().unwrap()).collect(),
            ..Interface::default()
        }
    }

    fn port_of(bridge: u32, kind: Kind) -> Interface {
        Interface {
            bridge: Some(bridge),
            ..interface(kind, &[])
        }
    }

    fn advertised(interfaces: Vec<Interface>, routed: &[&str]) -> Vec<String> {
        let candidates = Candidates {
            interfaces: (1..).zip(interfaces).collect(),
            routed: routed.iter().map(|text| text.parse().unwrap()).collect(),
            seen: None,
        };
        in_order_as_text(&candidates)
    }

    fn in_order_as_text(candidates: &Candidates) -> Vec<String> {
        let addresses = in_order(candidates, 7900, true);
        let addresses = addresses.iter();
        addresses.map(|address| address.ip().to_string()).collect()
    }

    #[test]
    fn the_default_routes_address_comes_first_and_dockers_bridge_is_left_out() {
        let interfaces = vec![
            interface(Kind::Inward, &["127.0.0.1"]),
            interface(Kind::Bridge, &["172.17.0.1"]),
            interface(Kind::Card, &["192.168.1.11"]),
            interface(Kind::Card, &["10.9.0.4"]),
            interface(Kind::Tunnel, &["10.8.0.2"]),
            port_of(2, Kind::Pair),
        ];
        assert_eq!(
            advertised(interfaces.clone(), &["192.168.1.11"]),
            ["192.168.1.11", "10.9.0.4", "10.8.0.2"]
        );
        assert_eq!(
            advertised(interfaces, &[]),
            ["192.168.1.11", "10.9.0.4", "10.8.0.2"],
            "without a default route"
        );
    }

    #[test]
    fn a_machine_with_only_ipv6_advertises_the_address_that_others_can_use() {
        let interfaces = vec![
            interface(Kind::Inward, &["::1"]),
            interface(Kind::Card, &["fe80::1", "fd00::11"]),
        ];
        assert_eq!(advertised(interfaces, &[]), ["fd00::11"]);
    }

    #[test]
    fn a_bridge_counts_if_a_network_card_is_one_of_its_ports() {
        let shared = vec![
            interface(Kind::Bridge, &["192.168.1.11"]),
            interface(Kind::Bridge, &["192.168.122.1"]),
            port_of(1, Kind::Card),
            port_of(1, Kind::Tunnel),
            port_of(2, Kind::Tunnel),
        ];
        assert_eq!(advertised(shared, &[]), ["192.168.1.11"]);
    }

    #[test]
    fn a_veth_interface_counts_if_there_is_no_network_card() {
        let inside = vec![
            interface(Kind::Inward, &["127.0.0.1"]),
            interface(Kind::Pair, &["192.168.1.20"]),
            interface(Kind::Bridge, &["172.17.0.1"]),
        ];
        assert_eq!(advertised(inside, &[]), ["192.168.1.20"]);
        assert_eq!(
            advertised(vec![interface(Kind::Inward, &["127.0.0.1"])], &[]),
            ["127.0.0.1"]
        );
    }

    #[test]
    fn a_lasting_ipv6_address_replaces_the_temporary_one_of_the_route() {
        let card = interface(Kind::Card, &["2001:db8:1::11", "fd00::11", "fe80::1"]);
        let temporary = "2001:db8:1:0:aaaa::1";
        assert_eq!(
            advertised(vec![card], &[temporary]),
            ["2001:db8:1::11", "fd00::11"]
        );
    }

    #[test]
    fn a_default_route_without_a_usable_source_address_counts_for_nothing() {
        let card = interface(Kind::Card, &["fe80::1", "10.0.0.1"]);
        assert_eq!(advertised(vec![card], &["fe80::1"]), ["10.0.0.1"]);
    }

    #[test]
    fn link_local_addresses_come_last_and_at_most_four_addresses_are_advertised() {
        let many = [
            "169.254.7.7",
            "10.0.0.1",
            "10.0.1.1",
            "10.0.2.1",
            "fd00::1",
            "10.0.3.1",
        ];
        let card = interface(Kind::Card, &many);
        assert_eq!(
            advertised(vec![card], &[]),
            ["10.0.0.1", "10.0.1.1", "10.0.2.1", "10.0.3.1"]
        );
        assert_eq!(
            advertised(vec![interface(Kind::Card, &["169.254.7.7"])], &[]),
            ["169.254.7.7"]
        );
    }

    #[test]
    fn behind_nat_the_routers_address_comes_second() {
        let candidates = Candidates {
            interfaces: [(1, interface(Kind::Card, &["192.168.1.11", "10.0.0.1"]))].into(),
            routed: vec!["192.168.1.11".parse().unwrap()],
            seen: Some("203.0.113.7:7900".parse().unwrap()),
        };
        assert_eq!(
            in_order_as_text(&candidates),
            ["192.168.1.11", "203.0.113.7", "10.0.0.1"]
        );
        assert!(
            in_order(&candidates, 7900, false)
                .iter()
                .all(|address| address.is_ipv4())
        );
    }
}
