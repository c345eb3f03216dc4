//! Backoff between dials to a peer that could not be reached.

use std::time::{Duration, Instant};

use shoal_membership::dial_pause;

/// The minimum time between the last dial and an urgent one.
const URGENT: Duration = Duration::from_secs(1);

/// The delays of [`dial_pause`], each varied at random by up to a half.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    failures: u32,
    failing_since: Option<Instant>,
    last_attempt: Option<Instant>,
    not_before: Option<Instant>,
}

impl Backoff {
    /// Whether to dial now. An `urgent` dial does not wait for the end of the backoff, only for a shorter
    /// pause after the last dial.
    pub(crate) fn allows(&self, now: Instant, urgent: bool) -> bool {
        let due = self.not_before.is_none_or(|moment| now >= moment);
        due || (urgent
            && self
                .last_attempt
                .is_none_or(|at| now >= at + dial_pause::urgent(self.outage(now))))
    }

    fn outage(&self, now: Instant) -> Duration {
        self.failing_since
            .map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Whether no dial began within the last second.
    pub(crate) fn is_rested(&self, now: Instant) -> bool {
        self.last_attempt
            .is_none_or(|moment| now.saturating_duration_since(moment) >= URGENT)
    }

    /// Records that a dial begins.
    pub(crate) fn record_attempt(&mut self, now: Instant) {
        self.last_attempt = Some(now);
    }

    /// Records that a dial failed. `jitter` is a random number from the whole range of `u64`.
    pub(crate) fn record_failure(&mut self, now: Instant, jitter: u64) {
        self.failing_since.get_or_insert(now);
        let delay = dial_pause::usual(self.failures.saturating_add(1), self.outage(now));
        let half = u64::try_from(delay.as_micros() / 2).unwrap_or(0);
        let spread = Duration::from_micros(jitter % (2 * half + 1));
        self.failures = self.failures.saturating_add(1);
        self.not_before = now.checked_add(delay / 2 + spread);
    }

    /// Ends the backoff, for example because there is a connection or a new address.
    pub(crate) fn reset(&mut self) {
        self.failures = 0;
        self.failing_since = None;
        self.not_before = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_a_limit() {
        let start = Instant::now();
        for (jitter, low, high) in [(0, 0.5, 0.5), (u64::MAX, 0.5, 1.5)] {
            let mut backoff = Backoff::default();
            for expected in [0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 12.8, 25.6, 30.0, 30.0] {
                backoff.record_failure(start, jitter);
                let delay = backoff.not_before.unwrap() - start;
                assert!(delay.as_secs_f64() >= expected * low - 0.001);
                assert!(delay.as_secs_f64() <= expected * high + 0.001);
            }
        }
    }

    #[test]
    fn an_urgent_dial_waits_only_a_second() {
        let start = Instant::now();
        let mut backoff = Backoff::default();
        for _ in 0..10 {
            backoff.record_attempt(start);
            backoff.record_failure(start, 0);
        }
        assert!(!backoff.allows(start + Duration::from_millis(900), true));
        assert!(backoff.allows(start + Duration::from_millis(1_000), true));
        assert!(!backoff.allows(start + Duration::from_millis(1_000), false));
        backoff.reset();
        assert!(backoff.allows(start, false));
    }

    #[test]
    fn after_an_hour_dials_are_minutes_apart() {
        let (start, mut backoff) = (Instant::now(), Backoff::default());
        for seconds in [0, 3_600] {
            backoff.record_failure(start + Duration::from_secs(seconds), 0);
        }
        assert_eq!(
            [3_749, 3_750]
                .map(|seconds| backoff.allows(start + Duration::from_secs(seconds), false)),
            [false, true]
        );
    }
}
