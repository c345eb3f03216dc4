//! `shoal status`: the cluster on one screen.

use clap::Args;
use shoal_api_types::{
    apps::plain::PlainApp,
    objects::{AppStatus, MachineMemory, Status},
};
use shoal_client::error::CliError;
use shoal_scheduler::capacity::size_text;

use crate::{
    format::{colours, table::align, words::harmless},
    session::Session,
    zone::ZoneArgs,
};

/// The exit status if there is an alarm.
const ALARMED: u8 = 4;

/// Options of `status`.
#[derive(Args, Debug)]
pub(crate) struct StatusArgs {
    /// Format of the output
    #[arg(long, value_parser = ["table", "json"], default_value = "table")]
    format: String,
    #[command(flatten)]
    zone: ZoneArgs,
}

pub(crate) async fn run(session: &mut Session, args: &StatusArgs) -> Result<(), CliError> {
    let status = match &args.zone.zone {
        Some(zone) => {
            session
                .client
                .get(format!("/shoal/v1/status?zone={zone}"))
                .await?
        }
        None => session.status().await?,
    };
    match args.format == "json" {
        true => session.out.line(&serde_json::json!(status).to_string())?,
        false => session.out.data(screen(&status, session.out.has_colours))?,
    }
    session.out.flush()?;
    if args.format != "json" && args.zone.zone.is_none() {
        // Older agents lack the list, and only admins get it.
        let apps = session
            .client
            .get::<Vec<_>>("/shoal/v1/status/compose")
            .await;
        session.out.data(offers(&apps.unwrap_or_default()))?;
    }
    session.out.flush()?;
    if args.format != "json"
        && args.zone.zone.is_none()
        && let Some(table) = crate::disk_use::table(session).await
    {
        session.out.data(table)?;
        session.out.flush()?;
    }
    if status.alarms.is_empty() {
        Ok(())
    } else {
        Err(CliError::Status(ALARMED))
    }
}

/// The apps that Docker Compose runs, each with the command that takes it over.
fn offers(apps: &[PlainApp]) -> String {
    if apps.is_empty() {
        return String::new();
    }
    let mut lines =
        vec!["UNDER DOCKER COMPOSE\tMACHINE\tFOLDER\tTO TAKE IT OVER, TYPE THERE".to_owned()];
    lines.extend(
        apps.iter()
            .flat_map(|app| rows(&[&app.name, &app.machine, &app.folder], &[], &app.command)),
    );
    format!("\n{}", align(&lines))
}

/// A row, and one more for each further item of its last column.
fn rows(cells: &[&str], items: &[String], none: &str) -> Vec<String> {
    let first = cells
        .iter()
        .copied()
        .chain([items.first().map_or(none, String::as_str)]);
    let further = items
        .iter()
        .skip(1)
        .map(|item| "\t".repeat(cells.len()) + &harmless(item));
    std::iter::once(Vec::from_iter(first.map(harmless)).join("\t"))
        .chain(further)
        .collect()
}

pub(crate) fn memory_text(memory: &MachineMemory) -> String {
    format!("{} of {}", size_text(memory.used), size_text(memory.size))
}

/// Where an app runs, and what it uses.
fn place_of(app: &AppStatus) -> String {
    let machines = match app.machines.len() {
        ..4 => app.machines.join(", "),
        count => format!("{count} machines"),
    };
    match app.memory {
        1.. if app.running > 0 => format!("{machines} ({})", size_text(app.memory)),
        _ => machines,
    }
}

fn state_of(app: &AppStatus) -> String {
    match app.desired {
        0 => app.state.clone(),
        _ if app.state == "frozen" => app.state.clone(),
        desired => format!("{} of {desired} running", app.running),
    }
}

fn screen(status: &Status, has_colours: bool) -> String {
    let alarms = status
        .alarms
        .iter()
        .map(|text| format!("ALARM: {}", harmless(text)));
    let mut lines = Vec::from_iter(alarms.map(|line| {
        if has_colours {
            colours::red(&line)
        } else {
            line
        }
    }));
    lines.extend(lines.is_empty().then(|| "No alarms.".to_owned()));
    let warnings = status
        .warnings
        .iter()
        .chain(status.apps.iter().flat_map(|app| &app.warnings));
    lines.extend(warnings.map(|text| format!("warning: {}", harmless(text))));
    lines.extend((status.notifies == Some(false)).then(|| {
        "Nobody gets a message about alarms. To change that: shoal notify add URL".to_owned()
    }));
    lines.extend(status.advice.iter().map(|text| harmless(text)));
    let mut apps = vec!["APP\tSTATE\tPROTECTION\tRUNS ON\tURL".to_owned()];
    apps.extend(status.apps.iter().flat_map(|app| {
        rows(
            &[&app.name, &state_of(app), &app.protection, &place_of(app)],
            &app.urls,
            "",
        )
    }));
    let mut machines = vec!["MACHINE\tSTATE\tMEMORY\tIF IT DIES".to_owned()];
    machines.extend(status.machines.iter().flat_map(|one| {
        rows(
            &[
                &one.name,
                &one.state,
                &one.memory.as_ref().map(memory_text).unwrap_or_default(),
            ],
            &one.if_it_dies,
            if matches!(one.state.as_str(), "down" | "offline") {
                ""
            } else {
                "no app stops"
            },
        )
    }));
    format!(
        "{}\n\n{}\n{}",
        lines.join("\n"),
        align(&apps),
        align(&machines)
    )
}
