//! Limits for answering the questions of other peers.

use super::sync::Sync;
use crate::{
    gossip::{Answer, seal_message},
    peer::{Effect, Outbox, Ticket, knowledge::Clock},
};

/// The maximum number of questions that wait for this node's disk.
pub(crate) const HOLDS_MAX: usize = 1_024;

impl Sync {
    /// Sends the answer, or `Busy` if this node has sent too many bytes in answers recently.
    pub(crate) fn answer_if_affordable(
        &mut self,
        clock: &Clock,
        out: &mut Outbox,
        ticket: Ticket,
        answer: &Answer,
    ) {
        let bytes = seal_message(answer);
        let size = bytes.len();
        if self.spend(size, clock.now.monotonic) {
            out.effects.push_back(Effect::Answer { ticket, bytes });
        } else {
            tracing::debug!(
                size,
                "refusing to answer a peer: this node has sent too many bytes recently"
            );
            out.answer(ticket, &Answer::Busy);
        }
    }
}
