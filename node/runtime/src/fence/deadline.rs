//! When a fence acts. Deadlines are times since boot: this clock also runs while the machine sleeps, and nobody can set
//! it.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use shoal_host::boot_time;

/// A fence acts this long before the lease ends, because a busy machine needs some time to kill a task. The shortest
/// leases last 1 s, and are renewed when about half of that is left.
pub(super) const MARGIN: Duration = Duration::from_millis(250);

/// A timer that can be moved while another thread waits for it.
pub(super) struct Deadline {
    timer: TimerFd,
    /// When the lease ends.
    until: Mutex<Duration>,
}

impl Deadline {
    /// Starts the timer for a lease that ends at this time since boot.
    pub(super) fn new(until: Duration) -> nix::Result<Self> {
        let timer = TimerFd::new(ClockId::CLOCK_BOOTTIME, TimerFlags::TFD_CLOEXEC)?;
        set(&timer, until)?;
        Ok(Self {
            timer,
            until: Mutex::new(until),
        })
    }

    fn known(&self) -> MutexGuard<'_, Duration> {
        self.until.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When the lease ends.
    pub(super) fn until(&self) -> Duration {
        *self.known()
    }

    /// Moves the timer to a later time. Earlier times are ignored, because requests may arrive in another order.
    pub(super) fn extend(&self, until: Duration) -> nix::Result<()> {
        let mut known = self.known();
        if until > *known {
            set(&self.timer, until)?;
            *known = until;
        }
        Ok(())
    }

    /// Whether the fence must act.
    pub(super) fn has_come(&self) -> bool {
        boot_time::now() >= acts_at(self.until())
    }

    /// Waits until the fence must act. The next call waits for the end of a renewal.
    pub(super) fn wait(&self) -> nix::Result<()> {
        // The timer may have been moved after it had fired.
        loop {
            self.timer.wait()?;
            if self.has_come() {
                return Ok(());
            }
        }
    }
}

fn set(timer: &TimerFd, until: Duration) -> nix::Result<()> {
    // Zero would stop the timer.
    let at = acts_at(until).max(Duration::from_nanos(1));
    let flags = TimerSetTimeFlags::TFD_TIMER_ABSTIME;
    timer.set(Expiration::OneShot(at.into()), flags)
}

const fn acts_at(until: Duration) -> Duration {
    until.saturating_sub(MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_that_has_ended_needs_no_waiting() {
        for until in [Duration::ZERO, boot_time::now()] {
            Deadline::new(until).unwrap().wait().unwrap();
        }
    }

    #[test]
    fn a_renewal_moves_the_time_for_a_thread_that_waits_already() {
        let ms = Duration::from_millis;
        let start = boot_time::now() + MARGIN;
        let deadline = Deadline::new(start + ms(1_000)).unwrap();
        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| {
                deadline.wait().unwrap();
                boot_time::now() + MARGIN
            });
            deadline.extend(start + ms(1_200)).unwrap();
            deadline.extend(start + ms(1_100)).unwrap();
            assert_eq!(deadline.until(), start + ms(1_200));
            assert!(waiter.join().unwrap() >= start + ms(1_200));
        });
    }
}
