//! `shoal machine upgrade`, `reboot` and their kin: give the cluster the order, and watch it. The machines carry it out.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use shoal_api_types::objects::{Node, RoundOrder, Status};
use shoal_client::error::CliError;
use shoal_scheduler::{maintenance::Setting, spec::zone};

use super::{packages::Source, uploading};
use crate::{
    cluster_labels::{self, OFF},
    format::{table::align, words::harmless},
    session::Session,
};

const PATH: &str = "/shoal/v1/round";
const PACE: Duration = Duration::from_secs(2);
/// This machine's agent is away for a moment during its own turn.
const MISSES_MAX: u32 = 150;

/// Options of all rounds.
#[derive(Args, Debug)]
pub(crate) struct RoundArgs {
    /// The zone that goes ahead of all others [default: the first shop that is online]
    #[arg(long, value_name = "ZONE", value_parser = zone::parse)]
    first: Option<String>,
    /// Don't wait for the end
    #[arg(short, long)]
    detach: bool,
}

/// Options of `machine schedule`.
#[derive(Args, Debug)]
pub(crate) struct ScheduleArgs {
    /// Reboot machines in turn in these hours if their system asks for it, such as "Sun 03:00-05:00", or off
    #[arg(long, value_name = "HOURS", value_parser = cluster_labels::window)]
    reboots: Option<String>,
    /// Begin no upgrade or reboot in these hours, such as "Mon-Sat 08:00-20:00", or off
    #[arg(long, value_name = "HOURS", value_parser = cluster_labels::window)]
    hold: Option<String>,
    /// The zone for which that counts [default: all]
    #[arg(long, value_parser = zone::parse)]
    zone: Option<String>,
}

/// `packages`: where those of an upgrade are. `None`: the machines reboot.
pub(super) async fn begin(
    session: &mut Session,
    packages: Option<&Source>,
    args: RoundArgs,
) -> Result<(), CliError> {
    let mut order = RoundOrder::default();
    order.first_zone = args.first;
    if let Some(source) = packages {
        (order.version, order.packages) = uploading::upload(session, source).await?;
    }
    let written = session.client.post(PATH, Some(&json!(order))).await?;
    session.warn(&written)?;
    match args.detach {
        true => session
            .out
            .line("The machines take their turns. To follow that: shoal machine watch"),
        false => watch(session).await,
    }
}

pub(super) async fn watch(session: &mut Session) -> Result<(), CliError> {
    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted("The machines go on. To stop them: shoal machine cancel".to_owned())),
        ended = follow(session) => ended,
    }
}

async fn follow(session: &mut Session) -> Result<(), CliError> {
    // `None`: the agent has not answered yet.
    let (step, mut misses) = (session.out.step("Waiting for the agent"), None);
    loop {
        match session.status().await {
            Err(error) if misses.is_none_or(|count| count >= MISSES_MAX) => return Err(error),
            Err(_) => misses = misses.map(|count| count + 1),
            Ok(Status { round, .. }) if !round.failure.is_empty() => {
                return Err(CliError::failed(harmless(&round.failure)));
            }
            Ok(Status { round, .. }) if round.progress.is_empty() => {
                return session.out.line(&match &round.name[..] {
                    "" => "No upgrade or reboot is ordered".to_owned(),
                    name => format!("The {} is complete", harmless(name)),
                });
            }
            Ok(Status { round, .. }) => {
                misses = Some(0);
                step.tell(&round.progress)?;
            }
        }
        tokio::time::sleep(PACE).await;
    }
}

pub(super) async fn cancel(session: &mut Session) -> Result<(), CliError> {
    let written = session.client.delete(PATH).await?;
    session.warn(&written)?;
    session.out.line("No further machine begins its turn")
}

pub(super) async fn schedule(session: &mut Session, args: &ScheduleArgs) -> Result<(), CliError> {
    let (nodes, zone) = (
        session.client.get::<Vec<Node>>("/nodes").await?,
        args.zone.as_deref(),
    );
    if let Some(zone) = zone.filter(|zone| nodes.iter().all(|node| node.spec.zone() != *zone)) {
        return Err(CliError::failed(format!(
            "there is no zone {zone}: see shoal zone ls"
        )));
    }
    let kinds = [
        ("reboots", Setting::Reboots.label(None), &args.reboots),
        ("hold", Setting::Hold.label(None), &args.hold),
    ];
    if args.reboots.is_some() || args.hold.is_some() {
        cluster_labels::change(session, |labels| {
            for (_, common, window) in kinds.iter().filter(|kind| kind.2.is_some()) {
                cluster_labels::set_schedule(
                    labels,
                    common,
                    zone,
                    window.as_deref().filter(|text| *text != OFF),
                );
            }
        })
        .await?;
    }
    let labels = cluster_labels::read(session).await?;
    let rows = kinds.iter().flat_map(|(word, common, _)| {
        cluster_labels::schedules(&labels, common).map(move |(zone, window)| {
            format!(
                "{word}\t{}\t{}",
                harmless(zone.unwrap_or("all")),
                harmless(window)
            )
        })
    });
    let lines = ["WHAT\tZONE\tHOURS".to_owned()].into_iter().chain(rows);
    session.out.data(align(&Vec::from_iter(lines)))
}
