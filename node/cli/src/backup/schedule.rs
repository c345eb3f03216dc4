//! `shoal backup schedule`: shows, sets or ends the schedule of backups, which is a secret of the cluster.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use clap::Args;
use serde_json::{Value, json};
use shoal_api_types::{
    jobs::{Job, RATE_LABEL, Schedule},
    objects::{File, FileContents, Info, spec},
    protection::LastBackup,
    repository::{Location, Repository},
};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values;
use shoal_scheduler::{spec::quantity, volume::SCHEDULE_LABEL};

use super::{
    super::{
        file,
        format::{human, words::harmless},
        plan, restoring,
        restoring::job,
        session::Session,
    },
    repository::{NEW_REPOSITORY, RepositoryArgs, shown},
};

/// The label of the secret that describes the schedule to people.
const WORDS_LABEL: &str = "shoal.backups";
const EVERY_MIN: Duration = Duration::from_secs(60);

/// Options of `backup schedule`.
#[derive(Args, Debug)]
pub(crate) struct ScheduleArgs {
    /// Make a backup now, and then at this interval, such as 24h
    #[arg(long, value_parser = values::span, value_name = "TIME")]
    every: Option<Duration>,
    /// How many scheduled backups to keep; older ones are deleted
    #[arg(long, default_value_t = 14, requires = "every", value_parser = clap::value_parser!(u16).range(1..))]
    keep: u16,
    /// End the schedule; the backups stay
    #[arg(long, conflicts_with = "every")]
    off: bool,
    #[command(flatten)]
    rate: super::zones::RateArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
}

pub(super) async fn run(session: &mut Session, args: &ScheduleArgs) -> Result<(), CliError> {
    if args.rate.limit.is_some() && args.every.is_none() {
        return Err(CliError::usage("--limit needs --every"));
    }
    let earlier = secrets(session).await?;
    match (args.every, args.off) {
        (None, false) => {
            return show(
                session,
                earlier.iter().max_by_key(|one| one.created_at.as_str()),
            )
            .await;
        }
        (None, true) => {}
        (Some(every), _) => set(session, args, every).await?,
    }
    for secret in earlier {
        session
            .client
            .delete(Target::new("/secrets").segment(&secret.id))
            .await?;
    }
    if args.off {
        session.out.line("No backups are scheduled")?;
    }
    Ok(())
}

async fn set(session: &mut Session, args: &ScheduleArgs, every: Duration) -> Result<(), CliError> {
    if every < EVERY_MIN {
        return Err(CliError::usage("--every must be at least 1m"));
    }
    let (repository, node) = args.repository.read(session).await?;
    let schedule = Schedule {
        repository,
        every: every.as_secs(),
        keep: args.keep.into(),
        repository_id: String::new(),
        sealing_key: None,
    };
    // The order must be allowed before the repository changes.
    plan::check(
        session,
        vec![json!({"Secret": {"Name": format!("backup-schedule-{node}")}})],
    )
    .await?;
    // A wrong password should show now, and not in the log of tomorrow night.
    let (schedule, is_new): (Schedule, bool) =
        job(session, None, &Job::PrepareSchedule { schedule }).await?;
    if is_new {
        session.out.note(NEW_REPOSITORY)?;
    }
    super::repository::warn_of_same_disk(session, schedule.repository.clone()).await?;
    store(session, &schedule, node, args.rate.limit).await
}

async fn secrets(session: &Session) -> Result<Vec<File>, CliError> {
    let mut all: Vec<File> = session.client.get("/secrets").await?;
    all.retain(|secret| secret.spec.labels.contains_key(SCHEDULE_LABEL));
    Ok(all)
}

/// Sets the schedule of a backup, unless the cluster has one. `read`: the repository from which the backup comes.
pub(super) async fn restore(
    session: &mut Session,
    secret: &Value,
    read: &Repository,
) -> Result<(), CliError> {
    if !secrets(session).await?.is_empty() {
        return Ok(());
    }
    let id: Option<String> = job(
        session,
        None,
        &Job::Identify {
            repository: read.clone(),
        },
    )
    .await?;
    let secret: FileContents = spec::read(secret);
    let schedule = BASE64
        .decode(&secret.data)
        .ok()
        .and_then(|json| serde_json::from_slice::<Schedule>(&json).ok());
    let schedule = match schedule {
        Some(old) if Some(&old.repository_id) == id.as_ref() => Schedule {
            repository: read.clone(),
            sealing_key: None,
            ..old
        },
        Some(old) if matches!(old.repository.location, Location::Remote(_)) => old,
        _ => {
            let words = harmless(secret.labels.get(WORDS_LABEL).map_or("", String::as_str));
            return session.out.note(&format!("warning: set the schedule of backups again, on the machine with its folder. It was: {words}"));
        }
    };
    let info: Info = session.client.get("/info").await?;
    let rate = secret
        .labels
        .get(RATE_LABEL)
        .and_then(|rate| rate.parse().ok());
    store(session, &schedule, info.swarm.node_id.clone(), rate).await
}

/// `node`: the id of the node that makes the backups.
async fn store(
    session: &mut Session,
    schedule: &Schedule,
    node: String,
    rate: Option<u64>,
) -> Result<(), CliError> {
    let interval = quantity::short_text(Duration::from_secs(schedule.every));
    let limit = rate
        .map(|rate| {
            format!(
                ", at {} per second and zone",
                shoal_options::size::show(rate)
            )
        })
        .unwrap_or_default();
    let words = format!(
        "every {interval} to {}, keeping {}{limit}",
        shown(&schedule.repository.location),
        schedule.keep
    );
    let name = format!("backup-schedule-{:x}", (session.now)().as_millisecond());
    let labels = [
        (SCHEDULE_LABEL.to_owned(), node),
        (WORDS_LABEL.to_owned(), words.clone()),
    ];
    let labels = labels
        .into_iter()
        .chain(rate.map(|rate| (RATE_LABEL.to_owned(), rate.to_string())));
    let spec = file::spec(&name, labels, None, json!(schedule).to_string().as_bytes());
    let written = session.client.post("/secrets/create", Some(&spec)).await?;
    session
        .out
        .line(&format!("Backups {words}. The first one begins now"))?;
    session.warn(&written)
}

/// Fails if the last backup has failed, so that a monitoring script can use the exit status.
async fn show(session: &mut Session, secret: Option<&File>) -> Result<(), CliError> {
    let Some(secret) = secret else {
        return session.out.line("No backups are scheduled");
    };
    let label = |name: &str| secret.spec.labels.get(name).map_or("", String::as_str);
    let machines = restoring::machines(session).await?;
    let own = machines.iter().find(|one| one.id == label(SCHEDULE_LABEL));
    let name = own.map_or("a removed node", |one| &one.name);
    session.out.line(&format!(
        "Backups {}, by {name}",
        harmless(label(WORDS_LABEL))
    ))?;
    let is_up = own.is_some_and(|one| one.is_ready);
    let mut last = LastBackup::default();
    for machine in machines
        .iter()
        .filter(|one| one.is_ready && (!is_up || one.id == label(SCHEDULE_LABEL)))
    {
        let found: LastBackup = job(session, Some(&machine.id), &Job::LastBackup).await?;
        if found.schedule == secret.id.as_str() && found.at >= last.at {
            last = found;
        }
    }
    let age = human::span(
        (session.now)()
            .as_second()
            .saturating_sub(last.at.try_into().unwrap_or(0)),
    )
    .to_lowercase();
    match last.trouble.as_str() {
        _ if last.at == 0 && !is_up => Err(CliError::failed(format!(
            "scheduled backups have stopped: {name} is down or is not a manager"
        ))),
        _ if last.at == 0 => session.out.line("The first backup has not ended yet"),
        "" if (session.now)().as_second().unsigned_abs() > last.at + 2 * last.every + 600 => {
            Err(CliError::failed(format!(
                "the last backup was made {age} ago, so the next one is overdue, or hangs: see the log of {name}"
            )))
        }
        "" => session.out.line(&format!(
            "The last backup is {}, made {age} ago",
            harmless(&last.id)
        )),
        trouble => Err(CliError::failed(format!(
            "the last backup has failed, {age} ago: {}",
            harmless(trouble)
        ))),
    }
}
