//! One voter: grants leases, and votes on the next voters. In the words of papers about Paxos, it is an acceptor.
//!
//! It never gives two nodes a lease for the same service at the same time. That is all that safety needs from it.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::{NodeId, numbered};

use super::{
    DataLeases,
    kept::{Kept, NUMBERS_AHEAD},
    length,
    messages::{Reply, Request, VoterAnswer, VoterQuestion},
    table::Table,
    voters::{VoterId, Voters},
};
use crate::task::ServiceId;

/// What to do with a question.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum VoterAction {
    /// Send this answer.
    Answer(VoterAnswer),
    /// Write this state to the disk, and flush it. Then call [`Voter::written`], and pass the question again. If the
    /// write fails, don't answer. Only one write may be under way at a time.
    Write(Kept),
}

/// The leases that a voter had granted when its agent ended. They are valid only until the machine's next boot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Granted {
    /// What was on the disk then.
    kept: Kept,
    table: Table,
    /// The encoded leases that the node had granted as a voter of its zone.
    pub(crate) zone: Vec<u8>,
}

numbered!(Granted { 1 kept, 2 table, 3 zone });

impl Granted {
    /// The leases, for the run that starts with this state. `None`: the state is not the one that the last run has
    /// left. Then the disk was replaced by another one, or by an older copy.
    #[must_use]
    pub fn for_run(self, kept: &Kept) -> Option<Table> {
        (self.kept.next_run() == *kept).then_some(self.table)
    }
}

/// A voter. All times are times since the machine's boot, including sleep.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Voter {
    me: NodeId,
    kept: Kept,
    table: Table,
}

impl Voter {
    /// Starts a voter with the state from its disk. Without `table`, it has forgotten its leases, so it grants none
    /// until they have ended.
    ///
    /// `table` comes from the last run ([`Self::granted`]), which must not have answered another question since. The
    /// table must be from the same boot of the machine, and must be used only once.
    #[must_use]
    pub fn new(me: NodeId, kept: Kept, table: Option<Table>, now: Duration) -> Self {
        let table = table.unwrap_or_else(|| {
            let wait = match &kept.voters {
                Some(voters) => voters.longest(),
                // The disk may be a copy from before this node's first vote.
                None if kept.run > 1 => length::DEFAULT,
                None => Duration::ZERO,
            };
            Table::forgotten(now.saturating_add(wait), kept.highest())
        });
        Self { me, kept, table }
    }

    /// The name of this voter.
    #[must_use]
    pub const fn id(&self) -> VoterId {
        VoterId {
            node: self.me,
            store: self.kept.store,
        }
    }

    /// The state that is on the disk.
    #[must_use]
    pub const fn kept(&self) -> &Kept {
        &self.kept
    }

    /// The node to which this voter has granted the lease of a service, with the number and the end of the lease. The
    /// other voters may have granted it to another node.
    #[must_use]
    pub fn holder_of(&self, service: &ServiceId, now: Duration) -> Option<(NodeId, u64, Duration)> {
        self.table.holder_of(service, now)
    }

    /// The end of its vote for its own node, if that node has had the lease, and this vote ever since.
    pub(crate) fn own_lease_until(&self, service: &ServiceId, now: Duration) -> Option<Duration> {
        let (holder, _, until) = self.holder_of(service, now)?;
        (holder == self.me && self.table.renewed.contains(service)).then_some(until)
    }

    /// The nodes that have its vote for a lease. `None`: it may have forgotten some.
    pub(crate) fn holders(&self, now: Duration) -> Option<BTreeSet<NodeId>> {
        self.table.holders(now)
    }

    /// The young set on its disk, as one that votes alone. `None` unless this was the only voter before that set, and has no
    /// lease left for which the set would have to wait.
    #[must_use]
    pub fn settled_early(&self, now: Duration) -> Option<Voters> {
        let young = self.kept.voters.as_ref()?;
        let was_alone = young.before.as_ref()?.members == [self.id()];
        (was_alone && self.holders(now)?.is_empty())
            .then(|| young.voting_alone(self.kept.highest()))
    }

    /// What the next run of the agent needs to continue this one. If this run answers another question, the new state
    /// must replace this one before the answer is sent.
    #[must_use]
    pub fn granted(&self) -> Granted {
        Granted {
            kept: self.kept.clone(),
            table: self.table.clone(),
            zone: Vec::new(),
        }
    }

    /// Ends this run. The next run of the agent can continue with the table.
    #[must_use]
    pub fn into_table(self) -> Table {
        self.table
    }

    /// Must be called when a state is on the disk: one from [`VoterAction::Write`], or one that the caller has made
    /// with the methods of [`Self::kept`].
    pub fn written(&mut self, kept: Kept, now: Duration) {
        if let Some(voters) = &kept.voters {
            if self.must_wait_for_leases_before(voters) {
                let known = self.kept.voters.as_ref().map(Voters::longest);
                let wait = voters.longest().max(known.unwrap_or_default());
                self.table.wait_until(now.saturating_add(wait));
            }
            self.table.raise(voters.floor);
        }
        self.kept = kept;
    }

    /// Whether leases may be valid that neither these voters nor the set before them granted. That is so after a user
    /// has started a new epoch.
    fn must_wait_for_leases_before(&self, voters: &Voters) -> bool {
        match &self.kept.voters {
            Some(known) => voters.is_of_another_epoch(known),
            None => voters.number.epoch > 0 && voters.number.count == 0,
        }
    }

    /// Answers a question of a node. `from` must be the node that really sent it.
    pub fn answer(&mut self, from: NodeId, question: &VoterQuestion, now: Duration) -> VoterAction {
        self.answer_with(from, question, &DataLeases::new(), now)
    }

    /// Like [`Self::answer`], in a cluster with leases of data.
    pub fn answer_with(
        &mut self,
        from: NodeId,
        question: &VoterQuestion,
        data: &DataLeases,
        now: Duration,
    ) -> VoterAction {
        if let Some(kept) = self.kept.learning(&question.voters) {
            return VoterAction::Write(kept);
        }
        let reply = match &self.kept.voters {
            Some(known) if known.is_newer_than(&question.voters) => Reply::Outdated(known.clone()),
            Some(known) if known.rank() == question.voters.rank() => {
                match self.reply(from, &question.request, data, now) {
                    Ok(reply) => reply,
                    Err(kept) => return VoterAction::Write(*kept),
                }
            }
            // The voters in the question are not valid, or of an epoch that is too far ahead.
            _ => Reply::Unknown,
        };
        VoterAction::Answer(VoterAnswer {
            voter: self.id(),
            reply,
        })
    }

    /// The reply to a node that knows the same voters. `Err`: this state must be on the disk first.
    fn reply(
        &mut self,
        from: NodeId,
        request: &Request,
        data: &DataLeases,
        now: Duration,
    ) -> Result<Reply, Box<Kept>> {
        let Some(voters) = &self.kept.voters else {
            return Ok(Reply::Unknown);
        };
        match request {
            Request::Leases(statement) => {
                // A renewed lease already has its number. But this voter may not have heard of it before.
                let highest = statement.highest();
                if highest > self.kept.highest().saturating_add(NUMBERS_AHEAD) {
                    return Ok(Reply::Unknown);
                }
                if let Some(kept) = self.kept.reserving(highest) {
                    return Err(Box::new(kept));
                }
                let reply = self.table.hear(from, statement, (voters, data), now);
                if voters.members.len() != 2 {
                    self.table.renewed.clear();
                }
                Ok(reply)
            }
            Request::Confirm => Ok(Reply::Confirmed {
                number: voters.number,
                highest: self.kept.highest(),
            }),
            // Until these voters vote alone, they can't be replaced.
            Request::Prepare(_) | Request::Accept(_) if !voters.votes_alone() => Ok(Reply::Unknown),
            Request::Prepare(ballot) if *ballot > self.kept.promised => {
                Err(Box::new(self.kept.promising(*ballot)))
            }
            Request::Prepare(ballot) if *ballot == self.kept.promised => Ok(Reply::Promised {
                ballot: *ballot,
                accepted: self.kept.accepted.clone(),
            }),
            // Such voters could never grant a lease, nor be replaced.
            Request::Accept(proposal) if !voters.succeeded_by(&proposal.next).is_usable() => {
                Ok(Reply::Unknown)
            }
            Request::Accept(proposal) if proposal.ballot >= self.kept.promised => {
                if self.kept.accepted.as_ref() == Some(proposal) {
                    return Ok(Reply::Accepted(proposal.ballot));
                }
                Err(Box::new(self.kept.accepting(proposal)))
            }
            Request::Prepare(_) | Request::Accept(_) => Ok(Reply::Overruled(self.kept.promised)),
            Request::Unknown => Ok(Reply::Unknown),
        }
    }
}
