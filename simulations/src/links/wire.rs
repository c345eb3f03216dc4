//! The traffic on the wire for each message, including QUIC's headers and acknowledgements.
//!
//! Sizes are those of packets after the handshake on IPv4: RFC 791 and 768 (IP, UDP), RFC 9000 (17.3.1
//! the short header, 19.3 ACK, 19.8 STREAM), RFC 9001 (5.3, authentication tag) and RFC 9221 (DATAGRAM).
//! A receiver sends an acknowledgement with its next packet. If it sends none within 25 ms, or if a second packet
//! arrives, it sends the acknowledgement alone (RFC 9000, 13.2). Handshakes and keep-alives are not counted. An idle
//! cluster has no handshakes, and in a small cluster, probes are so frequent that no connection needs keep-alives.

use std::time::Duration;

/// Headers of IP and UDP.
const UNDER_BYTES: u64 = 20 + 8;
/// Flags, connection id, packet number and authentication tag.
const AROUND_BYTES: u64 = 1 + 8 + 1 + 16;
/// Type and length of a DATAGRAM frame.
const DATAGRAM_BYTES: u64 = 3;
/// Type, stream id and length of a STREAM frame.
const STREAM_BYTES: u64 = 5;
/// An acknowledgement of one range, with the counts of congestion marks (19.3.2).
const ACK_BYTES: u64 = 11;
/// A packet that has only an acknowledgement.
const ALONE_BYTES: u64 = UNDER_BYTES + AROUND_BYTES + ACK_BYTES;
/// The maximum number of stream bytes in one packet.
pub(super) const PACKET_BYTES_MAX: u64 = 1_160;
/// For this long, an acknowledgement waits for another packet that can carry it.
pub(super) const ACK_WAITS: Duration = Duration::from_millis(25);

/// The traffic on all links so far, including headers and acknowledgements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wire {
    /// Number of UDP packets.
    pub packets: u64,
    /// Bytes in these packets, including the headers of IP and UDP.
    pub bytes: u64,
}

/// Since when one end of a link owes the other an acknowledgement. The acknowledgement was already counted as a packet
/// of its own.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Owed(Option<Duration>);

/// The acknowledgements that one machine owes, by the machine that waits for them.
#[derive(Clone, Debug, Default)]
pub(super) struct Debts(Vec<(usize, Owed)>);

impl Debts {
    /// The acknowledgement that is owed to this machine. Forgets those that were sent, so the list stays short.
    pub(super) fn to(&mut self, machine: usize, now: Duration) -> &mut Owed {
        self.0.retain(|(_, owed)| owed.is_in_time(now));
        let place = self.0.iter().position(|(to, _)| *to == machine);
        let place = place.unwrap_or_else(|| {
            self.0.push((machine, Owed::default()));
            self.0.len() - 1
        });
        &mut self.0[place].1
    }
}

impl Wire {
    /// Counts a datagram. It carries the acknowledgement that the sender owes, if any.
    pub(super) fn datagram(&mut self, bytes: usize, owed: &mut Owed, now: Duration) {
        self.packet(bytes as u64 + DATAGRAM_BYTES, owed, now);
    }

    /// Counts a message on a stream: as many packets as it needs, but at least one.
    pub(super) fn message(&mut self, bytes: usize, owed: &mut Owed, now: Duration) {
        let mut left = bytes as u64;
        loop {
            let part = left.min(PACKET_BYTES_MAX);
            self.packet(part + STREAM_BYTES, owed, now);
            left -= part;
            if left == 0 {
                return;
            }
        }
    }

    /// Counts the acknowledgement of a packet that has arrived, as a packet of its own. If the receiver sends something
    /// in time, [`Self::packet`] corrects this. A second packet within that time needs no further acknowledgement.
    /// `owed` belongs to the receiver.
    pub(super) fn arrived(&mut self, owed: &mut Owed, now: Duration) {
        if owed.take_in_time(now) {
            return;
        }
        self.packets += 1;
        self.bytes += ALONE_BYTES;
        owed.0 = Some(now);
    }

    fn packet(&mut self, payload: u64, owed: &mut Owed, now: Duration) {
        self.packets += 1;
        self.bytes += UNDER_BYTES + AROUND_BYTES + payload;
        if owed.take_in_time(now) {
            // The acknowledgement may have been counted before the counters were reset to 0.
            self.packets = self.packets.saturating_sub(1);
            self.bytes = (self.bytes + ACK_BYTES).saturating_sub(ALONE_BYTES);
        }
    }
}

impl Owed {
    /// Clears the owed acknowledgement. Returns whether there was one that can still be sent together with a packet.
    fn take_in_time(&mut self, now: Duration) -> bool {
        std::mem::take(self).is_in_time(now)
    }

    fn is_in_time(&self, now: Duration) -> bool {
        self.0.is_some_and(|since| now <= since + ACK_WAITS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_probe_and_its_answer_need_three_packets() {
        let (mut wire, mut near, mut far) = (Wire::default(), Owed::default(), Owed::default());
        for second in 1..=100 {
            let now = MS * 1_000 * second;
            wire.datagram(50, &mut near, now);
            wire.arrived(&mut far, now);
            wire.datagram(50, &mut far, now + MS);
            wire.arrived(&mut near, now + MS);
        }
        assert_eq!(wire.packets, 300);
        let whole = UNDER_BYTES + AROUND_BYTES;
        assert_eq!(wire.bytes, 300 * whole + 200 * 53 + 200 * ACK_BYTES);
    }

    #[test]
    fn every_second_packet_is_acknowledged_and_long_messages_need_several_packets() {
        let (mut wire, mut near, mut far) = (Wire::default(), Owed::default(), Owed::default());
        for _ in 0..10 {
            wire.datagram(50, &mut near, MS);
            wire.arrived(&mut far, MS);
        }
        assert_eq!(wire.packets, 15);
        wire.message(3_000, &mut far, 2 * MS);
        assert_eq!(wire.packets, 18);
        wire.message(0, &mut far, 2 * MS);
        assert_eq!(wire.packets, 19);
    }
}
