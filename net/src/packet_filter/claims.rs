//! Makes this machine answer for all addresses of a network that do not belong to its own containers.
//!
//! For IPv4, one local route for the whole range is enough: the kernel then answers ARP requests. More specific routes
//! lead to the containers on the bridge. All these routes are in the kernel's table `local`, where the most specific
//! one counts. For IPv6, a machine answers neighbour discovery only for addresses that an interface has. So the bridge
//! gets each address that stands for a service, or for a container of another machine. These addresses are deprecated
//! (`preferred_lft 0`), so the kernel does not use them as source addresses.
//!
//! With the tunnel, the machine has only single addresses, and the tunnel gets the rest of the range.
//!
//! Routes and addresses disappear together with the bridge.
//!
//! The kernel finds the MAC addresses of containers by ARP. Permanent neighbour entries would not stop a container that
//! can forge packets. It could still send frames with another container's MAC address, or deceive that container about
//! the MAC address of this machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    io,
    net::{Ipv4Addr, Ipv6Addr},
};

use ipnet::{Ipv4Net, Ipv6Net};

use super::commands::run;
use super::inventory::Item;
use crate::directory::LocalNetwork;

/// The name of a bridge, and the engine's id of its network. A recreated bridge may have the same name, but its network
/// has a new id.
type BridgeId = (String, String);

fn id_of(network: &LocalNetwork) -> BridgeId {
    (network.bridge.clone(), network.engine_id.clone())
}

/// Who has which addresses of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Claim {
    /// Containers of this machine have these IPv4 addresses.
    Containers(Ipv4Net),
    /// This machine answers for these IPv4 addresses.
    Machine(Ipv4Net),
    /// This machine answers for this IPv6 address.
    Machine6(Ipv6Addr),
    /// Containers of this machine have these IPv6 addresses.
    Containers6(Ipv6Net),
    /// This machine answers neighbour discovery for a container behind the tunnel.
    Neighbour6(Ipv6Addr),
}

impl Claim {
    /// What is left of a claim without these ranges.
    pub(crate) fn without(self, ranges: &[Ipv4Net]) -> Vec<Self> {
        let parts = |range| parts(range, ranges).into_iter();
        match self {
            Self::Containers(range) => parts(range).map(Self::Containers).collect(),
            Self::Machine(range) => parts(range).map(Self::Machine).collect(),
            _ => vec![self],
        }
    }
}

/// The parts of a range that belong to none of the others.
pub(crate) fn parts(range: Ipv4Net, others: &[Ipv4Net]) -> Vec<Ipv4Net> {
    if others.iter().any(|other| other.contains(&range)) {
        return Vec::new();
    }
    if !others.iter().any(|other| range.contains(other)) {
        return vec![range];
    }
    let halves = range.subnets(range.prefix_len() + 1);
    let halves = halves.into_iter().flatten();
    halves.flat_map(|half| parts(half, others)).collect()
}

/// What the kernel has to know about a network. `containers` are the addresses of this machine's containers. `others` are
/// the addresses that stand for services, and for containers of other machines. `elsewhere` are ranges to which other
/// interfaces lead. The table `local` has priority over all other routes. So it must not contain these ranges: the
/// machine would lose its connection to its LAN.
pub(crate) fn claims(
    network: &LocalNetwork,
    containers: impl Iterator<Item = Ipv4Addr>,
    others: impl Iterator<Item = Ipv4Addr>,
    elsewhere: &[Ipv4Net],
) -> BTreeSet<Claim> {
    let range = &network.range;
    let is_in_share = |address: &Ipv4Addr| range.containers.contains(address);
    let mut claims = BTreeSet::from([
        Claim::Containers(range.containers),
        Claim::Machine(range.subnet),
    ]);
    // A machine takes addresses outside of its share if the share is full.
    let containers = containers.filter(|address| !is_in_share(address));
    claims.extend(containers.map(|address| Claim::Containers(address.into())));
    for address in others {
        if is_in_share(&address) {
            claims.insert(Claim::Machine(address.into()));
        }
        claims.extend(network.v6_for(address).map(Claim::Machine6));
    }
    claims.extend(network.range6.map(|six| Claim::Machine6(six.own(range))));
    let inside = elsewhere.iter().copied();
    let inside = inside.filter(|other| range.subnet.contains(other));
    let inside: Vec<Ipv4Net> = inside.collect();
    let parts = claims.into_iter().flat_map(|claim| claim.without(&inside));
    let parts: BTreeSet<Claim> = parts.collect();
    // The table can have only one route for each range. If there are two, the one to the containers counts.
    let counts = |claim: &Claim| match claim {
        Claim::Machine(range) => !parts.contains(&Claim::Containers(*range)),
        _ => true,
    };
    parts.iter().copied().filter(counts).collect()
}

/// What the kernel knows about each bridge.
#[derive(Debug, Default)]
pub(crate) struct Claims(BTreeMap<BridgeId, BTreeSet<Claim>>);

impl Claims {
    /// Forgets everything. Call this when bridges may have been recreated under the same names.
    pub(crate) fn forget(&mut self) {
        self.0.clear();
    }

    /// What should be in the kernel.
    pub(crate) fn items(&self) -> Vec<Item> {
        let item = |bridge: &str, claim: &Claim| match *claim {
            Claim::Containers(range) | Claim::Machine(range) => Item::route(range.into(), bridge),
            Claim::Containers6(range) => Item::route(range.into(), bridge),
            Claim::Machine6(address) => Item::Line(
                "ip -oneline address",
                format!("{bridge} inet6 {address}/128"),
            ),
            Claim::Neighbour6(address) => {
                Item::Line("ip neigh show proxy", format!("{address} dev {bridge}"))
            }
        };
        let bridges = self
            .0
            .iter()
            .filter(|((bridge, _), _)| nix::net::if_::if_nametoindex(bridge.as_str()).is_ok());
        bridges
            .flat_map(|((bridge, _), claims)| claims.iter().map(move |claim| item(bridge, claim)))
            .collect()
    }

    /// Whether the kernel knows what it needs about a network.
    pub(crate) fn are_made(&self, network: &LocalNetwork) -> bool {
        self.0.contains_key(&id_of(network))
    }

    /// Adds and deletes routes and addresses until the bridge of each network has exactly the wanted ones.
    ///
    /// # Errors
    /// If `ip` is missing, or this process may not use it.
    pub(crate) async fn update<'a>(
        &mut self,
        wanted: impl Iterator<Item = (&'a LocalNetwork, BTreeSet<Claim>)>,
    ) -> io::Result<()> {
        let mut made = BTreeMap::new();
        let mut result = Ok(());
        for (network, claims) in wanted {
            let id = id_of(network);
            let known = self.0.remove(&id);
            if known.as_ref() != Some(&claims) {
                let lines = changes(network, known.as_ref(), &claims);
                if let Err(error) = run("ip", &["-force", "-batch", "-"], &lines).await {
                    // These claims are not recorded, so the next update starts over for this bridge.
                    result = Err(error);
                    continue;
                }
            }
            made.insert(id, claims);
        }
        self.0 = made;
        result
    }
}

/// The input for `ip -batch`. `known` is `None` if this run of the agent has not set up the bridge yet.
fn changes(
    network: &LocalNetwork,
    known: Option<&BTreeSet<Claim>>,
    wanted: &BTreeSet<Claim>,
) -> String {
    let mut lines = String::new();
    let bridge = &network.bridge;
    if known.is_none() {
        // Delete what an earlier run of the agent has left. The kernel's own routes have another protocol.
        let _ = writeln!(lines, "route flush table local dev {bridge} proto boot");
        if let Some(six) = network.range6 {
            let range = six.subnet;
            let _ = writeln!(lines, "addr flush dev {bridge} to {range} deprecated");
            let _ = writeln!(
                lines,
                "route flush table local dev {bridge} proto boot root {range}"
            );
        }
    }
    let none = BTreeSet::new();
    let known = known.unwrap_or(&none);
    for gone in known.difference(wanted) {
        let _ = match gone {
            Claim::Containers6(range) => {
                writeln!(lines, "route del {range} dev {bridge} table local")
            }
            Claim::Neighbour6(address) => writeln!(lines, "neigh del proxy {address} dev {bridge}"),
            Claim::Containers(range) => {
                writeln!(lines, "route del unicast {range} dev {bridge} table local")
            }
            Claim::Machine(range) => writeln!(lines, "route del local {range} dev {bridge}"),
            Claim::Machine6(address) => writeln!(lines, "addr del {address}/128 dev {bridge}"),
        };
    }
    // The routes to containers come first, so that the machine never answers for them.
    for new in wanted.difference(known) {
        let _ = match new {
            Claim::Containers6(range) => {
                writeln!(lines, "route replace {range} dev {bridge} table local")
            }
            Claim::Neighbour6(address) => {
                writeln!(lines, "neigh replace proxy {address} dev {bridge}")
            }
            Claim::Containers(range) => {
                writeln!(
                    lines,
                    "route replace unicast {range} dev {bridge} table local"
                )
            }
            Claim::Machine(range) => writeln!(lines, "route replace local {range} dev {bridge}"),
            Claim::Machine6(address) => writeln!(
                lines,
                "addr replace {address}/128 dev {bridge} nodad preferred_lft 0"
            ),
        };
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::Range6;

    fn addresses(all: &[&str]) -> impl Iterator<Item = Ipv4Addr> {
        let all: Vec<_> = all.iter().map(|one| one.parse().unwrap()).collect();
        all.into_iter()
    }

    #[test]
    fn a_machine_answers_for_all_addresses_except_those_of_its_containers() {
        let mut network = LocalNetwork::on_bridge("sh0");
        let own = ["10.0.0.9", "10.0.9.9"];
        let others = ["10.0.9.7", "10.0.0.8"];
        let before = claims(&network, addresses(&own), addresses(&others), &[]);
        let lines = changes(&network, None, &before);
        assert_eq!(
            lines,
            "route flush table local dev sh0 proto boot\n\
             route replace unicast 10.0.0.0/21 dev sh0 table local\n\
             route replace unicast 10.0.9.9/32 dev sh0 table local\n\
             route replace local 10.0.0.0/20 dev sh0\n\
             route replace local 10.0.0.8/32 dev sh0\n"
        );
        network.range6 = Some(Range6::of("fd00::/64".parse().unwrap()));
        let after = claims(&network, addresses(&own[..1]), addresses(&others[..1]), &[]);
        assert_eq!(
            changes(&network, Some(&before), &after),
            "route del unicast 10.0.9.9/32 dev sh0 table local\n\
             route del local 10.0.0.8/32 dev sh0\n\
             addr replace fd00::907/128 dev sh0 nodad preferred_lft 0\n\
             addr replace fd00::fff/128 dev sh0 nodad preferred_lft 0\n"
        );
        let first = changes(&network, None, &after);
        assert!(first.contains("\naddr flush dev sh0 to fd00::/64 deprecated\n"));
    }

    #[test]
    fn a_lan_within_the_range_of_a_network_keeps_its_addresses() {
        let network = LocalNetwork::on_bridge("sh0");
        let nets = |texts: &[&str]| -> Vec<Ipv4Net> {
            texts.iter().map(|text| text.parse().unwrap()).collect()
        };
        let lan = nets(&["10.0.14.0/24", "192.168.0.0/24", "10.0.0.0/8"]);
        let own = ["10.0.0.9", "10.0.14.1"];
        let claims = claims(&network, addresses(&own), addresses(&[]), &lan);
        let of_containers = nets(&["10.0.0.0/21"]).into_iter().map(Claim::Containers);
        let of_machine = nets(&["10.0.8.0/22", "10.0.12.0/23", "10.0.15.0/24"]);
        let of_machine = of_machine.into_iter().map(Claim::Machine);
        let expected: BTreeSet<Claim> = of_containers.chain(of_machine).collect();
        assert_eq!(claims, expected);
    }
}
