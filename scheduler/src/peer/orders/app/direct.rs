//! Orders about single services, as Swarm's API gives them, as far as they concern an app.

use super::{Change, Draft, checks, entry, history, millis, new_operation, specs_of};
use crate::{
    app::{self, OperationKind, Step},
    order::{AppOptions, AppOrder, OrderError},
    payload::ServiceRecord,
    peer::{Knowledge, Outbox, knowledge::desired::apps::app_key},
    spec::ServiceSpec,
};

/// Refuses a draft that is in the way of an operation. Adds the app's record if the draft makes a new version.
pub(in crate::peer::orders) fn complete(
    known: &Knowledge,
    out: &mut Outbox,
    draft: &mut Draft,
) -> Result<(), OrderError> {
    let desired = &known.desired;
    // `docker stack deploy` sends one update after the other. They share the first one's snapshot.
    let mut others = desired
        .operations()
        .filter(|(_, one)| one.kind != OperationKind::Update);
    if let Some((app, operation)) = others.find(|(_, one)| {
        draft
            .services()
            .any(|(name, _)| one.services.contains(name))
    }) {
        return Err(checks::busy(app, operation));
    }
    let first = draft.services().next().and_then(|(name, payload)| {
        let old = &desired.catalog.service_named(name)?.spec;
        Some((
            app::name_of(old).filter(|app| app_key(app).is_well_formed())?,
            old,
            payload,
        ))
    });
    let Some((app, old, payload)) = first else {
        return Ok(());
    };
    let (mut record, before) = (desired.app(app), specs_of(desired, app));
    let Some(new) = payload.and_then(spec_in) else {
        // The history of a stack ends with it. That of a Compose project outlives it, as the data does.
        let is_last = before.len() == 1
            && record.orders > 0
            && !old.labels.contains_key(ServiceSpec::DIALECT_LABEL);
        draft.writes.extend(is_last.then(|| (app_key(app), None)));
        return Ok(());
    };
    let after = before
        .iter()
        .filter(|one| one.name != new.name)
        .cloned()
        .chain([new.clone().into()])
        .collect();
    let (change, options) = (
        Change { before, after },
        AppOptions::of(OperationKind::Update),
    );
    if record.operation.is_some()
        || !known.life.does_app_jobs
        || !change.needs_snapshot(desired, &options)
    {
        return Ok(());
    }
    if !desired.all_know_apps() {
        draft.warnings.push(
            "this update takes no snapshot, because some nodes have an older version of Shoal"
                .to_owned(),
        );
        return Ok(());
    }
    let mut operation = new_operation(known, out, options.kind, app);
    operation.steps.push(Step::Snapshot { is_required: false });
    operation.commit = history::commit(
        known,
        &AppOrder {
            app: app.to_owned(),
            changes: Vec::new(),
            options,
        },
        &change,
        &record,
    );
    record.begin(operation, millis(known.clock.now.wall));
    draft.writes.push(entry(desired, app, &record));
    Ok(())
}

fn spec_in(payload: &[u8]) -> Option<ServiceSpec> {
    serde_json::from_str(
        serde_json::from_slice::<ServiceRecord>(payload)
            .ok()?
            .spec
            .get(),
    )
    .ok()
}
