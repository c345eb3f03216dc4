//! The registry: the desired state of the cluster. It is a map of multi-value registers, and every
//! node holds all of it, except the entries of other zones: see `zones.rs`.
//!
//! Each entry merges independently of the others. The registry reads no clock, and uses no disk or network. This node's
//! own writes must be on the disk before they are sent. So the caller gets a new write from `prepare`, stores it, and
//! then passes it to `apply`.

mod act;
mod admission;
mod aside;
mod authority;
mod compat;
mod counted_members;
mod demotion;
mod digest;
mod endorsement;
mod entry;
mod grants;
mod key;
mod may;
mod note;
mod ordering;
mod purges;
mod receiving;
mod refusals;
mod refused;
mod settling;
mod shares;
mod signed;
mod stamp;
mod terms;
mod trust;
mod writing;
mod zones;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

pub use act::{Act, ActRecord, Ids, witness_entry};
pub use admission::{Admission, Revocation};
pub use authority::{Subject, subject};
pub use compat::{Horizon, Theirs};
pub use digest::{BUCKETS, DigestTree, Leaf};
use digest::{first_u64, first_u128};
pub use endorsement::{ENDORSED_MAX, endorse};
pub use entry::Entry;
pub use grants::Grants;
use imbl::{OrdMap, OrdSet};
pub use key::{Key, kind};
pub use may::{Denied, is_order, may};
pub(crate) use may::{may_if_signed, still_counts};
pub use note::{OrderNote, PastOrder};
pub use ordering::Unsigned;
pub(crate) use purges::PURGED_MAX;
pub(crate) use refusals::Refuser;
pub use refused::Refused;
use shoal_membership::{
    ClusterId, NodeId, SecretKey,
    bugs::{self, PlantedBug},
};
pub use signed::{Actor, BadWrite, FORMAT, Signed, SignedBytes, WRITE_BYTES_MAX, Write, WriteId};
pub use stamp::{HybridClock, Stamp};
pub use terms::JoinTerms;
pub use trust::Trust;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::Rejected;

/// The result of receiving a batch of writes.
#[derive(Debug, Default)]
pub struct Received {
    /// Entries that changed.
    pub changed: BTreeSet<Key>,
    /// The writes that were accepted and are new here.
    pub new: Vec<Arc<Signed>>,
    /// The number of writes that were refused.
    pub refused_count: usize,
    /// The refused writes whose author was removed or demoted, and that no member endorses.
    pub unendorsed: Vec<WriteId>,
    /// The number of refused writes that were purged.
    pub purged: usize,
    /// All writes in the batch that could be read.
    pub given: Vec<Arc<Signed>>,
}

/// All entries that this node holds. Copies share memory.
#[derive(Clone, Debug)]
pub struct Registry {
    cluster: ClusterId,
    secret: SecretKey,
    author: Actor,
    counter: u64,
    clock: HybridClock,
    entries: OrdMap<Key, Entry>,
    keys_by_digest: OrdMap<u64, Key>,
    digests: DigestTree,
    sums: zones::Sums,
    /// Entries with a tombstone among their siblings.
    tombstones: OrdSet<Key>,
    trust: Trust,
    /// Whether an entry about trust was dropped since the registry last settled.
    has_lost_trust: bool,
    purges: purges::Purges,
    imposed: compat::Imposed,
    /// Writes of stolen nodes that are held back: see `aside.rs`.
    aside: BTreeMap<Key, Vec<Arc<Signed>>>,
    /// Nodes whose removal this node has signed, but not yet stored on its disk.
    removing: BTreeMap<Key, NodeId>,
    /// Nodes whose demotion this node has signed, but not yet stored on its disk.
    demoting: BTreeMap<Key, NodeId>,
    /// Whether another node names a later write of this node than this node knows.
    heard_newer_self: bool,
    /// Whether this node has certainly made a later write than it knows.
    has_lost_writes: bool,
    shares: shares::Shares,
    /// The last orders that were dropped because they no longer count.
    dropped: Vec<(String, Denied)>,
}

impl Registry {
    /// An empty registry. `counter` is the number of this author's last known write.
    #[must_use]
    pub fn new(cluster: ClusterId, secret: SecretKey, generation: u64, counter: u64) -> Self {
        let author = Actor {
            node: secret.node_id(),
            generation,
        };
        Self {
            cluster,
            secret,
            author,
            counter,
            clock: HybridClock::default(),
            entries: OrdMap::new(),
            keys_by_digest: OrdMap::new(),
            digests: DigestTree::default(),
            sums: zones::Sums::default(),
            tombstones: OrdSet::new(),
            trust: Trust::default(),
            has_lost_trust: false,
            purges: OrdMap::new(),
            imposed: compat::Imposed::default(),
            aside: BTreeMap::new(),
            removing: BTreeMap::new(),
            demoting: BTreeMap::new(),
            heard_newer_self: false,
            has_lost_writes: false,
            shares: shares::Shares::default(),
            dropped: Vec::new(),
        }
    }

    /// The cluster that this registry belongs to.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The author of this node's writes.
    #[must_use]
    pub fn author(&self) -> Actor {
        self.author
    }

    /// The number of this node's last write.
    #[must_use]
    pub fn counter(&self) -> u64 {
        self.counter
    }

    /// The keys of members, and which of them were removed or demoted.
    #[must_use]
    pub fn trust(&self) -> &Trust {
        &self.trust
    }

    /// Digests of the whole state.
    #[must_use]
    pub fn digests(&self) -> &DigestTree {
        &self.digests
    }

    /// How far the logical clock is ahead of this machine's clock. It is ahead if another node's clock is, or if this
    /// machine's clock was set back.
    #[must_use]
    pub fn clock_ahead_of(&self, wall: Duration) -> Duration {
        self.clock.ahead_of(wall)
    }

    /// An entry, unless it was never written or was purged.
    #[must_use]
    pub fn entry(&self, key: &Key) -> Option<&Entry> {
        self.entries.get(key)
    }

    /// The winning write of an entry. `None`: the entry doesn't exist or was removed.
    #[must_use]
    pub fn read(&self, key: &Key) -> Option<Arc<Signed>> {
        self.entries
            .get(key)?
            .winner()
            .filter(|signed| signed.write.payload.is_some())
    }

    /// The JSON payload of an entry, and its winning write. `None`: the entry doesn't exist, was removed, or has a
    /// payload of another form.
    #[must_use]
    pub fn read_as<T: serde::de::DeserializeOwned>(&self, key: &Key) -> Option<(T, Arc<Signed>)> {
        let signed = self.read(key)?;
        let value = serde_json::from_slice(signed.write.payload.as_ref()?).ok()?;
        Some((value, signed))
    }

    /// All entries of a kind that were not removed, each with its winning write.
    pub fn of_kind<'a>(
        &'a self,
        namespace: &str,
        kind: &str,
    ) -> impl Iterator<Item = (&'a Key, &'a Entry, Arc<Signed>)> + use<'a> {
        let first = Key {
            namespace: namespace.into(),
            kind: kind.into(),
            name: String::new(),
        };
        let (namespace, kind) = (namespace.to_owned(), kind.to_owned());
        self.entries
            .range(first..)
            .take_while(move |(key, _)| key.namespace == namespace && key.kind == kind)
            .filter_map(|(key, entry)| {
                let winner = entry.winner()?;
                winner
                    .write
                    .payload
                    .is_some()
                    .then_some((key, entry, winner))
            })
    }

    /// All entries, tombstones included.
    pub fn entries(&self) -> impl Iterator<Item = (&Key, &Entry)> {
        self.entries.iter()
    }

    /// All tombstones that this node holds.
    pub fn tombstones(&self) -> impl Iterator<Item = Arc<Signed>> + '_ {
        let entries = self.tombstones.iter().filter_map(|key| self.entry(key));
        let siblings = entries.flat_map(Entry::siblings);
        siblings.filter(|signed| signed.write.payload.is_none())
    }

    /// The key with this digest.
    #[must_use]
    pub fn key_of_digest(&self, digest: u64) -> Option<&Key> {
        self.keys_by_digest.get(&digest)
    }

    /// A copy of the registry for another member, which signs with this key.
    #[must_use]
    pub fn of_another(mut self, secret: SecretKey, generation: u64, counter: u64) -> Self {
        let node = secret.node_id();
        self.author = Actor { node, generation };
        (self.secret, self.counter) = (secret, counter);
        self
    }

    /// Starts a new generation of this author. The numbers of its writes start from 1 again.
    pub fn start_generation(&mut self, generation: u64) {
        if !bugs::is_planted(PlantedBug::DotsReused) {
            self.author.generation = generation;
        }
        self.counter = 0;
        (self.heard_newer_self, self.has_lost_writes) = (false, false);
    }

    fn take_in(&mut self, signed: Arc<Signed>) -> bool {
        let key = signed.write.key.clone();
        let old_endorsements = match key.kind.as_str() {
            kind::ENDORSEMENT => self.entries.get(&key).map(Entry::siblings),
            _ => None,
        };
        let entry = self.entries.entry(key.clone()).or_default();
        if !entry.apply(signed.clone()) {
            return false;
        }
        let siblings = entry.siblings();
        if siblings.len() > 1 {
            tracing::debug!(%key, "an entry has concurrent writes: all are kept until the next write replaces them");
        }
        self.refresh(&key);
        for endorsement in old_endorsements.into_iter().flatten() {
            self.trust.forget_endorsement(&endorsement.write);
        }
        for signed in siblings {
            self.trust.learn(&signed.write);
        }
        self.count_share(&signed);
        true
    }

    /// Updates the digests of an entry, and drops the entry if it is empty.
    fn refresh(&mut self, key: &Key) {
        if key.kind == kind::PURGE && key.namespace == "system" {
            self.learn_purges(key);
        }
        let digest = key.digest();
        self.sums
            .toggle(key, self.digests.leaf(digest).unwrap_or(0));
        match self.entries.get(key) {
            Some(entry) if !entry.is_empty() => {
                if bugs::is_planted(PlantedBug::DigestWithoutTombstones) && self.read(key).is_none()
                {
                    return self.digests.remove(digest);
                }
                let leaf = entry.leaf(key);
                self.digests.set(digest, leaf);
                self.sums.toggle(key, leaf);
                if !self.keys_by_digest.contains_key(&digest) {
                    self.keys_by_digest.insert(digest, key.clone());
                }
                if entry
                    .siblings()
                    .iter()
                    .any(|one| one.write.payload.is_none())
                {
                    self.tombstones.insert(key.clone());
                } else if self.tombstones.contains(key) {
                    self.tombstones.remove(key);
                }
            }
            _ => {
                self.entries.remove(key);
                self.digests.remove(digest);
                self.keys_by_digest.remove(&digest);
                self.tombstones.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests;
