//! Restores what a backup says about the cluster itself: its settings, machines, people, quotas and schedule.

use std::time::Duration;

use serde_json::json;
use shoal_api_types::{
    contents::Contents,
    jobs::Job,
    objects::{Me, NamespaceQuota, User, spec},
    repository::Repository,
};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;
use shoal_scheduler::spec::ServiceSpec;

use super::schedule;
use crate::{
    format::words::harmless,
    restoring::{Machine, Restore, job, read},
    session::Session,
};

/// Replaces the ids of nodes that are gone in the constraints and labels of the services. The machine with the same
/// name takes a node's place, or else the one that gets the service's volumes.
pub(super) fn rename_nodes(
    session: &mut Session,
    contents: &mut Contents,
    machines: &[Machine],
    restores: &[Restore],
) -> Result<(), CliError> {
    for spec in &mut contents.services {
        let service = harmless(spec::name(spec));
        let home = restores
            .iter()
            .find(|one| one.slots.iter().any(|(name, _)| *name == service))
            .map(|one| &one.machine);
        for (id, name) in contents
            .node_names
            .iter()
            .filter(|(id, _)| machines.iter().all(|machine| machine.id != **id))
        {
            let namesake = machines.iter().find(|machine| machine.name == *name);
            let first_home = spec["Labels"][ServiceSpec::FIRST_HOME_LABEL] == *id;
            if let Some(new) = namesake.or(home.filter(|_| first_home)) {
                for part in ["/Labels", "/TaskTemplate/Placement"] {
                    if let Some(part) = spec.pointer_mut(part)
                        && let Ok(renamed) =
                            serde_json::from_str(&part.to_string().replace(id, &new.id))
                    {
                        *part = renamed;
                    }
                }
            }
            let ties = [format!("node.id=={id}"), format!("node.hostname=={name}")];
            if namesake.is_none()
                && read(spec)
                    .task_template
                    .placement
                    .constraints
                    .iter()
                    .any(|one| ties.contains(&one.replace(' ', "")))
            {
                session.out.note(&format!("warning: service {service} will wait, because it is tied to {}, which is not in this cluster", harmless(name)))?;
            }
        }
    }
    Ok(())
}

/// Keeps only the people and quotas that the cluster lacks, and checks that it would accept them. The backup's own
/// cluster gets none, and no schedule, because an admin has removed those that it lacks.
pub(super) async fn check_people(
    session: &Session,
    contents: &mut Contents,
) -> Result<(), CliError> {
    if session.client.get::<Me>("/shoal/v1/me").await?.cluster == contents.cluster {
        (
            contents.people,
            contents.quotas,
            contents.schedule,
            contents.workers,
        ) = Default::default();
    }
    let (people, quotas): (Vec<User>, Vec<NamespaceQuota>) = (
        session.client.get("/shoal/v1/people").await?,
        session.client.get("/shoal/v1/quotas").await?,
    );
    let people = Vec::from_iter(people.into_iter().map(|one| one.grant));
    let now = Duration::from_secs((session.now)().as_second().unsigned_abs());
    contents
        .quotas
        .retain(|name, _| quotas.iter().all(|one| one.namespace != *name));
    contents.people.retain(|old| {
        !old.has_expired(now)
            && !people
                .iter()
                .any(|new| new.key == old.key && new.namespace == old.namespace)
    });
    for old in &contents.people {
        old.validate().map_err(CliError::Failed)?;
        if let Some(new) = people.iter().find(|new| {
            (new.key == old.key && new.name != old.name)
                || (new.role == old.role && new.rules != old.rules)
        }) {
            return Err(CliError::failed(format!(
                "user {} of the backup has the key of {1}, or its role with other rules. First type: shoal user rm {1}",
                old.name, new.name
            )));
        }
    }
    Ok(())
}

pub(super) async fn before_services(
    session: &mut Session,
    contents: &Contents,
    machines: &[Machine],
) -> Result<(), CliError> {
    let (saved, own) = (
        &contents.settings,
        session
            .client
            .get::<shoal_api_types::objects::Info>("/info")
            .await?
            .swarm
            .cluster
            .spec,
    );
    for (zone, _) in saved.floating_zones() {
        for address in &saved.floating_addresses(zone) - &own.floating_addresses(zone) {
            session.out.note(&format!("Adding floating address {address}. `shoal address ls` shows whether a machine can hold it"))?;
        }
    }
    job::<()>(
        session,
        None,
        &Job::RestoreSettings {
            settings: contents.settings.clone(),
        },
    )
    .await?;
    label_nodes(session, machines, contents).await
}

pub(super) async fn after_services(
    session: &mut Session,
    contents: &Contents,
    machines: &[Machine],
    repository: &Repository,
) -> Result<(), CliError> {
    // This pattern has no `..`, so a new part of backups does not compile until a restore handles it.
    let Contents {
        people,
        quotas,
        schedule,
        workers,
        is_locked,
        // These are restored already.
        settings: _,
        node_labels: _,
        networks: _,
        secrets: _,
        configs: _,
        images: _,
        parts: _,
        services: _,
        // These describe the backup.
        taken_at: _,
        cluster: _,
        node_names: _,
        missing: _,
        without_data: _,
        left_out: _,
    } = contents;
    for (name, quota) in quotas {
        session
            .out
            .note(&format!("Setting the quota of {}", harmless(name)))?;
        session
            .client
            .post(
                Target::new("/shoal/v1/quotas").segment(name),
                Some(&json!(quota)),
            )
            .await?;
    }
    for grant in people {
        session.out.note(&format!("Adding user {}", grant.name))?;
        session
            .client
            .post("/shoal/v1/people", Some(&json!(grant)))
            .await?;
    }
    for Machine { name, .. } in machines
        .iter()
        .filter(|machine| machine.is_ready && workers.contains(&machine.name))
    {
        session.out.note(&format!("warning: {name} was a worker, and is a manager now. To change that: shoal node demote {name}"))?;
    }
    match schedule {
        // Until the lock, backups would have secrets that all managers can read.
        _ if *is_locked => session.out.note("warning: the cluster of the backup was locked, and this one is not. Lock it, and then set the schedule of backups again"),
        Some(secret) => schedule::restore(session, secret, repository).await,
        None => Ok(()),
    }
}

/// Restores the labels of nodes by hostname, because constraints may need them. Existing labels keep their values.
async fn label_nodes(
    session: &Session,
    machines: &[Machine],
    contents: &Contents,
) -> Result<(), CliError> {
    for machine in machines {
        let mut spec = machine.object.spec.json().clone();
        for (label, value) in contents
            .node_labels
            .get(&machine.name)
            .into_iter()
            .flatten()
        {
            if spec["Labels"][label].is_null() {
                spec["Labels"][label] = json!(value);
            }
        }
        if spec != *machine.object.spec.json() {
            let target = Target::update("/nodes", &machine.object, WriteArgs::default());
            session.client.post(&target, Some(&spec)).await?;
        }
    }
    Ok(())
}
