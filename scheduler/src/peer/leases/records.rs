//! Carries the [records of mirrored volumes](crate::mirror) between this node and the cluster's voters.

use std::time::Duration;

use shoal_membership::{NodeId, codec};

use super::{
    Leases,
    answering::{Asked, WAITING_MAX},
};
use crate::{
    gossip::{Answer, Query, open_message, seal_message},
    lease::{Reply, Request, VoterAnswer, VoterQuestion, Voters},
    marks::mark,
    mirror::{Archive, RecordAnswer, RecordQuestion, Records},
    peer::{
        Effect, Knowledge, Outbox, Ticket,
        orders::volume::mirrors,
        replication::calls::{Calls, Purpose},
    },
};

const AGAIN_AFTER: Duration = Duration::from_secs(1);
/// A silent voter gets no more questions than this, so that there is room for those about leases.
const OPEN_MAX: usize = 6;

#[derive(Debug, Default)]
pub(super) struct Recording {
    pub(super) archive: Archive,
    /// The records in the write that is under way.
    pub(super) writing: Option<Records>,
    /// When open questions are repeated (since boot).
    pub(super) asks_at: Option<Duration>,
}

/// Whether a node is one of the voters, and must still hand its records over. Even a worker may do that.
fn is_handing_over(voters: &Voters, node: &NodeId) -> bool {
    !voters.votes_alone() && voters.nodes().contains(node)
}

impl Leases {
    /// Asks the questions that are due.
    pub(super) fn poll_records(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
    ) {
        let (Some(voters), None) = (self.holder.voters(), self.scope.zone()) else {
            return;
        };
        let (
            now,
            Recording {
                archive, asks_at, ..
            },
        ) = (known.clock.now.boot, &mut self.recording);
        let (last, mut questions) = (asks_at.take().filter(|at| now < *at), Vec::new());
        mark!(
            "worker-asks-about-a-mirror",
            known.desired.is_demoted()
                && known
                    .leased
                    .exchanges
                    .values()
                    .any(|one| one.result().is_none())
        );
        let may_hand_over = !known.desired.is_demoted() || is_handing_over(voters, &known.me());
        let all = known
            .leased
            .exchanges
            .values_mut()
            .chain(archive.handover(&self.voter).filter(|_| may_hand_over));
        for exchange in all.filter(|exchange| exchange.result().is_none()) {
            *asks_at = last.or(Some(now + AGAIN_AFTER));
            if last.is_none() || !exchange.has_asked(voters) {
                questions.push(exchange.question(voters));
            }
        }
        for question in questions {
            for node in question.voters.nodes() {
                let open = calls
                    .under_way
                    .values()
                    .filter(|call| (call.peer, call.purpose) == (node, Purpose::Records))
                    .count();
                if node == known.me() {
                    self.record_question(known, out, (node, None), question.clone());
                } else if open < OPEN_MAX {
                    calls.ask_voter(
                        known,
                        out,
                        node,
                        Purpose::Records,
                        &Query::Records(Box::new(question.clone())),
                    );
                } else {
                    mark!("questions-about-mirrors-pile-up");
                }
            }
        }
    }

    /// Takes a question, which has no ticket if this node has asked it. Returns only a refusal.
    pub(crate) fn record_question(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        (from, ticket): (NodeId, Option<Ticket>),
        records: RecordQuestion,
    ) -> Option<Answer> {
        let is_trusted = self.scope.trusts(&known.desired, &from)
            || self.concerns_only(known, from, &records)
            || self
                .holder
                .voters()
                .is_some_and(|voters| is_handing_over(voters, &from));
        if !is_trusted
            || self.waiting.len() >= WAITING_MAX
            || !self.may_vote(&known.leased, &known.life)
            || !self.believes(&known.desired, &from, &records.voters)
        {
            return Some(Answer::Busy);
        }
        let question = VoterQuestion {
            voters: records.voters.clone(),
            request: Request::Confirm,
        };
        self.consider(
            known,
            out,
            Asked {
                from,
                ticket,
                question,
                records: Some(records),
            },
        );
        None
    }

    /// Whether a question changes only images that are at home on this worker, and makes no manager's replica stale.
    fn concerns_only(&self, known: &Knowledge, worker: NodeId, question: &RecordQuestion) -> bool {
        let desired = &known.desired;
        self.recording
            .archive
            .changes(question)
            .all(|(image, stored, new)| {
                let mut homes = desired.services_of(image).filter_map(|one| {
                    desired
                        .catalog
                        .home(&(one.record.id, crate::task::Slot::Number(1)))
                });
                homes.any(|home| home.node == worker.to_string())
                    && stored.is_some_and(|stored| mirrors::is_left_to(desired, stored, worker))
                    && new.current.iter().all(|node| *node == worker)
            })
    }

    /// Answers a question about records, or lets it wait for the disk. For any other question, returns the answer.
    pub(super) fn consider_records(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        asked: Asked,
        mut vote: VoterAnswer,
    ) -> Option<VoterAnswer> {
        let Some(question) = &asked.records else {
            if matches!(vote.reply, Reply::Confirmed { .. }) && self.owes_records() {
                vote.reply = Reply::Unknown;
            }
            return Some(vote);
        };
        match (self.recording.archive.answer(question, vote), asked.ticket) {
            (Ok(answer), Some(ticket)) => out.effects.push_back(Effect::Answer {
                ticket,
                bytes: seal_message(&answer),
            }),
            (Ok(answer), None) => self.count_records(known, &answer),
            (Err(records), _) => {
                self.waiting.push(asked);
                if self.writing.is_none() {
                    out.votes.records = codec::encode(&records);
                    self.recording.writing = Some(records);
                    self.write(out, self.voter.kept().clone());
                }
            }
        }
        None
    }

    /// Whether this voter's successors still lack its records.
    pub(super) fn owes_records(&mut self) -> bool {
        self.recording.archive.handover(&self.voter).is_some()
    }

    /// Takes the answer of another node. A refusal is no [`RecordAnswer`], and is dropped.
    pub(crate) fn records_answered(&mut self, known: &mut Knowledge, from: NodeId, bytes: &[u8]) {
        if let Ok(answer) = open_message::<RecordAnswer>(bytes)
            && answer.vote.voter.node == from
        {
            match &answer.vote.reply {
                Reply::Outdated(voters) if self.believes(&known.desired, &from, voters) => {
                    self.learn(known, voters)
                }
                _ => self.count_records(known, &answer),
            }
        }
    }

    fn count_records(&mut self, known: &mut Knowledge, answer: &RecordAnswer) {
        for exchange in known
            .leased
            .exchanges
            .values_mut()
            .chain(self.recording.archive.handover(&self.voter))
        {
            exchange.answered(answer);
            known.revisions.own += u64::from(exchange.result().is_some());
        }
    }
}
