//! How long QUIC needs for a message on a link that loses packets (RFC 9002).
//!
//! Each message begins with the initial window, and gets no help from the acknowledgements of other messages.

use std::time::Duration;

use rand::{Rng, RngExt};

use super::{
    link::Link,
    wire::{ACK_WAITS, PACKET_BYTES_MAX},
};

const INITIAL_WINDOW: u64 = 10;
/// The packets that a probe timeout sends. quinn puts no data of streams into them: it sends that again after their acknowledgement.
const PROBES: u64 = 2;
const GRANULARITY: Duration = Duration::from_millis(1);
/// The connection ends after this time without an acknowledgement.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);

/// What has become of a message.
#[derive(Debug)]
pub(super) struct Delivery {
    /// `None`: the connection has timed out.
    pub(super) after: Option<Duration>,
    /// The packets that were sent again.
    pub(super) repeated: u64,
}

/// The way of the acknowledgements.
#[derive(Clone, Copy, Debug)]
pub(super) struct WayBack {
    pub(super) latency: Duration,
    pub(super) loss: f64,
}

pub(super) fn deliver(
    link: &Link,
    back: WayBack,
    bytes: usize,
    is_bad: &mut bool,
    rng: &mut impl Rng,
) -> Delivery {
    let packets = (bytes as u64).div_ceil(PACKET_BYTES_MAX).max(1);
    let round_trip = link.latency.mean() + back.latency;
    let (mut left, mut sent, mut window, mut timeouts) = (packets, 0, INITIAL_WINDOW, 0);
    let (mut now, mut heard_at) = (Duration::ZERO, Duration::ZERO);
    while now < heard_at + IDLE_TIMEOUT {
        let flight = if timeouts > 0 {
            PROBES
        } else {
            window.min(left)
        };
        let (mut arrived, mut is_tail_lost) = (0, false);
        for _ in 0..flight {
            is_tail_lost = link.loss.strikes(is_bad, rng);
            arrived += u64::from(!is_tail_lost);
        }
        sent += flight;
        // Only the acknowledgement of a later packet shows that one is lost.
        let shows_losses = !is_tail_lost || timeouts > 0 || left > flight;
        left -= if timeouts > 0 { 0 } else { arrived };
        if left == 0 {
            return Delivery {
                after: Some(now + link.latency.draw(rng)),
                repeated: sent - packets,
            };
        }
        // Each probe is acknowledged at once, and otherwise every second packet.
        let acknowledgements = if timeouts > 0 {
            arrived
        } else {
            arrived.div_ceil(2)
        };
        if shows_losses && (0..acknowledgements).any(|_| !rng.random_bool(back.loss)) {
            (now, window) = match arrived == flight && timeouts == 0 {
                true => (now + round_trip, window + arrived),
                false => (now + round_trip * 9 / 8, (window * 7 / 10).max(PROBES)),
            };
            (heard_at, timeouts) = (now, 0);
        } else {
            now += probe_timeout(link, round_trip, rng) * (1 << timeouts);
            timeouts += 1;
        }
    }
    Delivery {
        after: None,
        repeated: sent.saturating_sub(packets),
    }
}

/// The round trip, four times its variation, and the delay of acknowledgements.
fn probe_timeout(link: &Link, round_trip: Duration, rng: &mut impl Rng) -> Duration {
    let variation: Duration = (0..4)
        .map(|_| link.latency.draw(rng).abs_diff(link.latency.draw(rng)))
        .sum();
    round_trip + variation.max(GRANULARITY) + ACK_WAITS
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::{
        super::{Latency, Loss},
        *,
    };

    /// The sorted times of 1,000 messages in ms, with 100 ms each way.
    fn times(loss: f64, bytes: usize) -> Vec<Option<u128>> {
        let (latency, mut rng) = (
            Duration::from_millis(100),
            rand_xoshiro::SplitMix64::seed_from_u64(1),
        );
        let link = Link {
            latency: Latency::between(latency, latency),
            loss: Loss::Independent(loss),
            ..Link::default()
        };
        let mut all = Vec::from_iter((0..1_000).map(|_| {
            Some(
                deliver(
                    &link,
                    WayBack { latency, loss },
                    bytes,
                    &mut false,
                    &mut rng,
                )
                .after?
                .as_millis(),
            )
        }));
        all.sort_by_key(|time| time.unwrap_or(u128::MAX));
        all
    }

    #[test]
    fn a_lost_packet_waits_for_a_timeout_and_for_the_answer_to_a_probe() {
        let all = times(0.4, 100);
        // A probe timeout has 226 ms, and the answer to a probe 225 ms.
        assert_eq!([550, 700].map(|at| all[at]), [100, 551].map(Some));
        assert!(
            all.contains(&Some(1_003)),
            "the timeout doubles if the probes are lost"
        );
        assert_eq!(times(1.0, 100)[999], None);
    }

    #[test]
    fn the_window_doubles_with_each_round_trip() {
        assert_eq!(
            [11_000, 12_000, 34_000, 36_000].map(|bytes| times(0.0, bytes)[0]),
            [100, 300, 300, 500].map(Some)
        );
    }
}
