//! The source addresses that this machine uses towards others.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Addresses reserved for documentation (RFC 5737, RFC 3849). Only a default route leads there, and no host has them.
const FAR_AWAY: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)), 9),
    SocketAddr::new(
        IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
        9,
    ),
];

/// The source addresses of the default routes: IPv4, then IPv6. To find them, this connects UDP sockets: the kernel
/// then chooses a source address, and sends no packet.
pub(super) fn of_default_routes() -> Vec<IpAddr> {
    let chosen = FAR_AWAY.into_iter().filter_map(towards);
    chosen
        .filter(|ip| !ip.is_unspecified() && !ip.is_loopback())
        .collect()
}

pub(super) fn towards(other: SocketAddr) -> Option<IpAddr> {
    let any = match other {
        SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(other).ok()?;
    socket.local_addr().ok().map(|address| address.ip())
}
