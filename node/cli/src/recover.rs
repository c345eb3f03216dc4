//! `shoal recover`: brings an app with copies back now, in the way that loses least.

use clap::Args;
use shoal_api_types::objects::Service;
use shoal_client::error::CliError;
use shoal_scheduler::recovery::{CopiedData, DataOverview, Recovery, Refusal, Step};

use crate::{format::words::harmless, restoring, session::Session, snapshot, zone::ZoneArgs};

/// Options of `recover`.
#[derive(Args, Debug)]
pub(crate) struct RecoverArgs {
    /// Name of a project, stack or service
    name: String,
    /// Confirm that the missing machines are off; if they run, the app may run twice
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    zone: ZoneArgs,
}

/// What happens to the data of the cluster. Older agents tell nothing.
pub(crate) async fn overview(session: &Session) -> Result<DataOverview, CliError> {
    Ok(session
        .client
        .find("/shoal/v1/recovery")
        .await?
        .unwrap_or_default())
}

/// The same for some services.
pub(crate) async fn overview_of(
    session: &Session,
    services: impl Iterator<Item = &Service> + Clone,
) -> Result<DataOverview, CliError> {
    let mut overview = overview(session).await?;
    overview.retain(|id| services.clone().any(|one| one.id == id.to_string()));
    Ok(overview)
}

/// The data with copies of some services, in a zone if one is named.
async fn copied(
    session: &Session,
    services: &[Service],
    zone: Option<&str>,
) -> Result<Vec<CopiedData>, CliError> {
    let Some(zone) = zone else {
        return Ok(overview_of(session, services.iter()).await?.copied);
    };
    let mut overview: DataOverview = session
        .client
        .get(format!("/shoal/v1/recovery?zone={zone}"))
        .await?;
    overview.retain(|id| services.iter().any(|one| one.id == id.to_string()));
    Ok(overview.copied)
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
    let zone = args.zone.zone.as_deref();
    let (all, name) = (
        copied(session, &services, zone).await?,
        harmless(&args.name),
    );
    if all.is_empty() && zone.is_none() && services.iter().any(|one| one.spec.is_per_zone()) {
        return Err(CliError::failed(format!(
            "{name} has no data with copies in this zone. To name another: --zone"
        )));
    }
    if all.is_empty() {
        return Err(CliError::failed(format!(
            "{name} has no data with copies. To see what it waits for: shoal ps"
        )));
    }
    let lacks_voters = all.iter().any(|one| one.lacks_voters);
    if lacks_voters && services.iter().any(|one| one.spec.is_per_zone()) {
        return Err(CliError::failed(
            "most machines of this zone can't be reached. If only its uplink is down, the zone goes on by itself: wait for it. Otherwise start its machines. Only if they are lost for good, remove them with shoal node rm --force",
        ));
    }
    if lacks_voters && all.iter().any(|one| one.mirror.is_some()) {
        session.out.note("warning: the missing machines may have later writes than this one. Starting one of them loses least")?;
    }
    let recovery = Recovery::of(&all, args.force).map_err(|refusal| CliError::failed(match refusal {
        Refusal::AwaitsLastCopy => format!("the machine with the data of {name} is still making its last copy. Try again in a moment"),
        Refusal::Blocked(words) => harmless(&words),
        _ => format!("machines are missing. If they run, but can't be reached from here, {name} would run twice. If you are sure that they are off, add --force"),
    }))?;
    for data in all.iter().filter(|one| one.wanted_restore().is_none()) {
        let words = harmless(&format!("{}: {}", data.name, data.words));
        match data.step {
            Step::Stay => session.out.line(&format!("Nothing to do for {words}"))?,
            Step::Alone | Step::Blocked(_) => {}
            _ => session.out.line(&words)?,
        }
    }
    restore(session, &services, &recovery.restores, zone).await?;
    // This comes last. Otherwise the cluster could begin a restore of its own.
    if recovery.starts_voters {
        let answer = session
            .client
            .post("/shoal/v1/voters/start?force=true", None)
            .await?;
        session.warn(&answer)?;
        session.out.line("This machine now goes on without the missing ones, and apps with their data here start within seconds. Start the other machines only where they reach this one")?;
    }
    Ok(())
}

async fn restore(
    session: &mut Session,
    services: &[Service],
    wanted: &[(String, Option<String>)],
    zone: Option<&str>,
) -> Result<(), CliError> {
    if wanted.is_empty() {
        return Ok(());
    }
    let fetched = snapshot::restore::fetch(session, wanted).await?;
    // Meanwhile, the home may have returned, or the cluster may have restored the data itself.
    let now = copied(session, services, zone).await?;
    if wanted
        .iter()
        .all(|(id, _)| now.iter().any(|one| one.restorable.as_ref() == Some(id)))
    {
        return fetched.put_in_place(session).await;
    }
    fetched.discard(session).await;
    Err(CliError::failed(
        "nothing was restored, because newer data may be within reach now. If the app is still down, type this again",
    ))
}
