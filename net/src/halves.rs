//! Splits a packet of the tunnel that does not fit into one datagram, and joins it again. Every path carries half of an
//! Ethernet packet.
//!
//! A half begins with the byte 0 (the first) or 1 (the second), and four bytes that identify its packet. No whole packet
//! begins with these bytes.

use std::collections::VecDeque;

use bytes::Bytes;

const HEADER: usize = 5;
/// The maximum number of halves that wait for their other half.
const WAITING_MAX: usize = 32;

pub(crate) fn split(packet: &[u8], id: u32) -> [Bytes; 2] {
    let (first, second) = packet.split_at(packet.len() / 2);
    [(0, first), (1, second)]
        .map(|(index, half)| [&[index][..], &id.to_be_bytes(), half].concat().into())
}

#[derive(Default)]
pub(crate) struct Joiner(VecDeque<Bytes>);

impl Joiner {
    /// The packet that this datagram is or completes.
    pub(crate) fn add(&mut self, datagram: Bytes) -> Option<Bytes> {
        if *datagram.first()? > 1 || datagram.len() <= HEADER {
            return Some(datagram);
        }
        let is_other =
            |other: &Bytes| other[0] != datagram[0] && other[1..HEADER] == datagram[1..HEADER];
        let Some(at) = self.0.iter().position(is_other) else {
            self.0.truncate(WAITING_MAX - 1);
            // A copy, because the datagram keeps a whole buffer of the socket alive.
            self.0.push_front(Bytes::copy_from_slice(&datagram));
            return None;
        };
        let mut both = [self.0.remove(at)?, datagram];
        both.sort_by_key(|half| half[0]);
        Some([&both[0][HEADER..], &both[1][HEADER..]].concat().into())
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, seq::SliceRandom};

    use super::*;

    #[test]
    fn halves_join_in_any_order_and_lone_ones_take_bounded_room() {
        let (mut random, mut joiner) =
            (rand_chacha::ChaCha8Rng::seed_from_u64(1), Joiner::default());
        for round in 0..200 {
            let mut packet =
                |_| Bytes::from_iter((0..random.random_range(2..1_500)).map(|_| random.random()));
            let mut packets = Vec::from_iter((0..10).map(&mut packet));
            let mut halves = Vec::from_iter(
                (round * 10..)
                    .zip(&packets)
                    .flat_map(|(id, one)| split(one, id)),
            );
            // The last packet loses a half.
            halves.pop();
            packets.pop();
            halves.shuffle(&mut random);
            let mut joined = Vec::from_iter(halves.into_iter().filter_map(|half| joiner.add(half)));
            joined.sort();
            packets.sort();
            assert_eq!(joined, packets);
            assert!(joiner.0.len() <= WAITING_MAX);
        }
    }
}
