//! Purges: how tombstones go, and removed entries still stay removed.
//!
//! A node writes a purge at a moment when all members hold the same registry. For each author that its tombstones name, the purge has
//! the last dot that they knew, and the dots up to it that the registry still held. All other writes up to that dot were replaced or
//! removed for good. This is the causal context of an observed-remove set. Whether a write is purged depends only on the
//! entries, so a disk from before a purge brings nothing back, whenever and from whom it hears of the purge.
//!
//! A purge can remove what a tombstone can, so it counts as an order: a demoted node can't write one, and its dots are void once its author is removed.
//! Another manager then repeats them in a purge of its own.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{Actor, Entry, Key, Registry, Signed, WRITE_BYTES_MAX, Write, kind, may::is_order};
use crate::payload::{PurgeRecord, json};

/// The maximum number of tombstones in one purge.
pub(crate) const PURGED_MAX: usize = 4_096;
/// The maximum number of authors whose last writes one purge names.
const AUTHORS_MAX: usize = 4_096;
/// The rest of a write is room for its key and its version vector.
const PAYLOAD_BYTES_MAX: usize = WRITE_BYTES_MAX / 4 * 3;

/// The last dot of each author.
type Dots = BTreeMap<Actor, u64>;

/// The payload of a purge.
#[derive(Serialize, Deserialize)]
struct Payload {
    #[serde(flatten)]
    record: PurgeRecord,
    /// For each item of `last_dots`, the dots that stay, each as its distance from the one before. `None`: version 0.2 or an
    /// earlier one has written the purge, which then drops only the tombstones that it names.
    #[serde(rename = "Kept", default)]
    kept: Option<Vec<Vec<u64>>>,
}

/// A decoded purge.
#[derive(Debug)]
pub(super) struct Purge {
    by: NodeId,
    tombstones: BTreeSet<u128>,
    last: Dots,
    /// Sorted. See [`Payload::kept`].
    kept: Option<BTreeMap<Actor, Vec<u64>>>,
}

/// The purges in each entry.
pub(super) type Purges = OrdMap<Key, Vec<Arc<Purge>>>;

impl Purge {
    fn of(write: &Write) -> Option<Self> {
        let Payload { record, kept } = serde_json::from_slice(write.payload.as_ref()?).ok()?;
        let named = record.last_dots.iter().take(AUTHORS_MAX);
        let named = Vec::from_iter(named.map(|(node, generation, dot)| {
            let (node, generation) = (node.parse().ok()?, *generation);
            Some((Actor { node, generation }, *dot))
        }));
        let kept = kept.map(|lists| {
            let lists = named.iter().zip(lists);
            lists
                .filter_map(|(named, gaps)| Some((named.as_ref()?.0, sums(gaps))))
                .collect()
        });
        let hashes = record.tombstones.iter();
        Some(Self {
            by: write.author.node,
            tombstones: hashes
                .filter_map(|text| u128::from_str_radix(text, 16).ok())
                .collect(),
            last: named.into_iter().flatten().collect(),
            kept,
        })
    }

    fn reaches(&self, write: &Write) -> bool {
        let last = self.last.get(&write.author);
        last.is_some_and(|last| write.dot() <= *last)
    }

    fn leaves_out(&self, write: &Write) -> bool {
        let kept = self.kept.as_ref().and_then(|kept| kept.get(&write.author));
        kept.is_some_and(|kept| self.reaches(write) && kept.binary_search(&write.dot()).is_err())
    }

    /// A node names only its own tombstones.
    fn names(&self, signed: &Signed) -> bool {
        self.by == signed.write.author.node && self.tombstones.contains(&signed.hash)
    }
}

fn sums(mut gaps: Vec<u64>) -> Vec<u64> {
    let mut sum = 0_u64;
    for gap in &mut gaps {
        sum = sum.saturating_add(*gap);
        *gap = sum;
    }
    gaps
}

fn gaps(dots: &BTreeSet<u64>) -> Vec<u64> {
    let before = std::iter::once(&0).chain(dots);
    dots.iter().zip(before).map(|(a, b)| a - b).collect()
}

/// The highest dot of each author.
fn highest<'a>(all: impl Iterator<Item = &'a Dots>) -> Dots {
    let mut last = Dots::new();
    for (actor, dot) in all.flatten() {
        let known = last.entry(*actor).or_default();
        *known = (*known).max(*dot);
    }
    last
}

/// Whether a write is a tombstone that may be purged. One with an order's note stays, or any node could resend the signed order that it replaced.
pub(super) fn is_plain_tombstone(write: &Write) -> bool {
    write.payload.is_none() && write.note.is_none()
}

impl Registry {
    /// Whether a write was replaced or removed before a purge.
    pub(super) fn is_purged(&self, signed: &Signed) -> bool {
        let write = &signed.write;
        let is_named = is_plain_tombstone(write) && self.purges().any(|one| one.names(signed));
        is_named
            || (self.valid_purges().any(|one| one.leaves_out(write)) && self.can_be_purged(write))
    }

    /// Whether any purge, even a void one, reaches this write. If this node lacks it, it was replaced or removed.
    #[must_use]
    pub fn was_purged(&self, signed: &Signed) -> bool {
        let write = &signed.write;
        let is_reached = self.purges().any(|one| one.reaches(write))
            || self.imposed.purgers_of(write).next().is_some();
        is_reached && write.payload.is_some() && self.can_be_purged(write)
    }

    /// Whether a purge's dots apply to a write. They don't if no manager can remove it alone.
    pub(super) fn can_be_purged(&self, write: &Write) -> bool {
        let key = &write.key;
        let stays = key.says_whom_to_trust()
            || key.zone().is_some()
            || matches!(key.kind.as_str(), kind::PURGE | kind::FACTS)
            || write.note.is_some()
            || (self.grants().is_locked() && is_order(key, write.payload.as_deref()));
        !stays && !bugs::is_planted(PlantedBug::OldDiskBelieved)
    }

    /// The hashes of this node's tombstones that it may purge.
    pub(crate) fn own_tombstones(&self) -> BTreeSet<u128> {
        let all = self.tombstones();
        all.filter(|one| one.write.author.node == self.author.node)
            .filter(|one| is_plain_tombstone(&one.write))
            .map(|one| one.hash)
            .collect()
    }

    /// Whether this node should repeat a purge of an earlier version or of a removed node, so that it keeps old disks out.
    pub(crate) fn has_purge_to_renew(&self) -> bool {
        let current = self.valid_purges().filter(|one| one.kept.is_some());
        let covered = highest(current.map(|one| &one.last));
        let is_new = |(actor, dot): (&Actor, &u64)| covered.get(actor) < Some(dot);
        self.dots_to_renew().iter().any(is_new)
            && self.last_dots(&BTreeSet::new()).iter().any(is_new)
    }

    /// The last dots of the purges that keep no old disk out.
    fn dots_to_renew(&self) -> Dots {
        let (void, valid): (Vec<_>, Vec<_>) =
            (self.purges()).partition(|one| self.trust.is_revoked(&one.by));
        let mut void = highest(void.iter().map(|one| &one.last));
        // A thief could name dots that a member has yet to use.
        let is_used = |actor: &Actor, dot: u64| {
            let mut writes = self.entries.values().flat_map(Entry::siblings);
            self.trust.is_revoked(&actor.node)
                || (*actor == self.author && dot <= self.counter)
                || writes.any(|one| one.write.author == *actor && one.write.dot() >= dot)
        };
        void.retain(|actor, dot| is_used(actor, *dot));
        let old = valid.iter().filter(|one| one.kept.is_none());
        highest(old.map(|one| &one.last).chain([&void]))
    }

    /// The entry that purges these tombstones of this node. **All members must hold this very registry.** `None`: it would be too large.
    pub(crate) fn purge_of(&self, tombstones: &BTreeSet<u128>) -> Option<(Key, Vec<u8>)> {
        let last = self.last_dots(tombstones);
        let mut kept = BTreeMap::from_iter(last.keys().map(|actor| (*actor, BTreeSet::new())));
        for signed in self.entries.values().flat_map(Entry::siblings) {
            let (author, dot) = (signed.write.author, signed.write.dot());
            if last.get(&author) >= Some(&dot) && !tombstones.contains(&signed.hash) {
                kept.entry(author).or_default().insert(dot);
            }
        }
        let named = last.iter();
        let record = PurgeRecord {
            tombstones: Vec::from_iter(tombstones.iter().map(|hash| format!("{hash:032x}"))),
            last_dots: Vec::from_iter(
                named.map(|(a, dot)| (a.node.to_string(), a.generation, *dot)),
            ),
            root: self.digests.root(),
        };
        let kept = Some(kept.values().map(gaps).collect());
        let payload = json(&Payload { record, kept })?;
        let key = Key::system(kind::PURGE, self.author.node.to_string());
        (payload.len() <= PAYLOAD_BYTES_MAX).then_some((key, payload))
    }

    /// Each author's last dot in these tombstones, and in the purges that this node's next one repeats.
    fn last_dots(&self, tombstones: &BTreeSet<u128>) -> Dots {
        if bugs::is_planted(PlantedBug::TombstoneDroppedEarly) {
            return Dots::new();
        }
        let own = self.valid_purges().filter(|one| one.by == self.author.node);
        let renewed = self.dots_to_renew();
        let ripe = Vec::from_iter(
            self.tombstones()
                .filter(|one| tombstones.contains(&one.hash)),
        );
        let clocks = ripe.iter().map(|one| &one.write.clock);
        let all = own.map(|one| &one.last).chain([&renewed]).chain(clocks);
        let mut last = Vec::from_iter(highest(all));
        last.sort_by_key(|(actor, dot)| (std::cmp::Reverse(*dot), *actor));
        last.into_iter().take(AUTHORS_MAX).collect()
    }

    /// The last writes that the purges of one node name, by author.
    #[must_use]
    pub fn purged_up_to(&self, by: &NodeId) -> BTreeMap<Actor, u64> {
        let (own, imposed) = (self.purges(), self.imposed.last_of(by));
        let own = own.filter(|one| one.by == *by).map(|one| &one.last);
        highest(own.chain([&imposed]))
    }

    /// Decodes the purges of an entry that has changed.
    pub(super) fn learn_purges(&mut self, key: &Key) {
        let siblings = self.entry(key).map(Entry::siblings).unwrap_or_default();
        let purges = siblings.iter().filter_map(|one| Purge::of(&one.write));
        self.purges
            .insert(key.clone(), purges.map(Arc::new).collect());
        let is_later = |one: &Purge| one.last.get(&self.author) > Some(&self.counter);
        let is_behind = self.valid_purges().any(is_later);
        self.heard_newer_self |= is_behind;
        self.has_lost_writes |= is_behind;
    }

    fn purges(&self) -> impl Iterator<Item = &Purge> {
        self.purges.values().flatten().map(Arc::as_ref)
    }

    fn valid_purges(&self) -> impl Iterator<Item = &Purge> {
        self.purges().filter(|one| !self.trust.is_revoked(&one.by))
    }
}
