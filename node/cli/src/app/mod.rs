//! `shoal app`, and the orders about whole apps that other commands give. The cluster carries them out.

mod moves;
mod older_agent;
mod ordering;
mod update;

use clap::{Args, Subcommand};
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::app::{AppRecord, Version};

pub(crate) use self::ordering::{App, record_of};
use crate::{
    format::{
        human,
        rows::{Layout, ListArgs, Row, row},
        words::harmless,
    },
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.Version}}\t{{.Replaced}}\t{{.RanWell}}\t{{.Revision}}\t{{.Images}}",
    headers: &[
        ("Version", "VERSION"),
        ("Replaced", "REPLACED"),
        ("RanWell", "RAN WELL"),
        ("Revision", "FILES"),
        ("Images", "IMAGES"),
        ("Snapshots", "SNAPSHOTS"),
    ],
    quiet: "Version",
};

/// The option of the commands that update or remove an app.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct UndoArgs {
    /// Take no snapshot of the app's data first; the change then can't be undone
    #[arg(long)]
    pub(crate) no_snapshot: bool,
}

/// Subcommands of `app`.
#[derive(Subcommand, Debug)]
pub(crate) enum AppCommand {
    /// Update apps to newer images, now or regularly; a failed update goes back if that loses no write
    Update(update::UpdateArgs),
    /// Follow the operation of an app until it ends, or show how the last one has ended
    Watch {
        /// Name of the project or stack
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        app: String,
    },
    /// Give the operation of an app up
    Cancel {
        /// Name of the project or stack
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        app: String,
        /// Do so even if it has begun to change the app
        #[arg(long)]
        force: bool,
        /// Only show what the operation does now
        #[arg(long)]
        plan: bool,
    },
    /// List the versions to which `compose undo` can go back
    History {
        /// Name of the project or stack
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        app: String,
        #[command(flatten)]
        list: ListArgs,
    },
}

fn target(app: &str) -> Target {
    Target::new("/shoal/v1/apps").segment(app)
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: AppCommand) -> Result<(), CliError> {
    match &command {
        AppCommand::Update(args) => update::run(session, args).await,
        AppCommand::Watch { app } => watch(session, app).await,
        AppCommand::Cancel { app, force, plan } => cancel(session, app, *force, *plan).await,
        AppCommand::History { app, list } => {
            let record = existing(session, app).await?;
            let mut rows = Vec::new();
            for version in record.versions.iter().rev() {
                rows.push(history_row(session, version).await);
            }
            list.print(&mut session.out, &LAYOUT, rows)
        }
    }
}

/// The record of an app, or an error if there is no such app.
async fn existing(session: &Session, app: &str) -> Result<AppRecord, CliError> {
    let record = record_of(session, app)
        .await?
        .ok_or_else(older_agent::refusal)?;
    if record == AppRecord::default() {
        let all: Vec<shoal_api_types::objects::Service> = session.client.get("/services").await?;
        if !all
            .iter()
            .any(|one| one.spec.stack().unwrap_or(&one.spec.name) == app)
        {
            return Err(CliError::failed(format!(
                "there is no app {}: see shoal status",
                harmless(app)
            )));
        }
    }
    Ok(record)
}

async fn watch(session: &mut Session, app: &str) -> Result<(), CliError> {
    let record = existing(session, app).await?;
    if update::is_under_way(session, app).await {
        return update::follow(session, app).await;
    }
    if record.operation.is_none() && moves::under_way(session, app).await?.is_some() {
        return moves::watch(session, app).await;
    }
    let last = record
        .operation
        .map(|one| (one.id, one.kind))
        .or(record.outcomes.last().map(|one| (one.id, one.kind)));
    let Some((id, kind)) = last else {
        return session
            .out
            .line(&format!("{app} has no operation in progress"));
    };
    ordering::Watcher::new(app, id)
        .until(session, |_| false)
        .await?
        .map_or(Ok(()), Err)?;
    session.out.line(&format!("The {kind} of {app} is done"))
}

async fn cancel(session: &mut Session, app: &str, force: bool, plan: bool) -> Result<(), CliError> {
    let operation = existing(session, app).await?.operation;
    if operation.is_none() && update::is_under_way(session, app).await {
        return Err(CliError::failed(format!(
            "{app} is getting newer images. To go back: shoal compose -p {app} undo"
        )));
    }
    if !plan {
        let written = session
            .client
            .delete(target(app).then("/operation").with("force", force))
            .await?;
        session.out.line(app)?;
        return session.warn(&written);
    }
    let effect = match operation {
        Some(one) => format!(
            "The {} would end at this step: {}",
            one.kind,
            one.activity()
        ),
        None => match moves::under_way(session, app).await? {
            Some(state) => format!("This move would end: {state}"),
            None => format!("{app} has no operation in progress"),
        },
    };
    session.out.line(&harmless(&effect))
}

async fn history_row(session: &Session, version: &Version) -> Row {
    let mut images = Vec::new();
    for spec in version.services() {
        let image = &spec.container().image;
        // The image may be gone. An older agent answers with its volumes.
        let found = session.client.find::<serde_json::Value>(format!(
            "/distribution/{image}/json?volumes=true&version=true"
        ));
        let found = found.await.ok().flatten().unwrap_or_default();
        images.push(match found["Version"].as_str() {
            None | Some("") => short_image(image),
            Some(label) => format!("{} ({label:.40})", short_image(image)),
        });
    }
    let snapshots = version.snapshots.iter().flat_map(|one| one.ids.clone());
    let ran_well = if version.ran_well { "yes" } else { "no" };
    let revision = version.revision.as_deref().unwrap_or_default();
    row([
        ("Version", version.number.to_string()),
        ("Replaced", age_of(session, version)),
        ("RanWell", ran_well.to_owned()),
        ("Revision", harmless(revision)),
        ("Images", harmless(&images.join(", "))),
        ("Snapshots", harmless(&Vec::from_iter(snapshots).join(","))),
    ])
}

/// When a version was replaced, such as `3 hours ago`.
pub(crate) fn age_of(session: &Session, version: &Version) -> String {
    let at = jiff::Timestamp::from_millisecond(version.replaced_at.try_into().unwrap_or(0))
        .unwrap_or_default();
    human::ago(&at.to_string(), (session.now)())
}

fn short_image(image: &str) -> String {
    image.split_once("@sha256:").map_or_else(
        || image.to_owned(),
        |(name, digest)| format!("{name}@{digest:.12}"),
    )
}
