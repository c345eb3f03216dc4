//! Notes what the runtime does with this node's tasks: how long they take to start and stop, and which end by themselves.
//!
//! Which tasks the node starts and stops is its own decision, and is not noted.

use std::{collections::BTreeMap, time::Duration};

use super::entry::{Event, millis};
use crate::{
    peer::{Effect, Peer, TaskChange},
    task::{REPORTED_MAX, Slot, TaskId, TaskState},
};

/// The tasks that are starting or stopping.
#[derive(Debug, Default)]
pub(super) struct Stopwatches(BTreeMap<TaskId, Stopwatch>);

#[derive(Clone, Copy, Debug)]
enum Stopwatch {
    /// The runtime was told to start the task at this time.
    Start(Duration),
    /// The runtime was told to stop the task at this time.
    Stop(Duration),
    /// The task had been starting for this long when the runtime was told to stop it.
    Cancelled(Duration),
}

impl Stopwatches {
    pub(super) fn watch_effect(&mut self, effect: &Effect, now: Duration) {
        match effect {
            Effect::Start(start) if self.0.len() < REPORTED_MAX => {
                self.0.insert(start.report.id, Stopwatch::Start(now));
            }
            Effect::Stop(task) if self.0.len() < REPORTED_MAX => {
                let stopwatch = self.0.entry(*task).or_insert(Stopwatch::Stop(now));
                if let Stopwatch::Start(at) = *stopwatch {
                    *stopwatch = Stopwatch::Cancelled(now.saturating_sub(at));
                }
            }
            Effect::Remove(task) => {
                self.0.remove(task);
            }
            _ => {}
        }
    }

    /// The event for a change of a task. Call this before `peer` handles the change.
    pub(super) fn watch_change(
        &mut self,
        change: &TaskChange,
        peer: &Peer,
        now: Duration,
    ) -> Option<Event> {
        let task = peer.local_tasks().find(|one| one.report.id == change.task);
        let task = task.filter(|task| !task.report.state.is_terminal())?;
        let (since, service) = (|at| millis(now.saturating_sub(at)), task.report.service);
        match (change.state, task.is_stopping()) {
            (TaskState::Running, false) => match self.0.remove(&change.task)? {
                Stopwatch::Start(at) => Some(Event::StartTook {
                    ms: since(at),
                    service: Some(service),
                }),
                Stopwatch::Stop(_) | Stopwatch::Cancelled(_) => None,
            },
            (state, true) if state.is_terminal() => match self.0.remove(&change.task)? {
                Stopwatch::Stop(at) => Some(Event::StopTook { ms: since(at) }),
                Stopwatch::Cancelled(after) => Some(Event::StartCancelled {
                    ms: millis(after),
                    service,
                }),
                Stopwatch::Start(_) => None,
            },
            // `Shutdown` is missing here, because it means that a fence has ended the task for lack of a lease.
            (state @ (TaskState::Complete | TaskState::Failed | TaskState::Rejected), false) => {
                self.0.remove(&change.task);
                let slot = match task.report.slot {
                    Slot::Number(number) => number,
                    Slot::Node(_) => 0,
                };
                Some(Event::TaskEnded {
                    service,
                    slot,
                    state,
                })
            }
            _ => None,
        }
    }
}
