//! Notices outages of the network that end before SWIM has declared any node dead. On slow links, that takes a minute.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;

use super::presence::Presence;

/// A node that gets no SWIM packet for this long is cut off. The slowest profile probes five times meanwhile.
const SILENCE_MIN: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// When the last packet came (monotonic).
    heard_at: Option<Duration>,
    unheard: BTreeSet<NodeId>,
}

impl Outages {
    /// Notes a SWIM packet.
    pub(crate) fn heard(&mut self, presence: &Presence, from: NodeId, now: Duration) {
        if self
            .heard_at
            .replace(now)
            .is_some_and(|last| now >= last.saturating_add(SILENCE_MIN))
        {
            self.unheard.extend(presence.alive());
        }
        self.unheard.remove(&from);
    }

    /// Whether a node counted as alive at the end of an outage, and has sent nothing since.
    pub(crate) fn is_unheard(&self, node: &NodeId) -> bool {
        self.unheard.contains(node)
    }
}
