//! Turns an order about an app into its writes and its [operation](crate::app::Operation).

mod checks;
pub(in crate::peer) mod deferring;
pub(super) mod direct;
mod history;
pub(in crate::peer) mod parts;
pub(super) mod progress;
mod steps;

use std::{collections::BTreeSet, sync::Arc};

use rand::RngExt;

use super::{
    draft::Draft,
    dry_run::{pretend, rehearse},
    volume::copies::millis,
};
use crate::{
    access::GrantId,
    app::{AppRecord, Operation, OperationKind},
    order::{AppOrder, Order, OrderError},
    peer::{
        Knowledge, Outbox,
        knowledge::{Desired, desired::apps::app_key},
    },
    registry::{Key, kind},
    spec::ServiceSpec,
};

/// The maximum number of records of apps without services. Above this, the oldest are forgotten.
const DOWN_MAX: usize = 100;

/// The services of an app before and after an order.
struct Change {
    before: Vec<Arc<ServiceSpec>>,
    after: Vec<Arc<ServiceSpec>>,
}

fn specs_of(desired: &Desired, app: &str) -> Vec<Arc<ServiceSpec>> {
    desired
        .services_of(app)
        .map(|one| one.spec.clone())
        .collect()
}

fn new_operation(known: &Knowledge, out: &mut Outbox, kind: OperationKind, app: &str) -> Operation {
    Operation {
        id: out.rng.random(),
        kind,
        origin: known.me().to_string(),
        services: known
            .desired
            .services_of(app)
            .map(|one| one.spec.name.clone())
            .collect(),
        ..Operation::default()
    }
}

fn entry(desired: &Desired, app: &str, record: &AppRecord) -> (Key, Option<Vec<u8>>) {
    (app_key(app), desired.json_over(&app_key(app), record))
}

/// The write of the app's record comes last.
pub(super) fn draft(
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    order: AppOrder,
) -> Result<Draft, OrderError> {
    checks::of_order(known, by, &order)?;
    let (app, options) = (&order.app, &order.options);
    let (mut record, before) = (known.desired.app(app), specs_of(&known.desired, app));
    let mut operation = new_operation(known, out, options.kind, app);
    let (mut draft, after) = rehearse(known, |known| {
        let draft = draft_changes(known, out, by, &order)?;
        parts::fill_in(&known.desired, &record, options, &draft, &mut operation)?;
        Ok::<_, OrderError>((draft, specs_of(&known.desired, app)))
    })?;
    let written = BTreeSet::from_iter(draft.services().map(|(name, _)| name.clone()));
    operation
        .services
        .extend(written.union(&operation.stopped).cloned());
    checks::of_operation(known, by, app, &operation)?;
    let change = Change { before, after };
    steps::fill_in(&known.desired, options, &change, &draft, &mut operation);
    (operation.commit, operation.new_files) = (
        history::commit(known, &order, &change, &record),
        options.new_files,
    );
    if operation.step().is_none()
        && operation.commit == Default::default()
        && record.warnings(app).is_empty()
    {
        return Ok(draft);
    }
    draft.id = operation.id.to_string();
    record.begin(operation, millis(known.clock.now.wall));
    draft.writes.extend(oldest_records(&known.desired, app));
    draft.writes.push(entry(&known.desired, app, &record));
    Ok(draft)
}

/// Each change can use what an earlier one creates.
fn draft_changes(
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    order: &AppOrder,
) -> Result<Draft, OrderError> {
    let (mut all, versions) = (Draft::default(), known.desired.catalog.services().clone());
    for change in &order.changes {
        let mut times = 1;
        if let Order::UpdateService {
            service, version, ..
        } = change
        {
            if versions
                .get(service)
                .is_some_and(|one| !(one.spec_version..=one.version).contains(version))
            {
                return Err(OrderError::OutOfSequence);
            }
            // Otherwise, a rollback would start the replaced spec on the restored data.
            times += usize::from(parts::replaces_data(order.options.kind));
        }
        for _ in 0..times {
            match pretend(
                known,
                out,
                by,
                on_present_version(&known.desired, change.clone()),
            ) {
                Err(OrderError::NetworkInUse { .. } | OrderError::FileInUse { .. }) => {}
                drafted => all.append(drafted?),
            }
        }
    }
    Ok(all)
}

/// An earlier change of the same order may have updated the service. Only `shoal conflicts` settles its conflicts.
fn on_present_version(desired: &Desired, mut change: Order) -> Order {
    if let Order::UpdateService {
        service, version, ..
    } = &mut change
        && let Some(present) = desired.catalog.services().get(service)
    {
        *version = present.version;
        if !present.conflicts.is_empty() {
            return Order::KeepConflicts(change.into());
        }
    }
    change
}

/// The writes that forget the apps which have been down for the longest time.
fn oldest_records(desired: &Desired, own: &str) -> Vec<(Key, Option<Vec<u8>>)> {
    let used = BTreeSet::from_iter(
        desired
            .catalog
            .services()
            .values()
            .filter_map(|one| one.spec.stack())
            .chain(desired.operations().map(|(name, _)| name.as_str()))
            .chain([own]),
    );
    let namespace = crate::spec::namespace::of;
    let records = desired
        .registry
        .of_kind("system", kind::APP)
        .filter(|(key, ..)| {
            !used.contains(key.name.as_str()) && namespace(&key.name) == namespace(own)
        });
    let by_age = BTreeSet::from_iter(records.map(|(key, _, signed)| (signed.write.stamp, key)));
    by_age
        .into_iter()
        .rev()
        .skip(DOWN_MAX)
        .map(|(_, key)| (key.clone(), None))
        .collect()
}
