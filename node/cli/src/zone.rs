//! `shoal zone`, and what other commands say about zones.

use super::{
    format::rows::{Layout, ListArgs, row},
    session::Session,
};
use crate::format::human;
use clap::Subcommand;
use shoal_api_types::objects::Node;
use shoal_api_types::objects::Zone;
use shoal_client::error::CliError;
use std::time::Duration;

pub(crate) const PATH: &str = "/shoal/v1/zones";
const LAYOUT: Layout = Layout {
    table: "{{.Name}}\t{{.State}}\t{{.Nodes}}\t{{.LastContact}}\t{{.Uplink}}\t{{.Voters}}\t{{.Behind}}",
    headers: &[
        ("Name", "NAME"),
        ("State", "STATE"),
        ("Nodes", "NODES"),
        ("LastContact", "LAST CONTACT"),
        ("Uplink", "UPLINK"),
        ("Voters", "VOTERS"),
        ("Behind", "BEHIND"),
    ],
    quiet: "Name",
};

/// The option of commands that can be about one zone.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct ZoneArgs {
    /// The zone that is meant, such as one shop of a fleet
    #[arg(long, value_parser = shoal_scheduler::spec::zone::parse)]
    pub(crate) zone: Option<String>,
}

impl ZoneArgs {
    /// The zone, if one is named. It must have a node.
    pub(crate) async fn checked(&self, session: &Session) -> Result<Option<&str>, CliError> {
        let Some(name) = &self.zone else {
            return Ok(None);
        };
        match exists(session, name).await? {
            true => Ok(Some(name)),
            false => Err(CliError::failed(format!(
                "zone {name} has no node: see shoal zone ls"
            ))),
        }
    }
}

/// Fails if the agent does not get the news of a zone, so that it knows neither its tasks nor its data.
pub(crate) async fn check_followed(session: &Session, name: &str) -> Result<(), CliError> {
    let target = shoal_client::query::Target::new("/shoal/v1/recovery").with("zone", name);
    session
        .client
        .get::<serde_json::Value>(target)
        .await
        .map(drop)
}

/// Whether a zone has a node.
pub(crate) async fn exists(session: &Session, name: &str) -> Result<bool, CliError> {
    let zones: Vec<Zone> = session.client.get(PATH).await?;
    Ok(zones.iter().any(|zone| zone.name == name))
}

/// The zones that should run any of these services for each zone.
pub(crate) async fn running(session: &Session, services: &[String]) -> Result<Vec<Zone>, CliError> {
    let mut zones: Vec<Zone> = session.client.find(PATH).await?.unwrap_or_default();
    zones.retain(|zone| {
        zone.services
            .iter()
            .any(|one| one.wanted > 0 && services.contains(&one.name))
    });
    Ok(zones)
}

#[derive(Subcommand, Debug)]
pub(crate) enum ZoneCommand {
    /// List zones, with their state and the traffic of their uplinks
    #[command(visible_alias = "list")]
    Ls(ListArgs),
}

pub(crate) async fn run(
    session: &mut Session,
    ZoneCommand::Ls(args): ZoneCommand,
) -> Result<(), CliError> {
    let (zones, now) = (
        session.client.get::<Vec<Zone>>(PATH).await?,
        (session.now)(),
    );
    let rows = zones.into_iter().map(|zone| {
        let contact = match zone
            .offline_seconds
            .and_then(|seconds| now.checked_sub(Duration::from_secs(seconds)).ok())
        {
            Some(at) => human::ago(&at.to_string(), now),
            None if zone.nodes_up > 0 => "now".to_owned(),
            None => "before this agent started".to_owned(),
        };
        let behind = Vec::from_iter(
            zone.services
                .iter()
                .filter(|one| one.behind)
                .map(|one| one.name.as_str()),
        );
        row([
            ("Name", zone.name),
            ("State", zone.state),
            ("Nodes", format!("{}/{}", zone.nodes_up, zone.nodes)),
            ("LastContact", contact),
            ("Uplink", shoal_options::size::show(zone.uplink_bytes)),
            ("Voters", zone.voters.join(", ")),
            ("Behind", behind.join(", ")),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())
}

/// A line for each zone that is offline, or does not run the current spec of a service.
pub(crate) fn notes(zones: &[Zone], service: &str) -> Vec<String> {
    zones
        .iter()
        .filter_map(|zone| {
            let one = zone.services.iter().find(|one| one.name == service)?;
            let state = match (zone.nodes_up, one.behind) {
                (0, true) => "is offline and behind. It catches up when it is back".to_owned(),
                (0, false) => "is offline. Its tasks are shown as it last reported them".to_owned(),
                _ if !one.pending.is_empty() => format!("can't run a task: {}", one.pending),
                (_, true) => "is behind".to_owned(),
                (_, false) => return None,
            };
            Some(format!("{service}: zone {} {state}", zone.name))
        })
        .collect()
}

/// Names the zones that are offline, below a list that counts tasks.
pub(crate) async fn tell_offline(session: &mut Session) -> Result<(), CliError> {
    let zones: Vec<Zone> = session.client.get(PATH).await?;
    let offline = Vec::from_iter(
        zones
            .iter()
            .filter(|zone| zone.nodes_up == 0)
            .map(|zone| zone.name.as_str()),
    );
    if offline.is_empty() {
        return Ok(());
    }
    session.out.note(&format!(
        "Offline zones, whose tasks may still run: {}",
        offline.join(", ")
    ))
}

/// The zone of a node.
pub(crate) fn of(node: &Node) -> &str {
    shoal_scheduler::spec::zone::of(&node.spec.labels)
}
