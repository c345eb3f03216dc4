//! `shoal snapshot`: lists, restores and removes the snapshots that machines keep as copies of volumes.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use shoal_api_types::jobs::{FoundSnapshot, Job};
use shoal_api_types::objects::Service;
use shoal_api_types::objects::Volume;
use shoal_client::{
    error::{CliError, each},
    query::Target,
};
use shoal_scheduler::{
    task::Slot,
    volume::{SavedVolume, name_on_engine, saved_volumes, short_id},
};

use super::{
    format::{
        human,
        rows::{Layout, ListArgs, row},
        words::harmless,
    },
    restoring,
    restoring::{Machine, Restore, job},
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Slot}}\t{{.Node}}\t{{.Taken}}\t{{.Volumes}}\t{{.Kind}}",
    headers: &[
        ("ID", "ID"),
        ("Slot", "SLOT"),
        ("Node", "NODE"),
        ("Taken", "TAKEN"),
        ("Volumes", "VOLUMES"),
        ("Kind", "KIND"),
        ("Repository", "REPOSITORY"),
    ],
    quiet: "ID",
};
/// The maximum number of machines that are asked at a time.
const ASKED_AT_ONCE: usize = 16;

/// Subcommands of `snapshot`.
#[derive(Subcommand, Debug)]
pub(crate) enum SnapshotCommand {
    /// List the snapshots on all machines that are up
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Replace the volumes of a slot with a snapshot; the data that they have now is kept as another snapshot
    Restore(RestoreArgs),
    /// Read the copies in full now; a damaged copy is marked, and made again
    Verify {
        /// Read only the copies of the service with this name
        service: Option<String>,
    },
    /// Delete snapshots
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Print the password with which restic reads the snapshots
    Key,
}

/// Options of `snapshot ls`.
#[derive(Args, Debug)]
pub(crate) struct LsArgs {
    /// List only the snapshots of the service with this name
    service: Option<String>,
    #[command(flatten)]
    list: ListArgs,
}

/// Options of `snapshot restore`.
#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// Id of the snapshot
    snapshot: String,
    /// Node that gets the data [default: the slot's node if it is up, or else the one with the snapshot]
    #[arg(long)]
    node: Option<String>,
}

/// Options of `snapshot rm`.
#[derive(Args, Debug)]
pub(crate) struct RmArgs {
    /// Ids of snapshots
    #[arg(required = true, value_name = "SNAPSHOT")]
    snapshots: Vec<String>,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: SnapshotCommand) -> Result<(), CliError> {
    restoring::check_admin(session).await?;
    match command {
        SnapshotCommand::Ls(args) => ls(session, args).await,
        SnapshotCommand::Restore(args) => restore(session, args).await,
        SnapshotCommand::Rm(args) => rm(session, &args.snapshots).await,
        SnapshotCommand::Verify { service } => verify(session, service).await,
        SnapshotCommand::Key => key(session).await,
    }
}

/// The snapshots on all machines, by slot and time, each with its machine.
async fn all(
    session: &mut Session,
    service: Option<String>,
) -> Result<Vec<(Machine, FoundSnapshot)>, CliError> {
    let (machines, listing) = (
        restoring::machines(session).await?,
        Job::ListSnapshots { service },
    );
    let keepers = machines.into_iter().filter(Machine::may_keep_copies);
    let answers = stream::iter(keepers).map(async |machine| match machine.is_up() {
        true => (job(session, Some(&machine.id), &listing).await, machine),
        false => (Err(CliError::failed("it is down")), machine),
    });
    let answers: Vec<_> = answers.buffered(ASKED_AT_ONCE).collect().await;
    let mut all = Vec::new();
    for (answer, machine) in answers {
        let (found, warnings): (Vec<FoundSnapshot>, Vec<String>) =
            answer.unwrap_or_else(|error| (Vec::new(), vec![error.to_string()]));
        for warning in warnings {
            session.out.note(&format!(
                "warning: snapshots on {} are not listed: {}",
                machine.name,
                harmless(&warning)
            ))?;
        }
        all.extend(found.into_iter().map(|one| (machine.clone(), one)));
    }
    all.sort_by_cached_key(|(_, one)| (one.slot.clone(), seconds_of(one)));
    Ok(all)
}

fn seconds_of(snapshot: &FoundSnapshot) -> u64 {
    let at = snapshot.taken_at.parse::<jiff::Timestamp>();
    at.map_or(0, |at| at.as_second().try_into().unwrap_or(0))
}

fn find<'a>(
    all: &'a [(Machine, FoundSnapshot)],
    id: &str,
) -> Result<&'a (Machine, FoundSnapshot), CliError> {
    let found = all.iter().find(|(_, one)| short_id(&one.name) == id);
    found.ok_or_else(|| {
        CliError::failed(format!(
            "no machine that is up has a snapshot {id}: see shoal snapshot ls"
        ))
    })
}

/// The zone of a snapshot, if its service runs for each zone. Fails in other zones: they don't know what depends on it.
async fn own_zone<'a>(
    session: &Session,
    keeper: &'a Machine,
    found: &FoundSnapshot,
) -> Result<Option<&'a str>, CliError> {
    let (name, _) = found.slot.rsplit_once('.').unwrap_or_default();
    let services: Vec<Service> = session.client.get("/services?all=true").await?;
    if !services
        .iter()
        .any(|one| one.spec.name == name && one.spec.is_per_zone())
    {
        return Ok(None);
    }
    let me = session
        .client
        .get(Target::new("/nodes").segment(&crate::tasks::own_node(session).await?))
        .await?;
    match crate::zone::of(&keeper.object) {
        zone if zone == crate::zone::of(&me) => Ok(Some(zone)),
        zone => Err(CliError::failed(format!(
            "the snapshot belongs to zone {}: run this on a manager there. To get one: shoal node promote {}",
            harmless(zone),
            keeper.name
        ))),
    }
}

async fn ls(session: &mut Session, args: LsArgs) -> Result<(), CliError> {
    let (all, now) = (all(session, args.service).await?, (session.now)());
    let rows = all.into_iter().map(|(machine, one)| {
        let kind = if one.is_damaged {
            "in a damaged repository"
        } else if one.is_set_aside {
            "replaced by a restore"
        } else {
            "copy"
        };
        row([
            ("ID", short_id(&one.name)),
            ("Slot", one.slot),
            ("Node", machine.name),
            ("Taken", human::ago(&one.taken_at, now)),
            ("Volumes", one.volumes.join(",")),
            ("Kind", kind.to_owned()),
            (
                "Repository",
                one.name.rsplit_once('/').unwrap_or_default().0.to_owned(),
            ),
        ])
    });
    args.list.print(&mut session.out, &LAYOUT, rows.collect())
}

async fn rm(session: &mut Session, ids: &[String]) -> Result<(), CliError> {
    let all = all(session, None).await?;
    each(ids, async |id: &String| {
        let (machine, found) = find(&all, id)?;
        own_zone(session, machine, found).await?;
        let target = Target::new("/shoal/v1/snapshots/forget").with("snapshot", &found.name);
        session.client.post(&target, None).await?;
        let snapshot = found.name.clone();
        job::<()>(
            session,
            Some(&machine.id),
            &Job::RemoveSnapshot { snapshot },
        )
        .await?;
        session.out.line(id)
    })
    .await
}

async fn verify(session: &mut Session, service: Option<String>) -> Result<(), CliError> {
    let (verifying, mut count, mut failures) = (Job::VerifyCopies { service }, 0, Vec::new());
    for machine in restoring::machines(session)
        .await?
        .into_iter()
        .filter(Machine::may_keep_copies)
    {
        let (is_up, Machine { id, name, .. }) = (machine.is_up(), machine);
        let results: Result<Vec<(String, Option<String>)>, _> = match is_up {
            true => job(session, Some(&id), &verifying).await,
            false => Err(CliError::failed("it is down")),
        };
        for (slot, failure) in
            results.unwrap_or_else(|error| vec![("copies".to_owned(), Some(error.to_string()))])
        {
            count += 1;
            match failure {
                Some(why) => failures.push(harmless(&format!("{slot} on {name}: {why}"))),
                None => session
                    .out
                    .line(&harmless(&format!("{slot} on {name}: good")))?,
            }
        }
    }
    failures
        .extend((count == 0).then(|| "there are no such copies: see shoal snapshot ls".to_owned()));
    if failures.iter().any(|one| one.ends_with(": damaged")) {
        failures.push("Copies that shoal volume ls shows are repaired in their next round. Delete other damaged ones with shoal snapshot rm".to_owned());
    }
    if failures.is_empty() {
        Ok(())
    } else {
        Err(CliError::failed(failures.join("\n")))
    }
}

async fn key(session: &mut Session) -> Result<(), CliError> {
    let passwords: BTreeMap<String, String> = job(session, None, &Job::Passwords).await?;
    if passwords.is_empty() {
        return Err(CliError::failed(
            "the cluster has no key yet: the first copy of a volume creates it",
        ));
    }
    for (id, password) in &passwords {
        if passwords.len() > 1 {
            session
                .out
                .note(&format!("For the repositories in copies/{id}:"))?;
        }
        session.out.line(&harmless(password))?;
    }
    Ok(())
}

/// The name that a volume of `GET /shoal/v1/volumes` has on its engine.
pub(super) fn name_of(known: &Volume) -> String {
    name_on_engine(&known.name, &known.service, known.slot(), &known.node)
}

async fn restore(session: &mut Session, args: RestoreArgs) -> Result<(), CliError> {
    let all = all(session, None).await?;
    let (keeper, found) = find(&all, &args.snapshot)?;
    let zone = own_zone(session, keeper, found).await?;
    let (name, slot) = found.slot.rsplit_once('.').unwrap_or_default();
    let mut known: Vec<Volume> = session.client.get("/shoal/v1/volumes").await?;
    known.retain(|one| !one.is_left && found.volumes.contains(&name_of(one)));
    let own = known
        .iter()
        .find(|one| one.service == name && one.slot() == slot);
    let home = own.map(|one| one.node_id.as_str());
    let others = known
        .iter()
        .filter(|one| Some(one.node_id.as_str()) == home);
    let mut slots = vec![(name.to_owned(), slot.parse().ok())];
    for other in others.map(|one| (one.service.clone(), one.slot().parse().ok())) {
        if !slots.contains(&other) {
            slots.push(other);
        }
    }
    let (specs, mut volumes) = specs_and_volumes(session, &slots).await?;
    volumes.retain(|one| found.volumes.contains(&one.volume.name));
    if volumes.is_empty() {
        let names = found.volumes.join(", ");
        return Err(CliError::failed(harmless(&format!(
            "no slot of service {name} writes to the snapshot's volumes: {names}"
        ))));
    }
    let mut machines = restoring::machines(session).await?;
    machines.retain(|one| zone.is_none_or(|zone| zone == crate::zone::of(&one.object)));
    let is_free = |machine: &&Machine| {
        Some(machine.id.as_str()) == home || known.iter().all(|one| one.node_id != machine.id)
    };
    let machine = match &args.node {
        Some(node) => Some(restoring::chosen(&machines, node)?).filter(is_free),
        None => {
            let free = machines.iter().filter(|one| one.is_ready).filter(is_free);
            free.min_by_key(|one| {
                (
                    Some(one.id.as_str()) != home,
                    !one.is_active,
                    one.id != keeper.id,
                )
            })
        }
    };
    let machine = machine.ok_or_else(|| {
        let (names, place) = (harmless(&found.volumes.join(", ")), args.node.as_deref().unwrap_or("each manager that is up"));
        CliError::failed(format!("{place} has another slot's data in a volume with the same name: {names}. Use another machine"))
    })?;
    let fetch = Job::FetchCopy {
        keeper: keeper.id.clone(),
        snapshot: found.name.clone(),
        volumes: volumes.clone(),
    };
    let restores = [Restore {
        slots,
        volumes,
        machine: machine.clone(),
        fetch,
        id: args.snapshot,
        taken_at: seconds_of(found),
    }];
    restoring::fetch(session, &restores).await?;
    restoring::replace_volumes(session, &restores, &specs).await?;
    restoring::start(session, &restores, &specs).await
}

/// The specs of the services with these slots, and the volumes to which the slots write.
async fn specs_and_volumes(
    session: &Session,
    slots: &[(String, Option<u64>)],
) -> Result<(Vec<Value>, Vec<SavedVolume>), CliError> {
    let (mut specs, mut volumes) = (BTreeMap::new(), BTreeMap::new());
    for (name, slot) in slots {
        let missing = || {
            CliError::failed(harmless(&format!(
                "there is no service {name}: deploy it first"
            )))
        };
        let service = restoring::service(session, name)
            .await?
            .ok_or_else(missing)?;
        let spec = &service.spec;
        let slot = slot.filter(|slot| *slot > 0 && !spec.mode.is_global() && !spec.mode.is_job());
        for saved in slot
            .into_iter()
            .flat_map(|slot| saved_volumes(spec, Slot::Number(slot), ""))
        {
            volumes.entry(saved.volume.name.clone()).or_insert(saved);
        }
        specs.insert(name, restoring::resumed(service.spec.json()));
    }
    Ok((
        specs.into_values().collect(),
        volumes.into_values().collect(),
    ))
}
