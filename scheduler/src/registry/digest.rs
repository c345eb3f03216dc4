//! Digests of a map: a root, 256 buckets, and a leaf for each key.
//!
//! Two nodes with equal maps have equal roots. If the roots differ, the nodes compare buckets, and then
//! the leaves of the buckets that differ, to find the keys that differ. This is a Merkle tree of depth two,
//! as in Dynamo's anti-entropy.

use std::sync::Arc;

/// Number of buckets.
pub const BUCKETS: usize = 256;

/// What a [`DigestTree`] holds for each key.
pub trait Leaf: Clone {
    /// The digest of the key, and the digest of its state.
    fn digests(&self) -> (u64, u64);
}

impl Leaf for (u64, u64) {
    fn digests(&self) -> (u64, u64) {
        *self
    }
}

/// The digests of a map. Changing one key updates only its leaf, its bucket and the root. Copies share the leaves.
#[derive(Clone, Debug)]
pub struct DigestTree<L = (u64, u64)> {
    buckets: Vec<u64>,
    /// The leaves of each bucket, in the order of their keys.
    leaves: Vec<Arc<Vec<L>>>,
    root: u64,
}

impl<L> Default for DigestTree<L> {
    fn default() -> Self {
        Self {
            buckets: vec![0; BUCKETS],
            leaves: std::iter::repeat_n(Arc::default(), BUCKETS).collect(),
            root: 0,
        }
    }
}

impl DigestTree {
    /// The bucket of a key.
    #[must_use]
    pub fn bucket_of(key: u64) -> usize {
        (key >> 56) as usize
    }

    /// Sets the leaf of a key. It replaces the old one.
    pub fn set(&mut self, key: u64, leaf: u64) {
        self.insert((key, leaf));
    }
}

impl<L: Leaf> DigestTree<L> {
    /// The bucket of a key, and the result of a binary search for the key in this bucket.
    fn search(&self, key: u64) -> (usize, Result<usize, usize>) {
        let bucket = DigestTree::bucket_of(key);
        let place = self.leaves[bucket].binary_search_by_key(&key, |leaf| leaf.digests().0);
        (bucket, place)
    }

    /// Adds a leaf. It replaces a leaf with the same key.
    pub(crate) fn insert(&mut self, leaf: L) {
        let (key, state) = leaf.digests();
        let (bucket, place) = self.search(key);
        let leaves = Arc::make_mut(&mut self.leaves[bucket]);
        let before = match place {
            Ok(place) => std::mem::replace(&mut leaves[place], leaf).digests().1,
            Err(place) => {
                leaves.insert(place, leaf);
                0
            }
        };
        self.change_bucket(bucket, before ^ state);
    }

    /// Removes a key.
    pub fn remove(&mut self, key: u64) {
        if let (bucket, Ok(place)) = self.search(key) {
            let leaf = Arc::make_mut(&mut self.leaves[bucket]).remove(place);
            self.change_bucket(bucket, leaf.digests().1);
        }
    }

    /// Updates a bucket and the root after a leaf has changed. `difference`: the old leaf XOR the new one.
    fn change_bucket(&mut self, bucket: usize, difference: u64) {
        self.root ^= share(bucket, self.buckets[bucket]);
        self.buckets[bucket] ^= difference;
        self.root ^= share(bucket, self.buckets[bucket]);
    }

    /// The digest of the whole map. 0 if it is empty.
    #[must_use]
    pub fn root(&self) -> u64 {
        self.root
    }

    /// The digests of all buckets.
    #[must_use]
    pub fn buckets(&self) -> &[u64] {
        &self.buckets
    }

    /// The digests of the leaves of a bucket, in the order of their keys.
    #[must_use]
    pub fn leaves(&self, bucket: usize) -> Vec<(u64, u64)> {
        let leaves = self.leaves.get(bucket).map_or(&[][..], |leaves| leaves);
        leaves.iter().map(Leaf::digests).collect()
    }

    /// The digest of a key's state.
    #[must_use]
    pub fn leaf(&self, key: u64) -> Option<u64> {
        self.get(key).map(|leaf| leaf.digests().1)
    }

    /// The leaf of a key.
    pub(crate) fn get(&self, key: u64) -> Option<&L> {
        let (bucket, place) = self.search(key);
        self.leaves[bucket].get(place.ok()?)
    }
}

/// The part of the root that comes from one bucket. It depends on the bucket's index, so that equal digests
/// in different buckets don't cancel each other out.
fn share(bucket: usize, digest: u64) -> u64 {
    if digest == 0 {
        return 0;
    }
    let mut hasher = blake3::Hasher::new();
    hasher
        .update(&(bucket as u64).to_le_bytes())
        .update(&digest.to_le_bytes());
    first_u64(&hasher.finalize())
}

/// The first 64 bits of a hash.
pub(super) fn first_u64(hash: &blake3::Hash) -> u64 {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&hash.as_bytes()[..8]);
    u64::from_le_bytes(bytes)
}

/// The first 128 bits of a hash.
pub(super) fn first_u128(hash: &blake3::Hash) -> u128 {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&hash.as_bytes()[..16]);
    u128::from_le_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_root_depends_on_the_state_and_not_on_its_history(
            pairs in proptest::collection::btree_map(any::<u64>(), any::<u64>(), 0..50),
            detours in proptest::collection::vec((any::<u64>(), any::<u64>()), 0..50),
        ) {
            let mut straight = DigestTree::default();
            let mut crooked = DigestTree::default();
            for (key, leaf) in &detours {
                crooked.set(*key, *leaf);
            }
            for (key, leaf) in pairs.iter().rev() {
                crooked.set(*key, leaf.wrapping_add(1));
                crooked.set(*key, *leaf);
            }
            for (key, _) in &detours {
                if !pairs.contains_key(key) {
                    crooked.remove(*key);
                }
            }
            for (key, leaf) in &pairs {
                straight.set(*key, *leaf);
            }
            prop_assert_eq!(straight.root(), crooked.root());
            prop_assert_eq!(straight.buckets(), crooked.buckets());
        }
    }
}
