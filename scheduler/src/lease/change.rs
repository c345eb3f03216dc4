//! Replaces the voters: has the present set choose the next one, and waits until the next one may vote alone.
//!
//! The choice is Paxos for a single value ("Paxos Made Simple", Lamport, 2001), with the present voters as acceptors.
//! Several nodes may try at the same time. That costs time, but never leads to two different sets with one number.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::bugs::{self, PlantedBug};

use super::{
    messages::{Ballot, Inquiry, Proposal, Reply, Request, VoterAnswer, VoterQuestion},
    pause::pause,
    voters::{Next, SetNumber, VoterId, Voters},
};

/// The time between two equal questions, and the longest pause after another node was faster.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The next step of a change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ChangeStep {
    /// Ask these nodes.
    Ask(Inquiry),
    /// This is now a fact: a new set of voters, or the present set votes alone. All nodes should learn it.
    Chosen(Voters),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
enum Stage {
    #[default]
    Idle,
    /// Another node was faster. This one tries again at `asks_at`.
    Paused,
    /// The present set is young. A majority of the set before it must confirm that it grants no leases by itself any
    /// more. Then its last leases must end.
    Settling {
        /// The highest number that each voter may have granted.
        confirmed: BTreeMap<VoterId, u64>,
        /// When a majority had confirmed.
        since: Option<Duration>,
    },
    /// The first phase of Paxos.
    Preparing {
        ballot: Ballot,
        promised: BTreeMap<VoterId, Option<Proposal>>,
    },
    /// The second phase of Paxos.
    Accepting {
        proposal: Proposal,
        accepted: BTreeSet<VoterId>,
    },
}

/// The part of a change that one node does.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Change {
    /// The random number in this node's ballots.
    by: u64,
    round: u64,
    stage: Stage,
    /// The set that the stage is about, and whether it votes alone.
    about: Option<(SetNumber, bool)>,
    asks_at: Duration,
    /// How much longer than others the leases of data last that the earlier voters have granted.
    grace: Duration,
}

impl Change {
    /// `by` must be a new random number for each run of the agent. Otherwise, two runs could use the same ballot for
    /// different proposals.
    #[must_use]
    pub const fn new(by: u64) -> Self {
        Self {
            by,
            round: 0,
            stage: Stage::Idle,
            about: None,
            asks_at: Duration::ZERO,
            grace: Duration::ZERO,
        }
    }

    /// Lets young voters also wait for the [grace](super::DataLease::grace_before) of leases of data.
    pub const fn await_grace(&mut self, grace: Duration) {
        self.grace = grace;
    }

    /// Continues the change. `voters` is the latest set that this node knows, and `next` the set that it wants instead.
    /// Without `next`, the node only helps the present set until it votes alone.
    ///
    /// Call this after each answer, at [`Self::next_deadline`], and when `voters` or `next` have changed. After
    /// [`ChangeStep::Chosen`], pass the new set.
    pub fn poll(
        &mut self,
        voters: &Voters,
        next: Option<&Next>,
        now: Duration,
    ) -> Option<ChangeStep> {
        if self.about != Some(voters.rank()) {
            self.about = Some(voters.rank());
            self.stage = Stage::Idle;
            self.asks_at = Duration::ZERO;
        }
        if self.stage == Stage::Paused && now >= self.asks_at {
            self.stage = Stage::Idle;
        }
        if let Some(chosen) = self.advance(voters, next, now) {
            self.stage = Stage::Idle;
            return Some(ChangeStep::Chosen(chosen));
        }
        if now < self.asks_at {
            return None;
        }
        let request = match &self.stage {
            Stage::Idle | Stage::Paused | Stage::Settling { since: Some(_), .. } => return None,
            Stage::Settling { since: None, .. } => Request::Confirm,
            Stage::Preparing { ballot, .. } => Request::Prepare(*ballot),
            Stage::Accepting { proposal, .. } => Request::Accept(proposal.clone()),
        };
        self.asks_at = now.saturating_add(AGAIN_AFTER);
        Some(ChangeStep::Ask(Inquiry {
            to: voters.nodes(),
            question: VoterQuestion {
                voters: voters.clone(),
                request,
            },
        }))
    }

    /// Moves to the next stage if enough voters have answered. Returns what was decided.
    fn advance(&mut self, voters: &Voters, next: Option<&Next>, now: Duration) -> Option<Voters> {
        match &mut self.stage {
            Stage::Paused => {}
            Stage::Idle if !voters.votes_alone() => {
                self.stage = Stage::Settling {
                    confirmed: BTreeMap::new(),
                    since: None,
                };
            }
            Stage::Idle => {
                let is_news = next.is_some_and(|next| {
                    next.members != voters.members || next.length != voters.length
                });
                if is_news {
                    self.round = self.round.saturating_add(1);
                    let (round, by) = (self.round, self.by);
                    self.stage = Stage::Preparing {
                        ballot: Ballot { round, by },
                        promised: BTreeMap::new(),
                    };
                    self.asks_at = Duration::ZERO;
                }
            }
            Stage::Settling { confirmed, since } => {
                if !voters.has_majority_before(|voter| confirmed.contains_key(voter)) {
                    return None;
                }
                let since = *since.get_or_insert(now);
                let wait = match bugs::is_planted(PlantedBug::VotersSettledAtOnce) {
                    true => Duration::ZERO,
                    false => voters.longest() + self.grace,
                };
                if now >= since.saturating_add(wait) {
                    let floor = confirmed.values().max().copied();
                    return Some(voters.voting_alone(floor.unwrap_or_default()));
                }
            }
            Stage::Preparing { ballot, promised } => {
                if !voters.has_majority(|voter| promised.contains_key(voter)) {
                    return None;
                }
                // An earlier attempt may have succeeded, although no node knows that. So this attempt must propose the
                // same voters.
                let earlier = promised.values().flatten();
                let earlier = earlier.max_by_key(|proposal| proposal.ballot);
                let Some(next) = earlier.map(|proposal| &proposal.next).or(next) else {
                    self.stage = Stage::Idle;
                    return None;
                };
                let proposal = Proposal {
                    ballot: *ballot,
                    next: next.clone(),
                };
                self.stage = Stage::Accepting {
                    proposal,
                    accepted: BTreeSet::new(),
                };
                self.asks_at = Duration::ZERO;
            }
            Stage::Accepting { proposal, accepted } => {
                if voters.has_majority(|voter| accepted.contains(voter)) {
                    return Some(voters.succeeded_by(&proposal.next));
                }
            }
        }
        None
    }

    /// When [`Self::poll`] has something to do next. `None`: only after an answer, or when `voters` or `next` have
    /// changed.
    #[must_use]
    pub fn next_deadline(&self, voters: &Voters) -> Option<Duration> {
        match &self.stage {
            Stage::Idle => None,
            Stage::Settling {
                since: Some(since), ..
            } => Some(since.saturating_add(voters.longest() + self.grace)),
            _ => Some(self.asks_at),
        }
    }

    /// Handles the answer of a voter.
    pub fn answered(&mut self, answer: &VoterAnswer, now: Duration) {
        let about = self.about.map(|(number, _)| number);
        match (&mut self.stage, &answer.reply) {
            (Stage::Settling { confirmed, .. }, Reply::Confirmed { number, highest })
                if about == Some(*number) =>
            {
                confirmed.insert(answer.voter, *highest);
            }
            (
                Stage::Preparing { ballot, promised },
                Reply::Promised {
                    ballot: of,
                    accepted,
                },
            ) if ballot == of => {
                promised.insert(answer.voter, accepted.clone());
            }
            (Stage::Accepting { proposal, accepted }, Reply::Accepted(ballot))
                if proposal.ballot == *ballot =>
            {
                accepted.insert(answer.voter);
            }
            (Stage::Preparing { .. } | Stage::Accepting { .. }, Reply::Overruled(ballot))
                if ballot.round >= self.round =>
            {
                self.round = ballot.round;
                self.stage = Stage::Paused;
                let wait = pause(&self.by.to_le_bytes(), self.round, AGAIN_AFTER);
                self.asks_at = now.saturating_add(wait);
            }
            _ => {}
        }
    }
}
