//! The datagrams that are not SWIM's own. Older versions drop them.

use bincode::{Decode, Encode};
use shoal_membership::{NodeId, PublicKey, SecretKey, Signature, codec};

/// The first byte. SWIM's packets begin with 0x10 to 0x1f.
const KIND: u8 = 0x20;

#[derive(Debug, Encode, Decode)]
pub(crate) enum Signal {
    /// Keeps a link between two zones up.
    Ping,
    Pong,
    /// To a relay, for this node.
    Onward(NodeId, Relayed),
    /// From a relay, which got it from this node.
    From(NodeId, Relayed),
}

/// A SWIM packet on its way through a relay. It is signed, because no connection proves its sender.
#[derive(Debug, Encode, Decode)]
pub(crate) struct Relayed {
    pub(crate) packet: Vec<u8>,
    /// Whether the sender dials the receiver now. Two NATs may open if the receiver does the same.
    pub(crate) dials: bool,
    signature: Signature,
}

impl Signal {
    /// `None`: the packet is SWIM's, or damaged.
    pub(crate) fn of(packet: &[u8]) -> Option<Self> {
        codec::decode(packet.strip_prefix(&[KIND])?).ok()
    }

    pub(crate) fn to_packet(&self) -> Vec<u8> {
        codec::encode(&(KIND, self))
    }
}

fn statement(to: NodeId, packet: &[u8]) -> Vec<u8> {
    [
        b"shoal 2026 relayed packet\0".as_slice(),
        to.as_bytes(),
        packet,
    ]
    .concat()
}

impl Relayed {
    pub(crate) fn sign(secret: &SecretKey, to: NodeId, packet: &[u8], dials: bool) -> Self {
        Self {
            packet: packet.to_vec(),
            dials,
            signature: secret.sign(&statement(to, packet)),
        }
    }

    pub(crate) fn is_signed(&self, key: &PublicKey, to: NodeId) -> bool {
        key.verify(&statement(to, &self.packet), &self.signature)
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relay_can_change_neither_the_packet_nor_its_receiver() {
        let (secret, to) = (SecretKey::from_seed(&[1; 32]), NodeId::from_bytes([2; 16]));
        let bytes = Signal::Onward(to, Relayed::sign(&secret, to, b"probe", false)).to_packet();
        let is_accepted = |bytes: &[u8]| matches!(Signal::of(bytes), Some(Signal::Onward(to, one)) if !one.dials && one.is_signed(&secret.public(), to));
        assert!(is_accepted(&bytes));
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(
                !is_accepted(&changed) && !is_accepted(&bytes[..bit / 8]),
                "{bit}"
            );
        }
    }
}
