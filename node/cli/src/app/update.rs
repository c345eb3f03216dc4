//! `shoal app update`: lists the apps that have newer images, and lets the cluster update them, now or regularly.

use std::time::Duration;

use clap::Args;
use shoal_api_types::objects::AppStatus;
use shoal_client::{
    error::{CliError, each},
    query::Target,
};
use shoal_scheduler::{app::NO_CHECKS_LABEL, maintenance::Setting};

use crate::{
    cluster_labels::{self, OFF},
    format::{table::align, words::harmless},
    session::Session,
};

const PATH: &str = "/shoal/v1/updates";
const PACE: Duration = Duration::from_secs(1);
/// Each registry that does not answer takes a minute or two.
const ASKING_MAX: Duration = Duration::from_secs(900);

/// Options of `app update`.
#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// Name of the project or stack. Without it, ask the registries, and list all apps
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: Option<String>,
    /// Update all apps that have newer images, one after the other
    #[arg(long, conflicts_with_all = ["app", "auto", "daily_check"])]
    all: bool,
    /// Let the cluster update the app, or all apps, in these hours, such as "Sun 03:00-05:00", or off
    #[arg(long, value_name = "HOURS", value_parser = cluster_labels::window)]
    auto: Option<String>,
    /// Whether the cluster asks the registries each day [default: true]
    #[arg(long, value_name = "BOOL", value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true, conflicts_with_all = ["app", "auto"])]
    daily_check: Option<bool>,
    /// Don't wait for the end of the update
    #[arg(short, long, conflicts_with_all = ["auto", "daily_check", "all"])]
    detach: bool,
    /// Only ask the registries, and show what would be updated
    #[arg(long, conflicts_with_all = ["auto", "daily_check"])]
    plan: bool,
    /// Take no snapshot of the app's data first; the update then can't be undone
    #[arg(long, conflicts_with_all = ["auto", "daily_check"])]
    no_snapshot: bool,
}

pub(super) async fn run(session: &mut Session, args: &UpdateArgs) -> Result<(), CliError> {
    let name = args.app.as_deref();
    if let Some(is_on) = args.daily_check {
        cluster_labels::change(session, |labels| {
            labels.remove(NO_CHECKS_LABEL);
            labels.extend((!is_on).then(|| (NO_CHECKS_LABEL.to_owned(), "true".to_owned())));
        })
        .await?;
        return session.out.line(&format!(
            "The daily check for newer images is {}",
            if is_on { "on" } else { OFF }
        ));
    }
    apps(session, name).await?;
    if let Some(window) = &args.auto {
        return schedule(
            session,
            name,
            Some(window.as_str()).filter(|text| *text != OFF),
        )
        .await;
    }
    let step = session.out.step("Asking the registries for newer images");
    session
        .client
        .patient(ASKING_MAX)
        .post(Target::new(PATH).maybe("app", name), None)
        .await?;
    drop(step);
    let mut found = apps(session, name).await?;
    for words in
        std::collections::BTreeSet::from_iter(found.iter().flat_map(|app| &app.update.unanswered))
    {
        session.out.note(&format!("warning: {}", harmless(words)))?;
    }
    for app in &found {
        for words in &app.update.unchecked {
            session
                .out
                .note(&harmless(&format!("{}: {words}", app.name)))?;
        }
    }
    if name.is_none() && !args.all {
        return list(session, &found);
    }
    let is_left_out = |app: &mut AppStatus| args.all && app.update.newer.is_empty();
    let left_out = found.extract_if(.., is_left_out);
    let skipped = Vec::from_iter(left_out.filter(|app| !app.update.skipped.is_empty()));
    for app in &skipped {
        let (name, offers) = (harmless(&app.name), offers(app, true));
        session.out.note(&format!(
            "Skipping {offers}. To update all the same: shoal app update {name}"
        ))?;
    }
    if found.is_empty() {
        return session.out.line(match skipped.is_empty() {
            true => "No newer image was found",
            false => "No other newer image was found",
        });
    }
    let mut waiting = &found[..];
    each(&found, async |app| {
        waiting = &waiting[1..];
        let result = update(session, app, args, waiting).await;
        if matches!(result, Err(CliError::Failed(_))) && !waiting.is_empty() {
            session.out.note(&format!(
                "warning: {} is not updated. The reason follows at the end",
                app.name
            ))?;
        }
        result
    })
    .await
}

/// All projects and stacks that are not down, or the one with this name.
async fn apps(session: &Session, name: Option<&str>) -> Result<Vec<AppStatus>, CliError> {
    let mut all = session.status().await?.apps;
    all.retain(|app| {
        app.kind != "service" && app.state != "down" && name.is_none_or(|name| app.name == name)
    });
    match name.filter(|_| all.is_empty()) {
        Some(name) => Err(CliError::failed(format!(
            "there is no project or stack {:.100}: see shoal status",
            harmless(name)
        ))),
        None => Ok(all),
    }
}

/// `has_skipped`: with the images that have failed or were undone.
fn offers(app: &AppStatus, has_skipped: bool) -> String {
    let update = &app.update;
    let all = update
        .newer
        .iter()
        .chain(update.skipped.iter().filter(|_| has_skipped));
    let described = all.map(|image| {
        let past = match update.undone.contains(image) {
            true => Some("was undone"),
            false => update
                .skipped
                .contains(image)
                .then_some("has failed before"),
        };
        match Vec::from_iter(
            update
                .versions
                .get(image)
                .map(String::as_str)
                .into_iter()
                .chain(past),
        ) {
            remarks if remarks.is_empty() => image.clone(),
            remarks => format!("{image} ({})", remarks.join("; ")),
        }
    });
    harmless(&Vec::from_iter(described).join(", "))
}

fn list(session: &mut Session, all: &[AppStatus]) -> Result<(), CliError> {
    let rows = all.iter().map(|app| {
        let (update, offers) = (&app.update, offers(app, true));
        let newer = match &offers[..] {
            _ if !update.activity.is_empty() => "being updated",
            "" if !update.unanswered.is_empty() => "not known",
            "" if !update.unchecked.is_empty() => "not all are checked",
            "" => "none",
            some => some,
        };
        let window = match (&update.window[..], &update.hindrance[..]) {
            ("", _) => "no".to_owned(),
            (window, "") => window.to_owned(),
            (_, why) => format!("no, because {why}"),
        };
        format!("{}\t{newer}\t{}", harmless(&app.name), harmless(&window))
    });
    let lines = ["APP\tNEWER IMAGES\tUPDATED BY ITSELF".to_owned()]
        .into_iter()
        .chain(rows);
    session.out.data(align(&Vec::from_iter(lines)))
}

/// `waiting`: the apps whose turn comes later.
async fn update(
    session: &mut Session,
    app: &AppStatus,
    args: &UpdateArgs,
    waiting: &[AppStatus],
) -> Result<(), CliError> {
    let (name, offers) = (&app.name, offers(app, !args.all));
    if offers.is_empty() && app.update.activity.is_empty() {
        return match app.update.unanswered.is_empty() {
            true if !app.update.unchecked.is_empty() => session
                .out
                .line(&format!("No newer image was found for {name}")),
            true => session.out.line(&format!("{name} has the newest images")),
            false => Err(CliError::failed(format!("{name} stays as it is"))),
        };
    }
    if !app.update.hindrance.is_empty() {
        let why = harmless(&app.update.hindrance);
        session.out.note(&format!(
            "warning: {name} can't go back by itself, because {why}"
        ))?;
    }
    if args.plan {
        return session
            .out
            .line(&format!("{name} would get a newer {offers}"));
    }
    session
        .client
        .post(
            Target::new(PATH)
                .segment(name)
                .with("only-new", args.all)
                .with("no-snapshot", args.no_snapshot),
            None,
        )
        .await?;
    session
        .out
        .progress(&format!("Updating {name} to a newer {offers}"))?;
    if args.detach {
        return Ok(());
    }
    let mut words = format!("The update of {name} goes on: see shoal app watch {name}");
    if !waiting.is_empty() {
        let names = Vec::from_iter(waiting.iter().map(|app| app.name.as_str()));
        words = format!("{words}\nNot begun: {}", names.join(", "));
    }
    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted(words)),
        ended = follow_from(session, name, if args.all { &app.update.skipped } else { &[] }) => ended,
    }
}

/// Whether an app is getting newer images.
pub(super) async fn is_under_way(session: &Session, name: &str) -> bool {
    let found = apps(session, Some(name)).await.unwrap_or_default();
    found.iter().any(|app| !app.update.activity.is_empty())
}

pub(super) async fn follow(session: &mut Session, name: &str) -> Result<(), CliError> {
    follow_from(session, name, &[]).await
}

/// `left_out`: the skipped images that the update does not try.
async fn follow_from(
    session: &mut Session,
    name: &str,
    left_out: &[String],
) -> Result<(), CliError> {
    let step = session.out.step("Waiting for the cluster");
    loop {
        let app = apps(session, Some(name)).await?.swap_remove(0);
        let update = app.update;
        if update.activity.is_empty() {
            return match &update.failure[..] {
                "" if update.skipped.iter().any(|one| !left_out.contains(one)) => {
                    Err(CliError::failed(format!(
                        "{name} is not updated, because somebody has brought its former images back"
                    )))
                }
                "" if app.running == 0 && app.state != "running" => Err(CliError::failed(format!(
                    "{name} has the newer images, but does not run now: see shoal status"
                ))),
                "" => session.out.line(&format!("{name} is updated")),
                why => Err(CliError::failed(harmless(why))),
            };
        }
        step.tell(&update.activity)?;
        tokio::time::sleep(PACE).await;
    }
}

async fn schedule(
    session: &mut Session,
    name: Option<&str>,
    window: Option<&str>,
) -> Result<(), CliError> {
    let common = Setting::Updates.label(None);
    cluster_labels::change(session, |labels| {
        cluster_labels::set_schedule(labels, &common, name, window)
    })
    .await?;
    for app in apps(session, name)
        .await?
        .iter()
        .filter(|app| window.is_some() && !app.update.hindrance.is_empty())
    {
        session.out.note(&harmless(&format!(
            "warning: {} is left out, because {}",
            app.name, app.update.hindrance
        )))?;
    }
    session.out.line(&format!(
        "Automatic updates of {}: {}",
        name.unwrap_or("all apps"),
        window.unwrap_or(OFF)
    ))
}
