//! `shoal backup schedule`: shows, sets or ends the schedule of backups, which is a secret of the cluster.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use clap::Args;
use serde_json::{Value, json};
use shoal_api_types::{
    jobs::{FullSchedule, Job, RATE_LABEL, Retention, Schedule},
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
const DAY: u64 = 86_400;
const EVERY_MIN: Duration = Duration::from_secs(60);

/// Options of `backup schedule`.
#[derive(Args, Debug)]
pub(crate) struct ScheduleArgs {
    /// Make a backup now, and then at this interval, such as 24h
    #[arg(long, value_parser = values::span, value_name = "TIME")]
    every: Option<Duration>,
    /// Begin the later backups at this local time, such as 03:30
    #[arg(long, requires = "every", value_name = "HH:MM", value_parser = time_of_day)]
    at: Option<u32>,
    /// How many of the last scheduled backups to keep; older ones are deleted
    #[arg(long, default_value_t = 14, requires = "every", value_parser = clap::value_parser!(u16).range(1..))]
    keep: u16,
    /// Also keep the last backup of this many days
    #[arg(long, requires = "every", value_name = "COUNT")]
    keep_daily: Option<u16>,
    /// Also keep the last backup of this many weeks
    #[arg(long, requires = "every", value_name = "COUNT")]
    keep_weekly: Option<u16>,
    /// Also keep the last backup of this many months
    #[arg(long, requires = "every", value_name = "COUNT")]
    keep_monthly: Option<u16>,
    /// Also make each backup in this repository, with the same password
    #[arg(long, requires = "every", value_name = "REPO")]
    second_repo: Option<String>,
    /// End the schedule; the backups stay
    #[arg(long, conflicts_with = "every")]
    off: bool,
    #[command(flatten)]
    rate: super::zones::RateArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
}

/// In seconds since midnight.
fn time_of_day(text: &str) -> Result<u32, &'static str> {
    let time =
        jiff::civil::Time::strptime("%H:%M", text).map_err(|_| "write a time such as 03:30")?;
    Ok(
        u32::from(time.hour().unsigned_abs()) * 3_600
            + u32::from(time.minute().unsigned_abs()) * 60,
    )
}

impl ScheduleArgs {
    /// `None`: only `--keep` counts.
    fn retention(&self) -> Option<Retention> {
        let counts = [self.keep_daily, self.keep_weekly, self.keep_monthly];
        let [daily, weekly, monthly] = counts.map(|count| count.unwrap_or(0).into());
        counts.iter().any(Option::is_some).then_some(Retention {
            last: self.keep.into(),
            daily,
            weekly,
            monthly,
        })
    }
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
    if args.at.is_some()
        && !every.as_secs().is_multiple_of(DAY)
        && !DAY.is_multiple_of(every.as_secs())
    {
        return Err(CliError::usage(
            "with --at, --every must be whole days, or fit into a day, such as 24h or 6h",
        ));
    }
    let (repository, node) = args.repository.read(session).await?;
    let second = (args.second_repo.as_ref())
        .map(|place| super::repository::at(place, &node, repository.password.clone()));
    let second = second.transpose()?;
    if second
        .as_ref()
        .is_some_and(|second| second.location == repository.location)
    {
        return Err(CliError::usage("--second-repo must differ from --repo"));
    }
    let preparing = |repository| Job::PrepareSchedule {
        schedule: Schedule {
            repository,
            every: every.as_secs(),
            keep: args.retention().map_or(args.keep, |_| u16::MAX).into(),
            repository_id: String::new(),
            sealing_key: None,
        },
    };
    // The order must be allowed before the repository changes.
    plan::check(
        session,
        vec![json!({"Secret": {"Name": format!("backup-schedule-{node}")}})],
    )
    .await?;
    // A wrong password should show now, and not in the log of tomorrow night.
    let (base, is_new): (Schedule, bool) = job(session, None, &preparing(repository)).await?;
    let mut schedule = FullSchedule {
        base,
        at: args.at,
        retention: args.retention(),
        second: None,
    };
    if let Some(second) = second {
        if schedule.sealing_key.is_some() {
            return Err(CliError::failed(
                "a locked cluster has only one repository for backups",
            ));
        }
        let (second, is_new): (Schedule, bool) = job(session, None, &preparing(second)).await?;
        if is_new {
            let place = shown(&second.repository.location);
            (session.out).note(&harmless(&format!("{place}: {NEW_REPOSITORY}")))?;
        }
        schedule.second = Some((second.repository, second.repository_id));
    }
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
        .and_then(|json| serde_json::from_slice::<FullSchedule>(&json).ok());
    let mut schedule = match schedule {
        Some(old) if Some(&old.repository_id) == id.as_ref() => FullSchedule {
            base: Schedule {
                repository: read.clone(),
                sealing_key: None,
                ..old.base
            },
            ..old
        },
        Some(old) if matches!(old.repository.location, Location::Remote(_)) => old,
        _ => {
            let words = harmless(secret.labels.get(WORDS_LABEL).map_or("", String::as_str));
            return session.out.note(&format!("warning: set the schedule of backups again, on the machine with its folder. It was: {words}"));
        }
    };
    if let Some((second, _)) = (schedule.second).take_if(|(one, id)| {
        !matches!(one.location, Location::Remote(_)) || *id == schedule.base.repository_id
    }) {
        session.out.note(&harmless(&format!(
            "warning: set the schedule again to use {}, too",
            shown(&second.location)
        )))?;
    }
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
    schedule: &FullSchedule,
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
    let hour = schedule
        .at
        .map(|at| format!(" at {:02}:{:02}", at / 3_600, at / 60 % 60));
    let places = Vec::from_iter(schedule.repositories().map(|(one, _)| shown(&one.location)));
    let Retention {
        last,
        daily,
        weekly,
        monthly,
    } = schedule.retention();
    let periods = [(daily, "daily"), (weekly, "weekly"), (monthly, "monthly")]
        .into_iter()
        .filter(|(count, _)| *count > 0);
    let words = format!(
        "every {interval}{} to {}, keeping {last}{}{limit}",
        hour.unwrap_or_default(),
        places.join(" and "),
        String::from_iter(periods.map(|(count, kind)| format!(" and {count} {kind}"))),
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
