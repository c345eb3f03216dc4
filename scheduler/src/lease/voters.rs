//! The nodes that vote on leases. Their sets are numbered, and each set was chosen by the one before it.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::{NodeId, numbered};

use super::length;

/// The maximum number of voters. Of five, two may fail. More voters would mainly cost more messages.
pub const VOTERS_MAX: usize = 5;
/// How many numbers each epoch has for its leases. See [`Voters::floor`].
const NUMBERS_PER_EPOCH: u64 = 1 << 40;
/// How many epochs a node may have missed.
const EPOCHS_AHEAD: u64 = 1_000;

/// A voter: a node, together with the file that holds its promises. If the file was lost or is an old copy, the node
/// becomes another voter. So nobody counts on a promise that the node has forgotten.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode,
)]
pub struct VoterId {
    /// The node.
    pub node: NodeId,
    /// A random number, made with the file.
    pub store: u64,
}

/// Orders the sets of voters.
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
    bincode::Encode,
    bincode::Decode,
)]
pub struct SetNumber {
    /// 0 in a new cluster. A user starts the next epoch if a majority of the voters is gone for good.
    pub epoch: u64,
    /// The `store` of the voter that started the epoch. If users start an epoch on each side of a partition, the side
    /// with the higher number wins when the sides meet.
    pub starter: u64,
    /// How many sets the epoch had before this one.
    pub count: u64,
}

/// A set of voters that was chosen, and how leases work with it. Everything here is a fact that each node may pass on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Voters {
    /// The number of this set.
    pub number: SetNumber,
    /// The voters, in order.
    pub members: Vec<VoterId>,
    /// How long the leases last that these voters grant.
    pub length: Duration,
    /// Leases that only earlier sets could grant have numbers up to this one.
    pub floor: u64,
    /// The set before this one, as long as one of its leases may be valid. Until then, a lease also needs a majority
    /// of that set. `None`: this set votes alone.
    pub before: Option<Before>,
}

numbered!(Voters { 1 number, 2 members, 3 length, 4 floor, 5 before });

/// A set that is being replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Before {
    /// The voters, in order.
    pub members: Vec<VoterId>,
    /// How long their leases last.
    pub length: Duration,
}

numbered!(Before { 1 members, 2 length });

/// What a set of voters decides about the next set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Next {
    /// The next voters, in order.
    pub members: Vec<VoterId>,
    /// How long their leases will last.
    pub length: Duration,
}

numbered!(Next { 1 members, 2 length });

impl Voters {
    /// The first set of a new cluster: its founder.
    #[must_use]
    pub fn founded_by(founder: VoterId) -> Self {
        Self::first_of(0, founder, length::DEFAULT)
    }

    /// The first set of the next epoch. Only a user may order it, after making sure that a majority of the known voters
    /// is off and stays off. Otherwise, the known voters and this one could grant the same lease.
    #[must_use]
    pub fn forced_by(starter: VoterId, known: Option<&Self>) -> Self {
        let epoch = known.map_or(0, |known| known.number.epoch);
        let length = known.map_or(length::DEFAULT, Self::longest);
        Self::first_of(epoch.saturating_add(1), starter, length)
    }

    /// The first set of a zone. Its leases have higher numbers than those of `after`. Two nodes that found a zone with the
    /// same members make the same set.
    pub(crate) fn of_zone(members: Vec<VoterId>, after: &Self) -> Option<Self> {
        let starter = VoterId {
            node: members.first()?.node,
            store: members.iter().fold(0, |all, one| all ^ one.store),
        };
        Some(Self {
            members,
            ..Self::forced_by(starter, Some(after))
        })
    }

    fn first_of(epoch: u64, starter: VoterId, length: Duration) -> Self {
        Self {
            number: SetNumber {
                epoch,
                starter: starter.store,
                count: 0,
            },
            members: vec![starter],
            length,
            floor: epoch.saturating_mul(NUMBERS_PER_EPOCH),
            before: None,
        }
    }

    /// Whether this set votes alone.
    #[must_use]
    pub const fn votes_alone(&self) -> bool {
        self.before.is_none()
    }

    /// Whether this is a later set than `other`. A set that votes alone is newer than the same set before that.
    #[must_use]
    pub fn is_newer_than(&self, other: &Self) -> bool {
        self.rank() > other.rank()
    }

    pub(super) const fn rank(&self) -> (SetNumber, bool) {
        (self.number, self.votes_alone())
    }

    /// Whether this set belongs to another epoch than `other`, or to another start of the same epoch.
    pub(crate) const fn is_of_another_epoch(&self, other: &Self) -> bool {
        self.number.epoch != other.number.epoch || self.number.starter != other.number.starter
    }

    /// Whether this set directly follows `other`.
    pub(crate) fn is_next_after(&self, other: &Self) -> bool {
        !self.is_of_another_epoch(other)
            && other.number.count.checked_add(1) == Some(self.number.count)
    }

    /// Whether enough voters are among those for which `is_for` is true. Until this set votes alone, that is a
    /// majority of this set and a majority of the set before it.
    #[must_use]
    pub fn has_majority(&self, is_for: impl Fn(&VoterId) -> bool) -> bool {
        let before = self.before.as_ref();
        is_majority(&self.members, &is_for)
            && before.is_none_or(|before| is_majority(&before.members, &is_for))
    }

    /// Whether these votes renew a lease of `holder`. Of two voters, its own vote is enough, because a new lease needs both.
    pub(crate) fn may_renew(&self, holder: NodeId, is_for: impl Fn(&VoterId) -> bool) -> bool {
        let is_enough = |members: &[VoterId]| {
            is_majority(members, &is_for)
                || (members.len() == 2
                    && members
                        .iter()
                        .any(|voter| voter.node == holder && is_for(voter)))
        };
        is_enough(&self.members)
            && self
                .before
                .as_ref()
                .is_none_or(|before| is_enough(&before.members))
    }

    /// Whether a majority of the set before this one is among those for which `is_for` is true.
    pub(super) fn has_majority_before(&self, is_for: impl Fn(&VoterId) -> bool) -> bool {
        let before = self.before.as_ref();
        before.is_some_and(|before| is_majority(&before.members, &is_for))
    }

    /// All voters whose votes count, also those of the set before this one.
    #[must_use]
    pub fn all(&self) -> BTreeSet<VoterId> {
        let before = self.before.iter().flat_map(|before| &before.members);
        self.members.iter().chain(before).copied().collect()
    }

    /// All nodes whose votes count.
    #[must_use]
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.all().iter().map(|voter| voter.node).collect()
    }

    /// The longest time for which a lease that these voters granted may be valid.
    #[must_use]
    pub fn longest(&self) -> Duration {
        let before = self.before.as_ref().map(|before| before.length);
        before.unwrap_or_default().max(self.length)
    }

    /// The shortest length of the leases that these voters grant or have granted.
    #[must_use]
    pub fn shortest(&self) -> Duration {
        let before = self.before.as_ref().map(|before| before.length);
        before.map_or(self.length, |before| before.min(self.length))
    }

    /// The set that follows this one.
    pub(super) fn succeeded_by(&self, next: &Next) -> Self {
        Self {
            number: SetNumber {
                count: self.number.count.saturating_add(1),
                ..self.number
            },
            members: next.members.clone(),
            length: next.length,
            floor: self.floor,
            before: Some(Before {
                members: self.members.clone(),
                length: self.length,
            }),
        }
    }

    /// This set, after the last lease of the set before it has ended.
    pub(super) fn voting_alone(&self, floor: u64) -> Self {
        Self {
            floor: self.floor.max(floor),
            before: None,
            ..self.clone()
        }
    }

    /// Whether a node that knows these other voters may learn of this set. A hostile node must not use up the numbers
    /// of epochs: then nobody could start a new one.
    pub(super) fn may_follow(&self, known: Option<&Self>) -> bool {
        let epoch = known.map_or(0, |known| known.number.epoch);
        self.is_usable() && self.number.epoch <= epoch.saturating_add(EPOCHS_AHEAD)
    }

    /// Whether this set can be used. Another node's message may contain anything.
    pub(crate) fn is_usable(&self) -> bool {
        let is_usable = |members: &[VoterId], length| {
            (1..=VOTERS_MAX).contains(&members.len())
                && members.windows(2).all(|pair| pair[0] < pair[1])
                && length::is_allowed(length)
        };
        let before = self.before.as_ref();
        is_usable(&self.members, self.length)
            && before.is_none_or(|before| is_usable(&before.members, before.length))
    }
}

fn is_majority(members: &[VoterId], is_for: &impl Fn(&VoterId) -> bool) -> bool {
    let number = members.iter().filter(|&voter| is_for(voter)).count();
    number * 2 > members.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(number: u8) -> VoterId {
        VoterId {
            node: NodeId::from_bytes([number; 16]),
            store: u64::from(number),
        }
    }

    fn next(numbers: &[u8]) -> Next {
        Next {
            members: numbers.iter().map(|number| voter(*number)).collect(),
            length: length::DEFAULT,
        }
    }

    #[test]
    fn a_new_set_needs_the_old_one_until_it_votes_alone() {
        let first = Voters::founded_by(voter(1));
        let young = first.succeeded_by(&next(&[1, 2, 3]));
        let has = |voters: &Voters, numbers: &[u8]| {
            voters.has_majority(|one| numbers.iter().any(|number| *one == voter(*number)))
        };
        assert!(has(&first, &[1]) && !has(&first, &[2, 3]));
        assert!(has(&young, &[1, 2]) && !has(&young, &[2, 3]) && !has(&young, &[1]));
        let alone = young.voting_alone(7);
        assert!(has(&alone, &[2, 3]) && !has(&alone, &[1]));
        assert!(alone.is_newer_than(&young) && young.is_newer_than(&first));
        assert_eq!((alone.floor, young.nodes().len()), (7, 3));
    }

    #[test]
    fn a_node_with_a_new_file_is_another_voter() {
        let voters = Voters::founded_by(voter(1));
        let renewed = VoterId {
            store: 77,
            ..voter(1)
        };
        assert!(!voters.has_majority(|one| *one == renewed));
    }

    #[test]
    fn a_forced_set_outranks_all_earlier_ones_and_numbers_its_leases_higher() {
        let mut known = Voters::founded_by(voter(9));
        for _ in 0..5 {
            known = known
                .succeeded_by(&next(&[7, 8, 9]))
                .voting_alone(1_000_000);
        }
        let forced = Voters::forced_by(voter(1), Some(&known));
        assert!(forced.is_newer_than(&known) && forced.is_of_another_epoch(&known));
        assert!(forced.floor > known.floor);
        let other = Voters::forced_by(voter(2), Some(&known));
        assert!(other.is_newer_than(&forced), "one of the two sides wins");
    }

    #[test]
    fn nobody_can_use_up_the_numbers_of_epochs() {
        let known = Voters::founded_by(voter(1));
        let mut hostile = Voters::forced_by(voter(2), Some(&known));
        assert!(hostile.may_follow(Some(&known)) && hostile.may_follow(None));
        hostile.number.epoch = u64::MAX;
        assert!(!hostile.may_follow(Some(&known)) && !hostile.may_follow(None));
    }

    #[test]
    fn sets_that_could_fake_a_majority_are_not_usable() {
        let first = Voters::founded_by(voter(1));
        assert!(first.is_usable());
        assert!(!Voters::default().is_usable());
        for numbers in [&[][..], &[1, 1, 2], &[2, 1], &[1, 2, 3, 4, 5, 6]] {
            assert!(!first.succeeded_by(&next(numbers)).is_usable());
        }
    }
}
