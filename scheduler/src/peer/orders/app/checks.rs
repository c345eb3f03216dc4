//! Refuses orders about an app: those beyond a grant, those that the cluster can't carry out, and a second one at a time.
//!
//! The writes of an order are judged like any others. These checks are for what an operation does beyond them.

use super::{super::signing, parts::replaces_data};
use crate::{
    access::{Grant, GrantId, Kind, Permit, Verb},
    app::{self, Operation, OperationKind},
    order::{AppOrder, Order, OrderError},
    peer::{
        Knowledge,
        knowledge::{Desired, desired::apps::app_key},
    },
    registry::Denied,
    task::ServiceId,
};

/// Checks that a person may change an app, and what else `more` asks of people who are no admins.
pub(super) fn of_grant(
    desired: &Desired,
    by: Option<GrantId>,
    app: &str,
    more: impl FnOnce(&Grant) -> Result<(), String>,
) -> Result<(), Denied> {
    signing::check_order(
        desired,
        by,
        &Order::RemoveService {
            service: ServiceId(0),
        },
    )?;
    let grant = by
        .and_then(|id| desired.registry.grants().get(id))
        .filter(|grant| !grant.is_admin());
    grant.map_or(Ok(()), |grant| {
        grant
            .check_name(app)
            .and_then(|()| more(grant))
            .map_err(Denied::Beyond)
    })
}

/// Checks that a person may give or cancel an operation of this kind.
pub(super) fn of_kind(grant: &Grant, kind: OperationKind) -> Result<(), String> {
    match kind {
        OperationKind::Restore => grant.check_admin("restore snapshots and backups"),
        OperationKind::Down => grant.check_rule(Verb::Remove, Kind::Services),
        OperationKind::Undo => [Kind::Services, Kind::Volumes]
            .into_iter()
            .try_for_each(|kind| grant.check_rule(Verb::Write, kind)),
        OperationKind::Deploy | OperationKind::Update => {
            grant.check_rule(Verb::Write, Kind::Services)
        }
    }
}

pub(super) fn of_order(
    known: &Knowledge,
    by: Option<GrantId>,
    AppOrder {
        app,
        changes,
        options,
    }: &AppOrder,
) -> Result<(), OrderError> {
    let desired = &known.desired;
    of_grant(desired, by, app, |grant| {
        if options.take_over.is_some() {
            grant.check_permit(Permit::Engine, "the containers of Docker Compose")?;
        }
        if let Some(file) = options.new_files {
            grant.check_rule(Verb::Remove, Kind::Secrets)?;
            grant.check_name(
                desired
                    .catalog
                    .files()
                    .get(file)
                    .map_or("", |file| &file.record.spec.name),
            )?;
        }
        of_kind(grant, options.kind)
    })?;
    let is_of_apps = |order: &Order| {
        matches!(
            order,
            Order::CreateService { .. }
                | Order::UpdateService { .. }
                | Order::RemoveService { .. }
                | Order::RemoveNetwork { .. }
                | Order::RemoveFile { .. }
        )
    };
    if !app_key(app).is_well_formed()
        || options.kind == OperationKind::Update
        || !changes.iter().all(is_of_apps)
    {
        return Err(OrderError::Unsupported(
            "this is no valid order about an app".to_owned(),
        ));
    }
    if !replaces_data(options.kind) {
        return Ok(());
    }
    if desired.registry.grants().is_locked() {
        return Err(OrderError::Volume(format!(
            "this cluster is locked: an admin must unlock it for the {}",
            options.kind
        )));
    }
    let mut living = desired
        .catalog
        .roster()
        .iter()
        .filter(|(id, _)| known.nodes.presence.is_alive(id));
    match living.find(|(_, node)| node.facts.lacks_level(app::LEVEL)) {
        Some((id, _)) => Err(OrderError::Unsupported(format!(
            "the {} needs a newer version of Shoal on all nodes that are up: upgrade {} first",
            options.kind,
            desired.name_for_people(id)
        ))),
        None => Ok(()),
    }
}

pub(super) fn of_operation(
    known: &Knowledge,
    by: Option<GrantId>,
    app: &str,
    new: &Operation,
) -> Result<(), OrderError> {
    of_grant(&known.desired, by, app, |grant| {
        new.stopped
            .iter()
            .try_for_each(|name| grant.check_name(name))
    })?;
    // A backup that has to be fetched again needs its user's password. So the same restore may take over.
    let replaces = |old: &Operation| {
        [old.kind, new.kind] == [OperationKind::Restore; 2]
            && old.obstacle.is_some()
            && new.stopped.is_superset(&old.stopped)
    };
    let mut all = known.desired.operations();
    all.find(|(name, old)| {
        if *name == app {
            !replaces(old)
        } else {
            !old.services.is_disjoint(&new.services)
        }
    })
    .map_or(Ok(()), |(name, old)| Err(busy(name, old)))
}

pub(super) fn busy(app: &str, operation: &Operation) -> OrderError {
    OrderError::Volume(format!(
        "nothing was changed, because {}",
        operation.words(app)
    ))
}
