//! Keeps the crash loop of an ordinary service off the uplinks of other zones.
//!
//! Branches go on seeing such a slot as it was while its task waited for a restart. Every node sees that state again and again
//! anyway, so it leads to no other plan. They get the truth as soon as a task stays up, or the slot changes in any other way.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    peer::Knowledge,
    reconcile::{LocalTask, SlotKey},
    task::{TaskReport, TaskState},
};

/// A task that has run for this long has left its loop.
const STAYS_UP_AFTER: Duration = Duration::from_secs(10);
/// If no task follows an ended one within this time, the loop is over.
const GAP_MAX: Duration = Duration::from_secs(1);
/// Alarms begin at this number, so branches raise them, too.
const RESTARTS_MIN: u64 = 3;

/// The slots of this node that loop.
#[derive(Debug, Default)]
pub(super) struct CrashLoops(BTreeMap<SlotKey, CrashLoop>);

#[derive(Debug)]
struct CrashLoop {
    /// The tasks that branches see.
    shown: Vec<TaskReport>,
    /// When the loop counts as over, unless another task begins to wait before that (monotonic).
    ends_at: Option<Duration>,
}

impl CrashLoops {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.0.values().filter_map(|one| one.ends_at).min()
    }

    /// This node's tasks as branches see them.
    pub(super) fn damped(&mut self, known: &Knowledge) -> Vec<TaskReport> {
        let (mut before, own) = (std::mem::take(&mut self.0), &known.tasks.own);
        let mut slots = BTreeMap::<SlotKey, Vec<&LocalTask>>::new();
        for task in own
            .all()
            .filter(|task| may_be_damped(known, &task.slot_key()))
        {
            slots.entry(task.slot_key()).or_default().push(task);
        }
        for (slot, tasks) in slots {
            let next = CrashLoop::next(before.remove(&slot), &tasks, known.clock.now.monotonic);
            self.0.extend(next.map(|one| (slot, one)));
        }
        let others = own
            .all()
            .filter(|task| !self.0.contains_key(&task.slot_key()));
        let shown = self.0.values().flat_map(|one| &one.shown);
        others
            .map(|task| &task.report)
            .chain(shown)
            .cloned()
            .collect()
    }
}

impl CrashLoop {
    fn is_of(&self, task: &TaskReport) -> bool {
        let mut waiting = self.shown.iter().filter(|one| !one.state.is_terminal());
        waiting.all(|one| (one.template, one.moves) == (task.template, task.moves))
    }

    fn next(before: Option<Self>, tasks: &[&LocalTask], now: Duration) -> Option<Self> {
        let mut live = tasks.iter().filter(|task| !task.report.state.is_terminal());
        let next = match (live.next(), live.next()) {
            (None, _) => {
                let before = before?;
                let ends_at = before.ends_at.into_iter().chain([now + GAP_MAX]).min();
                Self { ends_at, ..before }
            }
            (Some(task), None) if !task.is_stopping() && !task.is_held() => {
                let shown = match before.filter(|before| before.is_of(&task.report)) {
                    Some(before) => before.shown,
                    None if waits_in_loop(&task.report, tasks) => {
                        tasks.iter().map(|one| one.report.clone()).collect()
                    }
                    None => return None,
                };
                let ends_at = task.running_since.map(|since| since + STAYS_UP_AFTER);
                Self { shown, ends_at }
            }
            _ => return None,
        };
        next.ends_at.is_none_or(|at| at > now).then_some(next)
    }
}

/// Other nodes count the runs of jobs, and wait for the end of tasks with leases.
fn may_be_damped(known: &Knowledge, slot: &SlotKey) -> bool {
    let catalog = &known.desired.catalog;
    let spec = catalog.services().get(&slot.0).map(|one| &one.spec);
    catalog.is_fleet()
        && spec
            .is_some_and(|spec| !(spec.is_per_zone() || spec.mode.is_job() || spec.needs_lease()))
}

/// Whether a task waits for its start after several restarts, and the last run was short.
fn waits_in_loop(task: &TaskReport, all: &[&LocalTask]) -> bool {
    let ended = all
        .iter()
        .map(|one| &one.report)
        .filter(|one| one.id != task.id);
    let has_ended_soon = |last: &TaskReport| {
        last.ran_at
            .is_none_or(|at| last.state_at.saturating_sub(at) < STAYS_UP_AFTER)
    };
    task.restarts >= RESTARTS_MIN
        && task.state < TaskState::Running
        && ended
            .max_by_key(|one| one.created_at)
            .is_some_and(has_ended_soon)
}
