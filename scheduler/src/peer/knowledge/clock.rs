//! The time, and the ages that users see.
//!
//! A machine's clock may be wrong. On a board without a battery, it starts in 1970 or at the time of the last shutdown,
//! until the board has fetched the time. Times from such a clock are corrected here, so that users see plausible ages.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use shoal_membership::Now;

use crate::task::{TaskReport, TaskState};

/// The beginning of 2020. Shoal is younger, so a clock that shows an earlier time was never set.
const SET_CLOCKS_FROM: Duration = Duration::from_secs(1_577_836_800);

/// The time, and when this agent started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The time of the present input.
    pub(crate) now: Now,
    /// When the agent started (wall clock).
    pub(crate) started_at: Duration,
    /// When the agent started (monotonic clock).
    pub(crate) started_at_monotonic: Duration,
}

impl Clock {
    /// The clock of an agent that starts now.
    pub(crate) fn new(now: Now) -> Self {
        Self {
            now,
            started_at: now.wall,
            started_at_monotonic: now.monotonic,
        }
    }

    /// Handles a change of the wall clock: see `Knowledge::clock_set`.
    pub(super) fn set(&mut self, was: Duration, up: Duration) -> SetClock {
        let change = SetClock {
            since_boot: was.saturating_sub(up)..=was,
            is: self.now.wall,
        };
        self.started_at = change.convert(self.started_at);
        change
    }
}

/// A change of the wall clock.
pub(super) struct SetClock {
    /// The times that the clock has shown since boot, up to the time that it would show now without the change.
    since_boot: RangeInclusive<Duration>,
    /// The time that it shows now.
    is: Duration,
}

impl SetClock {
    /// Converts a time from the old clock to the new one. Times from before the boot stay the same, since the clock
    /// was set differently then.
    pub(super) fn convert(&self, at: Duration) -> Duration {
        match self.since_boot.contains(&at) {
            true => self
                .is
                .saturating_sub(self.since_boot.end().saturating_sub(at)),
            false => at,
        }
    }
}

impl Clock {
    /// The wall time at an earlier time of the monotonic clock, as the machine's clock shows it now.
    pub(super) fn wall_at(&self, earlier: Duration) -> Duration {
        let passed = self.now.monotonic.saturating_sub(earlier);
        self.now.wall.saturating_sub(passed)
    }

    /// A time for users. If it comes from an unset clock, the start of the agent is shown instead.
    pub(crate) fn shown(&self, at: Duration) -> Duration {
        match self.is_nonsense(at) {
            true => self.started_at,
            false => at,
        }
    }

    /// Whether a time comes from an unset clock. This node can't tell until its own clock is set.
    pub(crate) fn is_nonsense(&self, at: Duration) -> bool {
        at < SET_CLOCKS_FROM && self.now.wall >= SET_CLOCKS_FROM
    }

    /// The report of a task, with plausible times for users. `seen`: when this node first saw the task run on another
    /// node (monotonic).
    pub(crate) fn shown_task(
        &self,
        report: &Arc<TaskReport>,
        seen: Option<Duration>,
    ) -> Arc<TaskReport> {
        let since = seen.map_or(self.started_at, |at| self.wall_at(at));
        // With a start from a clock that is ahead, a task would not count as recovered until this clock has caught up.
        let latest = seen.map_or(self.now.wall, |_| since);
        let is_ahead = report.state == TaskState::Running && report.ran_at > Some(latest);
        if !is_ahead && !self.is_nonsense(report.state_at.min(report.created_at)) {
            return report.clone();
        }
        let believable = |at: Duration| match self.is_nonsense(at) {
            true => since,
            false => at,
        };
        Arc::new(TaskReport {
            created_at: believable(report.created_at),
            state_at: believable(report.state_at),
            ran_at: if is_ahead {
                Some(since)
            } else {
                report.ran_at.map(believable)
            },
            ..TaskReport::clone(report)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        peer::samples::{at, knowledge, ran_since},
        task::TaskId,
    };

    const TODAY: u64 = 1_800_000_000;

    #[test]
    fn setting_the_clock_keeps_the_ages_of_events_since_boot() {
        // The machine booted 100 s ago, in 1970. One task is from before the boot, when the clock was right.
        let (mut known, _) = knowledge(1, &[1], at(0, 100));
        known.tasks.own.insert(ran_since(1, 40));
        known.tasks.own.insert(ran_since(2, TODAY - 9_000));
        known.clock.now = at(10, TODAY);
        known.clock_set(Duration::from_secs(110), Duration::from_secs(110));
        let since = |id| known.tasks.own.get(&TaskId(id)).unwrap().report.state_at;
        assert_eq!(since(1), Duration::from_secs(TODAY - 70));
        assert_eq!(since(2), Duration::from_secs(TODAY - 9_000));
        assert_eq!(known.clock.started_at, Duration::from_secs(TODAY - 10));
    }

    #[test]
    fn no_task_has_started_after_it_was_seen_running() {
        let (known, _) = knowledge(1, &[1], at(100, TODAY));
        let mut ahead = ran_since(1, TODAY + 3_600).report;
        ahead.ran_at = Some(ahead.state_at);
        let seen = Some(Duration::from_secs(40));
        let shown = known.clock.shown_task(&Arc::new(ahead), seen);
        assert_eq!(shown.ran_at, Some(Duration::from_secs(TODAY - 60)));
    }

    #[test]
    fn times_of_an_unset_clock_are_not_shown() {
        let (known, _) = knowledge(1, &[1], at(0, TODAY));
        let now = Duration::from_secs(TODAY);
        assert_eq!(known.clock.shown(Duration::from_secs(60)), now);
        let of_others = Arc::new(ran_since(1, 60).report);
        let shown = known.clock.shown_task(&of_others, Some(Duration::ZERO));
        assert_eq!(shown.state_at, now);
        let sane = Arc::new(ran_since(1, TODAY - 5).report);
        assert!(Arc::ptr_eq(&sane, &known.clock.shown_task(&sane, None)));
    }
}
