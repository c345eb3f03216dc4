//! Measures the round trips of probes. On slow links, the failure detector's times are stretched to fit them.

use std::{collections::VecDeque, time::Duration};

use crate::NodeId;

/// An answer may come after this many further probes.
const OPEN_MAX: usize = 4;
const SAMPLES_MAX: usize = 16;
/// So many of the slowest samples don't count: their members may have been busy for a moment.
const OUTLIERS: usize = 2;
const PERCENT_MAX: u32 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct RoundTrips {
    open: VecDeque<(NodeId, Duration)>,
    /// For each recent probe, by how many percent twice its round trip has exceeded the configured timeout.
    excesses: [u32; SAMPLES_MAX],
    excess: u32,
}

impl RoundTrips {
    pub(crate) fn probed(&mut self, target: NodeId, now: Duration) {
        self.open.retain(|(other, _)| *other != target);
        self.open.truncate(OPEN_MAX - 1);
        self.open.push_front((target, now));
    }

    pub(crate) fn answered(&mut self, target: NodeId, timeout: Duration, now: Duration) {
        let place = self.open.iter().position(|(other, _)| *other == target);
        let Some((_, sent_at)) = place.and_then(|place| self.open.remove(place)) else {
            return;
        };
        let percent = now.saturating_sub(sent_at).as_micros() * 200 / timeout.as_micros().max(1);
        self.excesses.rotate_right(1);
        self.excesses[0] = u32::try_from(percent)
            .unwrap_or(u32::MAX)
            .clamp(100, PERCENT_MAX)
            - 100;
        let mut sorted = self.excesses;
        sorted.sort_unstable();
        self.excess = sorted[SAMPLES_MAX - 1 - OUTLIERS];
    }

    pub(crate) const fn are_slow(&self) -> bool {
        self.excess > 0
    }

    pub(crate) fn stretch(&self, time: Duration) -> Duration {
        time.saturating_mul(100 + self.excess) / 100
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_follow_slow_links_and_return_but_ignore_two_late_answers() {
        let (mut trips, node, timeout) = (
            RoundTrips::default(),
            NodeId::from_bytes([1; 16]),
            Duration::from_millis(200),
        );
        let mut after = |probes, milliseconds| {
            for _ in 0..probes {
                trips.probed(node, Duration::ZERO);
                trips.answered(node, timeout, Duration::from_millis(milliseconds));
            }
            trips.stretch(timeout).as_millis()
        };
        assert_eq!(
            [
                after(2, 5_000),
                after(1, 300),
                after(1, 5_000),
                after(16, 2)
            ],
            [200, 600, 2_000, 200]
        );
    }
}
