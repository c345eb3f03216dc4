//! Congestion control: Cubic, which overlooks occasional losses.
//!
//! One QUIC connection carries all connections between two machines. If it slowed down at each loss of a radio link, they would
//! together get less than one of them gets on the bare link. So a loss counts only if losses are frequent, or if it comes with a
//! queue. TCP inside the tunnel slows down at such a loss by itself. The tunnel only has to keep a flood of UDP from crowding
//! out probes and leases, so it slows down when a long queue builds up.

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;

/// The share of lost bytes above which losses mean congestion.
const LOSS_TOLERATED: f64 = 0.06;
/// The share is that of about this many recent bytes, or of a round trip if that has more.
const LOSS_MEMORY: f64 = 256_000.0;
/// With such a share of losses and no queue, the link itself loses packets.
const NOISE: std::ops::Range<f64> = 0.002..0.04;
const QUEUE_DELAY_MAX: Duration = Duration::from_millis(100);

pub(crate) struct Factory;

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        Box::new(Congestion::new(now, mtu))
    }
}

struct Congestion {
    cubic: Box<dyn Controller>,
    /// QUIC creates the controller before the handshake has told the connection's class, and later hands out only clones.
    is_tunnel: Arc<AtomicBool>,
    loss: f64,
    /// The round trip without a queue.
    base: Duration,
    /// Whether the last round trip was more than a quarter longer.
    has_queue: bool,
    /// The bytes that were under way at the last acknowledgement.
    in_flight: u64,
    /// What the window has beside Cubic's. On a noisy link, some losses meet a short queue by chance, and Cubic alone would need
    /// many seconds to recover from each.
    regained: u64,
    /// When the window last shrank.
    slowed_at: Option<Instant>,
    mtu: u16,
}

/// Marks the controller of a tunnel, and returns its window in bytes. Each new path has a new controller.
pub(crate) fn mark_tunnel(controller: Box<dyn Controller>) -> u64 {
    let window = controller.window();
    if let Ok(own) = controller.into_any().downcast::<Congestion>() {
        own.is_tunnel.store(true, Ordering::Relaxed);
    }
    window
}

fn cubic(now: Instant, mtu: u16) -> Box<dyn Controller> {
    Arc::new(CubicConfig::default()).build(now, mtu)
}

impl Congestion {
    fn new(now: Instant, mtu: u16) -> Self {
        Self {
            cubic: cubic(now, mtu),
            is_tunnel: Arc::default(),
            loss: 0.0,
            base: Duration::MAX,
            has_queue: false,
            in_flight: 0,
            regained: 0,
            slowed_at: None,
            mtu,
        }
    }

    /// Slows down if a round trip shows a queue. Returns whether it does.
    fn drain_queue(&mut self, now: Instant, sent: Instant, round_trip: Duration) -> bool {
        if round_trip.saturating_sub(self.base) <= QUEUE_DELAY_MAX.max(self.base) {
            return false;
        }
        if self.window() < 3 * u64::from(self.mtu) {
            // So few packets make no queue: the path has become longer.
            (self.base, self.cubic) = (round_trip, cubic(now, self.mtu));
        } else {
            self.slow_down(now, sent, false);
        }
        true
    }

    /// Shrinks the window, at most once in a round trip.
    fn slow_down(&mut self, now: Instant, sent: Instant, is_persistent: bool) {
        self.cubic.on_congestion_event(now, sent, is_persistent, 0);
        if is_persistent || self.slowed_at.is_none_or(|last| sent > last) {
            self.regained = if is_persistent { 0 } else { self.regained / 2 };
            self.slowed_at = Some(now);
        }
    }

    fn record(&mut self, bytes: u64, are_lost: bool) {
        let memory = LOSS_MEMORY.max(self.in_flight as f64);
        self.loss += (f64::from(are_lost) - self.loss) * (bytes as f64 / memory).min(1.0);
    }

    fn is_tunnel(&self) -> bool {
        self.is_tunnel.load(Ordering::Relaxed)
    }
}

impl Controller for Congestion {
    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.record(bytes, false);
        self.base = self.base.min(rtt.get());
        self.has_queue = rtt.get() > self.base + self.base / 4;
        if !app_limited && !self.has_queue && NOISE.contains(&self.loss) {
            self.regained += bytes / 4;
        }
        if !self.is_tunnel() || app_limited || !self.drain_queue(now, sent, rtt.get()) {
            self.cubic.on_ack(now, sent, bytes, app_limited, rtt);
        }
    }

    fn on_end_acks(&mut self, _: Instant, in_flight: u64, _: bool, _: Option<u64>) {
        self.in_flight = in_flight;
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost: u64) {
        self.record(lost, true);
        // Without lost bytes, a router has reported congestion (ECN).
        if (self.has_queue && !self.is_tunnel())
            || is_persistent
            || lost == 0
            || self.loss > LOSS_TOLERATED
        {
            self.slow_down(now, sent, is_persistent);
        }
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.mtu = mtu;
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window() + self.regained
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self {
            cubic: self.cubic.clone_box(),
            is_tunnel: self.is_tunnel.clone(),
            ..*self
        })
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_counts_only_with_others_or_with_a_queue() {
        let slows_down = |is_tunnel, has_queue, packets: u64| {
            let now = Instant::now();
            let mut controller = Congestion {
                has_queue,
                ..Congestion::new(now, 1_200)
            };
            if is_tunnel {
                mark_tunnel(controller.clone_box());
            }
            controller.on_congestion_event(now, now, false, packets * 1_200);
            controller.window() < controller.initial_window()
        };
        assert!(slows_down(false, true, 1));
        assert!(!slows_down(false, false, 4));
        assert!(slows_down(false, false, 20));
        assert!(!slows_down(true, true, 4));
        assert!(slows_down(true, false, 20));
    }

    #[test]
    fn a_path_that_has_become_longer_is_not_taken_for_a_queue_for_ever() {
        let (start, longer) = (Instant::now(), Duration::from_millis(150));
        let mut controller = Congestion {
            base: Duration::from_millis(1),
            ..Congestion::new(start, 1_200)
        };
        let slowed = (1..50)
            .map(|round| start + longer * round)
            .filter(|now| controller.drain_queue(*now, *now, longer))
            .count();
        assert!((2..10).contains(&slowed), "{slowed}");
        assert_eq!(controller.window(), controller.initial_window());
    }
}
