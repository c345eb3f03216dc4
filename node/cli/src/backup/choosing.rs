//! Chooses what a restore brings back, and the machines that get the volumes.

use std::collections::BTreeSet;

use shoal_api_types::{
    contents::{Contents, Part, Summary},
    jobs::Job,
    objects::{Volume, spec},
    protection::Protection,
    repository::Repository,
};
use shoal_client::error::CliError;
use shoal_scheduler::{spec::ServiceSpec, task::Slot};

use super::zones::Zones;
use crate::{
    format::{human, words::harmless},
    restoring::{Machine, Restore, job, read},
    session::Session,
    snapshot::name_of,
};

/// The backup with this id, or else the newest complete one. Returns its id, too. With a zone, only that zone's parts are kept, and
/// only they need to be complete.
pub(super) async fn choose(
    session: &mut Session,
    repository: &Repository,
    id: Option<&str>,
    zone: Option<&str>,
) -> Result<(String, Contents), CliError> {
    let listed: Vec<Summary> = job(
        session,
        None,
        &Job::ListBackups {
            repository: repository.clone(),
        },
    )
    .await?;
    let mut newest_first = listed.iter().rev();
    let zones = match zone {
        Some(_) => Zones::read(session, repository).await?,
        None => Zones::default(),
    };
    let is_whole = |one: &Summary| zone.map_or(one.is_complete, |zone| zones.has(&one.id, zone));
    let found = newest_first.find(|one| id.map_or(is_whole(one), |id| id == one.id));
    let of_zone = zone
        .map(|zone| format!(" of zone {zone}"))
        .unwrap_or_default();
    let which = id.map_or(format!("no complete backup{of_zone}"), |id| {
        format!("no backup {id}")
    });
    let found = found.ok_or_else(|| {
        CliError::failed(format!("the repository has {which}: see shoal backup ls"))
    })?;
    if let Some(zone) = zone.filter(|_| id.is_none()) {
        super::zones::check_removals(session, (repository, zone), found, newest_first).await?;
    }
    let age = human::ago(&found.taken_at, (session.now)()).to_lowercase();
    session.out.note(&format!(
        "Reading backup {}, made {age}",
        harmless(&found.id)
    ))?;
    let mut contents: Contents = job(
        session,
        None,
        &Job::ReadBackup {
            repository: repository.clone(),
            id: found.id.clone(),
        },
    )
    .await?;
    if let Some(zone) = zone {
        let mut parts = std::mem::take(&mut contents.parts);
        parts.retain(|part| zones.of_part(part, &contents) == zone);
        contents.parts = parts;
        contents.missing.retain(|_| !is_whole(found));
    }
    for missing in &contents.missing {
        session
            .out
            .note(&format!("warning: the backup lacks {}", harmless(missing)))?;
    }
    for left_out in &contents.left_out {
        session.out.note(&format!(
            "warning: the backup leaves out {}",
            harmless(left_out)
        ))?;
    }
    Ok((found.id.clone(), contents))
}

/// Keeps only these services or apps, the servers of their shared volumes, and the services that write to the same volumes.
/// Without names, keeps all services except jobs that have no schedule and that no service waits for: they would run again.
pub(super) fn select(
    session: &mut Session,
    contents: &mut Contents,
    names: &[String],
) -> Result<(), CliError> {
    let specs: Vec<ServiceSpec> = contents.services.iter().map(read).collect();
    let is_service = |name: &str| specs.iter().any(|spec| spec.name == name);
    let is_in_app =
        |spec: &ServiceSpec, name: &str| spec.stack() == Some(name) && !is_service(name);
    if let Some(name) = names
        .iter()
        .find(|name| !is_service(name) && !specs.iter().any(|spec| is_in_app(spec, name)))
    {
        let all: Vec<&str> = specs.iter().map(|spec| spec.name.as_str()).collect();
        return Err(CliError::failed(harmless(&format!(
            "the backup has no service {name}, and no such app. It has: {}",
            all.join(", ")
        ))));
    }
    let mut wanted = BTreeSet::from_iter(names.iter().filter(|name| is_service(name)).cloned());
    let is_covered = |spec: &&ServiceSpec| {
        !names.contains(&spec.name)
            && (names.is_empty() || names.iter().any(|name| is_in_app(spec, name)))
    };
    for spec in specs.iter().filter(is_covered) {
        let is_awaited = specs.iter().any(|other| {
            other.dependencies().iter().any(|one| {
                one.find(other, |name| (name == spec.name).then_some(()))
                    .is_some()
            })
        });
        match spec.mode.is_job() && spec.schedule().is_none() && !is_awaited {
            true => session.out.note(&harmless(&format!(
                "Leaving out job {0} and its own volumes, because it would run again. To restore it: --service {0}",
                spec.name
            )))?,
            false => drop(wanted.insert(spec.name.clone())),
        }
    }
    let is_job = |name: &str| {
        specs
            .iter()
            .any(|spec| spec.name == name && spec.mode.is_job())
    };
    let is_needed = |part: &Part, wanted: &BTreeSet<String>| {
        part.slots
            .iter()
            .any(|(service, _)| wanted.contains(service))
    };
    let needed: Vec<&Part> = contents
        .parts
        .iter()
        .filter(|part| is_needed(part, &wanted))
        .collect();
    let writers = needed.iter().flat_map(|part| &part.slots);
    wanted.extend(
        writers
            .map(|(service, _)| service.clone())
            .filter(|service| !is_job(service)),
    );
    warn_of_split_apps(session, &specs, &wanted)?;
    let mounts = specs
        .iter()
        .filter(|spec| wanted.contains(&spec.name))
        .flat_map(|spec| &spec.container().mounts);
    let servers: Vec<String> = mounts
        .filter(|mount| mount.is_shared())
        .map(|mount| ServiceSpec::server_of(&mount.source))
        .collect();
    wanted.extend(servers);
    for part in &mut contents.parts {
        part.slots.retain(|(service, _)| wanted.contains(service));
    }
    contents.parts.retain(|part| !part.slots.is_empty());
    contents
        .services
        .retain(|spec| wanted.contains(spec::name(spec)));
    contents.images.retain(|one| {
        specs
            .iter()
            .any(|spec| wanted.contains(&spec.name) && spec.container().image == one.image)
    });
    warn_of_missing_data(session, contents)?;
    // A shared volume must have its server before a service mounts it.
    contents
        .services
        .sort_by_cached_key(|spec| read(spec).served_volume().is_none());
    if let Some(name) = contents
        .without_data
        .iter()
        .find(|name| wanted.contains(*name))
    {
        return Err(CliError::failed(harmless(&format!(
            "the backup lacks volumes of service {name}. Use another backup, or name the other services with --service"
        ))));
    }
    Ok(())
}

/// Gives each part a machine. `only`: the one that the user has named.
pub(super) async fn restores(
    session: &mut Session,
    repository: &Repository,
    contents: &Contents,
    machines: &[Machine],
    only: Option<&Machine>,
) -> Result<Vec<Restore>, CliError> {
    let known: Vec<Volume> = session.client.get("/shoal/v1/volumes").await?;
    let mut restores: Vec<Restore> = Vec::new();
    let zones = Zones::of(session, repository, contents).await?;
    let specs = Vec::from_iter(
        contents
            .services
            .iter()
            .map(read)
            .filter(ServiceSpec::is_per_zone),
    );
    for part in contents.parts.iter().cloned() {
        let is_per_zone = part
            .slots
            .iter()
            .any(|(name, _)| specs.iter().any(|spec| spec.name == *name));
        // The boxes of two shops may have the same name.
        let is_of_box = |zone: &str| {
            part.slots.iter().any(|(_, slot)| slot.is_none())
                && zone != shoal_scheduler::spec::zone::DEFAULT
                && machines.iter().any(|one| one.zone() == zone)
        };
        let zone =
            Some(zones.of_part(&part, contents)).filter(|zone| is_per_zone || is_of_box(zone));
        let able = able_for(&part, zone, contents, machines);
        let only = only.filter(|only| able.iter().any(|one| one.id == only.id));
        let Some(machine) = machine_for(&part, contents, &able, only, &known, &restores).cloned()
        else {
            let name = part.volumes.first().map_or("", |one| &one.volume.name);
            if let Some(zone) = zone {
                session.out.note(&harmless(&format!(
        "warning: no machine of zone {zone} can take the volume {name} now. To restore it later: shoal backup restore --zone {zone}"
    )))?;
                continue;
            }
            let words = harmless(&format!(
                "no manager that is up can take the volume {name} that {} had",
                part.node
            ));
            if part.slots.iter().any(|(_, slot)| slot.is_some()) {
                return Err(CliError::failed(format!(
                    "{words}, because each has another volume of that name. Add a machine first"
                )));
            }
            session.out.note(&format!(
                "warning: {words}, so it is not restored. Add a machine first, or get its files with: restic restore {}", harmless(&part.snapshot)
            ))?;
            continue;
        };
        let id = part.snapshot.clone();
        let Part {
            slots,
            volumes,
            snapshot,
            ..
        } = part;
        let fetch = Job::FetchBackup {
            repository: repository.clone(),
            snapshot,
            volumes: volumes.clone(),
        };
        restores.push(Restore {
            slots,
            volumes,
            machine,
            fetch,
            id,
            taken_at: contents.taken_at,
            zone: None,
        });
    }
    Ok(restores)
}

/// The machines among which one is chosen for a part. `zone`: the one that the part must stay in.
fn able_for(
    part: &Part,
    zone: Option<&str>,
    contents: &Contents,
    machines: &[Machine],
) -> Vec<Machine> {
    if let Some(zone) = zone {
        return crate::restoring::of_zone(machines, zone);
    }
    // A worker chooses its own name, so only its id shows that the data is its own.
    let has_it = |id: &String| {
        contents.node_names.get(id) == Some(&part.node)
            && contents
                .node_names
                .values()
                .filter(|name| **name == part.node)
                .count()
                == 1
    };
    let able = machines.iter().map(|one| Machine {
        is_ready: one.is_ready || (one.is_up() && has_it(&one.id)),
        ..one.clone()
    });
    able.collect()
}

/// The machine that gets a part's volumes. `None`: there is none. `known`: the volumes that the cluster has now.
fn machine_for<'a>(
    part: &Part,
    contents: &Contents,
    machines: &'a [Machine],
    only: Option<&Machine>,
    known: &[Volume],
    planned: &[Restore],
) -> Option<&'a Machine> {
    let names: Vec<&str> = part
        .volumes
        .iter()
        .map(|one| one.volume.name.as_str())
        .collect();
    let used = known
        .iter()
        .filter(|one| !one.is_left && names.contains(&name_of(one).as_str()));
    let (own, others): (Vec<&Volume>, Vec<&Volume>) = used.partition(|one| {
        let mut slots = part.slots.iter();
        slots.any(|(service, slot)| one.service == *service && *slot == one.slot().parse().ok())
    });
    let is_on = |volumes: &[&Volume], machine: &Machine| {
        volumes.iter().any(|one| one.node_id == machine.id)
    };
    let given = |machine: &'a Machine| {
        planned
            .iter()
            .filter(move |one| one.machine.id == machine.id)
    };
    let is_global = part.slots.iter().any(|(_, slot)| slot.is_none());
    let free = machines.iter().filter(|machine| {
        let is_taken = is_on(&others, machine)
            || given(machine).any(|one| one.names().iter().any(|name| names.contains(name)));
        let is_meant = if is_global {
            // A new machine takes the place of one that is gone.
            machine.name == part.node
                || (!contents.node_labels.contains_key(&machine.name)
                    && machines
                        .iter()
                        .all(|other| other.name != part.node || !other.is_ready))
        } else {
            only.is_none_or(|only| only.id == machine.id)
        };
        machine.is_ready && is_meant && !is_taken
    });
    free.min_by_key(|machine| {
        (
            !is_on(&own, machine),
            !machine.is_active,
            machine.name != part.node,
            given(machine).count(),
        )
    })
}

/// A backup may have begun between the creation of a service and its first task.
fn warn_of_missing_data(session: &mut Session, contents: &Contents) -> Result<(), CliError> {
    let slots = contents.parts.iter().flat_map(|part| &part.slots);
    let with_data = BTreeSet::from_iter(slots.map(|(name, _)| name).chain(&contents.without_data));
    for spec in contents.services.iter().map(read) {
        let is_single = spec.mode.slots() == 1 && !spec.mode.is_job() && !spec.is_per_zone();
        let needs_data = !Protection::volumes_of(&spec, Slot::Number(1), "").is_empty();
        if is_single && needs_data && !with_data.contains(&spec.name) {
            session.out.note(&harmless(&format!(
                "warning: this backup has the settings of service {}, but none of its data",
                spec.name
            )))?;
        }
    }
    Ok(())
}

/// Names the services that keep their present data, while other data of their app goes back in time.
fn warn_of_split_apps(
    session: &mut Session,
    specs: &[ServiceSpec],
    wanted: &BTreeSet<String>,
) -> Result<(), CliError> {
    let whole = specs.iter().filter(|spec| spec.stays_together());
    let (restored, others): (Vec<_>, Vec<_>) = whole.partition(|spec| wanted.contains(&spec.name));
    for other in others {
        if restored.iter().any(|spec| spec.stack() == other.stack()) {
            session.out.note(&harmless(&format!(
                "warning: service {0} keeps its present data, which may disagree with the restored data. To restore it too, add --service {0}",
                other.name
            )))?;
        }
    }
    Ok(())
}
