//! Checks an order against the grants, and asks for its person's signature.
//!
//! The peer keeps no state while a person signs. The driver gets the draft, and hands it in again with the signature.

use super::draft::Draft;
use crate::{
    access::{Grant, GrantId, Kind, Verb},
    order::{Drafted, Order, OrderError},
    payload::ServiceRecord,
    peer::knowledge::Desired,
    registry::{Denied, Write, is_order, kind, may, may_if_signed},
    spec::{FileKind, ServiceSpec, namespace},
};

/// Refuses an order that the grant does not allow. This runs first, because later errors could reveal other people's objects. Some
/// orders change only entries of machines, which [`may`] does not judge.
pub(super) fn check_order(
    desired: &Desired,
    by: Option<GrantId>,
    order: &Order,
) -> Result<(), Denied> {
    let grants = desired.registry.grants();
    let grant = by
        .map(|id| grants.get(id).ok_or_else(|| ended(grants.known(id))))
        .transpose()?;
    let is_about_files = matches!(order, Order::CreateFile(_) | Order::RemoveFile { .. });
    if grants.is_locked() && !grant.is_some_and(|grant| grant.key.can_sign()) && !is_about_files {
        return Err(Denied::Locked);
    }
    match (grant, order) {
        (None, _) => Ok(()),
        (Some(_), Order::KeepConflicts(inner)) => check_order(desired, by, inner),
        (Some(grant), Order::ForgetVolume { volume, .. }) => {
            grant.check_name(volume).map_err(Denied::Beyond)
        }
        (
            Some(_),
            Order::CreateService { .. }
            | Order::UpdateService { .. }
            | Order::RemoveService { .. }
            | Order::CreateNetwork { .. }
            | Order::RemoveNetwork { .. }
            | Order::CreateFile(_)
            | Order::UpdateFile { .. }
            | Order::RemoveFile { .. },
        ) => Ok(()),
        (Some(grant), _) => grant
            .check_admin("change the cluster itself")
            .map_err(Denied::Beyond),
    }
}

fn ended(grant: Option<&Grant>) -> Denied {
    grant.map_or(Denied::UnknownGrant, |grant| {
        Denied::Ended(grant.name.clone())
    })
}

/// Turns a draft into writes, and checks them against the grants.
pub(super) fn drafted(
    desired: &mut Desired,
    by: Option<GrantId>,
    mut draft: Draft,
    wall: std::time::Duration,
) -> Result<Drafted, OrderError> {
    if by.is_some() {
        // Unchanged networks and contents are left out: they are not in the request, so `shoal connect` would refuse to sign them.
        draft.writes.retain(|(key, payload)| {
            let is_repeated = || {
                desired
                    .registry
                    .read(key)
                    .is_some_and(|held| held.write.payload == *payload)
            };
            !(matches!(key.kind.as_str(), kind::NETWORK | kind::CONTENTS)
                && is_order(key, payload.as_deref())
                && is_repeated())
        });
    }
    let writes = desired.registry.draft(draft.writes, by, wall);
    writes
        .writes()
        .iter()
        .try_for_each(|write| may_if_signed(write, desired.registry.grants()))?;
    writes
        .of_person()
        .try_for_each(|write| check_stored_files(desired, write))?;
    Ok(Drafted {
        writes,
        id: draft.id,
        warnings: draft.warnings,
    })
}

/// Refuses a service with a revision of an app's stored files, unless its person may read these. Its task could print them.
///
/// This is no part of [`may`]: that sees no secret behind an id, and must judge as older nodes do.
fn check_stored_files(desired: &Desired, write: &Write) -> Result<(), Denied> {
    let spec = || {
        let payload = write.payload.as_deref();
        let payload = payload.filter(|_| write.key.kind == kind::SERVICE)?;
        let record: ServiceRecord = serde_json::from_slice(payload).ok()?;
        serde_json::from_str::<ServiceSpec>(record.spec.get()).ok()
    };
    let grants = desired.registry.grants();
    let Some((Err(why), spec)) = write
        .grant()
        .and_then(|id| grants.known(id))
        .map(|grant| grant.check_rule(Verb::Write, Kind::Secrets))
        .zip(spec())
    else {
        return Ok(());
    };
    let mut secrets = desired.catalog.files().of(FileKind::Secret);
    match secrets.find(|file| file.is_revision() && desired.uses(&spec, file)) {
        Some(file) => Err(Denied::Beyond(format!(
            "secret {} has the stored files of an app, and {why}",
            file.record.spec.name
        ))),
        None => Ok(()),
    }
}

/// Whether the person has to sign a draft before it is written.
pub(super) fn needs_signature(desired: &Desired, drafted: &Drafted) -> bool {
    let mut grants = drafted
        .writes
        .of_person()
        .filter_map(|write| desired.registry.grants().known(write.grant()?));
    grants.any(|grant| grant.key.can_sign())
}

/// Adds the person's signature to a draft, and checks it.
pub(super) fn signed(
    desired: &Desired,
    mut drafted: Drafted,
    signature: &str,
) -> Result<Drafted, OrderError> {
    let grants = desired.registry.grants();
    if let Some(id) = drafted
        .writes
        .of_person()
        .filter_map(|write| write.grant())
        .find(|id| grants.get(*id).is_none())
    {
        return Err(ended(grants.known(id)).into());
    }
    if desired.registry.is_stale(&drafted.writes) {
        return Err(OrderError::StaleDraft);
    }
    drafted.writes.add_signature(signature);
    drafted
        .writes
        .writes()
        .iter()
        .try_for_each(|write| may(write, grants))?;
    Ok(drafted)
}

/// Takes the name of a service in another namespace out of an error.
pub(super) fn hide_foreign_names(
    desired: &Desired,
    by: Option<GrantId>,
    error: OrderError,
) -> OrderError {
    let own = by.and_then(|id| desired.registry.grants().known(id)?.namespace());
    let is_foreign = |service: &str| own.is_some() && namespace::of(service) != own;
    match error {
        OrderError::PortTaken { port, service, .. } if is_foreign(&service) => OrderError::People(
            format!("port {port} is already in use outside this namespace"),
        ),
        OrderError::SiteTaken { site, service } if is_foreign(&service) => OrderError::People(
            format!("site {site} is already served outside this namespace"),
        ),
        error => error,
    }
}
