//! The order in which zones get an update. Each node that hears all zones works it out from their reports.

use std::{collections::BTreeMap, time::Duration};

use crate::{spec::ServiceSpec, task::TaskId};

/// What is known of one service in one zone. For an unreachable zone, this is from its last reports.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneSeen {
    pub(crate) is_reachable: bool,
    pub(crate) wanted: u64,
    pub(crate) running: u64,
    /// The tasks with an earlier spec that have not ended.
    pub(crate) outdated: u64,
    /// The slots in which the new spec runs, has ended or has failed.
    pub(crate) updated: u64,
    /// Whether the update has created a task.
    pub(crate) is_touched: bool,
    /// When the last of the updated tasks was first seen to run (monotonic).
    pub(crate) updated_at: Option<Duration>,
    /// One task for each slot in which the update has failed.
    pub(crate) failed: Vec<TaskId>,
}

impl ZoneSeen {
    pub(crate) const fn is_behind(&self) -> bool {
        self.outdated > 0 || self.updated < self.wanted
    }

    pub(crate) fn is_done(&self, monitor: Duration, now: Duration) -> bool {
        !self.is_behind()
            && self
                .updated_at
                .is_none_or(|at| at.saturating_add(monitor) <= now)
    }
}

/// The zones whose turn has come after the first zones. All wait for those. Later, unreachable zones are skipped.
pub(crate) fn next<'a>(
    spec: &ServiceSpec,
    zones: &BTreeMap<&'a str, ZoneSeen>,
    is_done: impl Fn(&ZoneSeen) -> bool,
) -> Vec<&'a str> {
    if !spec
        .first_zones()
        .filter_map(|name| zones.get(name))
        .all(&is_done)
    {
        return Vec::new();
    }
    let (mut next, mut free) = (Vec::new(), spec.zones_at_once());
    for (name, seen) in zones {
        next.push(*name);
        free -= usize::from(seen.is_reachable && !is_done(seen));
        if free == 0 {
            break;
        }
    }
    next
}
