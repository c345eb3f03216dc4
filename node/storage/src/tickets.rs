//! The copies and the jobs with snapshots that this node does for its peer.

use std::{collections::BTreeMap, sync::Mutex};

use shoal_scheduler::peer::Ticket;
use tokio_util::sync::CancellationToken;

use crate::locked;

#[derive(Default)]
pub(crate) struct Tickets(Mutex<BTreeMap<Ticket, CancellationToken>>);

impl Tickets {
    pub(crate) fn begin(&self, tickets: &[Ticket], cancelled: &CancellationToken) {
        locked(&self.0).extend(tickets.iter().map(|ticket| (*ticket, cancelled.clone())));
    }

    /// Returns what would cancel its work.
    pub(crate) fn end(&self, ticket: Ticket) -> Option<CancellationToken> {
        locked(&self.0).remove(&ticket)
    }

    pub(crate) fn is_idle(&self) -> bool {
        locked(&self.0).is_empty()
    }
}
