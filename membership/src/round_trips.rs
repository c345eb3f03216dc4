//! Measures the round trips of probes. On slow links, the failure detector's times are stretched to fit them.

use std::{collections::VecDeque, time::Duration};

use crate::NodeId;

/// An answer may come after this many further probes.
const OPEN_MAX: usize = 4;
const SAMPLES_MAX: usize = 16;
/// A machine that is busy for a moment must not look like a slow link. So each sample counts like the quickest one of its
/// member, and so many of the slowest don't count.
const OUTLIERS: usize = 2;
const PERCENT_MAX: u32 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct RoundTrips {
    open: VecDeque<(NodeId, Duration)>,
    /// For each recent probe, by how many percent twice its round trip has exceeded the configured timeout.
    excesses: VecDeque<(NodeId, u32)>,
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
        let excess = u32::try_from(percent)
            .unwrap_or(u32::MAX)
            .clamp(100, PERCENT_MAX)
            - 100;
        self.excesses.truncate(SAMPLES_MAX - 1);
        self.excesses.push_front((target, excess));
        let quickest = |member: NodeId| {
            self.excesses
                .iter()
                .filter(|(other, _)| *other == member)
                .map(|(_, excess)| *excess)
                .min()
        };
        let slow = self.excesses.iter().filter(|(_, excess)| *excess > 0);
        let mut sorted = Vec::from_iter(slow.filter_map(|(member, _)| quickest(*member)));
        sorted.sort_unstable();
        self.excess = sorted.into_iter().nth_back(OUTLIERS).unwrap_or(0);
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
    fn times_follow_slow_links_but_not_a_busy_moment() {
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
                after(16, 5_000),
                after(1, 2),
                after(10, 5_000)
            ],
            [200, 600, 2_000, 200, 200]
        );
    }
}
