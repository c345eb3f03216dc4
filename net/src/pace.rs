//! Keeps a bulk transfer from filling the queue of a slow link, which would delay all other traffic on that link.
//!
//! The idea is that of LEDBAT (RFC 6817): if the round-trip time rises above its minimum, packets wait in a queue. The
//! transfer then slows down. It has no limit until that happens, so fast links lose nothing.

use std::{num::NonZeroU64, time::Duration};

use tokio::time::Instant;

/// How long packets may wait in the link's queue.
const QUEUE_TIME_MAX: Duration = Duration::from_millis(50);
/// The shortest time between two changes of the rate.
const STEP_MIN: Duration = Duration::from_millis(100);
/// Others may fill the queue, too. A transfer keeps at least this share of the highest rate that it has seen.
const SHARE_MIN: u64 = 8;
/// In bytes per second.
const RATE_MIN: u64 = 8 << 10;
/// In bytes. Smaller writes would spend most of the rate on the headers of packets.
const WRITE_MIN: usize = 1 << 10;

/// What QUIC has measured on a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Measured {
    pub(crate) round_trip: Duration,
    pub(crate) round_trip_min: Duration,
    /// All bytes that the connection has sent.
    pub(crate) sent: u64,
}

/// The rate of one stream. All rates are in bytes per second.
#[derive(Debug)]
pub(crate) struct Pace {
    /// `None`: no limit.
    rate: Option<u64>,
    /// The limit that a user has set.
    pub(crate) limit: Option<NonZeroU64>,
    highest: u64,
    next_write: Instant,
    /// When the present step began, and the bytes that the connection had sent then.
    step: (Instant, u64),
    /// The bytes that the stream has written in this step.
    written: u64,
}

impl Pace {
    pub(crate) fn new(now: Instant, link: Measured) -> Self {
        Self {
            rate: None,
            limit: None,
            highest: 0,
            next_write: now,
            step: (now, link.sent),
            written: 0,
        }
    }

    /// When the stream may write again.
    pub(crate) fn next_write(&self) -> Instant {
        self.next_write
    }

    /// How many bytes the stream may write at once.
    pub(crate) fn write_max(&self) -> usize {
        self.allowed()
            .and_then(|rate| usize::try_from(rate / 50).ok())
            .map_or(usize::MAX, |bytes| bytes.max(WRITE_MIN))
    }

    fn allowed(&self) -> Option<u64> {
        self.rate
            .into_iter()
            .chain(self.limit.map(NonZeroU64::get))
            .min()
    }

    /// Counts a write, and adjusts the rate if a step has ended.
    pub(crate) fn count(&mut self, bytes: u64, now: Instant, measure: impl FnOnce() -> Measured) {
        self.written += bytes;
        if let Some(rate) = self.allowed() {
            // Timers fire late. The stream may catch up on that, but not on a time in which it was idle.
            let earliest = now.checked_sub(STEP_MIN / 10).unwrap_or(now);
            self.next_write =
                self.next_write.max(earliest) + Duration::from_nanos(bytes * 1_000_000_000 / rate);
        }
        let took = now - self.step.0;
        if took < STEP_MIN {
            return;
        }
        let link = measure();
        // The effect of a change shows only after a round trip.
        if took < link.round_trip {
            return;
        }
        let per_second = |bytes: u64| {
            bytes.saturating_mul(1_000) / u64::try_from(took.as_millis()).unwrap_or(u64::MAX)
        };
        let (carried, own) = (
            per_second(link.sent.saturating_sub(self.step.1)),
            per_second(self.written),
        );
        self.highest = self.highest.max(carried);
        if link.round_trip > link.round_trip_min + QUEUE_TIME_MAX {
            let lower = self.rate.unwrap_or(carried).min(carried) / 8 * 7;
            self.rate = Some(lower.max(self.highest / SHARE_MIN).max(RATE_MIN));
        } else if let Some(rate) = self.rate.as_mut().filter(|rate| own > **rate / 2) {
            *rate += *rate / 24;
        }
        (self.step, self.written) = ((now, link.sent), 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_holds_from_the_first_second_on_an_idle_link() {
        let (start, round_trip) = (Instant::now(), Duration::from_millis(20));
        let link = Measured {
            round_trip,
            round_trip_min: round_trip,
            sent: 0,
        };
        let (mut pace, mut sent) = (Pace::new(start, link), 0);
        pace.limit = NonZeroU64::new(200_000);
        while pace.next_write() < start + Duration::from_secs(1) && sent < 1_000_000 {
            let bytes = pace.write_max().min(1 << 16) as u64;
            sent += bytes;
            pace.count(bytes, pace.next_write(), || link);
        }
        assert_eq!(sent, 200_000);
    }

    /// Sends for two minutes over a link with this rate and an endless queue, in which others keep `others` of waiting time.
    /// Returns the share of the link that the second half has used, in percent, and its longest waiting time.
    fn transfer(link_rate: u64, others: Duration) -> (u64, Duration) {
        let (start, base) = (Instant::now(), Duration::from_millis(20));
        let mut link = Measured {
            round_trip: base,
            round_trip_min: base,
            sent: 0,
        };
        let mut pace = Pace::new(start, link);
        let (mut queued, mut used, mut longest) = (0, 0, Duration::ZERO);
        for millisecond in 0..120_000 {
            let now = start + Duration::from_millis(millisecond);
            // QUIC takes as much as the stream's window allows.
            while pace.next_write() <= now && queued < 2 << 20 {
                let bytes = pace.write_max().min(8 << 10) as u64;
                queued += bytes;
                pace.count(bytes, now, || link);
            }
            let carried = queued.min(link_rate / 1_000);
            queued -= carried;
            link.sent += carried;
            let waiting = Duration::from_millis(queued * 1_000 / link_rate);
            link.round_trip = base + waiting + others;
            if millisecond >= 60_000 {
                (used, longest) = (used + carried, longest.max(waiting));
            }
        }
        (used * 100 / (60 * link_rate), longest)
    }

    #[test]
    fn a_transfer_uses_most_of_a_link_and_keeps_its_queue_short() {
        for link_rate in [250_000, 1_250_000, 12_500_000, 125_000_000] {
            let (share, longest) = transfer(link_rate, Duration::ZERO);
            assert!(
                share >= 80 && longest < 3 * QUEUE_TIME_MAX,
                "{link_rate}: {share} %, {longest:?}"
            );
        }
    }

    #[test]
    fn a_transfer_goes_on_if_others_fill_the_queue() {
        let (share, _) = transfer(1_250_000, Duration::from_millis(300));
        assert!((10..20).contains(&share), "{share} %");
    }
}
