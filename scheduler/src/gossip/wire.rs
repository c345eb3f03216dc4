//! The messages between two peers, as bytes. Each message begins with the version of its format.
//!
//! Messages grow by fields and variants, and datagrams by extensions. Older versions skip these, so the format's
//! version stays the same. See "Formats that grow" in `ARCHITECTURE.md`.

use bincode::{Decode, Encode};
use shoal_membership::{
    codec::{DecodeError, decode, encode},
    numbered,
};

use crate::{
    lease,
    observed::Record,
    registry::{SignedBytes, WriteId},
};

/// Version of the format of all messages.
pub const WIRE_VERSION: u8 = 2;
/// The maximum size of one message: 4 MiB.
pub const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Why some bytes are not a message.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The message is empty, too short or too long.
    #[error("invalid message size: {0} bytes")]
    Size(usize),
    /// The message has another version.
    #[error("the message has format {0}, but this version speaks only format {WIRE_VERSION}")]
    Version(u8),
    /// The message can't be decoded.
    #[error(transparent)]
    Form(#[from] DecodeError),
}

/// The root digests of both states. They are part of each datagram with a SWIM packet, so peers notice a difference
/// within one probe period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// Root digest of the desired state.
    pub desired: u64,
    /// Root digest of the observed state.
    pub observed: u64,
}

/// Builds a datagram: the version, the length of the extensions (which later versions may add and this one skips),
/// a heartbeat, and a SWIM packet.
#[must_use]
pub fn seal_datagram(heartbeat: Heartbeat, packet: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(18 + packet.len());
    bytes.extend([WIRE_VERSION, 0]);
    bytes.extend_from_slice(&heartbeat.desired.to_le_bytes());
    bytes.extend_from_slice(&heartbeat.observed.to_le_bytes());
    bytes.extend_from_slice(packet);
    bytes
}

/// Splits a datagram into its heartbeat and its SWIM packet.
///
/// # Errors
/// If it is too short or has another version.
pub fn open_datagram(bytes: &[u8]) -> Result<(Heartbeat, &[u8]), WireError> {
    let (version, rest) = bytes.split_first().ok_or(WireError::Size(0))?;
    if *version != WIRE_VERSION {
        return Err(WireError::Version(*version));
    }
    let too_short = || WireError::Size(bytes.len());
    let (extensions, rest) = rest.split_first().ok_or_else(too_short)?;
    let rest = rest.get(usize::from(*extensions)..).ok_or_else(too_short)?;
    let (desired, rest) = rest.split_first_chunk().ok_or_else(too_short)?;
    let (observed, packet) = rest.split_first_chunk().ok_or_else(too_short)?;
    let heartbeat = Heartbeat {
        desired: u64::from_le_bytes(*desired),
        observed: u64::from_le_bytes(*observed),
    };
    Ok((heartbeat, packet))
}

/// News, sent to a few peers on one-way streams. If it gets lost, anti-entropy delivers it later.
#[derive(Clone, Debug, Default)]
pub struct Rumour {
    /// New writes.
    pub writes: Vec<SignedBytes>,
    /// New records.
    pub records: Vec<Record>,
}

numbered!(Rumour { 1 writes, 2 records });

/// A question to a peer on a two-way stream. The peer that answers keeps no state.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Query {
    /// Asks in which buckets and members two peers differ.
    Compare {
        /// Bucket digests of the desired state. Empty: not asked for.
        desired: Vec<u64>,
        /// Bucket digests of the observed state. Empty: not asked for.
        observed: Vec<u64>,
        /// Digest of the member list.
        members: u64,
    },
    /// Sends what the other peer lacks, and asks for what this one lacks.
    Trade {
        /// Writes that the other peer lacks.
        writes: Vec<SignedBytes>,
        /// Records that the other peer lacks.
        records: Vec<Record>,
        /// The encoded member list, if the lists differ.
        members: Vec<u8>,
        /// Digests of the keys whose writes are wanted.
        want_writes: Vec<u64>,
        /// Digests of the names whose records are wanted.
        want_records: Vec<u64>,
    },
    /// Asks the peer to store these writes on its disk, and to confirm that.
    Hold {
        /// The writes.
        writes: Vec<SignedBytes>,
    },
    /// Asks a voter about leases. Older versions answer `NotUnderstood`.
    Lease(lease::VoterQuestion),
    /// Asks a voter of a zone about the leases of that zone.
    ZoneLease {
        /// The name of the zone.
        zone: String,
        /// The question.
        question: Box<lease::VoterQuestion>,
    },
    /// A question about leases on its way through a relay. The answer is an envelope, too.
    Relayed(Box<super::Envelope>),
    /// Like `Compare`, but only for the entries and records that one branch gets.
    CompareZone {
        /// The name of that zone.
        zone: String,
        /// Bucket digests of the desired state.
        desired: Vec<u64>,
        /// Bucket digests of the observed state.
        observed: Vec<u64>,
    },
    /// Asks a voter about mirrored volumes. The answer is a [`RecordAnswer`](crate::mirror::RecordAnswer).
    Records(Box<crate::mirror::RecordQuestion>),
    /// A question of a newer version.
    Unknown,
}

numbered!(enum Query {
    1 Compare { 1 desired, 2 observed, 3 members },
    2 Trade { 1 writes, 2 records, 3 members, 4 want_writes, 5 want_records },
    3 Hold { 1 writes },
    4 Lease(1 question),
    5 ZoneLease { 1 zone, 2 question },
    6 Relayed(1 envelope),
    7 CompareZone { 1 zone, 2 desired, 3 observed },
    8 Records(1 question),
} else Unknown);

/// Leaves of one bucket: (digest of the key, digest of its state).
pub type BucketLeaves = (u8, Vec<(u64, u64)>);

/// The differences between two peers, as found by the peer that answers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Differences {
    /// Buckets of the desired state that differ.
    pub desired: Vec<BucketLeaves>,
    /// Buckets of the observed state that differ.
    pub observed: Vec<BucketLeaves>,
    /// The encoded member list, if the lists differ. Otherwise empty.
    pub members: Vec<u8>,
    /// Whether the peer that answers has completed its own sync. Then the asker has everything after this exchange,
    /// unless the amounts were limited.
    pub is_settled: bool,
}

numbered!(Differences { 1 desired, 2 observed, 3 members, 4 is_settled });

/// The answer to a question.
#[derive(Clone, Debug)]
pub enum Answer {
    /// This node has too much to do. The asker should ask another node.
    Busy,
    /// Answers `Compare`.
    Differences(Differences),
    /// Answers `Trade`.
    Traded {
        /// The writes that the asker wanted.
        writes: Vec<SignedBytes>,
        /// The records that the asker wanted.
        records: Vec<Record>,
        /// The asker's writes that this node refused because a removed or demoted node signed them.
        /// At most [`ENDORSED_MAX`](crate::registry::ENDORSED_MAX).
        refused: Vec<WriteId>,
    },
    /// Answers `Hold`: the writes are on this node's disk.
    Held,
    /// Answers `Hold`: the writes are not on this node's disk, for this reason.
    NotHeld(String),
    /// This node can't read the question. The asker must ask in an older way, or do without the answer.
    NotUnderstood,
    /// Answers `Lease`.
    Lease(lease::VoterAnswer),
}

numbered!(enum Answer {
    1 Busy,
    2 Differences(1 differences),
    3 Traded { 1 writes, 2 records, 3 refused },
    4 Held,
    5 NotHeld(1 reason),
    6 NotUnderstood,
    7 Lease(1 answer),
});

/// Encodes a message, with its version in front.
#[must_use]
pub fn seal_message<T: Encode>(message: &T) -> Vec<u8> {
    encode(&(WIRE_VERSION, message))
}

/// Decodes a message.
///
/// # Errors
/// If it is too large, has another version, or can't be decoded.
pub fn open_message<T: Decode<()>>(bytes: &[u8]) -> Result<T, WireError> {
    if bytes.len() > MESSAGE_BYTES_MAX {
        return Err(WireError::Size(bytes.len()));
    }
    let (version, rest) = bytes.split_first().ok_or(WireError::Size(0))?;
    if *version != WIRE_VERSION {
        return Err(WireError::Version(*version));
    }
    Ok(decode(rest)?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_datagram_is_read_as_it_was_written() {
        let heartbeat = Heartbeat {
            desired: 7,
            observed: u64::MAX,
        };
        let sealed = seal_datagram(heartbeat, b"swim");
        let (back, packet) = open_datagram(&sealed).unwrap();
        assert_eq!((back, packet), (heartbeat, b"swim".as_slice()));
        assert!(matches!(
            open_datagram(&[9; 40]),
            Err(WireError::Version(9))
        ));
        assert!(matches!(
            open_datagram(&sealed[..12]),
            Err(WireError::Size(12))
        ));
        // A later version may add extensions.
        let extended = [&[WIRE_VERSION, 3], &b"new"[..], &sealed[2..]].concat();
        let (back, packet) = open_datagram(&extended).unwrap();
        assert_eq!((back, packet), (heartbeat, b"swim".as_slice()));
        assert!(open_datagram(&[WIRE_VERSION, 255, 0]).is_err());
    }

    proptest! {
        #[test]
        fn no_bytes_make_a_decoder_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let mut bytes = bytes;
            if let Some(first) = bytes.first_mut() {
                *first = WIRE_VERSION;
            }
            let _ = open_datagram(&bytes);
            let _ = open_message::<Rumour>(&bytes);
            let _ = open_message::<Query>(&bytes);
            let _ = open_message::<Answer>(&bytes);
        }
    }
}
