//! Says when a group of volumes gets its next regular copy.

use std::time::Duration;

use super::{Jobs, pace};
use crate::{recovery::RoundCost, spec::Copies};

/// The time from a change of the group, or from the end of its set-up, to its next round.
const FIRST_AFTER: Duration = Duration::from_secs(5);
/// Without a health check, nobody knows when a set-up has ended. So the first copy is soon replaced.
const SECOND_AFTER: Duration = Duration::from_secs(30);
/// The time from a stop of the writers to its round. In a restart, they are back by then.
const STOPPED_FOR: Duration = Duration::from_secs(1);
/// After a failure, the next round begins at most this much later.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
/// A task that never becomes healthy gets its first copy after this time.
const SETUP_TIME_MAX: Duration = Duration::from_secs(600);

/// All times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    began_at: Duration,
    /// The time of a round ahead of the regular one.
    early_at: Option<Duration>,
    setup_since: Option<Duration>,
    /// Whether a user waits for a round.
    pub(super) is_wanted: bool,
    /// The last two pauses. The shorter one counts, so that one slow pause does not thin out the next rounds.
    pauses: [Duration; 2],
    /// `None`: the driver has not told it for the last round.
    cost: Option<RoundCost>,
    /// When the last round began that has changed a record. `None`: the next one must be recorded.
    recorded_at: Option<Duration>,
    has_writers: bool,
    /// The snapshots of the last round that are not in the registry yet. Another round would make them again.
    unrecorded: Vec<String>,
    ended_at: Duration,
    /// When the last round began, if it has made a copy.
    pub(super) copied_at: Option<Duration>,
    /// How old the copy was that the last round has replaced.
    pub(super) lag: Option<Duration>,
}

impl Schedule {
    /// The keepers lack the group's present volumes.
    pub(super) fn restart(&mut self, now: Duration) {
        (self.began_at, self.early_at) = (now, Some(now + FIRST_AFTER));
        self.unrecorded.clear();
        (self.copied_at, self.cost, self.recorded_at) = (None, None, None);
    }

    /// Notes whether a task is setting up data that has no copy yet. A copy of half a set-up would not start.
    pub(super) fn note_setup(&mut self, is_under_way: bool, now: Duration) {
        if is_under_way {
            self.setup_since.get_or_insert(now);
        } else if self.setup_since.take().is_some() {
            self.restart(now);
        }
    }

    pub(super) fn note_pause(&mut self, pause: Duration) {
        self.pauses = [self.pauses[1], pause];
    }

    pub(super) const fn note_cost(&mut self, cost: Option<RoundCost>) {
        self.cost = cost;
    }

    /// Each stop of the writers ends with a round.
    pub(super) fn note_writers(&mut self, has_writers: bool, now: Duration) {
        if std::mem::replace(&mut self.has_writers, has_writers) && !has_writers {
            let at = now + STOPPED_FOR;
            self.early_at = Some(self.early_at.map_or(at, |earlier| earlier.min(at)));
            self.recorded_at = None;
        }
    }

    /// Returns whether this round must be recorded. One in each `every` is.
    pub(super) fn begin(&mut self, is_first: bool, every: Duration, now: Duration) -> bool {
        let is_quick = self.cost.take().is_some()
            && !self.is_wanted
            && (self.recorded_at).is_some_and(|at| now + (now - self.began_at) / 2 < at + every);
        (self.began_at, self.is_wanted) = (now, false);
        self.early_at = is_first.then(|| now + SECOND_AFTER);
        !is_quick
    }

    pub(super) const fn note_written(&mut self) {
        self.recorded_at = Some(self.began_at);
    }

    /// How many seconds of writes the keepers lack at most, while rounds are `quick` and on time. It is a multiple of ten seconds.
    pub(super) fn promise(&self, quick: Duration) -> Duration {
        let lag = quick + self.ended_at.saturating_sub(self.began_at);
        Duration::from_secs((lag.as_secs() / 10 + 1) * 10)
    }

    /// Whether the round that is under way has taken longer than a promise allows.
    pub(super) fn is_overdue(&self, jobs: &mut Jobs, promise: Duration, now: Duration) -> bool {
        jobs.is_due(self.began_at + promise, now)
    }

    /// Whether the driver has said that the round has reached standbys. Only these know their ancestors.
    pub(super) const fn has_cost(&self) -> bool {
        self.cost.is_some()
    }

    /// `snapshots`: those that the keepers have now.
    pub(super) fn end(&mut self, mut snapshots: Vec<String>, is_recorded: bool, now: Duration) {
        let copied_at = (!snapshots.is_empty()).then_some(self.began_at);
        snapshots.retain(|_| is_recorded);
        let before = std::mem::replace(&mut self.copied_at, copied_at);
        self.lag = copied_at.and(before).map(|at| now.saturating_sub(at));
        (self.unrecorded, self.ended_at) = (snapshots, now);
    }

    pub(super) fn note_recorded(&mut self, snapshot: &str) {
        self.unrecorded.retain(|other| other != snapshot);
    }

    pub(super) fn retry(&mut self, now: Duration) {
        self.early_at.get_or_insert(now + AGAIN_AFTER);
    }

    /// The time between two rounds: `every`, or the multiple of it with which pauses take at most `percent` of the time.
    pub(super) fn interval(&self, every: Duration, percent: Option<u32>) -> Duration {
        let least = percent.map_or(Duration::ZERO, |percent| {
            self.pauses[0].min(self.pauses[1]) * 100 / percent
        });
        let factor = least.as_millis().div_ceil(every.as_millis().max(1)).max(1);
        every.saturating_mul(factor.try_into().unwrap_or(u32::MAX))
    }

    /// See [`pace::quick_interval`].
    pub(super) fn quick_interval(
        &self,
        settings: &Copies,
        percent: Option<u32>,
    ) -> Option<Duration> {
        pace::quick_interval(settings, percent, (self.pauses[1], self.cost?))
    }

    pub(super) fn next_at(&self, interval: Duration) -> Duration {
        if self.is_wanted {
            return Duration::ZERO;
        }
        let mut at = self
            .began_at
            .saturating_add(interval)
            .min(self.early_at.unwrap_or(Duration::MAX));
        if !self.unrecorded.is_empty() {
            at = at.max(self.ended_at + AGAIN_AFTER);
        }
        self.setup_since
            .map_or(at, |since| at.max(since + SETUP_TIME_MAX))
    }
}
