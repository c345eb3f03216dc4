//! Adopts tasks that were started by an earlier run of the agent. This happens at the start, or later if the
//! task's engine was not available then.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::Running;
use crate::{
    peer::{Adopted, Knowledge, Outbox, outbox::publishing},
    reconcile::{Held, LocalTask, Outcome, SlotKey},
    spec::ServiceSpec,
    task::{TaskId, TaskReport, TaskState},
};

/// The exit status that Docker reports for a container whose machine had no power.
const LOST: i32 = 255;

/// Whether a task of an app with copies has ended with its machine, and its restart policy would leave the app down.
fn must_outlive_power_cut(report: &TaskReport, spec: &ServiceSpec) -> bool {
    report.state == TaskState::Failed
        && report.exit_code.is_none_or(|code| code == LOST)
        && !spec.mode.is_job()
        && !Outcome::Failed.is_followed(spec.restart_policy().condition)
        && (spec.copies().is_some() || spec.labels.contains_key(ServiceSpec::COPIES_LABEL))
}

impl Running {
    /// Adopts a task of an earlier run. It may still run, or have ended in the meantime.
    pub(crate) fn adopt(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        mut report: TaskReport,
        spec: Arc<ServiceSpec>,
    ) {
        let now = known.clock.now.monotonic;
        let slot = (report.service, report.slot);
        if must_outlive_power_cut(&report, &spec) {
            report.state = TaskState::Shutdown;
        }
        let outcome = Outcome::of(report.state);
        if let Some(outcome) = outcome {
            let mut policy = spec.restart_policy();
            policy.delay = Some(Duration::ZERO);
            // A task that ended before the restart policy's window is no attempt. But it may have been the last one.
            let age = known.clock.now.wall.saturating_sub(report.state_at);
            let window = policy.window.filter(|window| !window.is_zero());
            let is_attempt = window.is_none_or(|window| age < window);
            if is_attempt || !outcome.is_followed(policy.condition) {
                let restarts = &mut self.restarts;
                restarts.ended(slot, report.template, outcome, &policy, now);
                restarts.count(&report);
            }
        }
        if outcome.is_some() && !self.restarts.has_finished(&slot, report.template) {
            report.retry_after = Some(Duration::ZERO);
        }
        // If the task has ended, nobody knows when it began to run. So use the time of its creation. If it ended long
        // after that, its machine probably went down, and this doesn't count as a failure of an update.
        if report.state == TaskState::Running {
            report.ran_at = report.ran_at.or(Some(report.state_at));
        } else if outcome.is_some() {
            report.ran_at = report.ran_at.or(Some(report.created_at));
        }
        let id = report.id;
        tracing::debug!(task = %id, state = ?report.state, "adopting a task");
        let running_since = (report.state == TaskState::Running).then_some(now);
        if matches!(report.state, TaskState::Starting | TaskState::Running) {
            self.housed.insert(id);
            self.adopted.insert(id);
        }
        if !report.state.is_terminal() {
            self.note_singleton(id, slot.1, &spec, true);
        }
        self.adopted_runs.extend(spec.mode.is_job().then_some(id));
        self.specs.insert(report.id, spec);
        known.tasks.own.insert(LocalTask {
            report,
            starts_at: None,
            held: Held::No,
            running_since,
        });
        publishing::own_tasks_changed(known, out);
        self.note_run(known, out, id);
    }

    /// If the machine has rebooted, keeps the slots for which the other nodes wait (`replace_after`). Otherwise this
    /// node's first report would lack them, and the next plan could give them to another node.
    ///
    /// Another node may already run the slot. Then this node gives the slot up when it hears of that.
    pub(crate) fn keep_awaited_slots(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        // After a reboot, no task runs.
        if known.tasks.own.live().next().is_some() || known.desired.is_paused(&known.me()) {
            return;
        }
        let services = known.desired.catalog.services();
        let is_awaited = |task: &&LocalTask| {
            let service = services.get(&task.report.service);
            let spec = service.map(|service| &service.spec);
            let spec = spec.filter(|spec| !spec.mode.is_job());
            spec.is_some_and(|spec| !spec.replace_after().is_zero())
        };
        // The last task of each slot: when it was created, its id and its template. If it has finished, it does not
        // matter how earlier ones ended.
        let mut last: BTreeMap<SlotKey, (Duration, TaskId, u64)> = BTreeMap::new();
        for task in known.tasks.own.all().filter(is_awaited) {
            let report = &task.report;
            let task_age = (report.created_at, report.id, report.template);
            let newest = last.entry(task.slot_key()).or_insert(task_age);
            *newest = task_age.max(*newest);
        }
        let now = known.clock.now.monotonic;
        for (slot, (_, _, template)) in last {
            if !self.restarts.has_finished(&slot, template) {
                self.create_task(known, out, slot, now, Held::Returning);
            }
        }
    }

    /// The slots whose task has failed here for good, as in a power cut, but that go on on another node. While this node
    /// reports the failure, no node would start a further task in them.
    pub(super) fn superseded_failures(&self, known: &Knowledge) -> Vec<SlotKey> {
        // After a power cut, an engine may report status 0. No work is complete on data that was already replaced.
        let ended_after_restore = |task: &LocalTask| {
            let home = known.desired.catalog.home(&task.slot_key());
            home.is_some_and(|home| {
                home.restore.as_ref().is_some_and(|restore| {
                    (task.report.created_at..task.report.state_at)
                        .contains(&Duration::from_millis(restore.restored_at))
                })
            })
        };
        let failed = known.tasks.own.all().filter(|task| {
            let state = task.report.state;
            (state == TaskState::Failed
                || (state == TaskState::Complete && ended_after_restore(task)))
                && self
                    .restarts
                    .has_finished(&task.slot_key(), task.report.template)
        });
        let goes_on = |slot: &SlotKey| {
            let catalog = &known.desired.catalog;
            let is_job = catalog
                .services()
                .get(&slot.0)
                .is_none_or(|one| one.spec.mode.is_job());
            let is_restored = catalog
                .home(slot)
                .is_some_and(|home| home.restore.is_some() && home.node != known.me().to_string());
            let owner = known
                .placing
                .slots
                .get(slot)
                .copied()
                .flatten()
                .filter(|owner| *owner != known.me());
            !is_job
                && (is_restored
                    || owner.is_some_and(|owner| known.live_slots_of(&owner).contains(slot)))
        };
        failed.map(LocalTask::slot_key).filter(goes_on).collect()
    }

    /// Adopts a task that was found after the start. Does nothing if the task is known already.
    pub(crate) fn adopt_late(&mut self, known: &mut Knowledge, out: &mut Outbox, found: Adopted) {
        if known.tasks.own.get(&found.report.id).is_none() {
            self.adopt(known, out, found.report, found.spec);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        peer::samples::{at, knowledge, web_of},
        task::Slot,
    };

    /// How many slots a rebooted machine keeps. `last`: the final state of the only slot's last task.
    fn kept_after(last: TaskState) -> usize {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
        let service = web_of(
            &mut known,
            r#""Labels":{"shoal.replace_after":"5m"},"TaskTemplate":{"ContainerSpec":{"Image":"web:1"},
            "RestartPolicy":{"Condition":"on-failure","Window":60000000000}}"#,
        );
        let current = &known.desired.catalog.services()[&service];
        let (spec, template) = (current.spec.clone(), current.template);
        let mut running = Running::new(Duration::ZERO);
        // An update has replaced the first task.
        let tasks = [(1, !template, TaskState::Shutdown), (2, template, last)];
        for (id, template, state) in tasks {
            let report = TaskReport {
                template,
                state,
                desired: TaskState::Shutdown,
                created_at: Duration::from_secs(id),
                state_at: Duration::from_secs(id),
                ..TaskReport::running(TaskId(id.into()), service, Slot::Number(1))
            };
            running.adopt(&mut known, &mut out, report, spec.clone());
        }
        running.keep_awaited_slots(&mut known, &mut out);
        known.tasks.own.live().count()
    }

    #[test]
    fn after_a_reboot_a_task_that_has_finished_does_not_run_again() {
        assert_eq!(kept_after(TaskState::Shutdown), 1);
        assert_eq!(kept_after(TaskState::Failed), 1);
        assert_eq!(kept_after(TaskState::Complete), 0);
    }
}
