//! Spares an app the rounds that would pause it for as long as they may, and then fail.

use std::time::Duration;

use crate::spec::Copies;

/// The rest after the second failure. It doubles with each further one.
const REST_MIN: Duration = Duration::from_secs(600);
const REST_MAX: Duration = Duration::from_secs(6 * 3_600);

#[derive(Debug, Default)]
pub(super) struct LongPauses {
    /// Whether the driver has told of one since the last poll.
    is_told: bool,
    last: Option<Failure>,
}

#[derive(Clone, Copy, Debug)]
struct Failure {
    pause_max: Duration,
    /// Monotonic.
    at: Duration,
    rest: Duration,
}

impl LongPauses {
    pub(super) const fn tell(&mut self) {
        self.is_told = true;
    }

    /// Returns whether a round has just failed in this way. Another limit for pauses gets a new chance.
    pub(super) fn poll(&mut self, settings: &Copies, now: Duration) -> bool {
        self.last
            .take_if(|last| last.pause_max != settings.pause_max);
        let is_told = std::mem::take(&mut self.is_told);
        if is_told {
            let longer = |last: Failure| (last.rest * 2).clamp(REST_MIN, REST_MAX);
            self.last = Some(Failure {
                pause_max: settings.pause_max,
                at: now,
                rest: self.last.map_or(Duration::ZERO, longer),
            });
        }
        is_told
    }

    /// A round has kept the limit while the app ran.
    pub(super) const fn end(&mut self) {
        self.last = None;
    }

    /// Until when no regular round may pause the app.
    pub(super) fn rest_until(&self) -> Duration {
        self.last.map_or(Duration::ZERO, |last| last.at + last.rest)
    }
}
