//! A client that adds numbers to an app's ledger all the time, and notes which were acknowledged.

use std::{
    net::SocketAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use crate::page_within;

const PATIENCE: Duration = Duration::from_secs(5);

pub(crate) struct Client {
    /// An app on the host's network answers on only one of them.
    addresses: Vec<SocketAddr>,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    /// The index of the address that has answered last.
    good: usize,
    next: u64,
    acknowledged: Vec<(u64, Instant)>,
}

impl Client {
    pub(crate) fn new(addresses: Vec<SocketAddr>) -> Self {
        let notes = Mutex::default();
        Self { addresses, notes }
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn ask(&self, query: &str) -> Option<String> {
        let (first, count) = (self.notes().good, self.addresses.len());
        (first..first + count)
            .map(|index| index % count)
            .find_map(|index| {
                let path = format!("/cgi-bin/ask?{query}");
                let answer = page_within(PATIENCE, self.addresses[index], &path).ok()?;
                self.notes().good = index;
                Some(answer)
            })
    }

    pub(crate) fn write(&self) {
        self.notes().next += 1;
        let number = self.notes().next;
        if self.ask(&number.to_string()).as_deref() == Some("saved") {
            self.notes().acknowledged.push((number, Instant::now()));
        }
    }

    /// Each number with the time of its answer.
    pub(crate) fn acknowledged(&self) -> Vec<(u64, Instant)> {
        self.notes().acknowledged.clone()
    }

    /// Forgets writes whose loss has been judged.
    pub(crate) fn forget(&self, lost: &[(u64, Instant)]) {
        self.notes().acknowledged.retain(|one| !lost.contains(one));
    }

    /// The longest time without an answer since then.
    pub(crate) fn outage_since(&self, began: Instant) -> Duration {
        let answers = self.acknowledged().into_iter().map(|(_, at)| at);
        let answers = answers.filter(|at| *at > began);
        let times = Vec::from_iter([began].into_iter().chain(answers).chain([Instant::now()]));
        let gaps = times.windows(2).map(|pair| pair[1] - pair[0]);
        gaps.max().unwrap_or_default()
    }
}
