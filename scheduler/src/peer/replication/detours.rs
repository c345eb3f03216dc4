//! Asks a voter through other members if it is alive but does not answer, for example between two NATs. So leases work
//! wherever nodes see each other as ready.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use crate::{
    gossip::{Envelope, Letter, Query, open_message, seal_message},
    marks::mark,
    peer::{Knowledge, Ticket},
};

/// The level of features with which a node's program knows envelopes.
const LEVEL: u32 = 4;
/// A way counts as broken if a question has had no answer for this long. A holder asks again after a second.
const PATIENCE: Duration = Duration::from_millis(900);
/// How many relays get a question while none is known to work.
const TRIED_AT_ONCE: usize = 2;

/// How a voter was last reached. All times are monotonic.
#[derive(Debug, Default)]
struct Route {
    /// Since when no direct answer has come, and no answer at all.
    direct_unanswered_since: Option<Duration>,
    unanswered_since: Option<Duration>,
    relay: Option<NodeId>,
    attempts: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Detours {
    routes: BTreeMap<NodeId, Route>,
    /// When each node has asked its last relayed question.
    pub(super) last_asked: BTreeMap<NodeId, (u64, Duration)>,
    /// The relayed questions that this node has not answered yet, each with its empty answer.
    pub(crate) owed: BTreeMap<Ticket, Letter>,
}

impl Detours {
    /// The relays that a question to this voter should take.
    pub(super) fn relays_to(&mut self, known: &Knowledge, voter: NodeId) -> Vec<NodeId> {
        let (now, nodes, catalog) = (
            known.clock.now.monotonic,
            &known.nodes,
            &known.desired.catalog,
        );
        let is_able = |node: &NodeId| {
            nodes.presence.is_alive(node)
                && catalog
                    .member(node)
                    .is_some_and(|one| !one.facts.lacks_level(LEVEL))
        };
        let route = self.routes.entry(voter).or_default();
        let [is_blocked, is_lost] = [
            &mut route.direct_unanswered_since,
            &mut route.unanswered_since,
        ]
        .map(|since| *since.get_or_insert(now) + PATIENCE <= now);
        if !(is_blocked || nodes.relays.detours.contains_key(&voter))
            || !is_able(&voter)
            || bugs::is_planted(PlantedBug::VotersAskedDirectlyOnly)
        {
            return Vec::new();
        }
        let (last, attempts) = (route.relay.filter(is_able), route.attempts);
        if !is_lost && last.is_some() {
            return Vec::from_iter(last);
        }
        route.attempts += 1;
        let answers = |node: &NodeId| {
            self.routes.get(node).is_none_or(|route| {
                route
                    .direct_unanswered_since
                    .is_none_or(|since| now < since + PATIENCE)
            })
        };
        // Two zones behind NAT meet only at a hub.
        let is_gateway =
            |node: &NodeId| nodes.presence.is_distant(&voter) && nodes.uplinks.hubs.contains(node);
        let likely = last
            .into_iter()
            .chain(nodes.relays.best)
            .chain(nodes.uplinks.hubs.iter().copied().filter(is_gateway))
            .chain(self.routes.keys().chain(catalog.admitters()).copied());
        let mut seen = BTreeSet::from([voter]);
        let all = Vec::from_iter(likely.chain(nodes.living_here.iter()).filter(|node| {
            seen.insert(*node)
                && is_able(node)
                && (nodes.is_near(node) || is_gateway(node))
                && answers(node)
        }));
        mark!(
            "voter-behind-a-hub",
            nodes.presence.is_distant(&voter) && all.iter().any(|node| !nodes.is_near(node))
        );
        let first = (attempts * TRIED_AT_ONCE)
            .checked_rem(all.len())
            .unwrap_or(0);
        all.iter()
            .copied()
            .cycle()
            .skip(first)
            .take(TRIED_AT_ONCE.min(all.len()))
            .collect()
    }

    /// Notes the way that an answer has taken, and returns the answer. `None`: a relay has failed, or has forged it.
    pub(crate) fn arrived(
        &mut self,
        known: &Knowledge,
        (voter, relay): (NodeId, Option<NodeId>),
        bytes: &[u8],
    ) -> Option<Vec<u8>> {
        let route = self.routes.entry(voter).or_default();
        if relay.is_none() {
            *route = Route::default();
            return Some(bytes.to_vec());
        }
        let letter = open_message::<Envelope>(bytes)
            .ok()?
            .open(known.me(), known.desired.registry.trust())?;
        if !letter.is_answer
            || letter.from != voter
            || letter.asked_at.0 != known.nodes.membership.me().incarnation
        {
            return None;
        }
        (route.relay, route.unanswered_since, route.attempts) = (relay, None, 0);
        Some(letter.message)
    }

    /// Opens a relayed question for this node. Returns the asker and the question.
    pub(crate) fn open(
        &mut self,
        known: &Knowledge,
        ticket: Ticket,
        envelope: Envelope,
    ) -> Option<(NodeId, Query)> {
        let letter = envelope.open(known.me(), known.desired.registry.trust())?;
        let (last, query) = (
            self.last_asked.entry(letter.from).or_default(),
            open_message(&letter.message).ok()?,
        );
        if letter.is_answer
            || letter.asked_at <= *last
            || !matches!(
                query,
                Query::Lease(_) | Query::ZoneLease { .. } | Query::Records(_)
            )
        {
            return None;
        }
        *last = letter.asked_at;
        self.owed.insert(
            ticket,
            Letter {
                from: letter.to,
                to: letter.from,
                is_answer: true,
                message: Vec::new(),
                ..letter
            },
        );
        Some((letter.from, query))
    }

    /// Puts the answer to a relayed question into its envelope. Other answers stay as they are.
    pub(crate) fn wrap(&mut self, known: &Knowledge, ticket: Ticket, bytes: &mut Vec<u8>) {
        if let Some(letter) = self.owed.remove(&ticket) {
            *bytes = seal_message(
                &Letter {
                    message: std::mem::take(bytes),
                    ..letter
                }
                .signed(&known.config.secret),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        lease::{Request, VoterQuestion, Voters},
        peer::samples::{at, knowledge, secret},
    };

    #[test]
    fn a_relay_can_neither_change_nor_repeat_a_question_to_a_voter() {
        let (known, _) = knowledge(1, &[1, 2], at(0, 0));
        let message = seal_message(&Query::Lease(VoterQuestion {
            voters: Voters::default(),
            request: Request::Confirm,
        }));
        let letter = Letter {
            from: secret(2).node_id(),
            to: known.me(),
            is_answer: false,
            asked_at: (1, PATIENCE),
            message,
        };
        let (bytes, mut detours) = (seal_message(&letter.signed(&secret(2))), Detours::default());
        let mut is_accepted = |bytes: &[u8]| {
            open_message(bytes).is_ok_and(|one| detours.open(&known, Ticket(1), one).is_some())
        };
        for place in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[place] ^= 1;
            assert!(
                !is_accepted(&changed) && !is_accepted(&bytes[..place]),
                "{place}"
            );
        }
        assert_eq!([(); 2].map(|()| is_accepted(&bytes)), [true, false]);
    }
}
