//! The one request about records: "merge these registers with yours, and tell me the result". It reads, gets promises,
//! stores, and hands records to new voters.

use std::collections::BTreeSet;

use shoal_membership::numbered;

use super::Records;
use crate::lease::{Reply, VoterAnswer, VoterId, Voters};

/// A question to a voter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct RecordQuestion {
    pub(super) id: u64,
    /// The voters that the asker knows. A voter that knows later ones merges nothing.
    pub voters: Voters,
    pub(super) records: Records,
}

numbered!(RecordQuestion { 1 id, 2 voters, 3 records });

/// The answer of a voter.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct RecordAnswer {
    /// Its answer to [`Confirm`](crate::lease::Request::Confirm) for the voters of the question.
    pub vote: VoterAnswer,
    /// The question, with the registers as the voter's disk has them.
    pub(super) merged: RecordQuestion,
}

numbered!(RecordAnswer { 1 vote required, 2 merged });

/// One such request, until most voters have answered it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Exchange {
    question: RecordQuestion,
    answered: BTreeSet<VoterId>,
    merged: Records,
}

impl Exchange {
    /// `id` must differ from those of the node's other exchanges.
    #[must_use]
    pub fn new(id: u64, records: Records) -> Self {
        Self {
            question: RecordQuestion {
                id,
                voters: Voters::default(),
                records,
            },
            answered: BTreeSet::new(),
            merged: Records::new(),
        }
    }

    /// The question for all voters. Answers for other voters no longer count.
    pub fn question(&mut self, voters: &Voters) -> RecordQuestion {
        if self.question.voters != *voters {
            self.question.voters = voters.clone();
            self.answered.clear();
        }
        self.question.clone()
    }

    /// Whether these voters were asked.
    pub(crate) fn has_asked(&self, voters: &Voters) -> bool {
        self.question.voters == *voters
    }

    /// Takes an answer, if it belongs to this exchange.
    pub fn answered(&mut self, RecordAnswer { vote, merged }: &RecordAnswer) {
        if merged.id == self.question.id
            && self.has_asked(&merged.voters)
            && matches!(vote.reply, Reply::Confirmed { .. })
        {
            self.answered.insert(vote.voter);
            for (image, register) in &merged.records {
                self.merged
                    .entry(image.clone())
                    .or_default()
                    .merge(register);
            }
        }
    }

    /// What most voters have on their disks. `None`: too few have answered.
    #[must_use]
    pub fn result(&self) -> Option<&Records> {
        self.question
            .voters
            .has_majority(|voter| self.answered.contains(voter))
            .then_some(&self.merged)
    }
}
