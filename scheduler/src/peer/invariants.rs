//! What must be true of a peer after each input. Debug builds assert it, and the fuzzer checks it in all builds.

use super::{Peer, replication::calls::Purpose};
use crate::lease::Voters;

impl Peer {
    /// The first invariant that does not hold, if any.
    #[must_use]
    pub fn broken_invariant(&self) -> Option<&'static str> {
        let (known, leased) = (&self.known, &self.known.leased);
        let calls = || self.calls.under_way.values();
        let is_asked = |peer| {
            calls().any(|call| {
                call.peer == peer && matches!(call.purpose, Purpose::Compare | Purpose::Trade)
            })
        };
        let all = [
            (
                self.calls.unanswered.is_empty(),
                "each question is sent or given up",
            ),
            (
                calls().all(|call| call.peer != known.me()),
                "a node sends no question to itself",
            ),
            (
                self.sync.under_way.keys().copied().all(is_asked),
                "each sync waits for an answer",
            ),
            (
                leased
                    .voters
                    .iter()
                    .chain(&leased.zone_voters)
                    .all(Voters::is_usable),
                "the known voters are valid",
            ),
            (
                known
                    .nodes
                    .uplinks
                    .hubs
                    .iter()
                    .all(|hub| known.nodes.uplinks.links.contains_key(hub)),
                "a node has a link to each of its hubs",
            ),
            (
                self.running.are_fenced(known),
                "a task that needs a lease starts only with one",
            ),
        ];
        all.into_iter()
            .find_map(|(holds, name)| (!holds).then_some(name))
    }
}
