//! Asks the voters, and handles their answers.

use shoal_membership::NodeId;

use super::{
    Leases,
    answering::{Asked, WAITING_MAX},
};
use crate::{
    gossip,
    lease::{Inquiry, Reply, VoterAnswer},
    peer::{
        Knowledge, Outbox,
        replication::calls::{Calls, Purpose},
    },
};

impl Leases {
    /// Sends a question to all voters. If this node is one of them, it answers the question itself.
    pub(super) fn ask(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
        inquiry: Inquiry,
    ) {
        let me = known.me();

        for node in inquiry.to.iter().filter(|node| **node != me) {
            let question = inquiry.question.clone();
            match self.scope.zone().map(str::to_owned) {
                None => calls.ask(
                    known,
                    out,
                    *node,
                    Purpose::Lease,
                    &gossip::Question::Lease(question),
                ),
                Some(zone) => calls.ask(
                    known,
                    out,
                    *node,
                    Purpose::ZoneLease,
                    &gossip::ZoneQuestion::Lease {
                        zone,
                        question: Box::new(question),
                    },
                ),
            }
        }
        let is_full = self.waiting.len() >= WAITING_MAX;
        if !inquiry.to.contains(&me) || is_full || !self.may_vote(&known.leased, &known.life) {
            return;
        }
        let asked = Asked {
            from: me,
            ticket: None,
            question: inquiry.question,
        };
        if let Some(answer) = self.consider(known, out, asked) {
            self.take_answer(known, &answer);
        }
    }

    /// Handles the answer of another node. `None`: there will be no answer.
    pub(crate) fn answered(
        &mut self,
        known: &mut Knowledge,
        from: NodeId,
        answer: Option<gossip::Answer>,
    ) {
        let Some(gossip::Answer::Lease(answer)) = answer else {
            return;
        };
        let is_believed = match &answer.reply {
            Reply::Outdated(voters) => self.believes(&known.desired, &from, voters),
            _ => true,
        };
        // Nobody may vote in the name of another node.
        if answer.voter.node == from && is_believed {
            self.take_answer(known, &answer);
        }
    }

    pub(super) fn take_answer(&mut self, known: &mut Knowledge, answer: &VoterAnswer) {
        let now = known.clock.now.boot;
        self.heard.insert(answer.voter.node, now);
        self.holder.answered(answer, now);
        self.voting.answered(answer, now);
        self.note_voters(known);
        self.tell(known);
    }
}
