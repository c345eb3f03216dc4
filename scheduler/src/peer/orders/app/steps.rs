//! Chooses the steps of an operation.

use std::collections::BTreeSet;

use super::{Change, Draft};
use crate::{
    app::{self, Operation, OperationKind, Step},
    order::AppOptions,
    peer::knowledge::Desired,
    spec::ServiceSpec,
};

impl Change {
    /// Whether a service gets another image.
    pub(super) fn has_new_image(&self) -> bool {
        self.after.iter().any(|new| {
            let mut before = self.before.iter();
            before.any(|old| old.name == new.name && old.container().image != new.container().image)
        })
    }

    /// Whether a program or setting is new.
    pub(super) fn has_new_version(&self) -> bool {
        let mut after = self.after.iter();
        after.any(|new| !self.before.iter().any(|old| old.is_same_version(new)))
    }

    /// Whether the app has data, and a program or setting may run on it that has not done so before. Many people update an
    /// app with `down` and `up`.
    pub(super) fn needs_snapshot(&self, desired: &Desired, options: &AppOptions) -> bool {
        // Data without copies gets its snapshot on its own machine. That takes too long for Swarm's API, whose old tasks are
        // gone by then. Turning copies on is no update. A stack gets one only for a new image: a version keeps its old secrets.
        let gains_copies = self.after.iter().any(|spec| spec.copies().is_some())
            && self.before.iter().all(|spec| spec.copies().is_none());
        let is_project =
            (self.before.iter()).any(|spec| spec.labels.contains_key(ServiceSpec::DIALECT_LABEL));
        let may_be_local = options.kind != OperationKind::Update
            && (self.has_new_image() || (is_project && !gains_copies));
        let is_protected = |spec: &ServiceSpec| {
            (spec.copies().is_some() || (may_be_local && app::has_kept_data(spec)))
                && !spec.is_per_zone()
                && desired
                    .catalog
                    .homes()
                    .any(|(_, home)| home.service == spec.name)
        };
        !options.no_snapshot
            && !options.forgets
            && self.before.iter().any(|spec| is_protected(spec))
            && match options.kind {
                OperationKind::Deploy | OperationKind::Update => self.has_new_version(),
                OperationKind::Down => self.after.len() < self.before.len(),
                OperationKind::Undo | OperationKind::Restore => false,
            }
    }
}

pub(super) fn fill_in(
    desired: &Desired,
    options: &AppOptions,
    change: &Change,
    draft: &Draft,
    operation: &mut Operation,
) {
    let apply = |services| Step::Apply {
        services,
        writes: Vec::new(),
    };
    let rest = (!draft.writes.is_empty()).then(|| apply(BTreeSet::new()));
    let (steps, parts, stop) = (
        &mut operation.steps,
        0..operation.parts.len(),
        Step::Stop(operation.stopped.clone()),
    );
    steps.extend(options.take_over.clone().map(Step::TakeOver));
    if change.needs_snapshot(desired, options) {
        // Scripts for apps without this setting may be older than the option that leaves the snapshot out.
        let is_required = options.kind == OperationKind::Deploy
            && steps.is_empty()
            && (options.stops_first || change.before.iter().any(|spec| spec.stays_together()));
        if options.stops_first && is_required {
            operation.stopped = change.before.iter().map(|spec| spec.name.clone()).collect();
            steps.push(Step::Stop(operation.stopped.clone()));
        }
        steps.push(Step::Snapshot { is_required });
    }
    match options.kind {
        OperationKind::Deploy | OperationKind::Update => steps.extend(rest),
        OperationKind::Down => {
            let removed = draft
                .services()
                .filter(|(_, payload)| payload.is_none())
                .filter_map(|(name, _)| desired.catalog.service_named(name));
            let waves = waves(removed.map(|one| &*one.spec).collect());
            steps.extend(
                waves
                    .into_iter()
                    .flat_map(|wave| [apply(wave.clone()), Step::Stop(wave)])
                    .chain(rest),
            );
        }
        OperationKind::Undo => {
            steps.extend(parts.clone().map(Step::Fetch).chain([stop]).chain(rest))
        }
        OperationKind::Restore => steps.extend(rest.into_iter().chain([stop])),
    }
    steps.extend(parts.map(Step::Place));
    // These writes go to the disk with the order.
    operation.done = usize::from(matches!(steps.first(), Some(Step::Apply { .. })));
}

/// The names of services in the order in which they stop: each wave before the services on which it depends.
fn waves(mut open: Vec<&ServiceSpec>) -> Vec<BTreeSet<String>> {
    let mut waves = Vec::new();
    while !open.is_empty() {
        let needed = Vec::from_iter(
            open.iter()
                .copied()
                .flat_map(ServiceSpec::dependencies)
                .map(|one| one.name),
        );
        let wave = Vec::from_iter(open.extract_if(.., |one| {
            !needed.contains(&one.short_name()) && one.served_volume().is_none()
        }));
        let wave = if wave.is_empty() {
            std::mem::take(&mut open)
        } else {
            wave
        };
        waves.push(wave.into_iter().map(|one| one.name.clone()).collect());
    }
    waves
}
