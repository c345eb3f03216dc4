//! What a home and a keeper tell each other: a length (4 bytes, little-endian), and bincode. The journal has changes in the same form.
//!
//! Variants may be added at the end. Only a [`Round`] can get more fields, because it travels as JSON.

use std::io::Read;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use crate::{Error, entry::Entry};

const BYTES_MAX: usize = 2 << 20;

/// One state of the volumes. Only its number and outline have a meaning in this crate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Round {
    /// A random number other than 0, which is the same on all keepers.
    pub number: u64,
    /// Its name for users.
    pub id: String,
    /// The ids of earlier rounds, which the cluster may still take for the newest.
    pub replaces: Vec<String>,
    /// The id of the node that has made it.
    pub home: String,
    /// In seconds since 1970.
    pub taken_at: u64,
    /// Tells data apart that has started anew under the same name.
    pub data: u64,
    /// The names of its volumes.
    pub volumes: Vec<String>,
    /// The room that they take on the home.
    pub bytes: u64,
    /// See [`Outcome::fingerprint`](crate::Outcome::fingerprint).
    pub fingerprint: Option<u64>,
    /// Whether only a dump in it is consistent, because the app went on writing.
    pub has_only_dump: bool,
    /// The sum of the outlines of all entries. The keeper fills it in.
    pub(crate) outline: u64,
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum Change {
    /// The next changes are about this file, until it is put.
    Open {
        path: Vec<u8>,
        is_new: bool,
    },
    /// Blocks of one window. Only the last one of a file may be short.
    Blocks {
        offset: u64,
        data: Vec<u8>,
    },
    Zeros {
        offset: u64,
        length: u64,
    },
    /// Creates an entry, or gives it its metadata.
    Put(Entry),
    Rename {
        from: Vec<u8>,
        to: Vec<u8>,
    },
    /// With all that is in it.
    Remove(Vec<u8>),
    /// With the round.
    Commit(Vec<u8>),
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum Request {
    /// With the number of the round whose index the home remembers, or 0.
    Hello(u64),
    Change(Change),
    /// Remove the entry with this key.
    Forget(u64),
    Digests {
        path: Vec<u8>,
        window: u64,
    },
    /// Tell the path of the file with this key.
    Path(u64),
}

/// What the home must know of an entry of the index.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) struct Known {
    pub(crate) version: u64,
    pub(crate) inode: u32,
    pub(crate) is_file: bool,
    /// Whether the home's present pass has come across it.
    pub(crate) is_seen: bool,
}

impl Known {
    pub(crate) fn of(entry: &Entry, is_seen: bool) -> Self {
        Self {
            version: entry.version,
            inode: entry.inode,
            is_file: entry.kind == crate::entry::Kind::File,
            is_seen,
        }
    }
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum Answer {
    /// A part of the index, unless the home remembers it.
    Known(Vec<(u64, Known)>),
    /// Ends the answer to a greeting. With the round that the index describes, or nothing after an interruption.
    Ready(Vec<u8>),
    Digests(Vec<u64>),
    Path(Option<Vec<u8>>),
    /// The round is on the disk.
    Stored,
    Refused(String),
}

pub(crate) fn encode(value: &impl Encode) -> Vec<u8> {
    // Plain data can't fail to go into memory.
    bincode::encode_to_vec(value, bincode::config::standard()).unwrap_or_default()
}

pub(crate) fn decode<T: Decode<()>>(bytes: &[u8]) -> Option<T> {
    let config = bincode::config::standard().with_limit::<BYTES_MAX>();
    Some(bincode::decode_from_slice(bytes, config).ok()?.0)
}

pub(crate) fn framed(value: &impl Encode) -> Vec<u8> {
    let bytes = encode(value);
    [&(bytes.len() as u32).to_le_bytes()[..], &bytes].concat()
}

pub(crate) fn read<T: Decode<()>>(from: &mut dyn Read) -> Result<T, Error> {
    let mut length = [0; 4];
    from.read_exact(&mut length)
        .map_err(|_| Error::Disconnected)?;
    let length = Some(u32::from_le_bytes(length) as usize).filter(|length| *length <= BYTES_MAX);
    let mut bytes = vec![0; length.ok_or(Error::Protocol)?];
    from.read_exact(&mut bytes)
        .map_err(|_| Error::Disconnected)?;
    decode(&bytes).ok_or(Error::Protocol)
}

impl Round {
    pub(crate) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub(crate) fn from_json(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }
}
