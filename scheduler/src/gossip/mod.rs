//! Messages that spread the registry and the nodes' records.
//!
//! Rumours spread news quickly. Anti-entropy finds everything that they missed, and would be enough by itself (Demers
//! et al., "Epidemic algorithms for replicated database maintenance", 1987).

mod appeal;
mod compare;
mod envelope;
mod signal;
mod wire;

pub use appeal::{Appeal, Dot, RemovalProof, digest_of};
pub(crate) use compare::ZoneDigests;
pub use compare::{Trade, answer_trade, comparison, find_differences, may_be_cut};
pub use envelope::Envelope;
pub(crate) use envelope::Letter;
pub(crate) use signal::{Relayed, Signal};
pub use wire::{
    Answer, BucketLeaves, Differences, Heartbeat, MESSAGE_BYTES_MAX, Query, Rumour, WIRE_VERSION,
    WireError, open_datagram, open_message, seal_datagram, seal_message,
};

#[allow(deprecated, reason = "their released paths")]
pub use crate::compat::{Question, compare_with};
