//! Linux's connection tracking. It knows the address to which a packet was sent before nftables rules changed it.
//!
//! A TCP socket knows the original address itself (`SO_ORIGINAL_DST`); a UDP socket does not. So the agent asks the
//! kernel once for each flow, over netlink (`linux/netfilter/nfnetlink_conntrack.h`). The question names the addresses
//! of an answer: an answer leaves from the address that received the packet, and the kernel replaces this source
//! address with the original one. No crate is used: those that exist are far too large, or can only list all
//! connections.
//!
//! With `tproxy` rules, no request would be necessary. But the kernel forgets the decision of such a rule if bridged
//! packets pass the firewall (`bridge-nf-call-iptables`, which Docker turns on).

pub(crate) mod forgetting;

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::fd::{AsRawFd, OwnedFd},
    sync::{Mutex, PoisonError},
};

use nix::{
    errno::Errno,
    sys::{
        socket::{
            AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt,
            socket, sockopt::ReceiveTimeout,
        },
        time::{TimeVal, TimeValLike},
    },
};

/// Types and flags of netlink messages for connection tracking.
const GET: u16 = 0x0101;
const NEW: u16 = 0x0100;
const ERROR: u16 = 2;
const REQUEST: u16 = 1;
/// Marks an attribute that contains attributes.
const NESTED: u16 = 0x8000;
/// The bits of an attribute's type, without marks such as [`NESTED`].
const TYPE: u16 = 0x3fff;
/// Types of attributes.
const ORIGINAL: u16 = 1;
const REPLY: u16 = 2;
const TUPLE_IP: u16 = 1;
const TUPLE_PROTOCOL: u16 = 2;
const PROTOCOL_NUMBER: u16 = 1;
const SOURCE_PORT: u16 = 2;
const TARGET_PORT: u16 = 3;
const UDP: u8 = 17;
/// Sizes of message headers, in bytes.
const HEAD: usize = 16;
const NETFILTER_HEAD: usize = 4;
/// Time limit for the kernel's answer. Normally the answer is there as soon as the request was sent.
const ANSWER_TIME_MAX_MS: i64 = 100;

/// A netlink socket for requests to connection tracking.
#[derive(Debug)]
pub(crate) struct Tracking(Mutex<OwnedFd>);

impl Tracking {
    /// Opens the socket, and tests it with one request.
    ///
    /// # Errors
    /// If the kernel tracks no connections, or does not allow this process to ask.
    pub(crate) fn open() -> io::Result<Self> {
        let socket = socket(
            AddressFamily::Netlink,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::NetlinkNetFilter,
        )?;
        setsockopt(
            &socket,
            ReceiveTimeout,
            &TimeVal::milliseconds(ANSWER_TIME_MAX_MS),
        )?;
        let tracking = Self(Mutex::new(socket));
        // No packet was ever sent between these addresses, so the kernel must answer that it knows no connection.
        let nobody = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0);
        match tracking.original(nobody, nobody) {
            Err(error) if error.raw_os_error() != Some(Errno::ENOENT as i32) => Err(error),
            _ => Ok(tracking),
        }
    }

    /// The address to which `from` originally sent a packet that arrived at `own`.
    ///
    /// # Errors
    /// If the kernel does not know.
    pub(crate) fn original(&self, from: SocketAddr, own: SocketAddr) -> io::Result<SocketAddr> {
        let mut answer = [0; 2_048];
        let size = {
            // A panic can't leave the data half changed, so a poisoned lock is safe to use.
            let socket = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            send(socket.as_raw_fd(), &question(from, own), MsgFlags::empty())?;
            recv(socket.as_raw_fd(), &mut answer, MsgFlags::empty())?
        };
        read(answer.get(..size).unwrap_or_default())
    }
}

/// An attribute: its length, its type, its value, and zeros up to a multiple of 4 bytes.
fn attribute(kind: u16, holds: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + holds.len()).unwrap_or(u16::MAX);
    let mut bytes = [length.to_ne_bytes(), kind.to_ne_bytes()].concat();
    bytes.extend(holds);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn question(from: SocketAddr, own: SocketAddr) -> Vec<u8> {
    // Types of address attributes: 1 and 2 are an IPv4 source and destination, 3 and 4 the same for IPv6.
    let (family, addresses) = match (own.ip().to_canonical(), from.ip().to_canonical()) {
        (IpAddr::V4(own), IpAddr::V4(from)) => (
            AddressFamily::Inet,
            [attribute(1, &own.octets()), attribute(2, &from.octets())],
        ),
        (own, from) => (
            AddressFamily::Inet6,
            [attribute(3, &octets(own)), attribute(4, &octets(from))],
        ),
    };
    let ports = [
        attribute(PROTOCOL_NUMBER, &[UDP]),
        attribute(SOURCE_PORT, &own.port().to_be_bytes()),
        attribute(TARGET_PORT, &from.port().to_be_bytes()),
    ];
    // An answer goes from `own` to `from`, so `own` is the source here.
    let tuple = [
        attribute(TUPLE_IP | NESTED, &addresses.concat()),
        attribute(TUPLE_PROTOCOL | NESTED, &ports.concat()),
    ];
    request(
        GET,
        REQUEST,
        u8::try_from(family as i32).unwrap_or_default(),
        &attribute(REPLY | NESTED, &tuple.concat()),
    )
}

fn request(kind: u16, flags: u16, family: u8, tuple: &[u8]) -> Vec<u8> {
    let length = u32::try_from(HEAD + NETFILTER_HEAD + tuple.len()).unwrap_or(u32::MAX);
    let mut message = length.to_ne_bytes().to_vec();
    message.extend([kind.to_ne_bytes(), flags.to_ne_bytes()].concat());
    // Sequence number and sender. They can be 0, because there is one request at a time.
    message.extend([0; 8]);
    message.extend([family, 0, 0, 0]);
    message.extend(tuple);
    message
}

fn octets(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    }
}

fn read(message: &[u8]) -> io::Result<SocketAddr> {
    let strange = || io::Error::other("the kernel's connection tracking sent a malformed answer");
    let kind = message.get(4..6).and_then(number).ok_or_else(strange)?;
    let rest = message.get(HEAD..).ok_or_else(strange)?;
    match kind {
        NEW => original_of(rest).ok_or_else(strange),
        ERROR => {
            let code = rest.get(..4).and_then(|code| code.try_into().ok());
            let code = i32::from_ne_bytes(code.ok_or_else(strange)?);
            Err(io::Error::from_raw_os_error(code.saturating_neg()))
        }
        _ => Err(strange()),
    }
}

fn original_of(message: &[u8]) -> Option<SocketAddr> {
    let tuple = find(message.get(NETFILTER_HEAD..)?, ORIGINAL)?;
    let (ip, protocol) = (find(tuple, TUPLE_IP)?, find(tuple, TUPLE_PROTOCOL)?);
    let address = match (find(ip, 2), find(ip, 4)) {
        (Some(four), _) => IpAddr::from(<[u8; 4]>::try_from(four).ok()?),
        (_, Some(six)) => IpAddr::from(<[u8; 16]>::try_from(six).ok()?),
        (None, None) => return None,
    };
    let port = find(protocol, TARGET_PORT)?.try_into().ok()?;
    Some(SocketAddr::new(address, u16::from_be_bytes(port)))
}

/// The value of the first attribute of this type.
fn find(mut attributes: &[u8], kind: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(number(attributes.get(..2)?)?);
        let found = number(attributes.get(2..4)?)? & TYPE;
        let holds = attributes.get(4..length)?;
        if found == kind {
            return Some(holds);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

fn number(bytes: &[u8]) -> Option<u16> {
    Some(u16::from_ne_bytes(bytes.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// An answer of the kernel, made from a request: the request's addresses become the original ones.
    fn answer(asked: &str, from: &str) -> Vec<u8> {
        let mut message = question(asked.parse().unwrap(), from.parse().unwrap());
        message[4..6].copy_from_slice(&NEW.to_ne_bytes());
        message[22..24].copy_from_slice(&(ORIGINAL | NESTED).to_ne_bytes());
        message
    }

    #[test]
    fn an_answer_has_the_original_address() {
        for asked in ["10.0.8.3:53", "[fd00::8000:0:0:3]:5353"] {
            let from = match asked.starts_with('[') {
                true => "[fd00::9]:4000",
                false => "10.0.0.9:4000",
            };
            let message = answer(asked, from);
            assert_eq!(read(&message).unwrap(), asked.parse().unwrap());
            for length in 0..message.len() {
                assert!(read(&message[..length]).is_err(), "{length} bytes");
            }
        }
        let mut unknown = vec![0; HEAD];
        unknown[4..6].copy_from_slice(&ERROR.to_ne_bytes());
        unknown.extend((-(Errno::ENOENT as i32)).to_ne_bytes());
        let error = read(&unknown).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(Errno::ENOENT as i32));
    }

    proptest! {
        #[test]
        fn a_malformed_answer_causes_no_panic(bytes in vec(any::<u8>(), 0..200)) {
            let mut bytes = bytes;
            if bytes.len() > HEAD {
                bytes[4..6].copy_from_slice(&NEW.to_ne_bytes());
            }
            let _ = read(&bytes);
        }
    }
}
