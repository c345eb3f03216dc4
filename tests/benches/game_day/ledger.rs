//! A client that writes all the time, and remembers which writes the app has acknowledged.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use shoal_tests::{page_within, within};

const WRITE_EVERY: Duration = Duration::from_millis(500);

/// A longer time without an acknowledged write is an outage.
const GAP: Duration = Duration::from_secs(2);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(900);

pub(crate) struct Ledger {
    app: SocketAddr,
    /// The factor for the pace of writes, for gaps and for answers.
    stretch: u32,
    /// When each write was acknowledged.
    written: Arc<Mutex<BTreeMap<u64, Instant>>>,
    /// The writes that earlier events have lost.
    lost: BTreeSet<u64>,
}

pub(crate) struct Balance {
    pub(crate) outage: Duration,
    pub(crate) lost: usize,
    /// The rows without their upload, and the uploads of acknowledged writes without their row.
    pub(crate) unmatched: usize,
}

impl Ledger {
    /// No write waits for an earlier one.
    pub(crate) fn start(app: SocketAddr, stretch: u32) -> Self {
        let written = Arc::<Mutex<BTreeMap<_, _>>>::default();
        let shared = written.clone();
        thread::spawn(move || {
            // The app may have the rows of an earlier run.
            for id in jiff::Timestamp::now().as_second().unsigned_abs() % 1_000_000_000.. {
                let written = shared.clone();
                thread::spawn(move || {
                    if page_within(
                        ANSWER_TIME_MAX * stretch,
                        app,
                        &format!("/cgi-bin/write?{id}"),
                    )
                    .is_ok_and(|answer| answer == "stored")
                    {
                        written.lock().unwrap().insert(id, Instant::now());
                    }
                });
                thread::sleep(WRITE_EVERY * stretch);
            }
        });
        Self {
            app,
            stretch,
            written,
            lost: BTreeSet::new(),
        }
    }

    fn times_since(&self, began: Instant) -> BTreeSet<Instant> {
        self.written
            .lock()
            .unwrap()
            .values()
            .copied()
            .filter(|at| *at > began)
            .collect()
    }

    pub(crate) fn wait_for_writes(&self) {
        let began = Instant::now();
        within(PATIENCE, "the app takes writes", || {
            (self.times_since(began).len() >= 10)
                .then_some(())
                .ok_or_else(String::new)
        });
    }

    /// What has happened since a time.
    pub(crate) fn balance(&mut self, began: Instant) -> Balance {
        self.wait_for_writes();
        let written = BTreeSet::from_iter(self.written.lock().unwrap().keys().copied());
        let [rows, uploads]: [BTreeSet<u64>; 2] = within(PATIENCE, "the app's lists", || {
            let lists = page_within(ANSWER_TIME_MAX * self.stretch, self.app, "/cgi-bin/list")?;
            let (rows, uploads) = lists.split_once('/').ok_or(&lists)?;
            Ok([rows, uploads].map(|list| list.lines().map(|id| id.parse().unwrap()).collect()))
        });
        let earlier = std::mem::replace(&mut self.lost, &written - &(&rows & &uploads));
        let times = Vec::from_iter([began].into_iter().chain(self.times_since(began)));
        Balance {
            outage: times
                .windows(2)
                .map(|pair| pair[1] - pair[0])
                .filter(|gap| *gap > GAP * self.stretch)
                .sum(),
            lost: (&self.lost - &earlier).len(),
            unmatched: (&rows - &uploads).len() + (&(&uploads & &written) - &rows).len(),
        }
    }
}
