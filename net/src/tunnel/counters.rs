//! Counts the tunnel's packets.

use std::sync::atomic::{AtomicU64, Ordering};

/// What becomes of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Sent,
    Received,
    Relayed,
    /// Truncated, too large, or no IP packet.
    Malformed,
    /// No known container has its source address.
    UnknownSource,
    /// The sender may not use its source address or its network.
    Forbidden,
    /// No container has its destination address.
    NoRoute,
    NoRoom,
}

const NAMES: [&str; 8] = [
    "sent",
    "received",
    "relayed",
    "malformed",
    "unknown_source",
    "forbidden",
    "no_route",
    "no_room",
];

#[derive(Default)]
pub(crate) struct PacketCounters([AtomicU64; NAMES.len()]);

impl PacketCounters {
    pub(super) fn add(&self, outcome: Outcome, packets: usize) {
        self.0[outcome as usize].fetch_add(packets as u64, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> Vec<(&'static str, u64)> {
        NAMES
            .into_iter()
            .zip(self.0.iter().map(|count| count.load(Ordering::Relaxed)))
            .collect()
    }
}
