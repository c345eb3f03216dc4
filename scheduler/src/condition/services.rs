//! The conditions of services: they crash, wait, or run badly.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::bugs::{self, PlantedBug};

use super::{Cause, Condition, Crash, Subject};
use crate::{
    phrases::{self, Wait},
    recovery::{DataOverview, Step},
    spec::{Extras, ServiceSpec},
    task::{ServiceId, Slot, TaskState},
    view::{
        ClusterView, NodeStatus, ServiceView, TaskView, Trouble, ZoneView,
        failures::{self, Failure, REASON_MAX, RECOVERY_MIN, node_name},
    },
};

/// A service raises an alarm if a slot has crashed this many times, and still fails.
const CRASHES_FOR_ALARM: u64 = 3;

fn about(service: ServiceId, cause: Cause) -> Condition {
    Condition::new(Subject::Service(service), cause)
}

pub(super) fn all(
    view: &ClusterView,
    overview: &DataOverview,
    troubles: &[Trouble],
    now: Duration,
) -> Vec<Condition> {
    let failing = failures::all(view, now).into_values();
    let mut all = Vec::from_iter(
        (failing.filter(|one| one.is_failing)).map(|one| about(one.service.id, crash(view, &one))),
    );
    for trouble in troubles {
        if let Trouble::Waits(id, slot, reason) = trouble
            && let Some(service) = view.services.get(id)
        {
            let runs = runs(view, overview, service, *slot);
            let slot = failures::slot_name(view, service, *slot);
            let reason = for_owners(overview, service, reason);
            let cause = match runs {
                true => Cause::Stuck { slot, reason },
                false => Cause::Waits { slot, reason },
            };
            all.push(about(*id, cause).planned_if(overview.planned.explains(view, *id)));
        }
    }
    let mut tasks = BTreeMap::<ServiceId, Vec<&TaskView>>::new();
    for task in view.tasks.values() {
        all.extend(ailment(view, task).map(|cause| about(task.report.service, cause)));
        tasks.entry(task.report.service).or_default().push(task);
    }
    let is_unsure = (view.nodes.values())
        .any(|node| node.status == NodeStatus::Unknown && !view.is_distant(node.id));
    let unproven = view.services.values().filter(|service| {
        let tasks = tasks.get(&service.id).map_or(&[][..], Vec::as_slice);
        is_unproven(view, service, tasks, is_unsure, now)
    });
    all.extend(unproven.map(|service| about(service.id, Cause::Unproven)));
    all
}

/// The rule for data knows better than a task why it gets no lease, and what to do.
fn for_owners(overview: &DataOverview, service: &ServiceView, reason: &str) -> String {
    let mut all = overview.copied.iter();
    let data = all.find(|one| one.step != Step::Stay && one.services.contains(&service.id));
    let words = match data.filter(|_| Wait::of(reason) == Wait::Lease) {
        Some(data) => &data.words,
        None if service.spec.labels.contains_key(ServiceSpec::DIALECT_LABEL) => {
            phrases::for_owners(reason)
        }
        None => reason,
    };
    words.chars().take(REASON_MAX).collect()
}

/// Whether a slot has a task that works. One whose data is in trouble may be frozen.
fn runs(view: &ClusterView, overview: &DataOverview, service: &ServiceView, slot: Slot) -> bool {
    let mut data = (overview.copied.iter()).filter(|one| one.services.contains(&service.id));
    data.all(|one| one.step == Step::Stay)
        && view.tasks.values().any(|task| {
            let report = &task.report;
            (report.service, report.slot, report.state) == (service.id, slot, TaskState::Running)
                && failures::is_believed(view, task)
                && view.other_zone(service.id, task.node).is_none()
        })
}

fn crash(view: &ClusterView, failure: &Failure<'_>) -> Cause {
    let report = &failure.task.report;
    let crash = Crash {
        service: failure.service.spec.name.clone(),
        machine: node_name(view, failure.task.node),
        reason: failure.reason(),
        exit_code: report.exit_code,
        is_refused: report.state == TaskState::Rejected,
        is_job: failure.service.job.is_some(),
    };
    let is_lasting = failure.restarts >= CRASHES_FOR_ALARM
        || failure.has_given_up()
        || (crash.is_refused && failure.successor.is_none());
    match is_lasting {
        true => Cause::KeepsFailing(crash),
        false => Cause::HasFailed(crash),
    }
}

/// What is wrong with a task that goes on all the same.
#[must_use]
pub fn ailment(view: &ClusterView, task: &TaskView) -> Option<Cause> {
    let report = &task.report;
    let goes_on =
        failures::is_believed(view, task) && (report.is_halted() || !report.state.is_terminal());
    let words = match report.error.as_str() {
        "" => report.is_unhealthy().then_some(Extras::UNHEALTHY)?,
        error => error,
    };
    let service = view.services.get(&report.service).filter(|_| goes_on)?;
    Some(Cause::Ails {
        service: service.spec.name.clone(),
        machine: node_name(view, task.node),
        words: words.to_owned(),
    })
}

/// Whether a service is on its way, but has not shown yet that it works. A failure also vanishes if its machine dies.
/// `is_unsure`: this node may not know all tasks.
fn is_unproven(
    view: &ClusterView,
    service: &ServiceView,
    tasks: &[&TaskView],
    is_unsure: bool,
    now: Duration,
) -> bool {
    if let Some(job) = service.job {
        return job.completed == 0 || job.failed > 0;
    }
    let is_steady = |task: &&TaskView| {
        let report = &task.report;
        let has_run = (report.ran_at).is_some_and(|at| now.abs_diff(at) >= RECOVERY_MIN);
        let is_stopped = report.is_halted() && report.error.is_empty();
        task.node_is_alive && (is_stopped || (report.state == TaskState::Running && has_run))
    };
    let (steady, others): (Vec<&TaskView>, Vec<_>) = tasks.iter().copied().partition(is_steady);
    let is_on_its_way = is_unsure
        || view.pending.iter().any(|one| one.service == service.id)
        || others.iter().any(|task| !task.report.state.is_terminal());
    let is_short = (steady.len() as u64) < service.desired_tasks;
    is_on_its_way && (is_short || bugs::is_planted(PlantedBug::LostTaskKeepsAlarm))
}

/// The services for which another zone has no node.
pub(super) fn of_other_zones(view: &ClusterView, zones: &[ZoneView]) -> Vec<Condition> {
    let mut all = Vec::new();
    for zone in (zones.iter()).filter(|zone| zone.name != view.zone_of(view.this_node)) {
        let short = zone.services.iter().filter(|one| one.running < one.wanted);
        for state in short.filter(|one| !one.pending.is_empty()) {
            let service = (view.services.values()).find(|one| one.spec.name == state.name);
            let cause = Cause::WaitsInZone {
                service: state.name.clone(),
                zone: zone.name.clone(),
                reason: state.pending.chars().take(REASON_MAX).collect(),
            };
            all.extend(service.map(|service| about(service.id, cause)));
        }
    }
    all
}
