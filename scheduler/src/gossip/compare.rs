//! Finds and exchanges the differences between two peers with two questions. The peer that answers keeps no state.
//!
//! Both the desired and the observed state are divided into 256 buckets. The asker first sends the digests of its
//! buckets (2 KiB for each state). For each bucket that differs, the other peer answers with the bucket's leaves: a
//! digest of each entry or record. Then the asker sends what the other peer lacks, and names what it wants itself. All
//! amounts are limited. The next exchange finds what did not fit, since the root digests still differ.

use std::collections::BTreeMap;

use super::wire::{Answer, BucketLeaves, Differences, Query};
use crate::{
    observed::{KeptRecord, Observed, Record},
    registry::{BUCKETS, DigestTree, ENDORSED_MAX, Leaf, Registry, SignedBytes, WriteId},
};

/// The maximum number of leaves in one answer, for each of the two states. An answer with only one bucket may have
/// more.
const LEAVES_MAX: usize = 20_000;
/// The maximum size of the writes in one message, and of the records: 1 MiB each. A message with only one write or
/// record may be larger.
const TRADE_BYTES_MAX: usize = 1024 * 1024;
/// The maximum number of keys that one message may ask for.
const WANTED_MAX: usize = 4_096;

/// The question that starts an exchange.
#[must_use]
pub fn comparison(registry: &Registry, observed: &Observed, members: u64) -> Query {
    Query::Compare {
        desired: registry.digests().buckets().to_vec(),
        observed: observed.digests().buckets().to_vec(),
        members,
    }
}

/// Answers `Compare`. The caller adds the member list, and whether this node has completed its own sync.
#[must_use]
pub fn find_differences(
    registry: &Registry,
    observed: &Observed,
    desired_buckets: &[u64],
    observed_buckets: &[u64],
) -> Differences {
    Differences {
        desired: differing_buckets(registry.digests(), desired_buckets),
        observed: differing_buckets(observed.digests(), observed_buckets),
        members: Vec::new(),
        is_settled: false,
    }
}

/// The digests of what one branch gets. An exchange with these in place of the whole ones leaves other zones out.
pub(crate) struct ZoneDigests {
    pub(crate) desired: DigestTree,
    pub(crate) observed: DigestTree<KeptRecord>,
}

impl ZoneDigests {
    pub(crate) fn comparison(&self, zone: &str) -> Query {
        Query::CompareZone {
            zone: zone.to_owned(),
            desired: self.desired.buckets().to_vec(),
            observed: self.observed.buckets().to_vec(),
        }
    }

    pub(crate) fn differences(&self, desired: &[u64], observed: &[u64]) -> Differences {
        Differences {
            desired: differing_buckets(&self.desired, desired),
            observed: differing_buckets(&self.observed, observed),
            ..Differences::default()
        }
    }
}

fn differing_buckets(ours: &DigestTree<impl Leaf>, theirs: &[u64]) -> Vec<BucketLeaves> {
    if theirs.len() != BUCKETS {
        return Vec::new();
    }
    let mut budget = LEAVES_MAX;
    let mut differing = Vec::new();
    for (index, digest) in ours.buckets().iter().enumerate() {
        let Ok(bucket) = u8::try_from(index) else {
            break;
        };
        if theirs[index] == *digest {
            continue;
        }
        let leaves = ours.leaves(index);
        if leaves.len() > budget && !differing.is_empty() {
            break;
        }
        budget = budget.saturating_sub(leaves.len());
        differing.push((bucket, leaves));
    }
    differing
}

/// Whether these differences may be incomplete, because one answer can't hold more.
#[must_use]
pub fn may_be_cut(differing: &[BucketLeaves]) -> bool {
    let sizes = differing.iter().map(|(_, leaves)| leaves.len());
    let largest = sizes.clone().max().unwrap_or_default();
    sizes.sum::<usize>() + largest > LEAVES_MAX
}

/// The second question of the asker: what it sends, and what it wants.
#[derive(Clone, Debug, Default)]
pub struct Trade {
    /// Writes that the other peer lacks.
    pub writes: Vec<SignedBytes>,
    /// Records that the other peer lacks.
    pub records: Vec<Record>,
    /// Digests of the keys whose writes the asker wants.
    pub want_writes: Vec<u64>,
    /// Digests of the names whose records the asker wants.
    pub want_records: Vec<u64>,
}

impl Trade {
    /// Whether the asker may want more than one message can ask for.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.want_writes.len() >= WANTED_MAX || self.want_records.len() >= WANTED_MAX
    }

    /// Works out what to send and what to ask for, given the differences that the other peer found.
    #[must_use]
    pub fn of(registry: &Registry, observed: &Observed, differences: &Differences) -> Self {
        Self::within(None, registry, observed, differences)
    }

    pub(crate) fn within(
        zone: Option<&ZoneDigests>,
        registry: &Registry,
        observed: &Observed,
        differences: &Differences,
    ) -> Self {
        let (push, want_writes) = sides(
            zone.map_or(registry.digests(), |zone| &zone.desired),
            &differences.desired,
        );
        let (push_records, want_records) = sides(
            zone.map_or(observed.digests(), |zone| &zone.observed),
            &differences.observed,
        );
        Self {
            writes: writes_of(registry, &push),
            records: records_of(observed, &push_records),
            want_writes,
            want_records,
        }
    }
}

/// Compares the named buckets. Returns the keys that the other peer lacks or holds in another state,
/// and those that this node lacks or holds in another state.
fn sides(ours: &DigestTree<impl Leaf>, theirs: &[BucketLeaves]) -> (Vec<u64>, Vec<u64>) {
    let (mut push, mut want) = (Vec::new(), Vec::new());
    // A hostile peer may name a bucket several times. Each bucket counts once.
    let theirs: BTreeMap<u8, &Vec<(u64, u64)>> = theirs
        .iter()
        .map(|(bucket, leaves)| (*bucket, leaves))
        .collect();
    for (bucket, leaves) in &theirs {
        // Only a hostile peer sends leaves out of order, or a key twice.
        let mut theirs = leaves.to_vec();
        theirs.sort_unstable();
        theirs.dedup_by_key(|(key, _)| *key);
        let held = ours.leaves(usize::from(*bucket));
        push.extend(only_in_first(&held, &theirs));
        want.extend(only_in_first(&theirs, &held));
    }
    want.truncate(WANTED_MAX);
    (push, want)
}

/// The keys of the leaves that the second list lacks. Both lists must be sorted.
fn only_in_first(first: &[(u64, u64)], second: &[(u64, u64)]) -> impl Iterator<Item = u64> {
    let mut second = second.iter().peekable();
    let lacking = first.iter().filter(move |leaf| {
        while second.next_if(|other| other < leaf).is_some() {}
        second.peek() != Some(leaf)
    });
    lacking.map(|(key, _)| *key)
}

/// Answers `Trade`. The caller must process the asker's writes and records first.
#[must_use]
pub fn answer_trade(
    registry: &Registry,
    observed: &Observed,
    want_writes: &[u64],
    want_records: &[u64],
    mut refused: Vec<WriteId>,
) -> Answer {
    refused.truncate(ENDORSED_MAX);
    let first = |wanted: &[u64]| wanted[..wanted.len().min(WANTED_MAX)].to_vec();
    Answer::Traded {
        writes: writes_of(registry, &first(want_writes)),
        records: records_of(observed, &first(want_records)),
        refused,
    }
}

/// The writes of these keys, as many as fit. Entries that decide which nodes are trusted come first,
/// since the other peer needs them to accept the rest.
fn writes_of(registry: &Registry, digests: &[u64]) -> Vec<SignedBytes> {
    let mut keys: Vec<_> = digests
        .iter()
        .filter_map(|one| registry.key_of_digest(*one))
        .collect();
    keys.sort_by_key(|key| (!key.says_whom_to_trust(), *key));
    let mut budget = TRADE_BYTES_MAX;
    let mut writes = Vec::new();
    // The siblings of an entry merge one by one, so it doesn't matter if only some of them fit.
    let entries = keys.into_iter().filter_map(|key| registry.entry(key));
    for signed in entries.flat_map(|entry| entry.siblings()) {
        let bytes = signed.to_bytes();
        if bytes.len() > budget && !writes.is_empty() {
            break;
        }
        budget = budget.saturating_sub(bytes.len());
        writes.push(bytes);
    }
    writes
}

/// The records with these names, as many as fit.
fn records_of(observed: &Observed, digests: &[u64]) -> Vec<Record> {
    let mut budget = TRADE_BYTES_MAX;
    let mut records = Vec::new();
    for record in digests.iter().filter_map(|one| observed.by_digest(*one)) {
        if record.body.len() > budget && !records.is_empty() {
            break;
        }
        budget = budget.saturating_sub(record.body.len());
        records.push(record.clone());
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differing_leaves_are_found_although_the_peer_sends_them_out_of_order_and_twice() {
        let mut ours = DigestTree::default();
        (1..=3).for_each(|key| ours.set(key, 10));
        let theirs = vec![(4, 10), (2, 10), (3, 11), (4, 12)];
        assert_eq!(sides(&ours, &[(0, theirs)]), (vec![1, 3], vec![3, 4]));
    }
}
