//! One entry of the registry: the latest writes of its key. If several writes did not know of each other, all are kept.
//!
//! This is a multi-value register (Shapiro et al., "A comprehensive study of CRDTs", 2011, section 3.2.2).

use std::{cmp::Ordering, collections::BTreeSet, sync::Arc};

use crdts::{CmRDT, MVReg, VClock, mvreg::Op};
use shoal_membership::bugs::{self, PlantedBug};

use super::{Actor, Key, Signed};

/// An entry. It is empty until a write is applied.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    register: MVReg<Arc<Signed>, Actor>,
}

impl Entry {
    /// Applies a write. Returns whether the entry changed.
    pub fn apply(&mut self, signed: Arc<Signed>) -> bool {
        if self.covers(&signed) {
            return false;
        }
        let clock = signed.write.vclock();
        self.register.apply(Op::Put { clock, val: signed });
        true
    }

    /// Whether the entry holds this write, or a later one that replaced it.
    #[must_use]
    pub fn covers(&self, signed: &Signed) -> bool {
        let clock = signed.write.vclock();
        let siblings = self.siblings();
        let mut siblings = siblings.iter();
        siblings.any(|sibling| match sibling.write.vclock().partial_cmp(&clock) {
            Some(Ordering::Greater) => true,
            // Two machines with the same secret key made different writes with the same number. The larger hash wins on
            // all nodes.
            Some(Ordering::Equal) => sibling.hash >= signed.hash,
            _ => false,
        })
    }

    /// All current writes. None of them knew of another. They are sorted by hash.
    #[must_use]
    pub fn siblings(&self) -> Vec<Arc<Signed>> {
        let mut siblings = self.register.read().val;
        siblings.sort_by_key(|signed| signed.hash);
        siblings
    }

    /// Drops the siblings for which `keep` is false. Returns whether any sibling was dropped.
    pub fn retain(&mut self, keep: impl Fn(&Signed) -> bool) -> bool {
        let siblings = self.siblings();
        let kept: Vec<_> = siblings
            .iter()
            .filter(|signed| keep(signed))
            .cloned()
            .collect();
        if kept.len() == siblings.len() {
            return false;
        }
        self.register = MVReg::new();
        for signed in kept {
            self.register.apply(Op::Put {
                clock: signed.write.vclock(),
                val: signed,
            });
        }
        true
    }

    /// Whether the entry has no writes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.register.read_ctx().add_clock.is_empty()
    }

    /// The version vector of the entry.
    #[must_use]
    pub fn clock(&self) -> VClock<Actor> {
        self.register.read_ctx().add_clock
    }

    /// The sibling that all nodes show. An update wins over a removal, then the later stamp wins, then the higher
    /// author, then the higher hash.
    #[must_use]
    pub fn winner(&self) -> Option<Arc<Signed>> {
        self.siblings().into_iter().max_by_key(|signed| {
            let write = &signed.write;
            (
                write.payload.is_some()
                    != bugs::is_planted(PlantedBug::RemovalBeatsConcurrentUpdate),
                write.stamp,
                write.author,
                signed.hash,
            )
        })
    }

    /// A number that grows with each write. It is the same on all nodes that hold the same entry.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.clock()
            .dots
            .values()
            .fold(0, |sum: u64, count| sum.saturating_add(*count))
    }

    /// A 64-bit digest of the entry's state.
    #[must_use]
    pub fn leaf(&self, key: &Key) -> u64 {
        let hashes = self.siblings().into_iter().map(|signed| signed.hash);
        leaf_of(key.digest(), hashes.collect())
    }
}

/// The digest of an entry with these siblings. `key` is the digest of its key.
pub(super) fn leaf_of(key: u64, siblings: BTreeSet<u128>) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&key.to_le_bytes());
    for hash in siblings {
        hasher.update(&hash.to_le_bytes());
    }
    super::first_u64(&hasher.finalize())
}
