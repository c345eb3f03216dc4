//! `shoal snapshot`: makes, lists, restores and removes the snapshots that machines keep as copies of volumes.

pub(crate) mod file;
mod mirrored;
pub(crate) mod restore;

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use futures_util::{StreamExt, stream};
use shoal_api_types::{
    jobs::{DataJob, FileSource, FoundSnapshot, Job, KeptCopy, MadeSnapshot, Purpose},
    objects::Volume,
};
use shoal_client::{
    error::{CliError, each},
    query::Target,
};
use shoal_scheduler::volume::{name_on_engine, short_id};

use super::{
    format::{
        human,
        rows::{Layout, ListArgs, row},
        words::harmless,
    },
    restoring,
    restoring::{Machine, job},
    session::Session,
};
use crate::zone::{self, ZoneArgs};

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Slot}}\t{{.Node}}\t{{.Taken}}\t{{.Volumes}}\t{{.Kind}}",
    headers: &[
        ("ID", "ID"),
        ("Slot", "DATA"),
        ("Node", "NODE"),
        ("Zone", "ZONE"),
        ("Taken", "TAKEN"),
        ("Volumes", "VOLUMES"),
        ("Kind", "KIND"),
        ("Repository", "REPOSITORY"),
    ],
    quiet: "ID",
};
const WITH_ZONES: Layout = Layout {
    table: "{{.ID}}\t{{.Slot}}\t{{.Zone}}\t{{.Node}}\t{{.Taken}}\t{{.Volumes}}\t{{.Kind}}",
    ..LAYOUT
};
/// The maximum number of machines that are asked at a time.
const ASKED_AT_ONCE: usize = 16;

/// Subcommands of `snapshot`.
#[derive(Subcommand, Debug)]
pub(crate) enum SnapshotCommand {
    /// Make a snapshot of an app's data now; it stays until you delete it
    Create {
        /// Name of a project, stack or service [default: all]
        name: Option<String>,
        #[command(flatten)]
        zone: ZoneArgs,
    },
    /// Get one file out of a snapshot
    Get {
        /// Id of the snapshot
        snapshot: String,
        #[command(flatten)]
        file: file::FileArgs,
    },
    /// List the snapshots on all machines that are up
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Restore all volumes in a snapshot; the data that they have now is kept as another snapshot
    Restore(RestoreArgs),
    /// Read the copies in full now; a damaged copy is marked, and made again
    Verify {
        /// Read only the copies of the app or service with this name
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
    /// List the snapshots of the app or service with this name, with its older copies
    service: Option<String>,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    zone: ZoneArgs,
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
        SnapshotCommand::Restore(args) => {
            let fetched = restore::fetch(session, &[(args.snapshot, args.node)]).await?;
            fetched.put_in_place(session).await
        }
        SnapshotCommand::Create { name, zone } => create(session, name.as_deref(), &zone).await,
        SnapshotCommand::Get { snapshot, file } => get(session, &snapshot, &file).await,
        SnapshotCommand::Rm(args) => rm(session, &args.snapshots).await,
        SnapshotCommand::Verify { service } => verify(session, service).await,
        SnapshotCommand::Key => key(session).await,
    }
}

/// The snapshots on all machines, by slot and time, each with its machine.
pub(crate) async fn all(
    session: &mut Session,
    service: Option<String>,
) -> Result<Vec<(Machine, KeptCopy)>, CliError> {
    in_zone(session, service, None).await
}

async fn in_zone(
    session: &mut Session,
    service: Option<String>,
    zone: Option<&str>,
) -> Result<Vec<(Machine, KeptCopy)>, CliError> {
    let (machines, listing) = (
        restoring::machines(session).await?,
        Job::ListSnapshots { service },
    );
    restoring::check_manager(session, &machines).await?;
    let keepers = machines
        .into_iter()
        .filter(|one| one.may_keep_copies() && zone.is_none_or(|zone| zone == one.zone()));
    let answers = stream::iter(keepers).map(async |machine| match machine.is_up() {
        true => (job(session, Some(&machine.id), &listing).await, machine),
        false => (Err(CliError::failed("it is down")), machine),
    });
    let answers: Vec<_> = answers.buffered(ASKED_AT_ONCE).collect().await;
    let mut all = Vec::new();
    for (answer, machine) in answers {
        let (found, warnings): (Vec<KeptCopy>, Vec<String>) =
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
    all.sort_by_cached_key(|(_, one)| {
        (
            one.found.slot.clone(),
            seconds_of(&one.found),
            !one.is_standby,
        )
    });
    Ok(all)
}

fn seconds_of(snapshot: &FoundSnapshot) -> u64 {
    let at = snapshot.taken_at.parse::<jiff::Timestamp>();
    at.map_or(0, |at| at.as_second().try_into().unwrap_or(0))
}

pub(crate) fn find<'a>(
    all: &'a [(Machine, KeptCopy)],
    id: &str,
) -> Result<&'a (Machine, KeptCopy), CliError> {
    let found = all.iter().find(|(_, one)| short_id(&one.found.name) == id);
    found.ok_or_else(|| {
        CliError::failed(format!(
            "no machine that is up has a snapshot {id}: see shoal snapshot ls"
        ))
    })
}

async fn create(
    session: &mut Session,
    name: Option<&str>,
    only: &ZoneArgs,
) -> Result<(), CliError> {
    let (only, me) = (
        only.checked(session).await?,
        crate::tasks::own_node(session).await?,
    );
    let machines = restoring::machines(session).await?;
    let own_zone = machines.iter().find(|one| one.id == me).map(Machine::zone);
    let mut apps = BTreeMap::<_, Vec<String>>::new();
    for service in restoring::services_of(session, name).await? {
        let app = service
            .spec
            .stack()
            .unwrap_or(&service.spec.name)
            .to_owned();
        apps.entry(app).or_default().push(service.spec.name.clone());
    }
    let (mut count, mut wanted) = (0, Vec::new());
    for services in apps.into_values() {
        wanted.push((services.clone(), only.map(str::to_owned)));
        let others = zone::running(session, &services)
            .await?
            .into_iter()
            .map(|zone| zone.name);
        let others = others.filter(|zone| only.is_none() && Some(zone.as_str()) != own_zone);
        wanted.extend(others.map(|zone| (services.clone(), Some(zone))));
    }
    each(
        &wanted,
        async |(services, zone): &(Vec<String>, Option<String>)| {
            for one in make_in(zone.clone(), session, services.clone(), Purpose::Manual).await? {
                session
                    .out
                    .line(&harmless(one.ids.first().map_or("", String::as_str)))?;
                for id in one.ids.iter().skip(1) {
                    session.out.note(&format!(
                        "Another machine has the same data as snapshot {}",
                        harmless(id)
                    ))?;
                }
                count += 1;
            }
            Ok(())
        },
    )
    .await?;
    match count {
        0 => Err(CliError::failed(
            "there is no data to make a snapshot of: see shoal volume ls",
        )),
        _ => Ok(()),
    }
}

/// Makes snapshots of all data of some services.
async fn make_in(
    zone: Option<String>,
    session: &mut Session,
    services: Vec<String>,
    purpose: Purpose,
) -> Result<Vec<MadeSnapshot>, CliError> {
    let made: Vec<MadeSnapshot> = job(
        session,
        None,
        &DataJob::CreateSnapshots {
            services,
            purpose,
            zone,
        },
    )
    .await?;
    for one in made.iter().filter(|one| one.is_at_home) {
        session.out.note(&format!(
            "warning: the snapshot of {} is only on the machine with its data",
            harmless(&one.slot)
        ))?;
    }
    Ok(made)
}

async fn get(session: &mut Session, id: &str, args: &file::FileArgs) -> Result<(), CliError> {
    let all = all(session, None).await?;
    let (keeper, KeptCopy { found, .. }) = find(&all, id)?;
    let specs = Vec::from_iter(
        restoring::services_of(session, None)
            .await?
            .iter()
            .map(|one| restoring::read(one.spec.json())),
    );
    let source = FileSource::Copy {
        keeper: keeper.id.clone(),
        snapshot: found.name.clone(),
    };
    args.get(
        session,
        &specs,
        found
            .volumes
            .iter()
            .map(|name| (name.clone(), source.clone()))
            .collect(),
    )
    .await
}

async fn ls(session: &mut Session, args: LsArgs) -> Result<(), CliError> {
    let zone = args.zone.checked(session).await?;
    let is_summary = args.service.is_none() && args.list.format.is_none() && !args.list.quiet;
    let (mut all, now) = (in_zone(session, args.service, zone).await?, (session.now)());
    let left_out = if is_summary {
        drop_older_copies(&mut all)
    } else {
        0
    };
    let has_zones = all
        .iter()
        .any(|(machine, _)| machine.zone() != shoal_scheduler::spec::zone::DEFAULT);
    let layout = if has_zones { &WITH_ZONES } else { &LAYOUT };
    let rows = all.into_iter().map(
        |(
            machine,
            KeptCopy {
                found: one,
                purpose,
                is_standby,
                ..
            },
        )| {
            let kind = if is_standby {
                if one.is_damaged {
                    "damaged standby"
                } else {
                    "standby"
                }
            } else if one.is_damaged {
                "in a damaged repository"
            } else if one.is_set_aside {
                "replaced by a restore"
            } else {
                match purpose {
                    None => "copy",
                    Some(Purpose::Update) => "before an update",
                    Some(_) => "manual",
                }
            };
            row([
                ("ID", short_id(&one.name)),
                ("Slot", one.slot),
                ("Zone", machine.zone().to_owned()),
                ("Node", machine.name),
                ("Taken", human::ago(&one.taken_at, now)),
                ("Volumes", one.volumes.join(",")),
                ("Kind", kind.to_owned()),
                (
                    "Repository",
                    one.name.rsplit_once('/').unwrap_or_default().0.to_owned(),
                ),
            ])
        },
    );
    args.list.print(&mut session.out, layout, rows.collect())?;
    match left_out {
        0 => Ok(()),
        _ => session
            .out
            .note("Only the newest copies are listed. For all of them: shoal snapshot ls SERVICE"),
    }
}

/// Keeps the newest good copy of each slot, and all that is no good copy. `all` is sorted by time. Returns how many are gone.
fn drop_older_copies(all: &mut Vec<(Machine, KeptCopy)>) -> usize {
    let (before, mut seen) = (all.len(), BTreeSet::new());
    all.reverse();
    all.retain(|(machine, one)| {
        let is_copy = one.is_standby || (one.purpose.is_none() && !one.found.is_set_aside);
        let slot = (one.found.slot.clone(), machine.zone().to_owned());
        !is_copy || one.found.is_damaged || seen.insert(slot)
    });
    all.reverse();
    before - all.len()
}

async fn rm(session: &mut Session, ids: &[String]) -> Result<(), CliError> {
    let all = all(session, None).await?;
    each(ids, async |id: &String| {
        let (machine, KeptCopy { found, .. }) = find(&all, id)?;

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
    if failures
        .iter()
        .any(|one| shoal_scheduler::phrases::reports_damage(one))
    {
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
