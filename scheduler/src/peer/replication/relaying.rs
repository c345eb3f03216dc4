//! Sends questions to voters along the ways that `detours.rs` has chosen, and passes on those of other nodes.

use std::time::Duration;

use shoal_membership::NodeId;

use super::calls::{CALLS_MAX, Calls, Purpose};
use crate::{
    gossip::{Answer, Envelope, Letter, Query, seal_message},
    peer::{Knowledge, Outbox, Ticket},
};

impl Calls {
    /// Asks a voter directly, through relays, or both ways.
    pub(crate) fn ask_voter(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        voter: NodeId,
        purpose: Purpose,
        query: &Query,
    ) {
        let relays = self.detours.relays_to(known, voter);
        // A dial that nobody answers is expensive. The membership protocol tries again from time to time.
        if relays.is_empty()
            || !known
                .nodes
                .relays
                .detours
                .get(&voter)
                .is_some_and(|detour| detour.is_blocked)
        {
            self.ask(known, out, voter, purpose, query);
        }
        if relays.is_empty() || self.under_way.len() >= CALLS_MAX / 2 {
            return;
        }
        // No two questions may have the same time.
        let last = self.detours.last_asked.entry(known.me()).or_default();
        *last = (
            known.nodes.membership.me().incarnation,
            known
                .clock
                .now
                .monotonic
                .max(last.1 + Duration::from_nanos(1)),
        );
        let letter = Letter {
            from: known.me(),
            to: voter,
            is_answer: false,
            asked_at: *last,
            message: seal_message(query),
        };
        let query = Query::Relayed(Box::new(letter.signed(&known.config.secret)));
        for relay in relays {
            self.ask_by_way_of(known, out, (voter, Some(relay)), purpose, &query);
        }
    }

    /// Passes another node's question on. Returns the answer if this node can't.
    pub(crate) fn pass_on(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        (from, ticket): (NodeId, Ticket),
        envelope: Box<Envelope>,
    ) -> Option<Answer> {
        let to = envelope.letter.to;
        if envelope.letter.from != from
            || !known.nodes.presence.is_alive(&to)
            || self.under_way.len() >= CALLS_MAX / 2
        {
            return Some(Answer::Busy);
        }
        self.ask(
            known,
            out,
            to,
            Purpose::PassOn { ticket },
            &Query::Relayed(envelope),
        );
        None
    }
}
