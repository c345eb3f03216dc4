//! The shop's client: it stores uploads with their rows all the time, and reads them back after an event.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    time::{Duration, Instant},
};

use shoal_tests::{Answer, Ledger, page_within, within};

const WRITE_EVERY: Duration = Duration::from_millis(500);

/// A longer time without an acknowledged write is an outage.
const GAP: Duration = Duration::from_secs(2);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(900);

pub(crate) struct Customer {
    app: SocketAddr,
    /// The factor for the pace of writes, for gaps and for answers.
    stretch: u32,
    ledger: Ledger,
}

pub(crate) struct Balance {
    pub(crate) outage: Duration,
    pub(crate) lost: usize,
    /// The rows without their upload, and the uploads of acknowledged writes without their row.
    pub(crate) unmatched: usize,
}

impl Customer {
    pub(crate) fn start(app: SocketAddr, stretch: u32) -> Self {
        let ledger = Ledger::start(WRITE_EVERY * stretch, move |id| {
            page_within(
                ANSWER_TIME_MAX * stretch,
                app,
                &format!("/cgi-bin/write?{id}"),
            )
            .is_ok_and(|answer| answer == "stored")
            .then_some(Answer::Stored)
        });
        Self {
            app,
            stretch,
            ledger,
        }
    }

    pub(crate) fn wait_for_writes(&self) {
        let began = Instant::now();
        within(PATIENCE, "the app takes writes", || {
            (self.ledger.answers_since(began).len() >= 10)
                .then_some(())
                .ok_or_else(String::new)
        });
    }

    /// What has happened since a time.
    pub(crate) fn balance(&mut self, began: Instant) -> Balance {
        self.wait_for_writes();
        let written = self.ledger.written();
        let [rows, uploads]: [BTreeSet<u64>; 2] = within(PATIENCE, "the app's lists", || {
            let lists = page_within(ANSWER_TIME_MAX * self.stretch, self.app, "/cgi-bin/list")?;
            let (rows, uploads) = lists.split_once('/').ok_or(&lists)?;
            Ok([rows, uploads].map(|list| list.lines().map(|id| id.parse().unwrap()).collect()))
        });
        Balance {
            outage: self
                .ledger
                .outage(began..Instant::now(), GAP * self.stretch),
            lost: self.ledger.record_losses(&written - &(&rows & &uploads)),
            unmatched: (&rows - &uploads).len() + (&(&uploads & &written) - &rows).len(),
        }
    }
}
