//! Records which runs of jobs this node has finished, and finds those that a schedule makes due.

use std::time::Duration;

use super::Running;
use crate::{
    marks::mark,
    peer::{
        Knowledge, Outbox,
        knowledge::{Desired, desired::service::Service},
    },
    task::{ServiceId, Slot, TaskId, TaskState},
    timetable::{Due, is_plausible},
};

/// The clock may be set while this node waits for a run. So it looks at the clock this often.
const CLOCK_LOOK_EVERY: Duration = Duration::from_secs(60);

/// When this node has to look for runs that are due (monotonic).
pub(super) fn next_run_at(known: &Knowledge) -> Option<Duration> {
    let (now, services) = (known.clock.now, known.desired.catalog.services().values());
    let waits = services.filter_map(|service| {
        let next = service
            .timetable
            .as_ref()?
            .schedule
            .next_after(now.wall.as_secs());
        Some(
            next.map_or(Duration::MAX, Duration::from_secs)
                .saturating_sub(now.wall),
        )
    });
    Some(
        now.monotonic
            .saturating_add(waits.min()?.min(CLOCK_LOOK_EVERY)),
    )
}

impl Running {
    /// The run of a service that is due. `None`: the service has no schedule.
    pub(super) fn due(&self, known: &Knowledge, service: &Service) -> Option<Due> {
        let own = self.runs.get(&(service.record.id, service.update));
        let own = own
            .into_iter()
            .flat_map(|record| &record.behind)
            .map(|(number, run)| match service.spec.mode.is_global() {
                true => (Slot::Node(known.me()), *run),
                false => (Slot::Number(*number), *run),
            });
        Some(service.timetable.as_ref()?.due(known.clock.now.wall, own))
    }

    /// Records a finished run of a job. Does nothing if the task will be restarted, or belongs to no job.
    pub(super) fn note_run(&mut self, known: &Knowledge, out: &mut Outbox, id: TaskId) {
        let (desired, tasks) = (&known.desired, &known.tasks);
        let Some(task) = tasks.own.get(&id) else {
            return;
        };
        let (report, slot) = (&task.report, task.slot_key());
        let Some(service) = desired.catalog.services().get(&report.service) else {
            return;
        };
        let Some(job) = service.job.as_ref() else {
            return;
        };
        // Tasks of an earlier request for runs don't count.
        if report.update != service.update || (report.run, report.scheduled_for) == (0, 0) {
            return;
        }
        let has_failed = match report.state {
            TaskState::Complete => false,
            TaskState::Failed if self.restarts.has_finished(&slot, report.template) => true,
            _ => return,
        };
        let at = (report.service, report.update);
        let number = match slot.1 {
            Slot::Number(number) => number,
            Slot::Node(_) => 1,
        };
        let behind = match report.scheduled_for {
            0 => job.finished_after(slot.1, report.run),
            time => time,
        };
        let record = self
            .runs
            .entry(at)
            .or_insert_with(|| desired.own_runs(&service.record, service.update));
        let before = record.behind.entry(number).or_default();
        let is_void =
            |time: u64| report.scheduled_for > 0 && !is_plausible(time, known.clock.now.wall);
        if is_void(behind) || behind <= *before && !is_void(*before) {
            return;
        }
        *before = behind;
        record.failed = record.failed.saturating_add(u64::from(has_failed));
        if has_failed {
            record.failed_at = report.scheduled_for;
        }
        self.write_runs(desired, out);
    }

    /// Records the runs that had ended before this node, with a lost store, has learned of their jobs.
    pub(super) fn note_adopted_runs(&mut self, known: &Knowledge, out: &mut Outbox) {
        if known.life.has_synced {
            for id in std::mem::take(&mut self.adopted_runs) {
                let before = self.runs.len();
                self.note_run(known, out, id);
                mark!(
                    "run-ended-before-its-job-was-known",
                    self.runs.len() > before
                );
            }
        }
    }

    /// Keeps the runs in this node's former zone from counting for its new one.
    pub(crate) fn forget_runs_of_zone(&mut self, desired: &Desired) {
        self.runs
            .retain(|(service, _), _| !desired.catalog.per_zone().contains(service));
    }

    /// Writes the finished runs to the registry. Forgets the runs of jobs that were removed or requested again.
    pub(super) fn write_runs(&mut self, desired: &Desired, out: &mut Outbox) {
        let services = desired.catalog.services();
        let is_current = |id: &ServiceId, update: u64| {
            services
                .get(id)
                .is_some_and(|service| service.update == update)
        };
        self.runs
            .retain(|(service, update), _| is_current(service, *update));
        for ((service, update), runs) in &mut self.runs {
            // A schedule records times instead, and one that was far ahead must be able to fall.
            if services[service].timetable.is_none() {
                desired.raise_own_runs(&services[service].record, *update, runs);
            }
            let (key, payload) = desired.with_runs(&services[service].record, *update, runs);
            out.record_fact(desired, key, payload);
        }
    }
}
