//! Keeps a home that was cut off from running a task on data that another node has restored meanwhile. Such a home can get the
//! lease a moment before it hears of the restore.

use std::time::Duration;

use shoal_membership::NodeId;

use crate::{peer::Knowledge, spec::ServiceSpec};

/// A task that has lacked its lease for this long may have been cut off.
const LONG_LACK: Duration = Duration::from_secs(5);
/// A node that has met one voter again meets the other living ones within this time.
const MEETS_ALL_IN: Duration = Duration::from_secs(2);
/// Enough for a sync. Registries that keep changing must not stop the task for good.
const DELAY_MAX: Duration = Duration::from_secs(10);

/// The time in which a task lacked its lease.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaseGap {
    /// Its beginning and its end (monotonic).
    span: Option<(Duration, Duration)>,
    /// Whether it began at an unknown time, or the task ran before it.
    is_long: bool,
    /// Marks the digests that had come at its end. These may be from before a restore.
    heard: u64,
}

impl LeaseGap {
    pub(super) fn extend(&mut self, known: &Knowledge, is_long: bool) {
        let now = known.clock.now.monotonic;
        self.span.get_or_insert((now, now)).1 = now;
        self.is_long |= is_long;
        self.heard = known.desired.heard.mark();
    }

    /// Whether the task must wait until this node has the same registry as the voters.
    pub(super) fn needs_sync(&self, known: &Knowledge, spec: &ServiceSpec) -> bool {
        let Some((first, last)) = self.span else {
            return false;
        };
        let (now, desired, leased) = (known.clock.now.monotonic, &known.desired, &known.leased);
        let voters = if spec.is_per_zone() {
            &leased.zone_voters
        } else {
            &leased.voters
        };
        let agrees = |node: NodeId| {
            node == known.me()
                || (desired.heard.is_newer(&node, self.heard) && desired.agrees_with(&node))
        };
        let may_know_more = |node: NodeId| {
            (now < last + MEETS_ALL_IN || known.nodes.presence.is_alive(&node)) && !agrees(node)
        };
        (self.is_long || last >= first + LONG_LACK)
            && now < last + DELAY_MAX
            && spec.copies().is_some()
            && voters.as_ref().is_some_and(|voters| {
                !voters.has_majority(|voter| agrees(voter.node))
                    || voters.nodes().into_iter().any(may_know_more)
            })
    }
}
