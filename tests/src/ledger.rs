//! A client that asks an app all the time, and remembers its answers and the writes that it has acknowledged.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

/// What an app has done for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It has stored the request's id.
    Stored,
    /// It has answered without a write.
    Read,
}

/// A running client. Dropping this ends it.
#[derive(Debug)]
pub struct Ledger(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    answers: BTreeSet<Instant>,
    written: BTreeSet<u64>,
    /// The writes that earlier events have lost.
    lost: BTreeSet<u64>,
}

impl Ledger {
    /// Calls `request` at this pace, each time with a new id. No request waits for an earlier one.
    pub fn start(
        pace: Duration,
        request: impl Fn(u64) -> Option<Answer> + Send + Sync + 'static,
    ) -> Self {
        let ledger = Self(Arc::default());
        let (entries, request) = (Arc::downgrade(&ledger.0), Arc::new(request));
        // The app may have the rows of an earlier run.
        let first = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() % 1_000_000_000;
        thread::spawn(move || {
            for id in (first..).take_while(|_| entries.strong_count() > 0) {
                let (entries, request) = (entries.clone(), request.clone());
                thread::spawn(move || {
                    if let Some((answer, ledger)) = request(id).zip(entries.upgrade().map(Self)) {
                        let mut entries = ledger.entries();
                        entries.answers.insert(Instant::now());
                        entries
                            .written
                            .extend((answer == Answer::Stored).then_some(id));
                    }
                });
                thread::sleep(pace);
            }
        });
        ledger
    }

    /// The times of the answers, in order.
    #[must_use]
    pub fn answers_since(&self, began: Instant) -> Vec<Instant> {
        self.entries().answers.range(began..).copied().collect()
    }

    /// The sum of the times without an answer that were longer than `gap`.
    #[must_use]
    pub fn outage(&self, span: Range<Instant>, gap: Duration) -> Duration {
        let mut times = vec![span.start];
        times.extend(self.entries().answers.range(span.clone()));
        times.push(span.end);
        let silences = times.windows(2).map(|pair| pair[1] - pair[0]);
        silences.filter(|silence| *silence > gap).sum()
    }

    /// The ids of all acknowledged writes.
    #[must_use]
    pub fn written(&self) -> BTreeSet<u64> {
        self.entries().written.clone()
    }

    /// Takes all writes that are missing now. Returns how many of them were not missing at the last call.
    pub fn record_losses(&self, missing: BTreeSet<u64>) -> usize {
        let mut entries = self.entries();
        let earlier = std::mem::replace(&mut entries.lost, missing);
        entries.lost.difference(&earlier).count()
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
