//! Keeps a home that was cut off from starting a task on data that another node has restored meanwhile. Such a home can get the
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

/// The first and the last time at which a task that has not started lacked its lease (monotonic).
#[derive(Clone, Debug, Default)]
pub(super) struct LeaseGap(Option<(Duration, Duration)>);

impl LeaseGap {
    pub(super) fn extend_to(&mut self, now: Duration) {
        self.0.get_or_insert((now, now)).1 = now;
    }

    /// Whether the task must wait until this node has the same registry as the voters.
    pub(super) fn needs_sync(&self, known: &Knowledge, spec: &ServiceSpec) -> bool {
        let Some((first, last)) = self.0 else {
            return false;
        };
        let (now, desired, leased) = (known.clock.now.monotonic, &known.desired, &known.leased);
        let voters = if spec.is_per_zone() {
            &leased.zone_voters
        } else {
            &leased.voters
        };
        let may_know_more = |node: NodeId| {
            node != known.me()
                && (now < last + MEETS_ALL_IN || known.nodes.presence.is_alive(&node))
                && !desired.agrees_with(&node)
        };
        last >= first + LONG_LACK
            && now < last + DELAY_MAX
            && spec.copies().is_some()
            && voters
                .iter()
                .flat_map(|voters| voters.nodes())
                .any(may_know_more)
    }
}
