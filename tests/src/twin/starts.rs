//! Knows how long Docker Compose takes to start an app, with the load that the computer has at the moment.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

/// For each start in any lab: when its step was judged, and its outage.
static STARTS: Mutex<Vec<(Instant, Duration)>> = Mutex::new(Vec::new());

pub(crate) fn note(outage: Duration) {
    let mut all = STARTS.lock().unwrap_or_else(PoisonError::into_inner);
    all.push((Instant::now(), outage));
}

/// The longest one among the steps that have ended since then.
pub(crate) fn slowest_since(began: Instant) -> Duration {
    let all = STARTS.lock().unwrap_or_else(PoisonError::into_inner);
    let recent = all.iter().filter(|(at, _)| *at > began);
    recent.map(|(_, outage)| *outage).max().unwrap_or_default()
}
