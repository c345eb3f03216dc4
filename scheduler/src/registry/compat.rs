//! The released functions with which a caller carried purges out. A registry does that by itself: see `purges.rs`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use shoal_membership::NodeId;

use super::{
    Actor, Key, Received, Registry, Signed, SignedBytes, Write, entry::leaf_of, kind,
    purges::is_plain_tombstone,
};

/// The last writes that were known when tombstones were purged. The inner map has the number of an author's last write
/// for each node that purged.
pub type Horizon = BTreeMap<Actor, BTreeMap<NodeId, u64>>;

/// The buckets in which a peer's state differs from this node's, each with the digests of the peer's keys
/// and of their states.
pub type Theirs = [(u8, Vec<(u64, u64)>)];

/// What a caller has told a registry to refuse. It is empty in an agent.
#[derive(Clone, Debug, Default)]
pub(super) struct Imposed {
    /// By author and hash.
    tombstones: BTreeSet<(NodeId, u128)>,
    horizon: Horizon,
    /// The horizon does not apply to these keys, whose writes were given up.
    reopened: BTreeSet<Key>,
}

impl Imposed {
    pub(super) fn purgers_of(&self, write: &Write) -> impl Iterator<Item = &NodeId> {
        let (named, dot) = (self.horizon.get(&write.author), write.dot());
        let named = named.into_iter().flatten();
        named.filter_map(move |(by, last)| (dot <= *last).then_some(by))
    }

    pub(super) fn last_of(&self, by: &NodeId) -> BTreeMap<Actor, u64> {
        let named = self.horizon.iter();
        let named = named.filter_map(|(actor, purges)| Some((*actor, *purges.get(by)?)));
        named.collect()
    }

    pub(super) fn reopen(&mut self, keys: &BTreeSet<Key>) {
        if !self.horizon.is_empty() {
            self.reopened.extend(keys.iter().cloned());
        }
    }

    fn names(&self, signed: &Signed) -> bool {
        let name = (signed.write.author.node, signed.hash);
        is_plain_tombstone(&signed.write) && self.tombstones.contains(&name)
    }
}

impl Registry {
    /// Drops all entries except evictions and those that decide which nodes are trusted. The caller fetches the dropped
    /// entries from another member again. Returns the dropped keys.
    pub fn forget_all_but_trust(&mut self) -> BTreeSet<Key> {
        let is_trust = |key: &Key| key.says_whom_to_trust() || key.kind == kind::EVICTION;
        let dropped: BTreeSet<Key> = self
            .entries
            .keys()
            .filter(|key| !is_trust(key))
            .cloned()
            .collect();
        for key in &dropped {
            self.entries.remove(key);
            self.refresh(key);
        }
        dropped
    }

    /// Drops these tombstones, named by their authors and hashes, and refuses them from now on. The set replaces
    /// that of the last call. Returns the entries that changed.
    pub fn purge(&mut self, tombstones: BTreeSet<(NodeId, u128)>) -> BTreeSet<Key> {
        self.imposed.tombstones = tombstones;
        self.drop_writes(&self.held_where(|signed| self.imposed.names(signed)))
    }

    /// Replaces the horizon, and refuses unknown writes up to it from now on. This node must already hold all writes up
    /// to the horizon that were not replaced or removed.
    pub fn refuse_up_to(&mut self, horizon: Horizon) {
        let own = horizon.get(&self.author).into_iter().flatten();
        let is_later =
            |(by, dot): (&NodeId, &u64)| *dot > self.counter && !self.trust.is_revoked(by);
        let is_behind = own.into_iter().any(is_later);
        self.heard_newer_self |= is_behind;
        self.has_lost_writes |= is_behind;
        self.imposed.horizon = horizon;
    }

    /// Whether the caller has told this registry to refuse a write that it lacks.
    pub(super) fn is_told_to_refuse(&self, signed: &Signed, is_own: bool) -> bool {
        let mut purgers = self.imposed.purgers_of(&signed.write);
        self.imposed.names(signed)
            || (purgers.any(|by| !self.trust.is_revoked(by))
                && !is_own
                && self.may_be_outdated(signed)
                && !self.imposed.reopened.contains(&signed.write.key))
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

    /// Like [`Self::merge`], but leaves the purges to [`Self::receive_purges`].
    pub fn receive(&mut self, batch: Vec<SignedBytes>) -> Received {
        let mut received = self.merge_where(batch, |one| one.write.key.kind != kind::PURGE);
        let is_refused = |one: &&Arc<Signed>| {
            one.write.key.kind == kind::PURGE
                && self
                    .entry(&one.write.key)
                    .is_none_or(|entry| !entry.covers(one))
                && self.check_author(one).is_err()
        };
        let refused = received.given.iter().filter(is_refused);
        received.unendorsed.extend(refused.map(|one| one.id()));
        received
    }

    /// Accepts the purges among these writes.
    pub fn receive_purges(&mut self, given: &[Arc<Signed>]) -> Received {
        let purges = given.iter().filter(|one| one.write.key.kind == kind::PURGE);
        self.merge(purges.map(|one| one.to_bytes()).collect())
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
        self.drop_writes(outdated);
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

    fn may_be_outdated(&self, signed: &Signed) -> bool {
        signed.write.payload.is_some() && self.can_be_purged(&signed.write)
    }
}
