//! What a voter has on its disk: the voters that it knows, its promises about the next voters, and a bound for the
//! numbers of leases.
//!
//! Each method here returns the state that must be written next. A voter uses that state, and answers the question that
//! led to it, only when the state is on the disk.

use shoal_membership::numbered;

use super::{
    messages::{Ballot, Proposal, Statement},
    voters::Voters,
};

/// How many numbers of leases are reserved at a time, so that few leases have to wait for the disk.
const NUMBERS_RESERVED: u64 = 1_000;
/// A new lease gets the next free number. So a number that is this far ahead is a lie, which would use up all numbers.
pub(super) const NUMBERS_AHEAD: u64 = 1 << 32;
/// Demoted nodes get only this many numbers from each set of voters. So they can't move the numbers of one voter out of
/// the reach of the others.
const NUMBERS_FOR_DEMOTED: u64 = NUMBERS_AHEAD / 2;

/// The state of a voter that outlasts a restart. It must be in a file of its own, which is replaced as a whole. If the
/// file is damaged or missing, the node starts with [`Kept::new`], and is another voter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Kept {
    /// The random number of this file: see [`VoterId`](super::VoterId).
    pub store: u64,
    /// The latest set of voters that this node knows. This node grants no leases for earlier ones.
    pub voters: Option<Voters>,
    /// This node accepts no proposal for the next voters with a lower ballot than this.
    pub promised: Ballot,
    /// The last proposal for the next voters that this node has accepted.
    pub accepted: Option<Proposal>,
    /// This node has granted no lease with a higher number than this.
    pub numbers: u64,
    /// The number of the agent's present run. See [`Self::next_run`].
    pub run: u64,
}

numbered!(Kept { 1 store, 2 voters, 3 promised, 4 accepted, 5 numbers, 6 run });

impl Kept {
    /// The state of a node that has never voted. `store` must be a new random number.
    #[must_use]
    pub fn new(store: u64) -> Self {
        Self {
            store,
            ..Self::default()
        }
    }

    /// The state for the next run of the agent. It must be on the disk before the run asks for its first lease.
    #[must_use]
    pub fn next_run(&self) -> Self {
        Self {
            run: self.run.saturating_add(1),
            ..self.clone()
        }
    }

    /// The state after the file was lost while the agent ran, or was found to be an old copy. `store` must be a new
    /// random number. The node is another voter then, and has made no promises.
    #[must_use]
    pub fn in_new_store(&self, store: u64) -> Self {
        Self {
            store,
            promised: Ballot::default(),
            accepted: None,
            ..self.clone()
        }
    }

    /// At least the highest number of a lease that this voter has granted, or that earlier voters could grant.
    #[must_use]
    pub fn highest(&self) -> u64 {
        let floor = self.voters.as_ref().map_or(0, |voters| voters.floor);
        self.numbers.max(floor)
    }

    /// Whether a demoted node may use the numbers in this statement.
    #[must_use]
    pub fn has_numbers_for_demoted(&self, statement: &Statement) -> bool {
        let floor = self.voters.as_ref().map_or(0, |voters| voters.floor);
        statement.highest() <= floor.saturating_add(NUMBERS_FOR_DEMOTED)
    }

    /// The state with these voters. `None`: this node knows them already, or newer ones.
    #[must_use]
    pub fn learning(&self, voters: &Voters) -> Option<Self> {
        let is_news = self
            .voters
            .as_ref()
            .is_none_or(|known| voters.is_newer_than(known));
        (is_news && voters.may_follow(self.voters.as_ref())).then(|| Self {
            voters: Some(voters.clone()),
            promised: Ballot::default(),
            accepted: None,
            ..self.clone()
        })
    }

    /// The state in which leases may have numbers up to this one. `None`: they may have them already.
    pub(super) fn reserving(&self, number: u64) -> Option<Self> {
        (number > self.numbers).then(|| Self {
            numbers: number.saturating_add(NUMBERS_RESERVED),
            ..self.clone()
        })
    }

    pub(super) fn promising(&self, ballot: Ballot) -> Self {
        Self {
            promised: ballot,
            ..self.clone()
        }
    }

    pub(super) fn accepting(&self, proposal: &Proposal) -> Self {
        Self {
            promised: proposal.ballot,
            accepted: Some(proposal.clone()),
            ..self.clone()
        }
    }
}
