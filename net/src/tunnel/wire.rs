//! The tunnel's messages. One to the packet's destination is the bare IP packet. On the way through a relay, a byte and
//! a node's id come first. The first bytes 0 and 1 belong to the transport.

use std::net::IpAddr;

use bytes::Bytes;
use shoal_membership::NodeId;

/// The largest packet, as on a bridge.
pub(super) const MTU: u16 = 1_500;
const ONWARD: u8 = 2;
const RELAYED: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hop {
    Direct,
    /// To a relay, for this node.
    Onward(NodeId),
    /// From a relay, which got it from this node.
    Relayed(NodeId),
}

impl Hop {
    pub(super) fn message(self, packet: &[u8]) -> Bytes {
        let (kind, node) = match self {
            Self::Direct => return Bytes::copy_from_slice(packet),
            Self::Onward(node) => (ONWARD, node),
            Self::Relayed(node) => (RELAYED, node),
        };
        [&[kind][..], node.as_bytes(), packet].concat().into()
    }

    pub(super) fn of(message: &[u8]) -> Option<(Self, Packet<'_>)> {
        let hop = match *message.first()? {
            ONWARD => Self::Onward,
            RELAYED => Self::Relayed,
            _ => return Some((Self::Direct, Packet::of(message)?)),
        };
        let (node, packet) = message[1..].split_first_chunk()?;
        Some((hop(NodeId::from_bytes(*node)), Packet::of(packet)?))
    }
}

/// An IP packet that is as long as its header says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Packet<'a> {
    pub(super) source: IpAddr,
    pub(super) destination: IpAddr,
    pub(super) bytes: &'a [u8],
}

impl<'a> Packet<'a> {
    pub(super) fn of(bytes: &'a [u8]) -> Option<Self> {
        let number = |at| Some(usize::from(u16::from_be_bytes(field(bytes, at)?)));
        let (length, source, destination) = match bytes.first()? {
            // IPv4 without options: a source route would lead past the checked destination.
            0x45 => (
                number(2)?,
                field::<4>(bytes, 12)?.into(),
                field::<4>(bytes, 16)?.into(),
            ),
            0x60..=0x6f => (
                number(4)? + 40,
                field::<16>(bytes, 8)?.into(),
                field::<16>(bytes, 24)?.into(),
            ),
            _ => return None,
        };
        (length == bytes.len() && length <= MTU.into()).then_some(Self {
            source,
            destination,
            bytes,
        })
    }
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}
