//! The network interfaces of this machine and their addresses, read from the kernel over netlink.
//!
//! `getifaddrs` is not enough: it reports neither the kind of an interface nor changes. `/sys` shows the interfaces of
//! the network namespace in which it was mounted, which may not be the agent's.

use std::{collections::BTreeMap, io, net::IpAddr, time::Duration};

use futures_util::{Stream, TryStreamExt};
use ipnet::IpNet;
use netlink_packet_route::{
    address::{AddressAttribute, AddressHeaderFlags, AddressMessage},
    link::{InfoKind, LinkAttribute, LinkFlags, LinkInfo, LinkMessage},
};
use rtnetlink::Handle;

const DUMPS_MAX: usize = 100;
const DUMP_AGAIN_AFTER: Duration = Duration::from_millis(20);

/// The kind of an interface. It says whether other machines may be behind it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    /// A network card, Wi-Fi, a VLAN, a bond, or an unknown kind: other machines may be behind it.
    #[default]
    Card,
    /// A VPN, or the host's end of a virtual machine's network card.
    Tunnel,
    /// A bridge. Other machines are behind it only if one of its ports is a network card.
    Bridge,
    /// One end of a veth or netkit pair. Inside a container it may be the only network card.
    Pair,
    /// It does not lead to other nodes: loopback, dummy interfaces, tunnels between containers.
    Inward,
}

/// An interface that is up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Interface {
    pub(super) name: String,
    pub(super) kind: Kind,
    /// The index of the bridge or bond that this interface belongs to.
    pub(super) bridge: Option<u32>,
    /// The addresses that will probably stay, in the kernel's order: see [`lasting`].
    pub(super) addresses: Vec<IpAddr>,
    /// All addresses with their prefixes, except floating ones.
    pub(super) subnets: Vec<IpNet>,
    pub(super) floating: Vec<IpAddr>,
    /// Its hardware address, if it has a carrier and uses ARP.
    pub(super) mac: Option<[u8; 6]>,
}

/// Interfaces by the kernel's index.
pub(super) type Interfaces = BTreeMap<u32, Interface>;

/// Whether the address is valid only together with the name of an interface, as link-local IPv6 addresses are
/// (`fe80::/10`). Other machines can't use it, because their interfaces have other names.
pub(super) fn needs_interface(ip: &IpAddr) -> bool {
    matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

/// Reads all interfaces that are up, with their addresses.
pub(super) async fn list(kernel: &Handle) -> io::Result<Interfaces> {
    let links = whole(|| kernel.link().dump().execute()).await?;
    let addresses = whole(|| kernel.address().dump().execute()).await?;
    let up = links
        .iter()
        .filter(|link| link.header.flags.contains(LinkFlags::Up));
    let mut found: Interfaces = up
        .map(|link| (link.header.index, interface(link)))
        .collect();
    for message in &addresses {
        if let Some(interface) = found.get_mut(&message.header.index) {
            interface.addresses.extend(lasting(message));
            match is_floating(message) {
                true => interface.floating.extend(own_address(message)),
                false => interface.subnets.extend(
                    own_address(message)
                        .and_then(|ip| IpNet::new(ip, message.header.prefix_len).ok()),
                ),
            }
        }
    }
    Ok(found)
}

/// All items of a dump. The kernel interrupts a dump if its table changes meanwhile, as when a container starts.
async fn whole<T, S>(dump: impl Fn() -> S) -> io::Result<Vec<T>>
where
    S: Stream<Item = Result<T, rtnetlink::Error>>,
{
    for _ in 1..DUMPS_MAX {
        if let Ok(all) = dump().try_collect().await {
            return Ok(all);
        }
        // A socket takes no further dump until the rest of this one has been read.
        tokio::time::sleep(DUMP_AGAIN_AFTER).await;
    }
    dump().try_collect().await.map_err(io::Error::other)
}

fn interface(link: &LinkMessage) -> Interface {
    let (mut interface, flags) = (Interface::default(), link.header.flags);
    for attribute in &link.attributes {
        match attribute {
            LinkAttribute::IfName(name) => interface.name.clone_from(name),
            LinkAttribute::Address(mac)
                if flags.contains(LinkFlags::LowerUp) && !flags.contains(LinkFlags::NoArp) =>
            {
                interface.mac = mac[..].try_into().ok()
            }
            LinkAttribute::Controller(bridge) => interface.bridge = Some(*bridge),
            LinkAttribute::LinkInfo(infos) => interface.kind = kind(infos),
            _ => {}
        }
    }
    if link.header.flags.contains(LinkFlags::Loopback) {
        interface.kind = Kind::Inward;
    }
    interface
}

fn kind(infos: &[LinkInfo]) -> Kind {
    let kind = infos.iter().find_map(|info| match info {
        LinkInfo::Kind(kind) => Some(kind),
        _ => None,
    });
    match kind {
        Some(InfoKind::Bridge) => Kind::Bridge,
        Some(InfoKind::Veth | InfoKind::Netkit) => Kind::Pair,
        Some(InfoKind::Tun | InfoKind::Wireguard) => Kind::Tunnel,
        Some(InfoKind::Dummy | InfoKind::Ifb | InfoKind::Vxlan | InfoKind::Nlmon) => Kind::Inward,
        _ => Kind::Card,
    }
}

/// The address, unless it is temporary, deprecated, not yet usable, or a further IPv4 address of the same subnet.
/// Temporary IPv6 addresses (RFC 8981) change daily.
fn lasting(message: &AddressMessage) -> Option<IpAddr> {
    let flags = message.header.flags;
    // For IPv6, the kernel's "secondary" flag means "temporary". For IPv4, it marks further addresses of one subnet.
    let passing = AddressHeaderFlags::Deprecated
        | AddressHeaderFlags::Tentative
        | AddressHeaderFlags::Secondary;
    own_address(message).filter(|_| !flags.intersects(passing))
}

/// A floating address is deprecated, has a lifetime, and has no subnet. So the machine never chooses it as a source.
pub(super) fn is_floating(message: &AddressMessage) -> bool {
    let (flags, bits) = (message.header.flags, message.header.prefix_len);
    flags.contains(AddressHeaderFlags::Deprecated)
        && !flags.contains(AddressHeaderFlags::Permanent)
        && own_address(message).is_some_and(|ip| IpNet::from(ip).prefix_len() == bits)
}

fn own_address(message: &AddressMessage) -> Option<IpAddr> {
    let stated = |wanted: fn(&AddressAttribute) -> Option<IpAddr>| {
        message.attributes.iter().find_map(wanted)
    };
    // On a point-to-point link, `Address` is the address of the other end.
    stated(|one| match one {
        AddressAttribute::Local(ip) => Some(*ip),
        _ => None,
    })
    .or_else(|| {
        stated(|one| match one {
            AddressAttribute::Address(ip) => Some(*ip),
            _ => None,
        })
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::stream;
    use rtnetlink::Error::IncompleteDump;

    use super::*;

    #[tokio::test]
    async fn an_interrupted_dump_is_repeated_and_its_items_are_dropped() {
        let dumps = Cell::new(0);
        let dump = || match dumps.replace(dumps.get() + 1) {
            0 | 1 => stream::iter([Ok("old"), Err(IncompleteDump)]),
            _ => stream::iter([Ok("lo"), Ok("eth0")]),
        };
        assert_eq!(whole(dump).await.unwrap(), ["lo", "eth0"]);
    }
}
