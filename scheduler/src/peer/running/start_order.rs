//! Lets a task wait for the services on which its own service depends.
//!
//! That applies until this node has seen the service run: at its first start, and after a power cut. Later tasks wait only
//! for services of a Compose project, or with copies, that are about to start again, as after a failover or a reboot.
//!
//! A new version of the service waits again for the services that must complete, because those are often migrations.

use std::time::Duration;

use super::{Running, missing::Missing};
use crate::{
    peer::{Knowledge, knowledge::desired::service::Service},
    spec::{Condition, ServiceSpec, cycle_through},
    task::{ServiceId, TaskId, TaskReport, TaskState},
    update::UpdateKind,
};

/// How long a task waits for an optional dependency.
const OPTIONAL_WAIT_MAX: Duration = Duration::from_secs(120);
/// How long it waits for one that its owner has stopped. The `up` that has made the task may be about to start that.
const STOPPED_WAIT_MAX: Duration = Duration::from_secs(5);

impl Running {
    /// Notes which services with dependencies run.
    pub(super) fn note_services_that_run(&mut self, known: &Knowledge) {
        let services = known.desired.catalog.services();
        self.have_run.retain(|id, _| services.contains_key(id));
        for (id, service) in services {
            // Each run of a job is a first start.
            let may_wait = service.job.is_none()
                && service.spec.labels.contains_key(ServiceSpec::DEPENDS_LABEL);
            if !may_wait || self.have_run.get(id) == Some(&service.template) {
                continue;
            }
            let running = tasks_of(known, *id).filter(|task| task.state == TaskState::Running);
            let newest = running
                .map(|task| task.template)
                .max_by_key(|template| *template == service.template);
            self.have_run.extend(newest.map(|template| (*id, template)));
        }
    }

    /// Checks that a task need not wait for another service.
    pub(super) fn check_start_order(&self, known: &Knowledge, id: TaskId) -> Result<(), Missing> {
        let catalog = &known.desired.catalog;
        let task = known.tasks.own.get(&id).map(|task| &task.report);
        let Some((task, service)) =
            task.and_then(|task| Some((task, catalog.services().get(&task.service)?)))
        else {
            return Ok(());
        };
        let (spec, has_run) = (&*service.spec, self.have_run.get(&task.service));
        // A rollback must not wait for a migration that has failed.
        let is_update =
            task.template == service.template && service.record.update == Some(UpdateKind::Update);
        let is_new_version = is_update && has_run != Some(&task.template);
        // Orders on two sides of a partition can make a cycle together.
        if cycle_through(spec, |name| Some(&*catalog.service_named(name)?.spec)).is_some() {
            return Ok(());
        }
        let waited = self
            .waiting
            .get(&id)
            .map(|since| known.clock.now.monotonic.saturating_sub(*since));
        let waits_for_optional = waited.is_none_or(|waited| waited < OPTIONAL_WAIT_MAX);
        for one in spec
            .dependencies()
            .iter()
            .filter(|one| waits_for_optional || !one.is_optional)
        {
            let found = one.find(spec, |name| catalog.service_named(name));
            let stays_stopped = waited.is_some_and(|waited| waited >= STOPPED_WAIT_MAX)
                && found.is_some_and(|other| is_stopped(known, other));
            let must_wait = (has_run.is_none() && !stays_stopped)
                || (is_new_version && one.condition == Condition::Completed)
                || found.is_some_and(|other| is_coming_back(known, other, one.condition));
            let what = match (found, one.condition) {
                _ if !must_wait => continue,
                (Some(other), condition) if has_reached(known, other, condition) => continue,
                (None, _) => ", which does not exist",
                (_, Condition::Started) => " to start",
                (_, Condition::Healthy) => " to be healthy",
                (_, Condition::Completed) => " to complete",
            };
            let name = found.map_or(one.name, |other| &other.spec.name);
            return Err(Missing::anywhere(format!(
                "preparing; waits for service {name}{what}"
            )));
        }
        Ok(())
    }
}

/// Whether the owner of a Compose project has stopped this service of it.
fn is_stopped(known: &Knowledge, service: &Service) -> bool {
    let spec = &service.spec;
    let is_halted = || {
        tasks_of(known, service.record.id)
            .any(|task| task.is_halted() && task.template == service.template)
    };
    spec.labels.contains_key(ServiceSpec::DIALECT_LABEL)
        && service.job.is_none()
        && !spec.mode.is_global()
        && (spec.mode.slots() == 0 || is_halted())
}

/// Whether a service that has not reached a condition is expected to do so again.
fn is_coming_back(known: &Knowledge, service: &Service, condition: Condition) -> bool {
    let (spec, tasks) = (&service.spec, || tasks_of(known, service.record.id));
    let is_of_app = spec.labels.contains_key(ServiceSpec::DIALECT_LABEL) || spec.copies().is_some();
    let is_starting = tasks().any(|task| !task.state.is_terminal() && !task.is_halted());
    // Under Compose, a service that fails its check keeps no other one from restarting.
    if tasks().any(TaskReport::is_unhealthy) {
        return false;
    }
    let has_ended_for_good = tasks().any(|task| {
        (task.is_halted() || matches!(task.state, TaskState::Complete | TaskState::Failed))
            && task.retry_after.is_none()
            && task.template == service.template
    });
    is_of_app
        && service.job.is_none()
        && spec.mode.slots() > 0
        && (is_starting || (condition != Condition::Completed && !has_ended_for_good))
}

fn has_reached(known: &Knowledge, service: &Service, condition: Condition) -> bool {
    let mut tasks = tasks_of(known, service.record.id).filter(|task| {
        task.desired != TaskState::Shutdown
            && !task.is_halted()
            && !is_being_replaced(known, service, task)
    });
    let has_completed = match (&service.timetable, &service.job) {
        (Some(timetable), _) => timetable.has_succeeded(),
        (None, Some(job)) => job.failed == 0 && job.completed() >= job.completions,
        (None, None) => tasks_of(known, service.record.id)
            .any(|task| task.state == TaskState::Complete && task.template == service.template),
    };
    let has_started =
        |task: &TaskReport| task.state == TaskState::Starting && !task.container.is_empty();
    match condition {
        Condition::Started => {
            has_completed || tasks.any(|task| task.state == TaskState::Running || has_started(task))
        }
        Condition::Healthy => {
            tasks.any(|task| task.state == TaskState::Running && !task.is_unhealthy())
        }
        Condition::Completed => has_completed,
    }
}

/// Whether a task of a project will stop for a successor that is being prepared.
pub(super) fn is_being_replaced(known: &Knowledge, service: &Service, task: &TaskReport) -> bool {
    service.spec.project().is_some()
        && task.template != service.template
        && tasks_of(known, task.service).any(|next| {
            (next.slot, next.template, next.desired)
                == (task.slot, service.template, TaskState::Ready)
        })
}

/// The tasks of a service on all living nodes. Reports from before a node's restart are left out, because it may have
/// rebooted.
pub(super) fn tasks_of(known: &Knowledge, service: ServiceId) -> impl Iterator<Item = &TaskReport> {
    let others = known.tasks.reports.iter().filter(|(node, reports)| {
        known.holds(node, reports) && known.nodes.presence.is_current(node, reports.incarnation)
    });
    let others = others.flat_map(|(_, reports)| reports.tasks.iter().map(|task| &**task));
    let own = known.tasks.own.all().map(|task| &task.report);
    own.chain(others)
        .filter(move |task| task.service == service)
}
