//! How long the transport waits before it dials a peer again. The simulator's model of the transport uses the same times.

use std::time::Duration;

const FIRST: Duration = Duration::from_millis(200);
const DOUBLES_TO: Duration = Duration::from_secs(30);
const LONGEST: Duration = Duration::from_secs(300);
const URGENT: Duration = Duration::from_secs(1);

/// The mean pause after this many failed dials in a row, of which the first was `outage` ago. It doubles up to 30 s. Later
/// it is an eighth of the outage, up to five minutes.
#[must_use]
pub fn usual(failures: u32, outage: Duration) -> Duration {
    (FIRST * (1 << failures.saturating_sub(1).min(8)))
        .min(DOUBLES_TO)
        .max(outage / 8)
        .min(LONGEST)
}

/// The pause if a caller waits for the connection.
#[must_use]
pub fn urgent(outage: Duration) -> Duration {
    (outage / 32).clamp(URGENT, DOUBLES_TO)
}
