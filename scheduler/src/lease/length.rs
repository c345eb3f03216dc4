//! How long leases last, and how much of that counts for their holders.

use std::time::Duration;

use shoal_membership::bugs::{self, PlantedBug};

/// The default. Another node replaces a dead holder within a second after the lease has ended.
pub const DEFAULT: Duration = Duration::from_secs(9);
/// The shortest lease. Even a healthy machine may pause for a large part of a second.
pub const MIN: Duration = Duration::from_secs(1);
/// The longest lease. After a reboot, a voter grants no lease until all earlier ones must have ended.
pub const MAX: Duration = Duration::from_secs(300);

/// A lease must be this many times as long as the slowest voter needs for an answer. Then a holder can ask several
/// times before its lease ends.
const ANSWERS: u32 = 9;

/// Why a lease can't have this length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadLength {
    /// The voters need too long for an answer.
    #[error(
        "a lease of {length:?} is too short: the slowest voter needs {answer:?} to answer, so it must last {least:?}"
    )]
    TooShort {
        /// The length that was asked for.
        length: Duration,
        /// How long the slowest voter needs for an answer.
        answer: Duration,
        /// The shortest length that is possible with these voters.
        least: Duration,
    },
    /// The length is below [`MIN`] or above [`MAX`].
    #[error("a lease lasts between {MIN:?} and {MAX:?}, not {0:?}")]
    OutOfRange(Duration),
}

/// Checks a length before it is used. `answer` is the time that the slowest voter needs for an answer.
///
/// # Errors
/// If the length is out of range, or too short for these voters.
pub fn check(length: Duration, answer: Duration) -> Result<(), BadLength> {
    if !is_allowed(length) {
        return Err(BadLength::OutOfRange(length));
    }
    let least = answer.saturating_mul(ANSWERS);
    if length < least {
        return Err(BadLength::TooShort {
            length,
            answer,
            least,
        });
    }
    Ok(())
}

pub(super) fn is_allowed(length: Duration) -> bool {
    (MIN..=MAX).contains(&length)
}

/// The part of a lease that counts for its holder.
///
/// Each clock may run up to a tenth too fast or too slow. So 9 s on a slow clock take at most as long as 11 s on a
/// fast one. Quartz clocks are much better. But chrony makes a wrong clock up to 8.3 % faster or slower until it is
/// right, and that also changes `CLOCK_BOOTTIME`.
pub(super) fn that_counts(length: Duration) -> Duration {
    if bugs::is_planted(PlantedBug::LeaseOutlived) {
        return length.saturating_mul(20);
    }
    length.saturating_mul(9) / 11
}

/// The time between two requests of a holder whose lease was renewed.
pub(super) fn between_renewals(length: Duration) -> Duration {
    length / 3
}

/// The time between two requests of a node whose last request has not succeeded yet.
pub(super) fn between_attempts(length: Duration) -> Duration {
    length / ANSWERS
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn millis(number: u64) -> Duration {
        Duration::from_millis(number)
    }

    #[test]
    fn a_length_that_the_voters_are_too_slow_for_is_refused_with_the_numbers() {
        assert_eq!(check(DEFAULT, millis(1_000)), Ok(()));
        let error = check(millis(2_000), millis(400)).unwrap_err();
        assert_eq!(
            error.to_string(),
            "a lease of 2s is too short: the slowest voter needs 400ms to answer, so it must last 3.6s"
        );
        let error = check(millis(10), millis(0)).unwrap_err();
        assert_eq!(
            error.to_string(),
            "a lease lasts between 1s and 300s, not 10ms"
        );
    }

    #[test]
    fn a_slow_clock_of_the_holder_ends_the_lease_before_a_fast_clock_of_a_voter() {
        for length in [MIN, DEFAULT, MAX] {
            let on_slow_clock = that_counts(length) * 100 / 90;
            let on_fast_clock = length * 100 / 110;
            assert!(on_slow_clock <= on_fast_clock);
            assert!(on_fast_clock - on_slow_clock < millis(1));
        }
    }

    #[test]
    fn a_holder_can_ask_several_times_before_its_lease_ends() {
        let spare = that_counts(DEFAULT) - between_renewals(DEFAULT);
        assert!(spare > between_attempts(DEFAULT) * 4);
    }
}
