//! Answers questions about leases, if this node is a voter.
//!
//! Some answers contain a promise, which must be on the disk first. Only one write is under way at a time. Questions
//! that need another write wait for it.
//!
//! A granted lease is kept in the machine's memory before its holder hears of it. So if the agent is killed, its next
//! run knows all leases that it has granted, and need not wait until they have ended.

use std::time::Duration;

use rand::RngExt;
use shoal_membership::NodeId;

use super::Leases;
use crate::{
    gossip,
    lease::{Kept, Reply, Request, VoterAction, VoterAnswer, VoterQuestion, Voters},
    peer::{
        Knowledge, Outbox, Ticket,
        knowledge::{Desired, Leased, Life},
    },
};

/// The maximum number of questions that wait for the disk.
pub(crate) const WAITING_MAX: usize = 64;
/// After a failed write, this node waits for this long before it tries again, unless a question needs a write.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// A question to this node's voter.
pub(super) struct Asked {
    pub(super) from: NodeId,
    /// The ticket for the answer. `None`: this node itself has asked.
    pub(super) ticket: Option<Ticket>,
    pub(super) question: VoterQuestion,
    /// Set if it is about mirrored volumes.
    pub(super) records: Option<crate::mirror::RecordQuestion>,
}

impl Leases {
    /// Answers a question of another node. `None`: the answer has to wait for the disk.
    pub(crate) fn question(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        from: NodeId,
        ticket: Ticket,
        mut question: VoterQuestion,
    ) -> Option<gossip::Answer> {
        let is_full = self.waiting.len() >= WAITING_MAX;
        if is_full
            || !self.may_vote(&known.leased, &known.life)
            || !self.believes(&known.desired, &from, &question.voters)
            || !self.may_ask(&known.desired, &from, &question.request)
            || self.defers_first_lease(known, from, &question.request)
        {
            return Some(gossip::Answer::Busy);
        }
        self.restrict(known, from, &mut question.request);
        let asked = Asked {
            from,
            ticket: Some(ticket),
            question,
            records: None,
        };
        let answer = self.consider(known, out, asked);
        answer.map(gossip::Answer::Lease)
    }

    /// Whether a node may ask for this. A demoted node may be in other hands, so it must neither replace the voters nor
    /// use up the numbers of leases.
    fn may_ask(&self, desired: &Desired, from: &NodeId, request: &Request) -> bool {
        let is_harmless = match request {
            Request::Prepare(_) | Request::Accept(_) => false,
            Request::Leases(statement) => self.voter.kept().has_numbers_for_demoted(statement),
            Request::Confirm | Request::Unknown => true,
        };
        is_harmless || self.scope.trusts(desired, from)
    }

    /// Whether this node may vote now. A node can't tell whether its disk has an old state. So it first compares its
    /// state with that of another node, unless it is the only voter.
    pub(super) fn may_vote(&self, leased: &Leased, life: &Life) -> bool {
        let kept = self.voter.kept();
        if kept.store == 0 || leased.has_old_disk || self.is_over {
            return false;
        }
        let is_only_voter = |voters: &Voters| voters.members.len() <= 1 && voters.votes_alone();
        let needs_no_other = kept.voters.as_ref().is_some_and(is_only_voter);
        let has_compared = life.has_synced || life.has_traded || needs_no_other;
        self.is_continued || (life.is_settled && has_compared)
    }

    /// Whether this node may believe another node about who votes. A demoted node may be in other hands.
    pub(super) fn believes(&self, desired: &Desired, from: &NodeId, voters: &Voters) -> bool {
        let latest = self.holder.voters();
        let is_news = latest.is_none_or(|latest| voters.is_newer_than(latest));
        // The only voter chooses its successors anyway, and nobody else could tell of its choice.
        let is_own_choice = latest
            .is_some_and(|latest| latest.nodes().iter().eq([from]) && voters.is_next_after(latest));
        !is_news || is_own_choice || self.scope.trusts(desired, from)
    }

    /// Has this node's voter answer a question. `None`: the answer has to wait for the disk.
    pub(super) fn consider(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        asked: Asked,
    ) -> Option<VoterAnswer> {
        let now = known.clock.now.boot;
        self.read_data(known);
        let action = self
            .voter
            .answer_with(asked.from, &asked.question, &self.data, now);
        self.learn(known, &asked.question.voters);
        match action {
            VoterAction::Answer(answer) => {
                if matches!(answer.reply, Reply::Leases { .. }) {
                    self.hand_over(out);
                }
                self.consider_records(known, out, asked, answer)
            }
            VoterAction::Write(kept) => {
                self.waiting.push(asked);
                self.write(out, kept);
                None
            }
        }
    }

    /// Stores which leases this node has granted, so that the next run of its agent knows them. This comes before the
    /// effects that follow from these leases.
    pub(super) fn hand_over(&self, out: &mut Outbox) {
        out.hand_over_votes(self.scope.zone(), self.voter.granted());
    }

    pub(super) fn write(&mut self, out: &mut Outbox, kept: Kept) {
        if self.writing.is_some() {
            return;
        }
        let ticket = out.keep_votes(self.scope.zone(), &kept);
        self.writing = Some((ticket, kept));
    }

    /// Writes a state that no question needs: the latest voters, if this node is or was one of them, or a new name of
    /// this voter if the disk had an old state.
    pub(super) fn keep_state(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let (me, now) = (known.me(), known.clock.now.boot);
        if self.writing.is_some() || now < self.writes_again_at {
            return;
        }
        let kept = self.voter.kept();
        if std::mem::take(&mut known.leased.has_old_disk) && kept.store != 0 {
            tracing::warn!(
                "this node's disk has an old copy of its promises as a voter: this node votes on leases again when the other voters have accepted it as a new voter"
            );
            let kept = kept.in_new_store(out.rng.random_range(1..=u64::MAX));
            // Until this is on the disk, the node must not vote.
            known.leased.has_old_disk = true;
            return self.write(out, kept);
        }
        if !std::mem::take(&mut self.must_keep_voters) {
            return;
        }
        let Some(latest) = self.holder.voters() else {
            return;
        };
        let concern_me = |voters: &Voters| voters.nodes().contains(&me);
        let is_concerned = concern_me(latest) || kept.voters.as_ref().is_some_and(concern_me);
        if let Some(kept) = kept.learning(latest).filter(|_| is_concerned) {
            self.write(out, kept);
        }
    }

    /// Handles the disk's answer to a write.
    pub(crate) fn written(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        ticket: Ticket,
        result: Result<(), String>,
    ) {
        let Some((_, kept)) = self.writing.take_if(|(open, _)| *open == ticket) else {
            return;
        };
        let waiting = std::mem::take(&mut self.waiting);
        let now = known.clock.now.boot;
        let records = self.recording.writing.take();
        match result {
            Ok(()) => {
                if let Some(records) = records {
                    self.recording.archive.written(records);
                }
                self.voter.written(kept, now);
                self.voting.look_now(now);
                // The next run compares the leases with what is on the disk.
                self.hand_over(out);
            }
            Err(error) => {
                tracing::error!(%error, "this node can't write its promises as a voter to the disk, so it does not answer the nodes that asked for leases");
                self.writes_again_at = now.saturating_add(RETRY_AFTER);
                self.must_keep_voters = true;
                return refuse(out, waiting);
            }
        }
        let store = self.voter.id().store;
        if self.scope.zone().is_none() && known.leased.store != store {
            (known.leased.store, known.leased.has_old_disk) = (store, false);
            out.publisher.status_changed();
        }
        if !self.may_vote(&known.leased, &known.life) {
            return refuse(out, waiting);
        }
        for asked in waiting {
            let ticket = asked.ticket;
            let Some(answer) = self.consider(known, out, asked) else {
                continue;
            };
            match ticket {
                Some(ticket) => out.answer(ticket, &gossip::Answer::Lease(answer)),
                None => self.take_answer(known, &answer),
            }
        }
    }
}

/// Tells other nodes that they get no answer to these questions now.
fn refuse(out: &mut Outbox, asked: Vec<Asked>) {
    for ticket in asked.into_iter().filter_map(|asked| asked.ticket) {
        out.answer(ticket, &gossip::Answer::Busy);
    }
}
