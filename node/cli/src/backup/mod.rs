//! `shoal backup`: backups of the whole cluster in a restic repository.

mod choosing;
mod objects;
mod password;
mod repository;
mod restore;
mod schedule;
mod settings;
mod zones;

use clap::{Args, Subcommand};
use shoal_api_types::{
    contents::Summary,
    jobs::{DataJob, FileSource, Job},
};
use shoal_client::error::CliError;

use self::repository::RepositoryArgs;
use super::{
    format::{
        human,
        rows::{Layout, ListArgs, row},
        words::harmless,
    },
    restoring::job,
    session::Session,
};
use crate::zone::ZoneArgs;

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Created}}\t{{.Services}}\t{{.Volumes}}\t{{.LeftOut}}\t{{.State}}",
    headers: &[
        ("ID", "ID"),
        ("Created", "CREATED"),
        ("Services", "SERVICES"),
        ("Volumes", "VOLUMES"),
        ("LeftOut", "LEFT OUT"),
        ("State", "STATE"),
    ],
    quiet: "ID",
};

/// Subcommands of `backup`.
#[derive(Subcommand, Debug)]
pub(crate) enum BackupCommand {
    /// Store the whole cluster with its data in a repository; creates the repository if needed
    Create(CreateArgs),
    /// List the backups in a repository
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Restore a backup, or some of its services
    Restore(restore::RestoreArgs),
    /// Get one file out of a backup
    Get(GetArgs),
    /// Rehearse a restore and read all data, without changing the cluster
    Verify(restore::VerifyArgs),
    /// Make backups regularly; without options, show the schedule and how the last backup went
    Schedule(schedule::ScheduleArgs),
}

/// Options of `backup create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    zone: ZoneArgs,
    #[command(flatten)]
    rate: zones::RateArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
}

/// Options of `backup ls`.
#[derive(Args, Debug)]
pub(crate) struct LsArgs {
    #[command(flatten)]
    repository: RepositoryArgs,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    zone: ZoneArgs,
}

/// Options of `backup get`.
#[derive(Args, Debug)]
#[command(allow_missing_positional = true)]
pub(crate) struct GetArgs {
    /// Id of the backup [default: the newest complete one]
    backup: Option<String>,
    #[command(flatten)]
    file: crate::snapshot::file::FileArgs,
    #[command(flatten)]
    zone: ZoneArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: BackupCommand) -> Result<(), CliError> {
    super::restoring::check_admin(session).await?;
    match command {
        BackupCommand::Create(args) => create(session, &args).await,
        BackupCommand::Get(args) => get(session, &args).await,
        BackupCommand::Ls(args) => ls(session, &args).await,
        BackupCommand::Restore(args) => restore::run(session, &args).await,
        BackupCommand::Verify(args) => restore::verify(session, args).await,
        BackupCommand::Schedule(args) => schedule::run(session, &args).await,
    }
}

async fn create(session: &mut Session, args: &CreateArgs) -> Result<(), CliError> {
    let (zone, rate) = (args.zone.checked(session).await?, args.rate.limit);
    let (repository, _) = args.repository.read(session).await?;
    session.out.note(&format!(
        "Backing up to {}. The first backup of large volumes takes long",
        repository::shown(&repository.location)
    ))?;
    let (zones, into) = (Vec::from_iter(zone.map(str::to_owned)), repository.clone());
    let summary: Summary = match (zone, rate) {
        (None, None) => job(session, None, &Job::CreateBackup { repository: into }).await?,
        _ => {
            job(
                session,
                None,
                &DataJob::CreateFleetBackup {
                    repository: into,
                    zones,
                    rate,
                },
            )
            .await?
        }
    };
    repository::warn_of_same_disk(session, repository).await?;
    if summary.is_in_new_repository {
        session.out.note(repository::NEW_REPOSITORY)?;
    }
    session.out.line(&harmless(&summary.id))?;
    for volume in &summary.left_out {
        session
            .out
            .note(&format!("warning: backups leave out {}", harmless(volume)))?;
    }
    let missing = summary
        .missing
        .iter()
        .map(|missing| format!("the backup lacks {}", harmless(missing)));
    match summary.missing.is_empty() {
        true => Ok(()),
        false => Err(CliError::failed(missing.collect::<Vec<_>>().join("\n"))),
    }
}

async fn get(session: &mut Session, args: &GetArgs) -> Result<(), CliError> {
    let (repository, _) = args.repository.read(session).await?;
    let (_, contents) = choosing::choose(
        session,
        &repository,
        args.backup.as_deref(),
        args.zone.zone.as_deref(),
    )
    .await?;
    let volumes = contents.parts.iter().flat_map(|part| {
        let source = FileSource::Backup {
            repository: repository.clone(),
            snapshot: part.snapshot.clone(),
        };
        part.names()
            .into_iter()
            .map(move |name| (name, source.clone()))
    });
    let specs = Vec::from_iter(contents.services.iter().map(crate::restoring::read));
    args.file.get(session, &specs, volumes.collect()).await
}

async fn ls(session: &mut Session, args: &LsArgs) -> Result<(), CliError> {
    let (repository, _) = args.repository.read(session).await?;
    let mut listed: Vec<Summary> = job(
        session,
        None,
        &Job::ListBackups {
            repository: repository.clone(),
        },
    )
    .await?;
    if let Some(zone) = &args.zone.zone {
        let zones = zones::Zones::read(session, &repository).await?;
        listed
            .iter_mut()
            .for_each(|one| one.is_complete = zones.has(&one.id, zone));
        // A zone that has burnt down has backups, but no node.
        if !listed.iter().any(|one| one.is_complete) {
            args.zone.checked(session).await?;
        }
    }
    let now = (session.now)();
    let rows = listed.into_iter().map(|one| {
        let state = if one.is_complete {
            "complete"
        } else {
            "incomplete"
        };
        row([
            ("ID", one.id),
            ("Created", human::ago(&one.taken_at, now)),
            ("Services", one.services.to_string()),
            ("Volumes", one.volumes.to_string()),
            (
                "LeftOut",
                one.left_out_count
                    .map_or("-".to_owned(), |count| count.to_string()),
            ),
            ("State", state.to_owned()),
        ])
    });
    args.list.print(&mut session.out, &LAYOUT, rows.collect())
}
