//! The socket addresses at which a node can be reached, best first.
//!
//! The list is small because every SWIM packet carries it, and cheap to clone because foca clones an identity for each
//! message. IPv6 flow labels and scopes have no meaning on another machine. They are dropped, so that equal addresses
//! are equal on every node.

use std::{
    cmp::Ordering,
    fmt,
    net::{SocketAddr, SocketAddrV4, SocketAddrV6},
    sync::Arc,
};

use bincode::{
    Decode, Encode,
    de::{BorrowDecode, BorrowDecoder, Decoder},
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use serde::{Deserialize, Serialize};

/// The maximum number of addresses of a node.
pub const ADDRESSES_MAX: usize = 4;

/// At most four socket addresses, in the order in which peers try them. This type has at most 16 bytes, since foca
/// holds a value for each member.
#[derive(Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(try_from = "Vec<SocketAddr>", into = "Vec<SocketAddr>")]
pub struct Addresses(List);

/// Each list has exactly one form, so that equal lists compare as equal.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
enum List {
    #[default]
    Empty,
    /// A common case. It needs no allocation when a packet is decoded.
    OneIpv4(SocketAddrV4),
    Other(Arc<Vec<SocketAddr>>),
}

/// More addresses than a node may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a node has at most {ADDRESSES_MAX} addresses, not {0}: advertise fewer")]
pub struct TooManyAddresses(pub usize);

impl Addresses {
    /// These addresses in this order. The list may be empty: other nodes can't dial such a node, but it can dial them.
    ///
    /// # Errors
    /// If there are more than four.
    pub fn new(addresses: &[SocketAddr]) -> Result<Self, TooManyAddresses> {
        Ok(Self(match addresses {
            [] => List::Empty,
            [SocketAddr::V4(address)] => List::OneIpv4(*address),
            more if more.len() > ADDRESSES_MAX => return Err(TooManyAddresses(more.len())),
            other => List::Other(Arc::new(other.iter().copied().map(plain).collect())),
        }))
    }

    /// The same addresses, but with `address` first, for example because a connection to it worked. If there are then
    /// five, the last one is dropped.
    #[must_use]
    pub fn led_by(&self, address: SocketAddr) -> Self {
        let rest = self.iter().filter(|known| *known != address);
        let all: Vec<_> = std::iter::once(address)
            .chain(rest)
            .take(ADDRESSES_MAX)
            .collect();
        Self::new(&all).unwrap_or_default()
    }

    /// Whether there is no address.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        matches!(self.0, List::Empty)
    }

    /// The addresses, best first.
    pub fn iter(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        let (one, others) = match &self.0 {
            List::Empty => (None, &[][..]),
            List::OneIpv4(address) => (Some(SocketAddr::V4(*address)), &[][..]),
            List::Other(addresses) => (None, &addresses[..]),
        };
        one.into_iter().chain(others.iter().copied())
    }

    /// A copy of the addresses, best first.
    #[must_use]
    pub fn to_vec(&self) -> Vec<SocketAddr> {
        self.iter().collect()
    }
}

/// This comparison decides between two claims about a node, so it must be the same in all versions of Shoal.
impl Ord for Addresses {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other.iter())
    }
}

impl PartialOrd for Addresses {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The address without IPv6 flow label and scope.
fn plain(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(_) => address,
        SocketAddr::V6(v6) => SocketAddrV6::new(*v6.ip(), v6.port(), 0, 0).into(),
    }
}

impl From<SocketAddr> for Addresses {
    fn from(address: SocketAddr) -> Self {
        Self::new(&[address]).unwrap_or_default()
    }
}

impl TryFrom<Vec<SocketAddr>> for Addresses {
    type Error = TooManyAddresses;

    fn try_from(addresses: Vec<SocketAddr>) -> Result<Self, TooManyAddresses> {
        Self::new(&addresses)
    }
}

impl From<Addresses> for Vec<SocketAddr> {
    fn from(addresses: Addresses) -> Self {
        addresses.to_vec()
    }
}

impl fmt::Debug for Addresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Encode for Addresses {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        // At most ADDRESSES_MAX, so the count fits a byte.
        (self.iter().count() as u8).encode(encoder)?;
        self.iter().try_for_each(|address| address.encode(encoder))
    }
}

impl<Context> Decode<Context> for Addresses {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let count = usize::from(u8::decode(decoder)?);
        if count > ADDRESSES_MAX {
            return Err(DecodeError::Other("more addresses than a node may have"));
        }
        let mut addresses = [SocketAddr::from(([0, 0, 0, 0], 0)); ADDRESSES_MAX];
        for address in &mut addresses[..count] {
            *address = SocketAddr::decode(decoder)?;
        }
        let too_many = |_| DecodeError::Other("more addresses than a node may have");
        Self::new(&addresses[..count]).map_err(too_many)
    }
}

impl<'de, Context> BorrowDecode<'de, Context> for Addresses {
    fn borrow_decode<D: BorrowDecoder<'de, Context = Context>>(
        decoder: &mut D,
    ) -> Result<Self, DecodeError> {
        Self::decode(decoder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    #[test]
    fn four_fit_and_five_do_not() {
        let four: Vec<_> = (1..=4).map(address).collect();
        let addresses = Addresses::new(&four).unwrap();
        assert_eq!(addresses.to_vec(), four);
        assert_eq!(decode::<Addresses>(&encode(&addresses)).unwrap(), addresses);

        let five: Vec<_> = (1..=5).map(address).collect();
        assert_eq!(Addresses::new(&five), Err(TooManyAddresses(5)));
        assert!(decode::<Addresses>(&[5]).is_err());
    }

    #[test]
    fn an_address_that_worked_moves_to_the_front_and_a_fifth_is_dropped() {
        let four = Addresses::new(&[1, 2, 3, 4].map(address)).unwrap();
        assert_eq!(four.led_by(address(3)).to_vec(), [3, 1, 2, 4].map(address));
        assert_eq!(four.led_by(address(9)).to_vec(), [9, 1, 2, 3].map(address));
        assert_eq!(Addresses::default().led_by(address(9)), address(9).into());
    }

    #[test]
    fn lists_are_ordered_by_their_addresses_whatever_their_length() {
        let ports: [&[u16]; 4] = [&[], &[1], &[1, 9], &[2]];
        let lists = ports.map(|ports| Vec::from_iter(ports.iter().copied().map(address)));
        let lists = lists.map(|list| Addresses::new(&list).unwrap());
        assert!(lists.is_sorted_by(|one, next| one < next));
    }

    #[test]
    fn ipv6_scopes_are_not_sent_to_other_nodes() {
        let scoped = SocketAddrV6::new("fe80::1".parse().unwrap(), 7900, 3, 2);
        let addresses = Addresses::from(SocketAddr::from(scoped));
        assert_eq!(decode::<Addresses>(&encode(&addresses)).unwrap(), addresses);
    }

    #[test]
    fn one_ipv4_address_takes_at_most_nine_bytes() {
        assert!(encode(&Addresses::from(address(7900))).len() <= 9);
    }
}
