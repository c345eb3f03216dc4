//! Follows a sickness of this machine, or of the disk with some data, through time.

use std::time::Duration;

use super::Jobs;
use crate::observed::Persistence;

/// A machine counts as steady when it has been healthy for this long.
const STEADY_AFTER: Duration = Duration::from_secs(180);
/// A lasting sickness is chronic after this further time.
const CHRONIC_AFTER: Duration = Duration::from_secs(180);

/// All times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Health {
    sick_since: Option<Duration>,
    recovered_at: Option<Duration>,
}

impl Health {
    pub(super) fn note(&mut self, is_sick: bool, now: Duration) {
        if is_sick {
            self.sick_since.get_or_insert(now);
        } else if self.sick_since.take().is_some() {
            self.recovered_at = Some(now);
        }
    }

    /// Whether a sickness has ended only a short while ago.
    pub(super) fn was_sick(&self, jobs: &mut Jobs, now: Duration) -> bool {
        self.recovered_at
            .is_some_and(|at| !jobs.is_due(at + STEADY_AFTER, now))
    }

    /// Whether the present sickness began soon after another one.
    pub(super) fn has_relapsed(&self) -> bool {
        self.sick_since
            .zip(self.recovered_at)
            .is_some_and(|(since, at)| since < at + STEADY_AFTER)
    }

    /// `patience`: how long a sickness is brief.
    pub(super) fn persistence(
        &self,
        patience: Duration,
        jobs: &mut Jobs,
        now: Duration,
    ) -> Persistence {
        match self.sick_since.map(|since| since + patience) {
            Some(at) if jobs.is_due(at + CHRONIC_AFTER, now) => Persistence::Chronic,
            Some(at) if jobs.is_due(at, now) => Persistence::Lasting,
            _ => Persistence::Brief,
        }
    }
}
