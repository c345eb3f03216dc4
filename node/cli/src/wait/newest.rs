//! The tasks that show the state of a service: the newest task of each slot, and those that have crashed.

use std::{collections::BTreeMap, time::Duration};

use shoal_api_types::objects::Task;

use crate::{format::words::harmless, tasks::recency};

/// The newest task of each slot, or of each node for services without slots. A task that should run comes before newer
/// tasks that should not. `slots`: the number of the service's slots. `None`: the service has no numbered slots.
///
/// Slots with a higher number are left out: their tasks are about to stop, because the service was scaled down. Slots
/// whose newest task was stopped are left out, too. That happens during a rollback: the list contains only tasks with
/// the old spec, and an update has stopped these. The slot runs the new spec until the rollback reaches it.
pub(super) fn newest_tasks<'a>(
    tasks: impl Iterator<Item = &'a Task>,
    slots: Option<u64>,
) -> BTreeMap<String, &'a Task> {
    let mut newest: BTreeMap<String, &Task> = BTreeMap::new();
    for task in tasks {
        let slot = match task.slot.unwrap_or(0) {
            0 => task.node_id.clone(),
            number if slots.is_some_and(|slots| number > slots) => continue,
            number => number.to_string(),
        };
        let entry = newest.entry(slot).or_insert(task);
        if recency(task) > recency(entry) {
            *entry = task;
        }
    }
    newest.retain(|_, task| task.status.state != "shutdown");
    newest
}

/// A task that was refused or has ended by itself, although its service is no job.
pub(super) struct Crashed {
    pub(super) id: String,
    /// Service and slot, such as `web.2`.
    pub(super) slot: String,
    /// The time from its creation to its end.
    pub(super) life: Duration,
    /// Whether its node has refused it, so that it never ran.
    pub(super) is_refused: bool,
    pub(super) error: String,
}

impl Crashed {
    /// `None`: the task has not ended by itself.
    pub(super) fn of(task: &Task, service: &str) -> Option<Self> {
        let second = |at: &str| at.parse().map_or(0, jiff::Timestamp::as_second);
        let seconds = second(&task.status.timestamp) - second(&task.created_at);
        matches!(
            task.status.state.as_str(),
            "failed" | "complete" | "rejected"
        )
        .then(|| Self {
            is_refused: task.status.state == "rejected",
            error: harmless(&task.status.err),
            id: task.id.clone(),
            slot: match task.slot.unwrap_or(0) {
                0 => format!("{service}.{}", task.node_id),
                number => format!("{service}.{number}"),
            },
            life: Duration::from_secs(seconds.try_into().unwrap_or(0)),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;

    /// Users saw `6/2` after `service scale web=2`. And during a rollback, they saw `shutdown` for a service that ran.
    #[test]
    fn surplus_slots_and_stopped_tasks_are_left_out() {
        let task = |slot: u64, state: &str| json!({"Slot": slot, "Status": {"State": state}});
        let tasks = [
            task(1, "running"),
            task(2, "shutdown"),
            task(3, "failed"),
            task(4, "running"),
        ];
        let slots = |number| -> Vec<String> {
            newest_tasks(typed::<Vec<_>>(&tasks).iter(), number)
                .into_keys()
                .collect()
        };
        assert_eq!(slots(Some(3)), ["1", "3"]);
        assert_eq!(slots(None), ["1", "3", "4"]);
    }
}
