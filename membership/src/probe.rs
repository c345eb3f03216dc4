//! What this node knows about foca's current probe.

use crate::{Member, NodeId, timers::Timers};

/// The current probe.
#[derive(Debug)]
pub(crate) struct Probe {
    pub(crate) target: NodeId,
    pub(crate) answered: bool,
    /// The incarnation of the target that was probed.
    pub(crate) incarnation: u64,
    /// Whether an earlier probe still waited for its timeout when this one began, as after a pause of the agent. foca
    /// takes that timeout for this probe's, so foca must get this probe's answer.
    pub(crate) overlaps: bool,
}

impl Probe {
    /// A probe whose own timeout is not yet among the timers.
    pub(crate) fn new(target: &Member, timers: &Timers) -> Self {
        Self {
            target: target.id,
            answered: false,
            incarnation: target.incarnation,
            overlaps: timers.has_probe_timeout(),
        }
    }
}
