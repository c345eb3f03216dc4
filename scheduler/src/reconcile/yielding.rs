//! The time for which a node keeps its task in a slot although another node runs the slot as well.
//!
//! After a partition, nodes find each other one by one, and each makes its plan with the nodes that it has found.
//! For some seconds, two nodes may disagree about the owner of a slot. If each stopped its task at once because
//! the other node has one, no task would be left. So a node only stops its task when the reason has lasted for a while.
//! If it ranks above the other node, it waits twice as long. So if two nodes are about to yield to each other,
//! only the lower-ranked one stops its task, and the other hears of that in time.
//!
//! There is one exception: a new task that has replaced a running one by mistake stops at once (`departing.rs`).

use std::{collections::BTreeMap, time::Duration};

use super::SlotKey;

/// The wait is the hold-down for takeovers divided by this. It is doubled if this node ranks higher.
const SHARE: u32 = 4;
/// How long a node may take until it knows that it should yield. Its agent may just be restarting.
pub(crate) const REACTION: Duration = Duration::from_secs(30);

/// The slots that this node has a reason to yield, each with the time at which the reason began.
#[derive(Clone, Debug)]
pub struct Yields {
    wait: Duration,
    since: BTreeMap<SlotKey, Duration>,
}

impl Yields {
    /// No slots yet.
    #[must_use]
    pub fn new(hold_down: Duration) -> Self {
        Self {
            wait: hold_down / SHARE,
            since: BTreeMap::new(),
        }
    }

    /// When the reason to yield the slot will have lasted long enough.
    pub(super) fn over_at(&self, slot: &SlotKey, now: Duration, outranks_other: bool) -> Duration {
        let since = self.since.get(slot).copied().unwrap_or(now);
        since.saturating_add(self.wait * if outranks_other { 2 } else { 1 })
    }

    /// How long another node may take until it yields a slot. A node of an older version, or a hostile one, never does.
    pub(super) fn patience(&self) -> Duration {
        self.wait.saturating_mul(SHARE).saturating_add(REACTION)
    }

    /// Records the slots that this node has a reason to yield now. For all other slots, the wait starts anew if a
    /// reason returns.
    pub fn note(&mut self, slots: &[SlotKey], now: Duration) {
        let noted = |slot: &SlotKey| (*slot, self.since.get(slot).copied().unwrap_or(now));
        self.since = slots.iter().map(noted).collect();
    }
}
