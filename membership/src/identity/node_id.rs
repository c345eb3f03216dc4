//! The stable id of a node, derived from its public key.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::base36::shown_as_base36;

/// The first 128 bits of the BLAKE3 hash of a node's public key. Shown as 25 characters of base 36.
#[derive(
    Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, bincode::Encode, bincode::Decode,
)]
pub struct NodeId([u8; 16]);

impl NodeId {
    /// The id made of these 16 bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The 16 bytes of this id.
    #[inline]
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl Ord for NodeId {
    /// The order of the bytes. Comparing them as one number is faster, and ids are the keys of many maps.
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        u128::from_be_bytes(self.0).cmp(&u128::from_be_bytes(other.0))
    }
}

impl PartialOrd for NodeId {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

shown_as_base36!(NodeId, u128::from_be_bytes, u128::to_be_bytes);
