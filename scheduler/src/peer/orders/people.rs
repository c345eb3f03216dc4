//! Orders about people, quotas and the lock.

use super::draft::Draft;
use crate::{
    access::{Grant, GrantId, Quota},
    order::OrderError,
    payload::json,
    peer::{Knowledge, knowledge::Desired},
    registry::{Act, ActRecord, Ids, Key, kind},
    spec::{FileKind, namespace},
    volume::SCHEDULE_LABEL,
};

/// The level of features with which a node's program knows people.
const LEVEL: u32 = 2;

fn refused<T>(why: impl Into<String>) -> Result<T, OrderError> {
    Err(OrderError::People(why.into()))
}

/// An older node would accept any order, and so its registry would differ from that of the others.
fn check_versions(desired: &Desired) -> Result<(), OrderError> {
    let mut members = desired
        .catalog
        .roster()
        .values()
        .chain(desired.catalog.evicted().values());
    match members.find(|node| node.facts.lacks_level(LEVEL)) {
        Some(old) => refused(format!(
            "users, quotas and the lock need a newer version of Shoal on all nodes: upgrade {} first",
            old.facts.hostname
        )),
        None => Ok(()),
    }
}

fn draft_acts(
    known: &Knowledge,
    by: Option<GrantId>,
    acts: impl IntoIterator<Item = Act>,
    id: &str,
) -> Draft {
    let ordered_at = u64::try_from(known.clock.now.wall.as_millis()).unwrap_or(u64::MAX);
    let writes = acts
        .into_iter()
        .map(|act| ActRecord { ordered_at, act }.entry(known.me(), by));
    Draft {
        writes: writes.collect(),
        id: id.to_owned(),
        warnings: Vec::new(),
    }
}

pub(super) fn draft_grant(
    known: &Knowledge,
    by: Option<GrantId>,
    grant: Grant,
) -> Result<Draft, OrderError> {
    grant.validate().map_err(OrderError::People)?;
    check_versions(&known.desired)?;
    let grants = known.desired.registry.grants();
    if grants.is_locked()
        && !grant.key.can_sign()
        && (grant.is_admin()
            || grant
                .rules
                .iter()
                .any(|rule| !rule.starts_with("read:") && rule != "logs:services"))
    {
        return refused(
            "this cluster is locked, and a certificate can't sign orders: give the person --key, or the role viewer",
        );
    }
    let mut acts = Vec::new();
    for (id, other, _) in grants.live() {
        if grant.only_changes_extras_of(other) {
            acts.push(end_of(known, id, other));
            continue;
        }
        if other.key == grant.key && other.name != grant.name {
            return refused(format!("this key belongs to {} already", other.name));
        }
        if other.key == grant.key && other.namespace == grant.namespace {
            let name = &grant.name;
            return refused(format!(
                "{name} has the role {} there already. To change it, first type: shoal user rm {}",
                other.role,
                other.key.fingerprint()
            ));
        }
        if other.role == grant.role && other.rules != grant.rules {
            return refused(format!(
                "{} has the role {} with other rules: give this role another name",
                other.name, other.role
            ));
        }
    }
    let warning = grant
        .namespace()
        .and_then(|name| taken_over(&known.desired, name));
    acts.push(Act::Grant(grant.clone()));
    let mut draft = draft_acts(known, by, acts, &grant.name);
    draft.warnings.extend(warning);
    Ok(draft)
}

/// Warns if a new namespace has objects already, because their names happen to begin with it.
fn taken_over(desired: &Desired, name: &str) -> Option<String> {
    let mut grants = desired.registry.grants().live();
    if grants.any(|(_, grant, _)| grant.namespace == name) {
        return None;
    }
    let kinds = [kind::SERVICE, kind::NETWORK, kind::SECRET, kind::CONFIG];
    let all = kinds
        .into_iter()
        .flat_map(|kind| desired.registry.of_kind("default", kind));
    let found = all.filter(|(key, _, _)| namespace::of(&key.name) == Some(name));
    let found: Vec<String> = found
        .take(10)
        .map(|(key, _, _)| format!("{} {}", key.kind, key.name))
        .collect();
    (!found.is_empty()).then(|| {
        format!(
            "these objects have names that begin with {name}--, so the people in the namespace {name} can now use them: {}",
            found.join(", ")
        )
    })
}

fn end_of(known: &Knowledge, id: GrantId, grant: &Grant) -> Act {
    Act::RemoveGrant {
        name: grant.name.clone(),
        grant: Ids([id].into()),
        kept: Ids(known
            .desired
            .registry
            .orders_to_keep(|grant| grant == Some(id))),
    }
}

pub(super) fn draft_removal(
    known: &Knowledge,
    by: Option<GrantId>,
    name: &str,
) -> Result<Draft, OrderError> {
    let registry = &known.desired.registry;
    let (ending, staying): (Vec<_>, Vec<_>) = registry
        .grants()
        .live()
        .partition(|(_, grant, _)| grant.name == name || grant.key.fingerprint() == name);
    if ending.is_empty() {
        return Err(OrderError::NotFound {
            kind: "user",
            id: name.to_owned(),
        });
    }
    let has_admin = |all: &[(GrantId, &Grant, u64)]| {
        all.iter()
            .any(|(_, grant, _)| grant.is_admin() && grant.key.can_sign())
    };
    let is_admin = ending.iter().any(|(_, grant, _)| grant.is_admin());
    // Without the lock, whoever has a machine's socket can still do everything.
    if is_admin && !has_admin(&staying) && by.is_some() {
        return refused(format!(
            "after removing {name}, no admin with an SSH key would be left: add another admin first"
        ));
    }
    let ends = ending
        .iter()
        .map(|(id, grant, _)| end_of(known, *id, grant));
    let mut ends: Vec<Act> = ends.collect();
    // If admins remove themselves, the signing grant is removed last. Its removal lists the other removals as kept.
    if let Some(own) = ending.iter().position(|(id, _, _)| Some(*id) == by) {
        let mut own = ends.remove(own);
        let others = draft_acts(known, by, ends.clone(), name).writes;
        if let Act::RemoveGrant { kept, .. } = &mut own {
            kept.0
                .extend(others.iter().filter_map(|(key, _)| key.act_id()));
        }
        ends.push(own);
    }
    Ok(draft_acts(known, by, ends, name))
}

pub(super) fn draft_quota(
    desired: &Desired,
    name: &str,
    quota: Option<Quota>,
) -> Result<Draft, OrderError> {
    if !namespace::is_name(name) {
        return refused(format!("{name:?} is not the name of a namespace"));
    }
    check_versions(desired)?;
    let key = Key::of(kind::QUOTA, name);
    if quota.is_none() && desired.registry.read(&key).is_none() {
        return Err(OrderError::NotFound {
            kind: "quota",
            id: name.to_owned(),
        });
    }
    let mut draft = Draft::one(key, quota.as_ref().and_then(json), name);
    if let Some(quota) = quota {
        let mut grants = desired.registry.grants().live();
        if !grants.any(|(_, grant, _)| grant.namespace == name) {
            draft.warnings.push(format!(
                "nobody has a grant for the namespace {name} yet: check its name"
            ));
        }
        draft.warnings.extend(desired.held_back_by(name, &quota));
    }
    Ok(draft)
}

pub(super) fn draft_lock(known: &Knowledge, by: Option<GrantId>) -> Result<Draft, OrderError> {
    let desired = &known.desired;
    let grants = desired.registry.grants();
    if grants.is_locked() {
        return refused("the cluster is locked already");
    }
    if !by
        .and_then(|by| grants.get(by))
        .is_some_and(|grant| grant.key.can_sign())
    {
        return refused(
            "an admin must sign the lock, or it could lock everybody out. First: shoal user add NAME --role admin --key FILE. \
             Then: shoal connect NAME -- shoal cluster lock",
        );
    }
    check_versions(desired)?;
    // If both sides of a partition locked the cluster for different admins, each would refuse the other's lock for good.
    let (members, up) = (
        desired.catalog.roster().len(),
        known
            .nodes
            .living_members()
            .filter(|node| *node != known.me())
            .count()
            + 1,
    );
    if up * 2 <= members {
        return refused(format!(
            "only {up} of {members} machines can be reached. Locking needs more than half of them"
        ));
    }
    if desired
        .catalog
        .files()
        .of(FileKind::Secret)
        .any(|file| file.record.spec.labels.contains_key(SCHEDULE_LABEL))
    {
        return refused(
            "with the present schedule, every manager could read all secrets in the backups. End it with shoal backup \
             schedule --off. After locking, set it again with a new repository and a new password",
        );
    }
    let signs = |grant: GrantId| {
        grants
            .known(grant)
            .is_some_and(|grant| grant.key.can_sign())
    };
    let members = desired
        .catalog
        .roster()
        .iter()
        .chain(desired.catalog.evicted());
    let named = members.filter(|(_, node)| !node.facts.hostname.is_empty());
    let lock = Act::Lock {
        kept: Ids(desired
            .registry
            .orders_to_keep(|grant| !grant.is_some_and(signs))),
        names: named
            .map(|(id, node)| (id.to_string(), node.facts.hostname.clone()))
            .collect(),
    };
    let mut draft = draft_acts(known, by, [lock], "");
    if grants
        .live()
        .filter(|(_, grant, _)| grant.is_admin() && grant.key.can_sign())
        .count()
        == 1
    {
        draft.warnings.push("there is only one admin's key. If it is lost, nobody can change or unlock this cluster: add a second one".to_owned());
    }
    Ok(draft)
}

pub(super) fn draft_unlock(known: &Knowledge, by: Option<GrantId>) -> Result<Draft, OrderError> {
    let grants = known.desired.registry.grants();
    if !grants.is_locked() {
        return refused("the cluster is not locked");
    }
    Ok(draft_acts(
        known,
        by,
        [Act::Unlock {
            locks: Ids(grants.all_locks().collect()),
        }],
        "",
    ))
}
