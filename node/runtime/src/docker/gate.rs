//! Counts the pauses and the starts of commands that are under way, for `pause_timing.rs`.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use tokio::sync::watch;

#[derive(Clone, Default)]
pub(super) struct Gate {
    pub(super) pauses: Count,
    pub(super) commands: Count,
    /// The last pause of each container, by its name or short id, in time since 1970.
    pub(super) spans: watch::Sender<BTreeMap<String, Range<Duration>>>,
}

#[derive(Clone, Default)]
pub(super) struct Count(watch::Sender<usize>);

/// Counts until it is dropped.
pub(super) struct Counted(Count);

impl Count {
    pub(super) fn is_zero(&self) -> bool {
        *self.0.borrow() == 0
    }

    pub(super) fn enter(&self) -> Counted {
        self.0.send_modify(|count| *count += 1);
        Counted(self.clone())
    }

    pub(super) async fn until_zero(&self) {
        // This can't fail while the sender exists.
        let _ = self.0.subscribe().wait_for(|count| *count == 0).await;
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.0.send_modify(|count| *count -= 1);
    }
}
