//! What a person does if most of the voters for leases are gone for good: start new ones.
//!
//! In the first phase of a run, machines are wiped and removed faster than the cluster can replace its voters. Without
//! the person, no singleton could start any more.

use std::time::Duration;

use shoal_scheduler::{order::Order, peer::Peer};

use super::Run;
use crate::audit::Exemption;

/// The person waits for this long, because voters that only restart or reconnect are not gone.
const GONE_FOR: Duration = Duration::from_secs(60);

impl Run<'_> {
    /// Starts new voters if no node has seen enough of them for a while.
    pub(super) fn replace_lost_voters(&mut self) {
        let now = self.world.now();
        let running = self.world.running();
        let has_enough = |one: &usize| {
            let peer = self.world.machines[*one].peer.as_ref();
            let voters = peer.and_then(Peer::voters);
            voters.is_some_and(|voters| voters.are_enough)
        };
        // A demoted voter may know newer voters, which no node believes. The order is refused if enough managers can vote.
        let is_advised = self
            .world
            .machines
            .iter()
            .flat_map(|one| &one.peer)
            .flat_map(Peer::local_tasks)
            .any(|task| {
                !task.report.state.is_terminal()
                    && task.report.message.contains("shoal voters start")
            });
        if running.iter().any(has_enough) && !is_advised {
            self.voters_seen_at = now;
            return;
        }
        let by = running.iter().find(|one| self.world.accepts_orders(**one));
        let Some(by) = by.filter(|_| now >= self.voters_seen_at + GONE_FOR) else {
            return;
        };
        tracing::info!(machine = by + 1, "a person starts new voters");
        self.world.audit.exempts(Exemption::NewVoters, true);
        self.world.order(*by, Order::StartVoters { force: true });
        self.voters_seen_at = now;
    }
}
