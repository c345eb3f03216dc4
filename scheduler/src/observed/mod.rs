//! The observed state: what each node reports about itself. All nodes keep it in memory.
//!
//! Each record has one writer, the node that it is about. The node signs the record and always publishes it whole.
//! A record with a later (incarnation, sequence) replaces an earlier one, so records merge in any order without clocks.

mod data;
mod fleet;
pub(crate) mod kept;
mod moves;
mod signed;
mod status;
mod zone;

pub(crate) use data::{DataReport, GroupReport, ImageReport, LastCopy, LeftBehind, Persistence};
use imbl::OrdMap;
use kept::Content;
pub use kept::KeptRecord;
pub use moves::{MOVES_MAX, MoveReport, MoveStage};
use shoal_membership::{NodeId, Signature, codec::Unknown, numbered};
pub use signed::{PlainVerifier, Verifier};
pub use status::{
    Confirmation, GUESTS_MAX, Guest, PORTS_MAX, Phase, PortTrouble, REFUSALS_MAX, Refusal, Status,
};
pub(crate) use zone::{Turn, ZoneReport};

use crate::registry::DigestTree;

/// The maximum size of a record's body: 1 MiB.
pub const RECORD_BYTES_MAX: usize = 1024 * 1024;
/// The maximum number of topics that are kept for one node, including topics that this version doesn't know. The lowest
/// numbers are kept. So all nodes keep the same ones, and a node can't crowd out its own status with invented topics.
const TOPICS_MAX: usize = 16;

/// The subject of a record.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode,
)]
pub struct Topic(pub u8);

impl Topic {
    /// A [`Status`].
    pub const STATUS: Self = Self(0);
    /// A list of [`TaskReport`](crate::task::TaskReport).
    pub const TASKS: Self = Self(1);
    /// A list of [`Refusal`].
    pub const REFUSALS: Self = Self(2);
    /// A sorted list of at most 16 node ids: living members that the node can't reach. Nodes that don't know
    /// this topic pass it on.
    pub const APART: Self = Self(3);
    /// A list of [`PortTrouble`].
    pub const PORTS: Self = Self(4);
    /// A list of [`Confirmation`].
    pub const CONFIRMED: Self = Self(5);
    /// A list of [`Guest`].
    pub const GUESTS: Self = Self(6);
    /// A list of [`MoveReport`].
    pub const MOVES: Self = Self(7);
    /// A node's links to other zones, and whom it misses in its own.
    pub const ZONE: Self = Self(8);
    /// A list of [`Claim`](crate::floating::Claim).
    pub const FLOATING: Self = Self(9);
    /// A node's health, and the last copies of the data that it gives up.
    pub const DATA: Self = Self(10);
    /// Like [`Self::TASKS`], which then lacks the tasks of services for each zone. This record has all tasks.
    pub const ZONE_TASKS: Self = Self(11);
    /// The same for [`Self::REFUSALS`].
    pub const ZONE_REFUSALS: Self = Self(12);
    /// A list of [`Refusal`]: the slots of services for each zone that no node of the zone can run. One node reports them.
    pub const ZONE_PENDING: Self = Self(13);

    /// What the machine and its tasks use, in the driver's format. No decision depends on it.
    pub const ZONE_USAGE: Self = Self(14);

    const OF_ZONE: [Self; 4] = [
        Self::ZONE_TASKS,
        Self::ZONE_REFUSALS,
        Self::ZONE_PENDING,
        Self::ZONE_USAGE,
    ];

    /// Whether branches get only their own records on this topic.
    #[must_use]
    pub fn is_of_zone(self) -> bool {
        Self::OF_ZONE.contains(&self)
    }
}

/// A node's report about one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The node that made the record, which is also the node that the record is about.
    pub node: NodeId,
    /// The subject of the record.
    pub topic: Topic,
    /// The incarnation of the node that made the record.
    pub incarnation: u64,
    /// The number of the record within that incarnation. Later records have higher numbers.
    pub sequence: u64,
    /// The content, encoded in the topic's own format.
    pub body: Vec<u8>,
    /// The node's signature over all other fields.
    pub signature: Signature,
    /// Fields of a newer version. They are passed on unchanged.
    pub unknown: Unknown,
}

numbered!(Record {
    1 node required,
    2 topic,
    3 incarnation,
    4 sequence,
    5 body,
    6 signature,
} keeping unknown);

impl Record {
    /// The version of the record. Of two records with the same node and topic, the one with the higher version counts.
    #[must_use]
    pub fn version(&self) -> (u64, u64) {
        (self.incarnation, self.sequence)
    }

    /// The order that decides which record is kept. A node signs two records with the same version only if it is
    /// hostile, or if an older state of its disk was restored. Then the greater signature wins, so that all nodes keep
    /// the same record.
    fn rank(&self) -> (u64, u64, &[u8; 64]) {
        (self.incarnation, self.sequence, self.signature.as_bytes())
    }

    /// A 64-bit digest of the record's node and topic.
    #[must_use]
    pub fn digest(&self) -> u64 {
        digest_of(&self.node, self.topic)
    }

    fn leaf(&self) -> u64 {
        let mut hash = blake3::Hasher::new();
        hash.update(&self.digest().to_le_bytes())
            .update(&self.incarnation.to_le_bytes())
            .update(&self.sequence.to_le_bytes())
            .update(self.signature.as_bytes());
        first_u64(&hash.finalize())
    }
}

/// All records that this node holds. Copies share memory.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    records: OrdMap<(NodeId, Topic), KeptRecord>,
    digests: DigestTree<KeptRecord>,
    /// The XOR of the leaves of the records that all zones get.
    common: u64,
}

impl Observed {
    /// Whether [`Self::apply`] would accept the record. If not, its signature need not be checked.
    #[must_use]
    pub fn is_news(&self, record: &Record) -> bool {
        let is_newer = match self.get(&record.node, record.topic) {
            Some(held) => held.rank() < record.rank(),
            None if usize::from(record.topic.0) < TOPICS_MAX => true,
            None => {
                let topics = self.topics_of(&record.node);
                topics
                    .skip(TOPICS_MAX - 1)
                    .all(|topic| record.topic < topic)
            }
        };
        is_newer && record.body.len() <= RECORD_BYTES_MAX
    }

    /// Accepts a record whose signature was checked. Returns whether it was news.
    pub fn apply(&mut self, record: impl Into<KeptRecord>) -> bool {
        let kept = record.into();
        if !self.is_news(kept.record()) {
            return false;
        }
        let name = (kept.record().node, kept.record().topic);
        self.digests.insert(kept.clone());
        self.common ^= kept.common_leaf();
        if let Some(replaced) = self.records.insert(name, kept) {
            self.common ^= replaced.common_leaf();
        } else {
            let surplus: Vec<Topic> = self.topics_of(&name.0).skip(TOPICS_MAX).collect();
            for topic in surplus {
                self.drop_record((name.0, topic));
            }
        }
        true
    }

    /// The topics of a node's records, the lowest first.
    fn topics_of(&self, node: &NodeId) -> impl Iterator<Item = Topic> + '_ {
        let topics = (*node, Topic(0))..=(*node, Topic(u8::MAX));
        self.records.range(topics).map(|((_, topic), _)| *topic)
    }

    fn drop_record(&mut self, name: (NodeId, Topic)) {
        let digest = digest_of(&name.0, name.1);
        self.common ^= self
            .records
            .remove(&name)
            .map_or(0, |kept| kept.common_leaf());
        self.digests.remove(digest);
    }

    /// Drops all records of a node that is no longer on the roster.
    pub fn forget(&mut self, node: &NodeId) {
        let topics: Vec<Topic> = self.topics_of(node).collect();
        for topic in topics {
            self.drop_record((*node, topic));
        }
    }

    /// The record of a node about a topic.
    #[must_use]
    pub fn get(&self, node: &NodeId, topic: Topic) -> Option<&Record> {
        self.records.get(&(*node, topic)).map(KeptRecord::record)
    }

    /// The slots that a manager confirms in its last report, sorted.
    pub(crate) fn confirmations_of(&self, manager: &NodeId) -> &[Confirmation] {
        let kept = self.records.get(&(*manager, Topic::CONFIRMED));
        match kept.map(KeptRecord::content) {
            Some(Content::Confirmations(all)) => all,
            _ => &[],
        }
    }

    /// The highest sequence among the node's records of an incarnation.
    #[must_use]
    pub fn last_sequence(&self, node: &NodeId, incarnation: u64) -> Option<u64> {
        self.records
            .range((*node, Topic(0))..=(*node, Topic(u8::MAX)))
            .map(|(_, kept)| kept.record())
            .filter(|record| record.incarnation == incarnation)
            .map(|record| record.sequence)
            .max()
    }

    /// All nodes that have records.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        let mut last = None;
        self.records
            .keys()
            .filter_map(move |(node, _)| (last.replace(*node) != Some(*node)).then_some(*node))
    }

    /// All records.
    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.values().map(KeptRecord::record)
    }

    /// The record with this digest of its node and topic.
    #[must_use]
    pub fn by_digest(&self, digest: u64) -> Option<&Record> {
        self.digests.get(digest).map(KeptRecord::record)
    }

    /// Digests of all records.
    #[must_use]
    pub fn digests(&self) -> &DigestTree<KeptRecord> {
        &self.digests
    }
}

fn digest_of(node: &NodeId, topic: Topic) -> u64 {
    let mut hash = blake3::Hasher::new();
    hash.update(node.as_bytes()).update(&[topic.0]);
    first_u64(&hash.finalize())
}

fn first_u64(hash: &blake3::Hash) -> u64 {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&hash.as_bytes()[..8]);
    u64::from_le_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(incarnation: u64, sequence: u64, body: &[u8]) -> Record {
        Record {
            node: NodeId::from_bytes([1; 16]),
            topic: Topic::TASKS,
            incarnation,
            sequence,
            body: body.to_vec(),
            signature: Signature::from_bytes([0; 64]),
            unknown: Unknown::default(),
        }
    }

    #[test]
    fn the_record_with_the_later_incarnation_then_the_later_sequence_wins() {
        let all = [
            record(1, 9, b"old"),
            record(2, 1, b"newer"),
            record(2, 2, b"newest"),
        ];
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            let mut observed = Observed::default();
            for index in order {
                observed.apply(all[index].clone());
            }
            assert_eq!(
                observed.get(&all[0].node, Topic::TASKS).unwrap().body,
                b"newest"
            );
        }
    }

    #[test]
    fn if_two_records_have_the_same_version_all_nodes_keep_the_same_one() {
        let signed = |signature, body| Record {
            signature: Signature::from_bytes([signature; 64]),
            ..record(1, 1, body)
        };
        let (one, other) = (signed(1, b"leaves"), signed(2, b"stays"));
        for order in [[&one, &other], [&other, &one]] {
            let mut observed = Observed::default();
            for record in order {
                observed.apply(record.clone());
            }
            assert_eq!(observed.get(&one.node, one.topic), Some(&other));
            assert!(
                !observed.apply(other.clone()),
                "a record that is already held is not news"
            );
        }
    }

    #[test]
    fn a_record_that_is_too_large_is_refused() {
        let mut observed = Observed::default();
        assert!(!observed.apply(record(1, 1, &vec![0; RECORD_BYTES_MAX + 1])));
    }

    #[test]
    fn of_too_many_topics_all_nodes_keep_the_lowest() {
        let about = |topic| Record {
            topic: Topic(topic),
            ..record(1, 1, b"")
        };
        let (mut one, mut other) = (Observed::default(), Observed::default());
        for topic in 0..100 {
            one.apply(about(topic));
            other.apply(about(99 - topic));
        }
        assert_eq!(one.records.len(), TOPICS_MAX);
        assert!(one.get(&about(0).node, Topic::STATUS).is_some());
        assert_eq!(one.digests().root(), other.digests().root());
    }

    #[test]
    fn a_forgotten_record_leaves_no_digest() {
        let mut observed = Observed::default();
        observed.apply(record(1, 1, b"x"));
        observed.forget(&NodeId::from_bytes([1; 16]));
        assert_eq!(observed.digests().root(), 0);
    }
}
