//! Works out what an order adds to the history of its app.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use super::{Change, millis};
use crate::{
    app::{self, AppRecord, Commit, OperationKind, Version},
    order::AppOrder,
    peer::{Knowledge, knowledge::desired::service::Service},
    spec::ServiceSpec,
    task::{TaskReport, TaskState},
};

/// See [`Version::has_lasted`].
const LASTING: Duration = Duration::from_secs(3_600);
/// A task that was restarted counts as well once it has run for this long.
const STEADY: Duration = Duration::from_secs(60);

pub(super) fn commit(
    known: &Knowledge,
    AppOrder { app, options, .. }: &AppOrder,
    change: &Change,
    record: &AppRecord,
) -> Commit {
    let images = |specs: &[Arc<ServiceSpec>]| {
        // Automatic updates must not bring back what was undone.
        let noted = specs.iter().filter(|spec| {
            options.kind == OperationKind::Undo
                || spec.labels.contains_key(ServiceSpec::DIALECT_LABEL)
        });
        BTreeSet::from_iter(
            noted
                .map(|spec| spec.container().image.clone())
                .filter(|image| image.contains('@')),
        )
    };
    let restarted = record
        .versions
        .last()
        .filter(|last| is_restart(change, last));
    // An app without data needs no snapshot to go back. Its history begins with its first new image.
    let needs_only_specs = options.kind == OperationKind::Deploy
        && !options.no_snapshot
        && !change.before.is_empty()
        && change
            .before
            .iter()
            .all(|spec| !app::has_data(spec) && !spec.is_per_zone())
        && (change.has_new_image() || (!record.versions.is_empty() && change.has_new_version()));
    Commit {
        protection: options
            .protection
            .clone()
            .filter(|new| *new != record.protection || (record.orders == 0 && !new.0.is_empty())),
        replaced: (restarted.is_none()
            && (needs_only_specs || change.needs_snapshot(&known.desired, options)))
        .then(|| present(known, app, record, options.revision.clone())),
        returns_to: match options.kind {
            OperationKind::Undo => Some(options.version),
            OperationKind::Deploy => restarted.map(|last| last.number),
            _ => None,
        },
        left_images: &images(&change.before) - &images(&change.after),
        forgets: options.forgets && *record != AppRecord::default(),
    }
}

/// Whether an order only brings back the services that a removal has taken away.
fn is_restart(Change { before, after }: &Change, last: &Version) -> bool {
    let specs = Vec::from_iter(last.services());
    before.len() < after.len()
        && after.len() == specs.len()
        && before
            .iter()
            .chain(after)
            .all(|one| specs.iter().any(|spec| spec.is_same_version(one)))
}

/// The version that an app has now, without snapshots.
fn present(known: &Knowledge, app: &str, record: &AppRecord, revision: Option<String>) -> Version {
    let (services, now) = (known.desired.services_of(app), millis(known.clock.now.wall));
    let created_at = services.clone().map(|one| one.record.created_at).min();
    let since = record
        .versions
        .last()
        .map(|last| last.replaced_at)
        .or(created_at)
        .unwrap_or(now);
    Version {
        replaced_at: now,
        specs: services
            .clone()
            .map(|one| one.spec_json.to_string())
            .collect(),
        revision,
        ran_well: services.clone().all(|one| runs_well(known, one)),
        has_lasted: now.saturating_sub(since) >= millis(LASTING),
        ..Version::default()
    }
}

fn runs_well(known: &Knowledge, service: &Service) -> bool {
    if let Some(job) = &service.job {
        return job.failed == 0;
    }
    let is_well = |task: &TaskReport| match task.state {
        _ if task.is_unhealthy() => false,
        TaskState::Running => {
            task.restarts == 0 || known.clock.now.wall.abs_diff(task.state_at) >= STEADY
        }
        state => task.is_halted() || (state == TaskState::Complete && task.retry_after.is_none()),
    };
    let is_stopped = service.spec.mode.slots() == 0 && !service.spec.mode.is_global();
    is_stopped
        || known.all_tasks().any(|(_, task)| {
            (task.service, task.template) == (service.record.id, service.template) && is_well(task)
        })
}
