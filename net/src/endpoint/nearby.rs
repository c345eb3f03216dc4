//! Finds members on the local network when none of their known addresses works any more, for example because the router
//! was replaced.
//!
//! A node that can't reach a member sends a signed call to all machines on its links, by multicast on the port that it
//! listens on (224.0.0.1, RFC 1112, and ff02::1, RFC 4291). A node that receives such a call and can't reach the caller
//! dials the address that the call came from. While a node can reach all members, it sends no calls.
//!
//! Other machines and containers on the links can send as many false calls as they want. These must neither hide the
//! genuine ones nor keep this node busy.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use nix::{ifaddrs::getifaddrs, net::if_::if_nametoindex};
use socket2::{Domain, SockRef, Socket, Type};
use tokio::time::sleep;

use super::{
    call::Call,
    dial::{self, Wish},
    inner::Inner,
};
use crate::alpn::Class;

/// The IPv4 multicast group of all machines on a link. Routers don't forward it, and switches don't filter it.
const EVERYBODY_V4: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 1);
/// The same for IPv6.
const EVERYBODY_V6: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// The multicast groups for calls.
pub(super) const GROUPS: [IpAddr; 2] = [IpAddr::V4(EVERYBODY_V4), IpAddr::V6(EVERYBODY_V6)];
/// Linux gives this number to the loopback interface of every machine.
const LOOPBACK: u32 = 1;
/// The wait between two calls. It doubles while nothing changes, up to the maximum.
const CALL_EVERY: Duration = Duration::from_secs(3);
const CALL_EVERY_MAX: Duration = Duration::from_secs(60);
/// Received calls are read at these intervals.
const HEAR_EVERY: Duration = Duration::from_millis(10);
/// The maximum number of calls that are read at a time. The socket's queue usually has room for fewer.
const READ_AT_ONCE: usize = 512;
/// The maximum number of calls at a time whose signatures are checked, because that takes much longer than reading.
const CHECKED_AT_ONCE: usize = 8;

/// Opens another socket on the endpoint's port, which receives only calls to this group.
///
/// # Errors
/// If the machine has no IPv6, or the socket can't be opened. For IPv6, this needs the permission `CAP_NET_RAW`.
pub(super) fn listen(endpoint: &UdpSocket, group: IpAddr) -> io::Result<UdpSocket> {
    let port = endpoint.local_addr()?.port();
    let main = SockRef::from(endpoint);
    // Two sockets can share a port only if both have SO_REUSEADDR. Afterwards the option is cleared, so that no other
    // program can take the port.
    main.set_reuse_address(true)?;
    let calls = listen_to(group, port);
    main.set_reuse_address(false)?;
    calls
}

fn listen_to(group: IpAddr, port: u16) -> io::Result<UdpSocket> {
    let address = match group {
        IpAddr::V4(_) => SocketAddr::new(group, port),
        IpAddr::V6(group) => SocketAddrV6::new(group, port, 0, LOOPBACK).into(),
    };
    let calls = Socket::new(
        Domain::for_address(address),
        Type::DGRAM.nonblocking(),
        None,
    )?;
    calls.set_reuse_address(true)?;
    calls.bind(&address.into())?;
    calls.set_reuse_address(false)?;
    if group.is_ipv6() {
        // Linux binds a socket to this group only on one interface. Now lift this restriction, so that the socket
        // receives the calls on all interfaces, also on later ones.
        calls.bind_device(None)?;
    }
    Ok(calls.into())
}

/// Receives calls until the endpoint is closed.
pub(super) async fn hear(inner: Arc<Inner>, calls: tokio::net::UdpSocket) {
    while calls.readable().await.is_ok() {
        for call in read_waiting(&calls) {
            answer(&inner, &call);
        }
        sleep(HEAR_EVERY).await;
    }
}

/// Reads the calls that wait in the queue. Returns only one from each address, so that a machine that sends many does
/// not hide the calls of others.
fn read_waiting(calls: &tokio::net::UdpSocket) -> Vec<Call> {
    let mut packet = [0; Call::LENGTH];
    let mut by_sender = BTreeMap::new();
    for _ in 0..READ_AT_ONCE {
        // An error means that no more calls wait, or that the link is down.
        let Ok((size, from)) = calls.try_recv_from(&mut packet) else {
            break;
        };
        let from = from.ip().to_canonical();
        let has_room = by_sender.len() < CHECKED_AT_ONCE || by_sender.contains_key(&from);
        if let Some(call) = Call::read(&packet[..size], from).filter(|_| has_room) {
            by_sender.insert(from, call);
        }
    }
    by_sender.into_values().collect()
}

/// Dials the caller if it is a member that can't be reached, and if the call is genuine.
fn answer(inner: &Arc<Inner>, call: &Call) {
    let (caller, address) = (call.caller, call.address);
    let key = inner.peers().key_of_missing(caller);
    let is_genuine = key.is_some_and(|key| call.is_signed_by(&key));
    if !is_genuine || !is_dialled(address.ip()) {
        return;
    }
    let now = Instant::now();
    let is_news = inner
        .peers()
        .record_call(caller, address, call.sent_at, now);

    if is_news {
        tracing::info!(node = %caller, %address, "a member that can't be reached has called from the local network: dialling it at this address");
    }
    // If the dial fails, it logs the reason itself.
    let _ = dial::start_dial(inner, caller, Class::Control, Wish::Urgent);
}

/// Sends calls for as long as a member can't be reached.
pub(super) async fn call(inner: Arc<Inner>) {
    loop {
        inner.misses.notified().await;
        let (mut wait, mut missing_before) = (CALL_EVERY, 0);
        loop {
            let missing = inner.peers().count_out_of_reach();
            if missing == 0 {
                break;
            }
            if missing > missing_before {
                wait = CALL_EVERY;
            }
            missing_before = missing;
            call_once(&inner);
            sleep(wait).await;
            wait = (wait * 2).min(CALL_EVERY_MAX);
        }
    }
}

/// Sends a call from each address of this machine.
fn call_once(inner: &Inner) {
    let own = inner.local_address();
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now = since_1970.unwrap_or_default().as_secs();
    for (from, group) in own_addresses(own) {
        let address = SocketAddr::new(from, own.port());
        let call = Call::sign(&inner.identity.secret, address, now);
        // One link may be down while others work.
        if let Err(error) = call_from(from, group, &call.to_bytes()) {
            tracing::debug!(%error, %from, "can't send a multicast call to members on the local network");
        }
    }
}

fn call_from(from: IpAddr, group: SocketAddr, packet: &[u8]) -> io::Result<()> {
    let socket = UdpSocket::bind((from, 0))?;
    if let IpAddr::V4(from) = from {
        SockRef::from(&socket).set_multicast_if_v4(&from)?;
    }
    socket.send_to(packet, group)?;
    Ok(())
}

/// The addresses at which others can dial an endpoint that listens on `own`, each with the group to call from there.
/// There are few: Linux takes at most 16 IPv6 addresses for an interface from what neighbours announce.
fn own_addresses(own: SocketAddr) -> Vec<(IpAddr, SocketAddr)> {
    let all = getifaddrs().into_iter().flatten();
    let addresses = all.filter_map(|one| {
        let address = one.address?;
        if let Some(v4) = address.as_sockaddr_in() {
            let group = SocketAddr::from((EVERYBODY_V4, own.port()));
            return Some((IpAddr::V4(v4.ip()), group));
        }
        let v6 = address.as_sockaddr_in6()?;
        let link = if_nametoindex(one.interface_name.as_str()).ok()?;
        let group = SocketAddrV6::new(EVERYBODY_V6, own.port(), 0, link);
        Some((IpAddr::V6(v6.ip()), group.into()))
    });
    addresses
        .filter(|(ip, _)| is_dialled(*ip) && is_served(own.ip(), *ip))
        .collect()
}

/// Whether nodes dial such an address of another machine. They don't dial a link-local IPv6 address, because it is
/// valid only together with the name of an interface.
fn is_dialled(ip: IpAddr) -> bool {
    !ip.is_loopback() && !matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

/// Whether an endpoint that listens on `own` receives packets to this address of its machine.
fn is_served(own: IpAddr, ip: IpAddr) -> bool {
    own == ip || (own.is_unspecified() && (own.is_ipv6() || ip.is_ipv4()))
}

#[cfg(test)]
mod tests {
    use shoal_membership::SecretKey;

    use super::*;

    #[tokio::test]
    async fn a_flood_of_calls_from_one_machine_hides_no_other_caller() {
        let socket = |last| UdpSocket::bind((Ipv4Addr::new(127, 0, 0, last), 0)).unwrap();
        let receiver = socket(1);
        receiver.set_nonblocking(true).unwrap();
        let to = receiver.local_addr().unwrap();
        let receiver = tokio::net::UdpSocket::from_std(receiver).unwrap();
        let call = |seed, port| {
            let secret = SecretKey::from_seed(&[seed; 32]);
            Call::sign(&secret, SocketAddr::new(to.ip(), port), 0).to_bytes()
        };
        let (flood, member) = (socket(2), socket(3));
        for port in 1..=50 {
            flood.send_to(&call(2, port), to).unwrap();
        }
        member.send_to(&call(3, 7900), to).unwrap();
        for port in 51..=100 {
            flood.send_to(&call(2, port), to).unwrap();
        }
        receiver.readable().await.unwrap();
        let heard = read_waiting(&receiver).into_iter();
        let heard: Vec<String> = heard.map(|call| call.address.to_string()).collect();
        assert_eq!(heard, ["127.0.0.2:100", "127.0.0.3:7900"]);
    }

    #[test]
    fn the_sockets_for_calls_share_the_port_and_no_other_program_can_take_it() {
        let endpoint = UdpSocket::bind(("::", 0)).or_else(|_| UdpSocket::bind(("0.0.0.0", 0)));
        let endpoint = endpoint.unwrap();
        let own = endpoint.local_addr().unwrap();
        let mut open = Vec::new();
        for group in GROUPS {
            match listen(&endpoint, group) {
                Ok(calls) => {
                    // This address would also name an interface if the socket received only the calls of one interface.
                    let address = calls.local_addr().unwrap();
                    assert_eq!(address, SocketAddr::new(group, own.port()));
                    open.push(calls);
                }
                Err(error) if group.is_ipv6() => {
                    println!("skipped: without IPv6 or CAP_NET_RAW, no calls over IPv6: {error}");
                }
                Err(error) => panic!("{error}"),
            }
            let error = UdpSocket::bind(own).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
        }
    }

    #[test]
    fn a_node_calls_only_from_addresses_at_which_others_can_dial_it() {
        let can_call = |own: &str, ip: &str| {
            let (own, ip) = (own.parse().unwrap(), ip.parse().unwrap());
            is_dialled(ip) && is_served(own, ip)
        };
        for (own, ip) in [
            ("::", "192.168.1.11"),
            ("::", "fd00::11"),
            ("0.0.0.0", "192.168.1.11"),
            ("fd00::11", "fd00::11"),
        ] {
            assert!(can_call(own, ip), "{own} {ip}");
        }
        for (own, ip) in [
            ("::", "fe80::1"),
            ("::", "::1"),
            ("0.0.0.0", "fd00::11"),
            ("192.168.1.11", "10.0.0.1"),
        ] {
            assert!(!can_call(own, ip), "{own} {ip}");
        }
    }
}
