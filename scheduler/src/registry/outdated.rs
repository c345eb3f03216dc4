//! Ensures that a node whose disk was restored from a backup doesn't bring removed entries back.
//!
//! Tombstones are purged once they are old and all members have held them at the same moment. Age alone is not enough,
//! or a machine that was off for a long time could restore removed services. A backup from before that moment still
//! holds the removed writes, but no node has the tombstones any more. So a purge also names, for each author, the last
//! write that its tombstones knew of. When all members held the tombstones, they held the same state. If that state
//! lacks a write up to the named one, the write was replaced or removed for good.
//!
//! **Invariant:** a node that holds a purge also holds everything else from before the purge. So a node accepts a purge
//! in two cases only: the purge's author held exactly the same state, or the peer that sends the purge has also sent
//! everything in which the two nodes differed. In the second case, the node drops the writes that the purge covers and
//! that the peer lacks. From then on it refuses such writes. No node needs to know that its own disk was restored. A
//! single lying member could make others drop what they hold, so two members have to lack a write, unless only one
//! other member can know (`peer/replication/purging.rs`).
//!
//! A false purge can keep nodes from accepting orders that they don't hold yet. So purges count as orders:
//! a demoted node can't write them, and they are void once their author is removed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{Actor, Key, Received, Registry, Signed, WriteId, entry::leaf_of, kind};

/// The last writes that were known when tombstones were purged. The inner map has the number of an author's last write
/// for each node that purged.
pub type Horizon = BTreeMap<Actor, BTreeMap<NodeId, u64>>;

/// The buckets in which a peer's state differs from this node's, each with the digests of the peer's keys
/// and of their states.
pub type Theirs = [(u8, Vec<(u64, u64)>)];

impl Registry {
    /// Replaces the horizon, and refuses unknown writes up to it from now on. This node must already hold all writes up
    /// to the horizon that were not replaced or removed.
    pub fn refuse_up_to(&mut self, horizon: Horizon) {
        let own = horizon.get(&self.author).into_iter().flatten();
        let is_later = |(by, dot): (&NodeId, &u64)| *dot > self.counter && !self.is_void(by);
        let is_behind = own.into_iter().any(is_later);
        self.heard_newer_self |= is_behind;
        self.has_lost_writes |= is_behind;
        self.horizon = Arc::new(horizon);
    }

    /// The last writes that the purges of one node name, by author.
    #[must_use]
    pub fn purged_up_to(&self, by: &NodeId) -> BTreeMap<Actor, u64> {
        let named = self.horizon.iter();
        let named = named.filter_map(|(actor, purges)| Some((*actor, *purges.get(by)?)));
        named.collect()
    }

    /// Whether a write that this node lacks was replaced or removed before a purge.
    pub(super) fn is_outdated(&self, signed: &Signed) -> bool {
        let named = self.horizon.get(&signed.write.author);
        let mut named = named.into_iter().flatten();
        self.may_be_outdated(signed)
            && !self.reopened.contains(&signed.write.key)
            && named.any(|(by, last)| signed.write.dot() <= *last && !self.is_void(by))
    }

    /// Whether a purge names this write or a later one of its author. Purges of removed nodes count here, too. If this
    /// node lacks the write, it was replaced or removed.
    #[must_use]
    pub fn was_purged(&self, signed: &Signed) -> bool {
        let named = self.horizon.get(&signed.write.author);
        let mut named = named.into_iter().flat_map(BTreeMap::values);
        self.may_be_outdated(signed) && named.any(|last| signed.write.dot() <= *last)
    }

    /// The purges that name this write or a later one of its author.
    pub(super) fn purges_over(&self, signed: &Signed) -> Vec<WriteId> {
        let named = self
            .horizon
            .get(&signed.write.author)
            .filter(|_| self.may_be_outdated(signed));
        let covering = named
            .into_iter()
            .flatten()
            .filter(|(by, last)| signed.write.dot() <= **last && !self.is_void(by));
        let entries = covering
            .filter_map(|(by, _)| self.entries.get(&Key::system(kind::PURGE, by.to_string())));
        entries
            .flat_map(|entry| entry.siblings())
            .map(|purge| purge.id())
            .collect()
    }

    /// Whether the purges of a node no longer count, because it was removed.
    fn is_void(&self, purger: &NodeId) -> bool {
        self.trust.is_revoked(purger)
    }

    /// Whether a peer has sent everything that it holds and that this node lacked. `given` has the peer's writes, which
    /// this node has already processed.
    #[must_use]
    pub fn has_all_of(&self, given: &[Arc<Signed>], theirs: &Theirs) -> bool {
        let mut siblings: BTreeMap<u64, BTreeSet<u128>> = BTreeMap::new();
        for signed in given {
            let key = signed.write.key.digest();
            siblings.entry(key).or_default().insert(signed.hash);
        }
        let mut leaves = theirs.iter().flat_map(|(_, leaves)| leaves);
        leaves.all(|(key, leaf)| {
            let given = siblings.get(key).cloned();
            self.digests.leaf(*key) == Some(*leaf)
                || given.is_some_and(|given| leaf_of(*key, given) == *leaf)
        })
    }

    /// Purges that this node refuses because their authors were removed or demoted. The peer that sent
    /// them must be told.
    pub(super) fn refused_purges(&self, given: &[Arc<Signed>]) -> Vec<WriteId> {
        let covers = |signed: &Arc<Signed>| {
            let entry = self.entries.get(&signed.write.key);
            entry.is_some_and(|entry| entry.covers(signed))
        };
        let purges = given.iter().filter(|one| one.write.key.kind == kind::PURGE);
        let refused = purges.filter(|one| !covers(one) && self.check_author(one).is_err());
        refused.map(|signed| signed.id()).collect()
    }

    /// Accepts the purges of a peer that [sent everything](Self::has_all_of) it holds. The caller must then at once
    /// [drop](Self::drop_outdated) the writes that the purges cover and the peer lacks.
    pub fn receive_purges(&mut self, given: &[Arc<Signed>]) -> Received {
        let mut received = Received::default();
        for signed in given {
            if signed.write.key.kind == kind::PURGE {
                self.judge(signed, false, &mut received);
            }
        }
        received
    }

    /// The writes that this node holds and a peer lacks, up to their author's write in `last`.
    #[must_use]
    pub fn outdated(
        &self,
        last: &BTreeMap<Actor, u64>,
        given: &[Arc<Signed>],
        theirs: &Theirs,
    ) -> Vec<Arc<Signed>> {
        let given: BTreeSet<u128> = given.iter().map(|signed| signed.hash).collect();
        let is_outdated = |signed: &Arc<Signed>| {
            let last = last.get(&signed.write.author);
            self.may_be_outdated(signed)
                && !given.contains(&signed.hash)
                && last.is_some_and(|last| signed.write.dot() <= *last)
        };
        let differing = self.differing_from(theirs).into_iter();
        let held = differing.filter_map(|key| Some(self.entries.get(&key)?.siblings()));
        held.flatten().filter(is_outdated).collect()
    }

    /// Drops writes that [`Self::outdated`] returned.
    pub fn drop_outdated(&mut self, outdated: &[Arc<Signed>]) {
        let hashes: BTreeSet<u128> = outdated.iter().map(|signed| signed.hash).collect();
        for signed in outdated {
            let key = &signed.write.key;
            if let Some(entry) = self.entries.get_mut(key) {
                entry.retain(|one| !hashes.contains(&one.hash));
                self.refresh(key);
            }
        }
    }

    /// Entries that a peer lacks or holds in another state.
    fn differing_from(&self, theirs: &Theirs) -> Vec<Key> {
        let mut differing = Vec::new();
        for (bucket, leaves) in theirs {
            let leaves: BTreeMap<u64, u64> = leaves.iter().copied().collect();
            let ours = self.digests.leaves(usize::from(*bucket)).into_iter();
            let unequal = ours.filter(|(key, leaf)| leaves.get(key) != Some(leaf));
            differing.extend(unequal.filter_map(|(key, _)| self.key_of_digest(key).cloned()));
        }
        differing
    }

    /// Whether a write can be outdated at all. Entries that decide which nodes are trusted, or belong to a zone, are never purged, and purges
    /// replace each other. A tombstone that comes back does no harm. A node that purged a tombstone may even need it
    /// again, if others refuse its purge.
    fn may_be_outdated(&self, signed: &Signed) -> bool {
        let (key, payload) = (&signed.write.key, &signed.write.payload);
        let is_kept = key.says_whom_to_trust()
            || key.zone().is_some()
            || key.kind == kind::PURGE
            || payload.is_none();
        !is_kept
            && !self.is_beyond_purges(&signed.write)
            && !bugs::is_planted(PlantedBug::OldDiskBelieved)
    }
}
