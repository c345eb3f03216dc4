//! `shoal backup restore`: restores all of a backup, or some services with what they need.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::Value;
use shoal_scheduler::spec::ServiceSpec;

use super::{
    super::{
        error::CliError,
        format::words::harmless,
        json_fields::JsonFields,
        restoring::{self, Machine, Restore, job},
        session::Session,
        snapshot::name_of,
    },
    objects::{create_files, create_networks, label_nodes},
    repository::RepositoryArgs,
};
use crate::storage::{Contents, Job, Part, Repository, Summary};

/// Options of `backup restore`.
#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// Id of the backup [default: the newest complete one]
    backup: Option<String>,
    /// Restore only this service, with its volumes, networks, secrets and configs; may be given several times
    #[arg(long = "service", value_name = "SERVICE")]
    services: Vec<String>,
    /// Node that gets all volumes [default: a volume's current node, or else the one with the same hostname]
    #[arg(long)]
    node: Option<String>,
    /// Replace services that exist; the data that they have now is kept as snapshots
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    repository: RepositoryArgs,
}

fn read(spec: &Value) -> ServiceSpec {
    serde_json::from_value(spec.clone()).unwrap_or_default()
}

pub(super) async fn run(session: &mut Session, args: &RestoreArgs) -> Result<(), CliError> {
    let (repository, _) = args.repository.read(session).await?;
    let mut contents = choose(session, &repository, args.backup.as_deref()).await?;
    select(session, &mut contents, &args.services)?;
    if let Some(spec) = contents.services.iter().find(|spec| {
        contents
            .without_data
            .iter()
            .any(|name| spec["Name"] == *name)
    }) {
        return Err(CliError::failed(harmless(&format!(
            "the backup lacks volumes of service {}. Use another backup, or name the other services with --service",
            spec.text("/Name")
        ))));
    }
    check_existing(session, &contents, args.force).await?;
    let machines = restoring::machines(session).await?;
    let only = args
        .node
        .as_ref()
        .map(|node| restoring::chosen(&machines, node))
        .transpose()?;
    let known: Vec<Value> = session.client.get("/shoal/v1/volumes").await?;
    let mut restores: Vec<Restore> = Vec::new();
    for part in std::mem::take(&mut contents.parts) {
        let Some(machine) = machine_for(&part, &machines, only, &known, &restores).cloned() else {
            let name = part.volumes.first().map_or("", |one| &one.volume.name);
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
                "warning: {words}, because no such manager has that hostname"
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
        });
    }
    restoring::fetch(session, &restores).await?;
    if args.services.is_empty() {
        label_nodes(session, &machines, &contents).await?;
    }
    create_networks(session, &mut contents, args.services.is_empty()).await?;
    for (kind, files) in [("Secret", &contents.secrets), ("Config", &contents.configs)] {
        create_files(
            session,
            kind,
            files,
            &mut contents.services,
            args.services.is_empty(),
        )
        .await?;
    }
    // A shared volume must have its server before a service mounts it.
    contents
        .services
        .sort_by_cached_key(|spec| read(spec).served_volume().is_none());
    restoring::finish(session, &restores, &contents.services).await
}

async fn choose(
    session: &mut Session,
    repository: &Repository,
    id: Option<&str>,
) -> Result<Contents, CliError> {
    let listed: Vec<Summary> = job(
        session,
        None,
        &Job::ListBackups {
            repository: repository.clone(),
        },
    )
    .await?;
    let mut newest_first = listed.iter().rev();
    let found = newest_first.find(|one| id.map_or(one.is_complete, |id| id == one.id));
    let which = id.map_or("no complete backup".to_owned(), |id| {
        format!("no backup {id}")
    });
    let found = found.ok_or_else(|| {
        CliError::failed(format!("the repository has {which}: see shoal backup ls"))
    })?;
    let age = super::super::format::human::ago(&found.taken_at, (session.now)()).to_lowercase();
    session.out.note(&format!(
        "Restoring backup {}, made {age}",
        harmless(&found.id)
    ))?;
    let contents: Contents = job(
        session,
        None,
        &Job::ReadBackup {
            repository: repository.clone(),
            id: found.id.clone(),
        },
    )
    .await?;
    for missing in contents.missing.iter().chain(&contents.left_out) {
        session
            .out
            .note(&format!("warning: the backup lacks {}", harmless(missing)))?;
    }
    Ok(contents)
}

/// Keeps only these services, the servers of their shared volumes, and the services that write to the same volumes.
/// Without names, keeps all services except jobs, because a job that is created runs again.
fn select(
    session: &mut Session,
    contents: &mut Contents,
    names: &[String],
) -> Result<(), CliError> {
    let specs: Vec<ServiceSpec> = contents.services.iter().map(read).collect();
    if let Some(name) = names
        .iter()
        .find(|name| specs.iter().all(|spec| spec.name != **name))
    {
        let all: Vec<&str> = specs.iter().map(|spec| spec.name.as_str()).collect();
        return Err(CliError::failed(harmless(&format!(
            "the backup has no service {name}. It has: {}",
            all.join(", ")
        ))));
    }
    let mut wanted: BTreeSet<String> = names.iter().cloned().collect();
    for spec in specs.iter().filter(|_| names.is_empty()) {
        match spec.mode.is_job() {
            true => session.out.note(&harmless(&format!(
                "Leaving out job {0}, because it would run again. To restore it: --service {0}",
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
    let mounts = specs
        .iter()
        .filter(|spec| wanted.contains(&spec.name))
        .flat_map(|spec| &spec.container().mounts);
    let servers: Vec<String> = mounts
        .filter(|mount| mount.is_shared())
        .map(|mount| ServiceSpec::server_of(&mount.source))
        .collect();
    wanted.extend(servers);
    contents
        .parts
        .retain(|part| names.is_empty() || is_needed(part, &wanted));
    for part in &mut contents.parts {
        // A job can't be scaled to 0, so it can't be bound to its volumes before it runs.
        part.slots.retain(|(service, _)| !is_job(service));
        if part.slots.is_empty() {
            let words = format!(
                "warning: the volumes that only a job writes to are not restored. To get their files: restic restore {}",
                part.snapshot
            );
            session.out.note(&harmless(&words))?;
        }
    }
    contents.parts.retain(|part| !part.slots.is_empty());
    contents
        .services
        .retain(|spec| wanted.contains(spec.text("/Name")));
    Ok(())
}

async fn check_existing(
    session: &Session,
    contents: &Contents,
    force: bool,
) -> Result<(), CliError> {
    for volume in contents.parts.iter().flat_map(|part| &part.volumes) {
        let (name, server) = (
            &volume.volume.name,
            ServiceSpec::server_of(&volume.volume.name),
        );
        if volume.volume.service != server && restoring::service(session, &server).await?.is_some()
        {
            return Err(CliError::failed(harmless(&format!(
                "volume {name} is shared now, but was not when the backup was made. Remove its services and the volume first"
            ))));
        }
    }
    let mut existing = Vec::new();
    for name in contents.services.iter().map(|spec| spec.text("/Name")) {
        let Some(service) = restoring::service(session, name).await? else {
            continue;
        };
        let mut slots = contents.parts.iter().flat_map(|part| &part.slots);
        if slots.any(|(service, slot)| service == name && slot.is_none()) {
            return Err(CliError::failed(format!(
                "the global service {name} has volumes, and exists: remove it first"
            )));
        }
        existing.push(read(&service["Spec"]).served_volume().map_or_else(
            || format!("service {name}"),
            |volume| format!("the shared volume {volume}"),
        ));
    }
    match existing.is_empty() || force {
        true => Ok(()),
        false => Err(CliError::failed(harmless(&format!(
            "the restore would replace {}. To do that, add --force",
            existing.join(", ")
        )))),
    }
}

/// The machine that gets a part's volumes. `None`: there is none. `known`: the volumes that the cluster has now.
fn machine_for<'a>(
    part: &Part,
    machines: &'a [Machine],
    only: Option<&Machine>,
    known: &[Value],
    planned: &[Restore],
) -> Option<&'a Machine> {
    let names: Vec<&str> = part
        .volumes
        .iter()
        .map(|one| one.volume.name.as_str())
        .collect();
    let used = known
        .iter()
        .filter(|one| one["IsLeft"] == false && names.contains(&name_of(one).as_str()));
    let (own, others): (Vec<&Value>, Vec<&Value>) = used.partition(|one| {
        let mut slots = part.slots.iter();
        slots.any(|(service, slot)| {
            one["Service"] == *service && *slot == one.text("/Slot").parse().ok()
        })
    });
    let is_on = |volumes: &[&Value], machine: &Machine| {
        volumes.iter().any(|one| one["NodeID"] == machine.id)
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
            machine.name == part.node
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
