//! `shoal recover`: brings an app with copies back now, in the way that loses least.

use clap::Args;
use shoal_api_types::objects::Service;
use shoal_client::error::CliError;
use shoal_scheduler::recovery::{DataOverview, Obstacle, Step};

use crate::{format::words::harmless, restoring, session::Session, snapshot};

/// Options of `recover`.
#[derive(Args, Debug)]
pub(crate) struct RecoverArgs {
    /// Name of a project, stack or service
    name: String,
    /// Go on without most voters. Confirms that the missing machines are off: if they run, the app may run twice
    #[arg(long)]
    force: bool,
}

/// What happens to the data of the cluster. Older agents tell nothing.
pub(crate) async fn overview(session: &Session) -> DataOverview {
    session
        .client
        .get("/shoal/v1/recovery")
        .await
        .unwrap_or_default()
}

/// The same for some services.
pub(crate) async fn overview_of(
    session: &Session,
    services: impl Iterator<Item = &Service> + Clone,
) -> DataOverview {
    let mut overview = overview(session).await;
    overview.retain(|id| services.clone().any(|one| one.id == id.to_string()));
    overview
}

pub(crate) fn warn(session: &mut Session, overview: &DataOverview) -> Result<(), CliError> {
    overview
        .warnings()
        .iter()
        .try_for_each(|words| session.out.note(&format!("warning: {}", harmless(words))))
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, args: RecoverArgs) -> Result<(), CliError> {
    restoring::check_admin(session).await?;
    let services = restoring::services_of(session, Some(&args.name)).await?;
    let (all, name) = (
        overview_of(session, services.iter()).await.copied,
        harmless(&args.name),
    );
    if all.is_empty() {
        return Err(CliError::failed(format!(
            "{name} has no data with copies. To see what it waits for: shoal ps"
        )));
    }
    let lacks_voters = all.iter().any(|one| one.lacks_voters);
    if lacks_voters && services.iter().any(|one| one.spec.is_per_zone()) {
        return Err(CliError::failed(
            "most voters of this zone are missing. Start them, or remove them with shoal node rm --force",
        ));
    }
    if lacks_voters && !args.force {
        return Err(CliError::failed(format!(
            "most voters are missing. If they run, but can't be reached from here, {name} would run twice. If you are sure that they are off, add --force"
        )));
    }
    let mut ids = Vec::new();
    for data in &all {
        let words = harmless(&format!("{}: {}", data.name, data.words));
        match (data.step, &data.restorable) {
            (
                Step::AwaitReturn | Step::Blocked(Obstacle::Manual | Obstacle::NoMajority),
                Some(id),
            ) => ids.push(id.clone()),
            (Step::Alone | Step::Blocked(Obstacle::NoMajority), _) => {}
            (Step::Blocked(_), _) => return Err(CliError::failed(words)),
            _ => session.out.line(&format!("Nothing to do for {words}"))?,
        }
    }
    if !ids.is_empty() {
        snapshot::restore::run(session, &ids, None).await?;
    }
    // This comes last. Otherwise the cluster could begin a restore of its own.
    if lacks_voters {
        let answer = session
            .client
            .post("/shoal/v1/voters/start?force=true", None)
            .await?;
        session.warn(&answer)?;
        session.out.line("This machine is now the only voter, and tasks with their data here start within seconds. Start the other machines only where they reach this one")?;
    }
    Ok(())
}
