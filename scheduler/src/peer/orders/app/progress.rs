//! The writes that take an operation to its next step, or end it early.

use std::time::Duration;

use shoal_membership::NodeId;

use super::{
    super::{
        draft_order,
        volume::{copies::first_used_at, moving},
    },
    Draft, checks, entry, millis, parts, pretend, rehearse,
};
use crate::{
    access::GrantId,
    app::{AppRecord, JobOutput, Operation, OperationKind, Part, Step},
    order::{Order, OrderError},
    payload::json,
    peer::{
        Knowledge, Outbox,
        knowledge::{Desired, desired::copies::copy_key},
        outbox::write_requests::{Progress, StepReport},
    },
    reconcile::SlotKey,
    registry::Key,
    volume::{CopyRecord, CopyTopic, short_id},
};

type Writes = Vec<(Key, Option<Vec<u8>>)>;

/// Empty if the report is late.
pub(in crate::peer::orders) fn writes_of(
    known: &mut Knowledge,
    out: &mut Outbox,
    StepReport {
        app,
        step,
        progress,
    }: StepReport,
) -> Writes {
    let (mut record, now, mut writes) = (
        known.desired.app(&app),
        millis(known.clock.now.wall),
        Vec::new(),
    );
    let Some(operation) = record
        .operation
        .as_mut()
        .filter(|one| (one.id, one.done) == step)
    else {
        return writes;
    };
    tracing::info!(%app, operation = %operation.kind, step = %operation.activity(), is_done = matches!(progress, Progress::Done(..)), "an operation of an app has tried a step");
    match progress {
        Progress::Waits(why) => operation.obstacle = Some(why),
        Progress::Failed(why)
            if operation.step() == Some(&Step::Snapshot { is_required: false })
                && (operation.is_committed() || operation.origin == known.me().to_string()) =>
        {
            operation.notes.push(format!(
                "warning: this change can't be undone, because its snapshot has failed: {why}"
            ));
            record.advance(now);
        }
        Progress::Failed(why) => writes = give_up(known, out, &mut record, why),
        Progress::Done(output, node) => {
            let Some(more) = take_output(known, out, (&app, operation), output, node) else {
                return writes;
            };
            writes = more;
            record.advance(now);
        }
    }
    writes.push(entry(&known.desired, &app, &record));
    writes
}

/// `None`: the data belongs on another node by now.
fn take_output(
    known: &mut Knowledge,
    out: &mut Outbox,
    (app, operation): (&str, &mut Operation),
    output: JobOutput,
    node: NodeId,
) -> Option<Writes> {
    match (operation.step().cloned(), output) {
        (_, JobOutput::Snapshots(made)) => {
            if let Some(version) = operation
                .commit
                .replaced
                .as_mut()
                .filter(|_| !made.is_empty())
            {
                version.snapshots = made;
                let when = match operation.kind {
                    crate::app::OperationKind::Down => "after an `up` of another one",
                    _ => "later",
                };
                operation.notes.push(format!(
                    "To go back to the present version and data {when}: shoal compose -p {app} undo"
                ));
            }
        }
        (Some(Step::Fetch(index)), JobOutput::Fetched(part)) => {
            *operation.parts.get_mut(index)? = *part
        }
        (Some(Step::Place(index)), JobOutput::Placed(aside)) => {
            let part = operation.parts.get(index).filter(|part| {
                parts::target_of(&known.desired, part).is_none_or(|target| target == node)
            })?;
            let aside = aside.map(|snapshot| {
                format!(
                    ". Its earlier data is kept as snapshot {}",
                    short_id(&snapshot)
                )
            });
            operation.notes.push(format!(
                "Restored volume {} on {}{}",
                part.names().join(","),
                known.desired.name_for_people(&node),
                aside.unwrap_or_default()
            ));
            return Some(rehearse(known, |known| {
                record_homes(known, out, part, node)
            }));
        }
        _ => {}
    }
    Some(Vec::new())
}

fn record_homes(known: &mut Knowledge, out: &mut Outbox, part: &Part, node: NodeId) -> Writes {
    let (mut all, mut slots) = (
        Draft::default(),
        Vec::from_iter(parts::slots_of(&known.desired, part)),
    );
    slots.retain(|&(service, slot)| {
        let order = Order::RecordRestore {
            service,
            slot,
            node,
            volumes: part.names(),
            taken_at: Duration::from_secs(part.taken_at),
        };
        // This fails for a slot that writes to none of the snapshot's volumes.
        pretend(known, out, None, order)
            .map(|draft| all.append(draft))
            .is_ok()
    });
    all.writes
        .extend(first_copies(&known.desired, &slots, part, node));
    all.writes
}

/// The snapshot is a copy of the restored data, and the only one until the next round.
fn first_copies(desired: &Desired, slots: &[SlotKey], part: &Part, home: NodeId) -> Writes {
    let (catalog, mut writes) = (&desired.catalog, Vec::new());
    let generation = slots
        .iter()
        .filter_map(|slot| Some(catalog.home(slot)?.generation()))
        .max()
        .unwrap_or(0);
    let is_copied = |slot: &&SlotKey| {
        catalog
            .services()
            .get(&slot.0)
            .is_some_and(|one| one.spec.copies().is_some() && !one.spec.is_per_zone())
    };
    for slot in slots.iter().filter(is_copied) {
        for (keeper, snapshot) in &part.copies {
            let copy = CopyRecord {
                snapshot: snapshot.clone(),
                taken_at: part.taken_at.saturating_mul(1_000),
                first_used_at: first_used_at(desired, slot),
                generation,
                volumes: part.names(),
                ..CopyRecord::default()
            };
            let keeper = keeper.parse().ok().filter(|keeper| *keeper != home);
            writes.extend(keeper.map(|keeper| {
                (
                    copy_key(&catalog.data_slot(slot), keeper, CopyTopic::Kept),
                    json(&copy),
                )
            }));
        }
    }
    writes
}

/// Ends the operation. Returns the writes that remove the stored files of a version that never ran.
fn give_up(known: &mut Knowledge, out: &mut Outbox, record: &mut AppRecord, why: String) -> Writes {
    let is_locked = known.desired.registry.grants().is_locked();
    let unused = record
        .operation
        .as_ref()
        .filter(|one| !one.is_committed() && !is_locked)
        .and_then(|one| one.new_files);
    record.give_up(why, millis(known.clock.now.wall));
    unused
        .and_then(|file| draft_order(known, out, None, Order::RemoveFile { file }).ok())
        .unwrap_or_default()
        .writes
}

pub(in crate::peer::orders) fn draft_cancel(
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    app: &str,
    force: bool,
) -> Result<Draft, OrderError> {
    let mut record = known.desired.app(app);
    checks::of_grant(&known.desired, by, app, |grant| {
        checks::of_kind(
            grant,
            record
                .operation
                .as_ref()
                .map(|one| one.kind)
                .unwrap_or_default(),
        )
    })?;
    let Some(operation) = &record.operation else {
        return cancel_moves(known, out, by, app);
    };
    if operation.is_committed() && !force {
        let risk = match operation.kind {
            OperationKind::Update => "the new version would start without a snapshot",
            OperationKind::Undo | OperationKind::Restore => {
                "its services would start with data that may be half restored, or may not suit them"
            }
            OperationKind::Deploy | OperationKind::Down => "some of its services would stay off",
        };
        return Err(OrderError::Volume(format!(
            "the {} has begun to change {app}. If it ends now, {risk}. To end it all the same, add --force",
            operation.kind
        )));
    }
    let id = operation.id.to_string();
    let mut writes = give_up(
        known,
        out,
        &mut record,
        "a user has cancelled it".to_owned(),
    );
    // A person signs only what the request names.
    writes.retain(|_| by.is_none());
    writes.push(entry(&known.desired, app, &record));
    Ok(Draft {
        writes,
        id,
        ..Draft::default()
    })
}

/// A move needs no operation: its order is an entry of its own, which the home of the data carries out.
fn cancel_moves(
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    app: &str,
) -> Result<Draft, OrderError> {
    let (desired, mut all) = (&known.desired, Draft::default());
    let is_moving = |slot: &SlotKey| {
        desired.services_of(app).any(|one| one.record.id == slot.0)
            && moving::order_of(desired, slot).is_some()
    };
    let slots = Vec::from_iter(
        desired
            .catalog
            .homes()
            .map(|(slot, _)| slot)
            .filter(is_moving),
    );
    if slots.is_empty() {
        return Err(OrderError::Volume(format!(
            "{app} has no operation in progress, and no order to move"
        )));
    }
    for (service, slot) in slots {
        all.append(draft_order(
            known,
            out,
            by,
            Order::MoveVolume {
                service,
                slot,
                node: None,
                rate_max: 0,
            },
        )?);
    }
    Ok(all)
}
