//! Tells a break of the whole network, such as a router's reboot, from the death of one node.

use std::{collections::BTreeSet, time::Duration};

use super::Knowledge;
use crate::task::ServiceId;

/// A node that is cut off notices the loss of all voters within this time of the first.
const NOTICED_WITHIN: Duration = Duration::from_secs(5);
/// After a break, the last node is back within this time of the majority.
const BACK_WITHIN: Duration = Duration::from_secs(15);
const BREAK_MAX: Duration = Duration::from_secs(600);

impl Knowledge {
    /// For how long a break may explain the absence of a node that went down at this time (monotonic).
    /// Zero with fewer than three voters: there, one death looks like a break.
    pub(crate) fn possible_break(&self, is_of_zone: bool, down_since: Duration) -> Duration {
        let voters = self.leased.voters_of(is_of_zone);
        if voters.is_none_or(|voters| voters.nodes().len() < 3) {
            return Duration::ZERO;
        }
        self.majority_since(is_of_zone).map_or(BREAK_MAX, |since| {
            let all_back = since.saturating_add(BACK_WITHIN);
            all_back
                .saturating_sub(down_since)
                .clamp(NOTICED_WITHIN, BREAK_MAX)
        })
    }

    /// The services without data of Compose projects whose data needs a lease. Nobody replaces their tasks during a break:
    /// each machine would start its own, for an app that can't run without a majority.
    pub(super) fn services_that_wait_out_breaks(&self) -> BTreeSet<ServiceId> {
        let services = self.desired.catalog.services().iter();
        let (leased, others): (Vec<_>, Vec<_>) = services
            .filter(|(_, one)| one.spec.project().is_some())
            .partition(|(_, one)| one.spec.freezes_without_lease());
        let projects = BTreeSet::from_iter(leased.iter().map(|(_, one)| one.spec.project()));
        others
            .into_iter()
            .filter(|(_, one)| projects.contains(&one.spec.project()))
            .map(|(id, _)| *id)
            .collect()
    }
}
