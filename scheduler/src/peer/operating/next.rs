//! Decides which node takes the present step of an operation, and what that step needs now.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;

use crate::{
    app::{self, AppJob, JobOutput, Operation, OperationKind, Part, Step},
    peer::{
        Knowledge,
        knowledge::desired::apps::app_key,
        orders::app::{deferring::unpacked, parts},
        outbox::write_requests::Progress,
    },
    placement::{self, Weight},
    registry::{Signed, SignedBytes},
    task::{ServiceId, Slot},
};

/// How long an operation that has changed nothing waits for the node that took its order.
const ORIGIN_PATIENCE: Duration = Duration::from_secs(30);
/// After this time, a task that does not stop is an obstacle.
const STOP_PATIENCE: Duration = Duration::from_secs(600);

pub(super) enum Next {
    Idle,
    Report(Progress),
    /// A job for the driver, and the node on which it has its effect.
    Job(AppJob, NodeId),
    Publish(Vec<SignedBytes>),
}

fn is_up(known: &Knowledge, node: &NodeId) -> bool {
    *node == known.me() || known.nodes.presence.is_alive(node)
}

/// Data is placed by its own node, which knows best that no task uses it. Other steps are for the origin. If these are
/// unable, the first manager by rendezvous hash stands in.
pub(super) fn actor(known: &Knowledge, operation: &Operation) -> Option<NodeId> {
    let desired = &known.desired;
    let is_able = |node: &NodeId| {
        is_up(known, node)
            && !desired.registry.trust().is_demoted(node)
            && !known.nodes.data_of(&known.clock, node).has_bad_disk
            && desired
                .catalog
                .roster()
                .get(node)
                .is_some_and(|one| !one.facts.lacks_level(app::LEVEL))
    };
    let target = match operation.step() {
        Some(Step::Place(index)) => operation
            .parts
            .get(*index)
            .and_then(|part| parts::target_of(desired, part)),
        _ => None,
    };
    let rank = |node: &NodeId| {
        (
            desired
                .catalog
                .is_head_office(desired.catalog.zone_of(node)),
            placement::score(
                ServiceId(operation.id.into()),
                Slot::Node(*node),
                *node,
                Weight::default(),
            ),
        )
    };
    let origin = operation.origin.parse().ok();
    target
        .into_iter()
        .chain(origin)
        .find(is_able)
        .or_else(|| desired.promoted().filter(is_able).max_by_key(rank))
        .or(origin)
}

/// `waited`: for how long it has been this node's turn.
pub(super) fn next(known: &Knowledge, app: &str, operation: &Operation, waited: Duration) -> Next {
    let (me, origin) = (known.me(), operation.origin.parse().ok());
    if origin != Some(me)
        && (!operation.is_committed() || matches!(operation.step(), Some(Step::TakeOver(_))))
    {
        let member = origin.filter(|node| known.desired.promoted().any(|manager| manager == *node));
        let name = origin
            .map(|node| known.desired.name_for_people(&node))
            .unwrap_or_default();
        let why = format!("{name} took the order, and is down or unable to go on");
        return match member {
            _ if waited < ORIGIN_PATIENCE => Next::Idle,
            Some(_) if operation.is_committed() => Next::Report(Progress::Waits(why)),
            _ => failed(why),
        };
    }
    if known.desired.registry.grants().is_locked() && needs_trust(known, app, operation) {
        return failed("the cluster is locked".to_owned());
    }
    match operation.step() {
        None => done(known),
        Some(Step::TakeOver(networks)) => Next::Job(
            AppJob::TakeOver {
                project: app.to_owned(),
                networks: networks.clone(),
            },
            me,
        ),
        Some(Step::Snapshot { .. }) => Next::Job(
            AppJob::Snapshot(
                known
                    .desired
                    .services_of(app)
                    .map(|one| one.spec.name.clone())
                    .collect(),
            ),
            me,
        ),
        Some(Step::Fetch(index)) => with_data(known, operation, *index, AppJob::Fetch),
        Some(Step::Stop(services)) => stop(known, operation, services, waited),
        Some(Step::Apply { writes, .. }) => apply(known, writes),
        Some(Step::Place(index)) => with_data(known, operation, *index, AppJob::Place),
    }
}

/// Whether a step would replace data or stop containers on the word of another machine.
fn needs_trust(known: &Knowledge, app: &str, operation: &Operation) -> bool {
    let is_own = || {
        known
            .desired
            .registry
            .entry(&app_key(app))
            .is_some_and(|entry| {
                entry
                    .siblings()
                    .iter()
                    .all(|one| one.write.author.node == known.me())
            })
    };
    !operation.parts.is_empty()
        || (matches!(operation.step(), Some(Step::TakeOver(_)))
            && (operation.done > 0 || !is_own()))
}

fn done(known: &Knowledge) -> Next {
    Next::Report(Progress::Done(JobOutput::Done, known.me()))
}

const fn failed(why: String) -> Next {
    Next::Report(Progress::Failed(why))
}

/// An obstacle rolls an operation back as long as that is possible, so that the app runs.
fn blocked(operation: &Operation, why: String) -> Next {
    if operation.is_committed() {
        Next::Report(Progress::Waits(why))
    } else {
        failed(why)
    }
}

fn apply(known: &Knowledge, writes: &[String]) -> Next {
    let Some(mut missing) = writes
        .iter()
        .map(|text| unpacked(text))
        .collect::<Option<Vec<Signed>>>()
    else {
        return failed("its changes can't be read".to_owned());
    };
    missing.retain(|signed| {
        !known
            .desired
            .registry
            .entry(&signed.write.key)
            .is_some_and(|entry| entry.covers(signed))
    });
    if missing.is_empty() {
        done(known)
    } else {
        Next::Publish(missing.iter().map(Signed::to_bytes).collect())
    }
}

fn stop(
    known: &Knowledge,
    operation: &Operation,
    services: &BTreeSet<String>,
    waited: Duration,
) -> Next {
    let catalog = &known.desired.catalog;
    let running = known.all_tasks().find(|(node, task)| {
        let must_stop = catalog
            .services()
            .get(&task.service)
            .is_none_or(|one| operation.stops(&one.spec, catalog.zone_of(node)));
        // A lost engine reports no end.
        let reports = catalog
            .member(node)
            .is_some_and(|one| !one.facts.has_lost_engine());
        services.contains(&task.service_name) && !task.state.is_terminal() && must_stop && reports
    });
    match running {
        Some(_) if waited < STOP_PATIENCE => Next::Idle,
        Some((node, task)) => blocked(
            operation,
            format!(
                "a task of {} on {} does not stop",
                task.service_name,
                known.desired.name_for_people(&node)
            ),
        ),
        None => match operation
            .parts
            .iter()
            .find_map(|part| target(known, operation, part).err())
        {
            Some(why) => blocked(operation, why),
            None => done(known),
        },
    }
}

fn with_data(
    known: &Knowledge,
    operation: &Operation,
    index: usize,
    job: fn(Part) -> AppJob,
) -> Next {
    let Some(part) = operation.parts.get(index) else {
        return failed("its record is damaged".to_owned());
    };
    match target(known, operation, part) {
        Ok(node) => Next::Job(
            job(Part {
                node: node.to_string(),
                ..part.clone()
            }),
            node,
        ),
        Err(why) => blocked(operation, why),
    }
}

/// The node that gets a part, or why it can't do so now.
fn target(known: &Knowledge, operation: &Operation, part: &Part) -> Result<NodeId, String> {
    let desired = &known.desired;
    let heir = (operation.zones.is_empty() && !part.copies.is_empty()).then(|| known.me());
    let node = parts::target_of(desired, part)
        .or(heir)
        .ok_or_else(|| format!("the machine for the data of {} was removed", part.slot()))?;
    if !is_up(known, &node) {
        return Err(format!(
            "{} has to get the data of {}, but is down{}",
            desired.name_for_people(&node),
            part.slot(),
            if operation.is_committed() {
                ". This goes on by itself when that machine is back or removed, or after a failover"
            } else {
                ""
            }
        ));
    }
    // The majority may be restoring newer data, on which the older version would then run.
    let fails_over = parts::slots_of(desired, part)
        .any(|slot| desired.catalog.services()[&slot.0].spec.needs_lease());
    match operation.kind == OperationKind::Undo
        && fails_over
        && known.majority_since(false).is_none()
    {
        true => Err("most machines can't be reached".to_owned()),
        false => Ok(node),
    }
}
