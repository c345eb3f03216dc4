//! Questions that this peer has asked and that are not answered yet.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use crate::{
    gossip::{Query, seal_message},
    peer::{Effect, Knowledge, Outbox, Ticket},
};

/// The maximum number of open questions.
pub(crate) const CALLS_MAX: usize = 256;
/// The least time that a node of another zone has for an answer.
pub(crate) const DISTANT_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a question was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To have a write stored on another disk.
    Hold { write: Ticket },
    /// To find the differences between two states.
    Compare,
    /// To exchange the differences.
    Trade,
    /// To get, keep or give back leases, or to change who votes on them.
    Lease,
    /// The same inside a zone.
    ZoneLease,
    /// To read or store the records of mirrored volumes.
    Records,
    /// To find the differences between two member lists, apart from a sync.
    Members,
    /// To tell a peer of members that its list lacks. The answer does not matter.
    TellMembers,
    /// To answer another node's question with this ticket, as its relay.
    PassOn { ticket: Ticket },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) peer: NodeId,
    pub(crate) relay: Option<NodeId>,
    pub(crate) purpose: Purpose,
    pub(crate) deadline: Duration,
}

/// All open questions.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    pub(crate) under_way: BTreeMap<Ticket, Call>,
    /// Questions that were not sent because too many were open. Empty after each input.
    pub(crate) unanswered: Vec<Call>,
    /// The number of such questions during the last input.
    pub(crate) given_up: usize,
    pub(crate) detours: super::detours::Detours,
}

impl Calls {
    /// How many more `Hold` questions may be asked now. An eighth of the limit is reserved for syncs.
    pub(crate) fn left(&self) -> usize {
        (CALLS_MAX - CALLS_MAX / 8).saturating_sub(self.under_way.len())
    }

    /// Asks a question. `Peer::conclude` gets the answer, or `None`.
    pub(crate) fn ask(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        peer: NodeId,
        purpose: Purpose,
        question: &Query,
    ) {
        self.ask_by_way_of(known, out, (peer, None), purpose, question);
    }

    pub(super) fn ask_by_way_of(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        (peer, relay): (NodeId, Option<NodeId>),
        purpose: Purpose,
        question: &Query,
    ) {
        let call = out.new_ticket();
        let deadline = known
            .clock
            .now
            .monotonic
            .saturating_add(timeout(known, &peer));
        if self.under_way.len() >= CALLS_MAX {
            self.unanswered.push(Call {
                peer,
                relay,
                purpose,
                deadline,
            });
            return;
        }
        self.under_way.insert(
            call,
            Call {
                peer,
                relay,
                purpose,
                deadline,
            },
        );
        out.effects.push_back(Effect::Question {
            to: relay.unwrap_or(peer),
            call,
            bytes: seal_message(question),
        });
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.under_way.values().map(|call| call.deadline).min()
    }
}

/// Records how long a peer took to answer this question. Some answers take long because of the question, not
/// because of the peer: these don't count.
pub(crate) fn note_answer_time(known: &mut Knowledge, call: &Call) {
    if !matches!(call.purpose, Purpose::Compare | Purpose::Lease) {
        return;
    }
    let timeout = timeout(known, &call.peer);
    let asked_at = call.deadline.saturating_sub(timeout);
    let took = known.clock.now.monotonic.saturating_sub(asked_at);
    known.leased.answered_within(call.peer, took);
}

fn timeout(known: &Knowledge, peer: &NodeId) -> Duration {
    let usual = known.config.timing.question_timeout;
    if known.desired.is_distant(peer) {
        usual.max(DISTANT_TIMEOUT)
    } else {
        usual
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge};

    #[test]
    fn questions_beyond_the_limit_are_not_sent_and_count_as_unanswered() {
        let (known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        let mut calls = Calls::default();
        let question = Query::Hold { writes: Vec::new() };
        for _ in 0..CALLS_MAX + 3 {
            calls.ask(&known, &mut out, known.me(), Purpose::Compare, &question);
        }
        assert_eq!(out.effects.len(), CALLS_MAX);
        assert_eq!(calls.unanswered.len(), 3);
        assert_eq!(calls.left(), 0);
    }
}
