//! `shoal drill`: starts an app from a throwaway copy, now or regularly.

use std::time::Duration;

use clap::Args;
use shoal_api_types::jobs::{DataJob, DrillReport};
use shoal_client::error::CliError;
use shoal_options::duration;
use shoal_scheduler::{recovery::DrillSource, spec::quantity::short_text};

use crate::{
    cluster_labels,
    format::{table::align, words::harmless},
    restoring,
    session::Session,
};

const EVERY_MIN: Duration = Duration::from_secs(60);

/// Options of `drill`.
#[derive(Args, Debug)]
pub(crate) struct DrillArgs {
    /// Name of an app, as `shoal status` lists it. A schedule without it is for all apps. Without either, list the schedules
    app: Option<String>,
    /// Use the newest scheduled backup instead of the copy
    #[arg(long)]
    backup: bool,
    /// Let the cluster make the drill at this interval, such as 7d
    #[arg(long, value_name = "DURATION", value_parser = interval)]
    every: Option<String>,
    /// End the scheduled drills
    #[arg(long, conflicts_with = "every")]
    off: bool,
}

/// Returns it as labels have it.
fn interval(text: &str) -> Result<String, String> {
    let every = Some(duration::parse(text)?)
        .filter(|every| *every >= EVERY_MIN)
        .ok_or("the least is 1m")?;
    Ok(short_text(every))
}

pub(crate) async fn run(session: &mut Session, args: &DrillArgs) -> Result<(), CliError> {
    restoring::check_admin(session).await?;
    let source = if args.backup {
        DrillSource::Backup
    } else {
        DrillSource::Copy
    };
    if let Some(name) = args.app.as_ref().filter(|_| !args.off)
        && session
            .status()
            .await?
            .apps
            .iter()
            .all(|app| app.name != *name)
    {
        return Err(CliError::failed(format!(
            "there is no app {:.100}: see shoal status",
            harmless(name)
        )));
    }
    match &args.app {
        Some(app) if args.every.is_none() && !args.off => now(session, app, source).await,
        None if args.every.is_none() && !args.off => list(session).await,
        app => schedule(session, app.as_deref(), source, args.every.as_deref()).await,
    }
}

async fn list(session: &mut Session) -> Result<(), CliError> {
    let (labels, mut lines) = (cluster_labels::read(session).await?, Vec::new());
    for source in [DrillSource::Copy, DrillSource::Backup] {
        for (app, every) in cluster_labels::schedules(&labels, &source.label(None)) {
            let apps = harmless(app.unwrap_or("all apps"));
            lines.push(format!("{apps}\t{source}\t{}", harmless(every)));
        }
    }
    if lines.is_empty() {
        let advice = "No drill is scheduled. For one now: shoal drill APP";
        return session.out.line(advice);
    }
    lines.insert(0, "APP\tFROM\tEVERY".to_owned());
    session.out.data(align(&lines))
}

async fn now(session: &mut Session, app: &str, source: DrillSource) -> Result<(), CliError> {
    session.out.progress(&format!(
        "Preparing a drill of {app}. It leaves the real app alone"
    ))?;
    let job = DataJob::Drill {
        app: app.to_owned(),
        source,
        is_here: false,
    };
    let report: DrillReport = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => return Err(CliError::Interrupted("The drill ends, and its copy is removed".to_owned())),
        report = restoring::job(session, None, &job) => report?,
    };
    for line in &report.last_lines {
        session.out.note(&format!("  | {}", harmless(line)))?;
    }
    for note in &report.notes {
        session.out.note(&format!("note: {}", harmless(note)))?;
    }
    let (node, start) = (harmless(&report.drill.node), report.drill.start);
    match &report.drill.failure {
        Some(why) => Err(CliError::failed(format!(
            "{app} has failed its drill on {node}: {}",
            harmless(why)
        ))),
        None => session.out.line(&format!(
            "{app} has passed its drill on {node}: it was ready after {start} s"
        )),
    }
}

async fn schedule(
    session: &mut Session,
    app: Option<&str>,
    source: DrillSource,
    every: Option<&str>,
) -> Result<(), CliError> {
    let common = source.label(None);
    cluster_labels::change(session, |labels| {
        cluster_labels::set_schedule(labels, &common, app, every)
    })
    .await?;
    let apps = harmless(app.unwrap_or("all apps"));
    session.out.line(&match every {
        Some(every) => {
            format!("Drills of {apps} from the {source}: every {every}. A failure is an alarm")
        }
        None => format!("Drills of {apps} from the {source}: off"),
    })
}
