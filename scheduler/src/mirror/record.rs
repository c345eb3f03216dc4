//! The record of an image's current replicas, and how a new primary continues it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
    numbered,
};

use crate::lease::Voters;

/// The time of one primary: a ballot of Paxos.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    bincode::Encode,
    bincode::Decode,
)]
pub struct Term {
    /// The epoch of the voters, and its starter.
    epoch: (u64, u64),
    round: u64,
    nonce: u64,
}

impl Term {
    /// A term after this one. `nonce` must be a new random number.
    #[must_use]
    pub const fn next(self, voters: &Voters, nonce: u64) -> Self {
        Self {
            epoch: (voters.number.epoch, voters.number.starter),
            round: self.round.saturating_add(1),
            nonce,
        }
    }

    /// Whether a user has started new voters since this term began.
    pub(crate) fn is_before(self, voters: &Voters) -> bool {
        self.epoch < (voters.number.epoch, voters.number.starter)
    }
}

/// Orders the records of an image.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    bincode::Encode,
    bincode::Decode,
)]
pub struct Stamp {
    /// The term in which the record was made.
    pub term: Term,
    pub(super) count: u64,
}

/// The state of an image. The default stands for no record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Record {
    /// No two records have the same one.
    pub stamp: Stamp,
    /// The node that has made the record.
    pub primary: Option<NodeId>,
    /// The nodes for which flushes wait, with the primary.
    pub current: BTreeSet<NodeId>,
    /// The volumes whose data is in the image, each with its [generation](super::MirroredVolume::generation).
    pub volumes: BTreeMap<String, u64>,
    /// Records between such a stamp and such a term belong to an abandoned history.
    forks: Vec<(Stamp, Term)>,
    /// The last records of the latest earlier terms that this one continues, the oldest first.
    ancestors: Vec<Stamp>,
}

numbered!(Record { 1 stamp, 2 primary, 3 current, 4 volumes, 5 forks, 6 ancestors });

impl Record {
    /// Whether this is more than the default.
    #[must_use]
    pub const fn exists(&self) -> bool {
        self.primary.is_some()
    }

    /// Whether the replica with this header has all flushed writes. `latest`: the latest record among most voters.
    #[must_use]
    pub fn is_current_on(&self, node: NodeId, latest: &Self) -> bool {
        self.current.contains(&node)
            && (self.stamp >= latest.stamp || bugs::is_planted(PlantedBug::StaleReplicaTakesOver))
    }

    /// Whether a replica with that header may have flushed writes that the image of this record lacks.
    #[must_use]
    pub fn abandons(&self, header: &Self) -> bool {
        !header.volumes.is_empty()
            && (self.has_skipped(header.stamp) || self.has_forked_from(header))
    }

    /// Whether this history has left that of a header on purpose, as after a restore or with new voters.
    #[must_use]
    pub fn has_forked_from(&self, header: &Self) -> bool {
        self.forks
            .iter()
            .any(|(after, before)| *after < header.stamp && header.stamp.term < *before)
    }

    /// Whether this history has gone on from an earlier record, which only voters with old images of their disks allow.
    fn has_skipped(&self, stamp: Stamp) -> bool {
        /// A failing primary makes fewer records than this that its successor lacks.
        const UNDELIVERED_MAX: u64 = 16;
        let before = self.ancestors.iter().rfind(|one| one.term <= stamp.term);
        stamp.term < self.stamp.term
            && before.is_some_and(|last| match last.term == stamp.term {
                true => stamp.count.saturating_sub(last.count) > UNDELIVERED_MAX,
                // A term that the voters never stored has only its first record.
                false => stamp.count > 0,
            })
    }
}

/// The permission to become the primary.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Claim {
    /// The claim is void unless the replica's header still has this stamp.
    pub header: Stamp,
    /// Whether a new, empty image takes the place of the replica.
    pub starts_empty: bool,
    /// The first record of the term. It lists only the primary, except after [`Self::keeping`].
    pub first: Record,
}

impl Claim {
    /// Continues with a node's replica. Most voters must have promised `term`, and answered with `latest`. `None`: the
    /// replica is not current.
    #[must_use]
    pub fn continuing(me: NodeId, term: Term, header: &Record, latest: &Record) -> Option<Self> {
        // The voters of another epoch may have stored later records.
        let fork = (header.stamp.term.epoch != term.epoch).then_some(header.stamp);
        header.is_current_on(me, latest).then(|| Self {
            header: header.stamp,
            starts_empty: false,
            first: first_record(me, term, header, fork),
        })
    }

    /// Lets the wanted replicas that the header lists stay current. They may differ in unflushed writes. So the primary must
    /// make each equal in one step, with its latest record as the header, or drop it. Until then, the term is *opening*: the
    /// primary neither writes nor gives the voters a record, so a replica that it has not reached can still take over.
    #[must_use]
    pub fn keeping(mut self, header: &Record, wanted: &BTreeSet<NodeId>) -> Self {
        if !self.starts_empty && self.first.forks == header.forks {
            self.first
                .current
                .extend(header.current.intersection(wanted));
        }
        self
    }

    /// Starts with an empty image, whatever the replicas have.
    #[must_use]
    pub fn starting_empty(me: NodeId, term: Term, header: &Record, latest: &Record) -> Self {
        let was_emptied = latest.volumes.is_empty() && latest.stamp >= header.stamp;
        let mut first = first_record(
            me,
            term,
            latest,
            Some(if was_emptied {
                latest.stamp
            } else {
                Stamp::default()
            }),
        );
        first.volumes.clear();
        Self {
            header: header.stamp,
            starts_empty: true,
            first,
        }
    }
}

fn first_record(me: NodeId, term: Term, before: &Record, fork: Option<Stamp>) -> Record {
    const FORKS_MAX: usize = 8;
    const ANCESTORS_MAX: usize = 16;
    let mut ancestors = before.ancestors.clone();
    ancestors.push(before.stamp);
    ancestors.drain(..ancestors.len().saturating_sub(ANCESTORS_MAX));
    let mut forks = before.forks.clone();
    forks.extend(fork.map(|after| (after, term)));
    if forks.len() > FORKS_MAX {
        let (oldest, _) = forks.remove(0);
        forks[0].0 = forks[0].0.min(oldest);
    }
    Record {
        stamp: Stamp { term, count: 0 },
        primary: Some(me),
        current: [me].into(),
        volumes: before.volumes.clone(),
        forks,
        ancestors,
    }
}

/// What a voter knows of one image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Register {
    /// The highest term of which it has heard. Its answers don't count for lower ones.
    pub promised: Term,
    /// The latest record.
    pub record: Record,
}

numbered!(Register { 1 promised, 2 record });

/// Registers, by the names of their images.
pub type Records = BTreeMap<String, Register>;

impl Register {
    /// Asks for a promise.
    #[must_use]
    pub fn promising(promised: Term) -> Self {
        Self {
            promised,
            record: Record::default(),
        }
    }

    /// Asks for a record to be stored.
    #[must_use]
    pub const fn storing(record: Record) -> Self {
        Self {
            promised: record.stamp.term,
            record,
        }
    }

    /// Keeps the higher term and the later record. Returns whether that has changed anything.
    pub fn merge(&mut self, other: &Self) -> bool {
        let before = (self.promised, self.record.stamp);
        self.promised = self.promised.max(other.promised);
        if other.record.stamp > self.record.stamp {
            self.record = other.record.clone();
        }
        before != (self.promised, self.record.stamp)
    }
}
