//! What this node knows about foca's current probe.

use crate::{Member, timers::Timers};

/// The current probe.
#[derive(Debug)]
pub(crate) struct Probe {
    pub(crate) target: Member,
    pub(crate) answered: bool,
    /// Whether an earlier probe still waited for its timeout when this one began, as after a pause of the agent. foca
    /// mistakes the earlier timeout for the timeout of this probe, so foca must get the ack.
    pub(crate) overlaps: bool,
}

impl Probe {
    /// Call this before setting the probe's timeout.
    pub(crate) fn new(target: &Member, timers: &Timers) -> Self {
        Self {
            target: target.clone(),
            answered: false,
            overlaps: timers.has_probe_timeout(),
        }
    }
}
