//! The messages between a primary and a replica. A stage has the same format.
//!
//! A frame is its kind (1 byte), a number (8), the length of its data (4), and the data. Numbers are little-endian.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use shoal_scheduler::mirror::Record;

/// The maximum length of a frame's data.
pub(crate) const DATA_MAX: usize = 1 << 20;
const HEAD_BYTES: usize = 13;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Begins a connection. The number is the session, and the data a [`Hello`]. All later frames of the primary are counted.
    Hello = 1,
    /// The number is the offset.
    Write = 2,
    Flush = 3,
    /// The number is the new size of the image.
    Grow = 4,
    /// Flush, and then store this record as the header.
    Header = 5,
    /// Asks for the digests of a region at this offset. The answer has the same kind.
    Digests = 6,
    /// Collect the next writes in a stage.
    Stage = 7,
    /// The stage is whole. The number is the size of the image, and the data its next header.
    Commit = 8,
    Ping = 9,
    /// From the replica: it has carried out so many frames. The data is the room on its disk.
    Done = 10,
    /// From the replica: the session is over, for this reason. The number is 1 if a new session may work at once.
    Refusal = 11,
    /// Flush, and then take this page of tags. A replica begins a session with its own pages, if both sides know tags.
    Tags = 12,
    /// Asks a replica that knows tags for the piece at this offset. The answer has the same kind.
    Read = 13,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) record: Record,
    pub(crate) size: u64,
    /// Whether the replica has answered in this session before.
    pub(crate) resumes: bool,
    #[serde(default)]
    pub(crate) knows_tags: bool,
}

impl Kind {
    const ALL: [Self; 13] = [
        Self::Hello,
        Self::Write,
        Self::Flush,
        Self::Grow,
        Self::Header,
        Self::Digests,
        Self::Stage,
        Self::Commit,
        Self::Ping,
        Self::Done,
        Self::Refusal,
        Self::Tags,
        Self::Read,
    ];

    pub(crate) fn frame(self, number: u64, data: &[u8]) -> Vec<u8> {
        [
            &[self as u8][..],
            &number.to_le_bytes(),
            &(data.len() as u32).to_le_bytes(),
            data,
        ]
        .concat()
    }
}

/// Reads a frame, and puts its data into `data`.
pub(crate) fn read(from: &mut impl Read, data: &mut Vec<u8>) -> io::Result<(Kind, u64)> {
    let mut head = [0; HEAD_BYTES];
    from.read_exact(&mut head)?;
    let [kind, number @ .., a, b, c, d] = head;
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    let kind = Kind::ALL
        .into_iter()
        .find(|one| *one as u8 == kind && length <= DATA_MAX)
        .ok_or(io::ErrorKind::InvalidData)?;
    data.resize(length, 0);
    from.read_exact(data)?;
    Ok((kind, u64::from_le_bytes(number)))
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn only_whole_frames_are_read(kind in 0..Kind::ALL.len(), number: u64, data: Vec<u8>, cut: prop::sample::Index) {
            let (frame, mut got) = (Kind::ALL[kind].frame(number, &data), Vec::new());
            prop_assert!(read(&mut &frame[..cut.index(frame.len())], &mut got).is_err());
            prop_assert_eq!(read(&mut &frame[..], &mut got).unwrap(), (Kind::ALL[kind], number));
            prop_assert_eq!(got, data);
        }

        #[test]
        fn a_wrong_length_takes_no_memory(rest: [u8; 12]) {
            let mut data = Vec::new();
            let _ = read(&mut [Kind::Write as u8].chain(&rest[..]), &mut data);
            prop_assert!(data.len() <= DATA_MAX);
        }
    }
}
