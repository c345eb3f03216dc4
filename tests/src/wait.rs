//! Waits for conditions.

use std::time::{Duration, Instant};

/// The shortest time between two checks.
const PACE: Duration = Duration::from_millis(50);
/// The longest time between two checks.
const SLOWEST_PACE: Duration = Duration::from_millis(500);

/// Sleeps until the next check: twice as long as the last check took, within the limits above. Checks that start
/// programs take much processor time, which other tests need.
fn pause(last_check: Duration) {
    std::thread::sleep((last_check * 2).clamp(PACE, SLOWEST_PACE));
}

/// Repeats `look` until it succeeds, and returns its result.
///
/// # Panics
/// When `limit` has passed. The message contains the last error.
#[track_caller]
pub fn within<T>(limit: Duration, what: &str, mut look: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        let check = Instant::now();
        let seen = match look() {
            Ok(found) => return found,
            Err(seen) => seen,
        };
        assert!(
            start.elapsed() < limit,
            "not within {limit:?}: {what}\nlast seen: {seen}"
        );
        pause(check.elapsed());
    }
}

/// Repeats `look` for this time, to check that a condition holds all the time.
///
/// # Panics
/// As soon as `look` fails. The message contains its error.
#[track_caller]
pub fn always_for(span: Duration, what: &str, mut look: impl FnMut() -> Result<(), String>) {
    let start = Instant::now();
    while start.elapsed() < span {
        let check = Instant::now();
        if let Err(seen) = look() {
            panic!(
                "after {:?} no longer: {what}\nseen: {seen}",
                start.elapsed()
            );
        }
        pause(check.elapsed());
    }
}
