//! Asks the voters, and handles their answers.

use shoal_membership::NodeId;

use super::{
    Leases,
    answering::{Asked, WAITING_MAX},
};
use crate::{
    gossip,
    lease::{Inquiry, Reply, VoterAnswer},
    marks::mark,
    peer::{
        Effect, Knowledge, Outbox,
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
            let (purpose, query) = match self.scope.zone().map(str::to_owned) {
                None => (Purpose::Lease, gossip::Query::Lease(question)),
                Some(zone) => (
                    Purpose::ZoneLease,
                    gossip::Query::ZoneLease {
                        zone,
                        question: Box::new(question),
                    },
                ),
            };
            // QUIC resends ever more seldom, so an old connection would notice the end of a break too late for the lease.
            if !self.data.is_empty()
                && let Some(since) = known.nodes.presence.down_since(node)
                && known.clock.now.monotonic
                    < since + known.possible_break(self.scope.zone().is_some(), since)
            {
                out.effects.push_back(Effect::Redial(*node));
            }
            calls.ask_voter(known, out, *node, purpose, &query);
        }
        let is_full = self.waiting.len() >= WAITING_MAX;
        if !inquiry.to.contains(&me) || is_full || !self.may_vote(&known.leased, &known.life) {
            return;
        }
        let asked = Asked {
            from: me,
            ticket: None,
            question: inquiry.question,
            records: None,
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
        let Some(gossip::Answer::Lease(mut answer)) = answer else {
            return;
        };
        if let Reply::Outdated(voters) = &answer.reply
            && !self.believes(&known.desired, &from, voters)
        {
            if self
                .holder
                .voters()
                .is_none_or(|own| own.number != voters.number)
            {
                return;
            }
            // A demoted voter has heard that the young voters vote alone, and this node has forgotten it. So it knows them, and
            // that is all that they need from it.
            mark!("voter-recalls-takeover");
            answer.reply = Reply::Confirmed {
                number: voters.number,
                highest: voters.floor,
            };
        }
        // Clients of other nodes reach a thawed task only once the nodes have met.
        if !self.data.is_empty() {
            known
                .nodes
                .presence
                .hurry_announce(&from, known.clock.now.monotonic);
        }
        // Nobody may vote in the name of another node.
        if answer.voter.node == from {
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
