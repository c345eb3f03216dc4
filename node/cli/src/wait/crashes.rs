//! Counts the tasks that fail while a command waits, so that a crash loop neither counts as success nor lasts until the
//! time limit.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

use super::snapshot::Snapshot;

/// The waiting ends after this many failures of one slot.
const FAILURES_MAX: usize = 3;
/// Programs often crash until their database is ready. So with several services, a slot gets this much time.
const PATIENCE: Duration = Duration::from_secs(90);
/// The longest time that a restarted task must run to count as stable.
const SETTLE_MAX: Duration = Duration::from_secs(60);

/// The failures since the waiting began.
#[derive(Default)]
pub(super) struct Crashes {
    /// Ids of the tasks that had failed before the first snapshot. `None`: there was no snapshot yet.
    old: Option<BTreeSet<String>>,
    /// For each slot: when its first failure was seen, and the ids of its failed tasks.
    slots: BTreeMap<String, (Instant, BTreeSet<String>)>,
    longest_life: Duration,
    began: Option<Instant>,
}

impl Crashes {
    /// Records the failures in a snapshot. Returns whether a slot has failed for the first time.
    pub(super) fn record(&mut self, snapshot: &Snapshot, now: Instant) -> bool {
        let all = snapshot
            .services
            .iter()
            .flat_map(|service| &service.crashed);
        let old = self
            .old
            .get_or_insert_with(|| all.clone().map(|task| task.id.clone()).collect());
        self.began.get_or_insert(now);
        let before = self.slots.len();
        for task in all.filter(|task| !old.contains(&task.id)) {
            let slot = self
                .slots
                .entry(task.slot.clone())
                .or_insert((now, BTreeSet::new()));
            if !task.is_refused {
                slot.1.insert(task.id.clone());
                self.longest_life = self.longest_life.max(task.life);
            }
        }
        self.slots.len() > before
    }

    /// The time since the first snapshot.
    pub(super) fn age(&self) -> Duration {
        self.began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// How long all tasks must run to count as stable: twice as long as those that have failed.
    pub(super) fn settle(&self, usual: Duration) -> Duration {
        usual.max(self.longest_life.saturating_mul(2).min(SETTLE_MAX))
    }

    /// Whether a slot that does not run now has failed too often.
    pub(super) fn are_too_many(&self, snapshot: &Snapshot, now: Instant) -> bool {
        let patience = if snapshot.services.len() > 1 {
            PATIENCE
        } else {
            Duration::ZERO
        };
        let waiting = snapshot
            .services
            .iter()
            .flat_map(|service| &service.waiting);
        let mut failed = waiting.filter_map(|slot| self.slots.get(&slot.name));
        failed.any(|(since, tasks)| tasks.len() >= FAILURES_MAX && now - *since >= patience)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use shoal_samples::typed;

    use super::*;
    use crate::wait::EarlierUpdates;

    /// The service `a` has failed this often.
    fn snapshot(names: &[&str], failures: u64) -> Snapshot {
        let service = |name| json!({"ID": name, "Spec": {"Name": name, "Mode": {"Replicated": {"Replicas": 1}}}});
        let task = |id: u64| {
            json!({"ID": id.to_string(), "ServiceID": "a", "Slot": 1, "CreatedAt": "2026-11-22T10:00:00Z",
                   "Status": {"State": "failed", "Timestamp": "2026-11-22T10:00:08Z"}})
        };
        let (services, tasks): (Vec<Value>, Vec<Value>) = (
            names.iter().map(service).collect(),
            (0..failures).map(task).collect(),
        );
        let ids: Vec<String> = names.iter().map(ToString::to_string).collect();
        Snapshot::of(
            &ids,
            &typed::<Vec<_>>(&services),
            &typed::<Vec<_>>(&tasks),
            &EarlierUpdates::default(),
        )
    }

    #[test]
    fn only_new_failures_count_and_a_stack_gets_time_for_its_database() {
        let (mut crashes, now, second) =
            (Crashes::default(), Instant::now(), Duration::from_secs(1));
        assert!(!crashes.record(&snapshot(&["a"], 2), now));
        assert_eq!(crashes.settle(second), second);
        assert!(crashes.record(&snapshot(&["a"], 4), now));
        assert_eq!(crashes.settle(second), second * 16);
        assert!(!crashes.are_too_many(&snapshot(&["a"], 4), now));
        assert!(!crashes.record(&snapshot(&["a"], 5), now));
        assert!(crashes.are_too_many(&snapshot(&["a"], 5), now));
        assert!(!crashes.are_too_many(&snapshot(&["a", "db"], 5), now));
        assert!(crashes.are_too_many(&snapshot(&["a", "db"], 5), now + PATIENCE));
    }
}
