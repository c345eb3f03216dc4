//! Stops a task after those that depend on it, if they stop too. So an app's last writes reach its database.
//!
//! A task that waits is not told anything, and keeps its clients. Each decision asks for its stop again. Nothing stops only
//! because its dependency does, and the end of a lease never waits.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    Running,
    start_order::{is_being_replaced, tasks_of},
};
use crate::{
    peer::{Knowledge, Outbox, knowledge::desired::service::Service},
    reconcile::{LocalTask, REACTION},
    task::{ServiceId, TaskId, TaskReport, TaskState},
};

/// A dependent gets this much time beyond its grace period.
const MARGIN: Duration = Duration::from_secs(10);
/// The pause between two looks, because reports about other nodes' slots cause no decision.
const PAUSE: Duration = Duration::from_millis(200);

/// The tasks that are to stop.
#[derive(Debug, Default)]
pub(super) struct StopOrder {
    /// The stops that the present decision asks for, with their reasons.
    asked: Vec<(TaskId, &'static str)>,
    /// Since when tasks have waited for their dependents (monotonic).
    waiting: BTreeMap<TaskId, Duration>,
}

impl Running {
    /// Stops a task, unless it has to wait for its dependents. Call this in each decision until the task stops.
    pub(super) fn stop_in_order(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        id: TaskId,
        why: &'static str,
    ) {
        let is_needed = known.tasks.own.get(&id).is_some_and(|task| {
            task.report.state == TaskState::Running
                && !task.is_stopping()
                && !task.report.is_halted()
                && !dependents(known, task.report.service).is_empty()
        });
        // A lost engine reports no ends.
        match is_needed && known.config.facts.engine_trouble.is_empty() {
            true => self.stop_order.asked.push((id, why)),
            false => self.stop_task(known, out, id, why),
        }
    }

    /// Ends a decision: stops the tasks whose turn has come.
    pub(super) fn stop_due_tasks(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let StopOrder { asked, waiting } = std::mem::take(&mut self.stop_order);
        let now = known.clock.now.monotonic;
        let all_go = self.drained_since.is_some() || known.life.is_leaving();
        for &(id, why) in &asked {
            let Some(task) = known.tasks.own.get(&id) else {
                continue;
            };
            let stops_too = |service: &Service, other: &TaskReport| {
                other.desired >= TaskState::Shutdown
                    || asked.iter().any(|(id, _)| *id == other.id)
                    || (all_go && known.tasks.own.get(&other.id).is_some())
                    || is_being_replaced(known, service, other)
                    || (service.spec.project().is_some()
                        && !known
                            .placing
                            .slots
                            .contains_key(&(other.service, other.slot)))
            };
            let dependents = dependents(known, task.report.service);
            let is_awaited = dependents.iter().any(|service| {
                tasks_of(known, service.record.id).any(|other| {
                    matches!(other.state, TaskState::Starting | TaskState::Running)
                        && stops_too(service, other)
                })
            });
            let since = waiting.get(&id).copied().unwrap_or(now);
            if is_awaited && now < self.end_of_wait(known, task, &dependents, since) {
                self.stop_order.waiting.insert(id, since);
                let again = now.saturating_add(PAUSE);
                self.look_again_at = Some(self.look_again_at.map_or(again, |at| at.min(again)));
            } else {
                self.stop_task(known, out, id, why);
            }
        }
    }

    /// When a task stops although its dependents still run.
    fn end_of_wait(
        &self,
        known: &Knowledge,
        task: &LocalTask,
        dependents: &[&Service],
        since: Duration,
    ) -> Duration {
        let graces = dependents
            .iter()
            .map(|one| one.spec.container().stop_grace().saturating_add(MARGIN));
        let mut end = graces.fold(since, Duration::saturating_add);
        // A successor on another node waits only for a while, and one that runs must not have a twin.
        for other in known
            .elsewhere(&[task.slot_key()].into())
            .into_values()
            .flatten()
        {
            match other.state {
                TaskState::Starting | TaskState::Running => return since,
                TaskState::Ready => end = end.min(since.saturating_add(REACTION)),
                _ => {}
            }
        }
        if let Some((stopping, spec)) = known
            .life
            .stopping
            .as_ref()
            .zip(self.specs.get(&task.report.id))
        {
            end = end.min(
                stopping
                    .gives_up_at
                    .saturating_sub(spec.container().stop_grace().saturating_add(MARGIN)),
            );
        }
        end
    }
}

/// The services that depend on one, also through others. Services in a cycle have none.
fn dependents(known: &Knowledge, of: ServiceId) -> Vec<&Service> {
    let catalog = &known.desired.catalog;
    let (mut found, mut open) = (BTreeSet::new(), vec![of]);
    while let Some(needed) = open.pop() {
        for (id, service) in catalog.services() {
            let depends = service.spec.dependencies().iter().any(|one| {
                one.find(&service.spec, |name| catalog.service_named(name))
                    .is_some_and(|other| other.record.id == needed)
            });
            if depends && found.insert(*id) {
                open.push(*id);
            }
        }
    }
    let all = found.iter().filter(|_| !found.contains(&of));
    all.filter_map(|id| catalog.services().get(id)).collect()
}
