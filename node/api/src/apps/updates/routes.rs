//! What users see of the updates of images, and how they order one.

use std::collections::BTreeSet;

use axum::{extract::State, http::StatusCode};
use shoal_api_types::objects::{AppUpdate, Status};
use shoal_host::wall_time;
use shoal_scheduler::{
    app::Updates,
    maintenance::Setting,
    view::{ClusterView, harmless},
};

use super::{DAY, Updater, apps, asking, hindrance, name_of, offers, services_of, versions};
use crate::{
    apps::records::full_name,
    backend::handle::AgentHandle,
    http::{
        error::ApiError,
        query::{Id, Parameters},
    },
};

fn updater_of(handle: AgentHandle) -> Result<Updater, ApiError> {
    let view = handle.view.borrow().clone();
    if view
        .nodes
        .get(&view.this_node)
        .is_none_or(|me| me.is_demoted)
    {
        return Err(ApiError::Bad(
            "this machine is a worker: type this on a manager".to_owned(),
        ));
    }
    Updater::of(handle).ok_or(ApiError::PageNotFound)
}

fn known(updater: &Updater, app: &str) -> Result<BTreeSet<String>, ApiError> {
    match services_of(&updater.view(), app).is_empty() {
        true => Err(ApiError::NotFound {
            kind: "app",
            id: harmless(app),
        }),
        false => Ok([app.to_owned()].into()),
    }
}

/// `POST /shoal/v1/updates[?app=NAME]`: asks the registries now. The status then has their answers.
pub(crate) async fn check(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<StatusCode, ApiError> {
    let updater = updater_of(handle)?;
    let names = match parameters.non_empty("app") {
        Some(app) => known(&updater, app)?,
        None => apps(&updater.view())
            .into_iter()
            .map(str::to_owned)
            .collect(),
    };
    asking::ask(&updater, &names).await;
    Ok(StatusCode::OK)
}

/// `POST /shoal/v1/updates/{app}`: begins an update to the images that the last question has found. It goes on without the client.
/// `?only-new=true` leaves out those that have failed or were undone, and `?no-snapshot=true` the snapshot.
pub(crate) async fn begin(
    State(handle): State<AgentHandle>,
    Id(app): Id,
    parameters: Parameters,
) -> Result<StatusCode, ApiError> {
    let updater = updater_of(handle)?;
    known(&updater, &app)?;
    let (view, state) = (updater.view(), updater.state(&app));
    if view.people.grants.is_locked()
        || services_of(&view, &app)
            .iter()
            .any(|one| one.spec.is_per_zone())
    {
        let why = hindrance(&view, &app).unwrap_or_default();
        return Err(ApiError::Bad(format!(
            "{app} can't be updated this way, because {why}. Pull its images, and deploy it again"
        )));
    }
    let (mut images, held_back) = (
        offers(&view, &app, &state),
        updater.held_back(&view, &app, &state),
    );
    images.retain(|_, newer| !parameters.flag("only-new") || !held_back.contains(newer));
    if state.trial.is_none() && !images.is_empty() {
        updater
            .begin(&app, images, parameters.flag("no-snapshot"))
            .await;
    }
    Ok(StatusCode::OK)
}

/// `app` is the name that the person knows, and `full` the one with its namespace. `shown` prepares a text for that person.
fn describe(
    updater: &Updater,
    view: &ClusterView,
    [app, full]: [&str; 2],
    state: Updates,
    shown: impl Fn(&str) -> String,
) -> AppUpdate {
    let (mut update, window) = (
        AppUpdate::default(),
        Setting::Updates.window(&view.spec, full),
    );
    let held_back = updater.held_back(view, full, &state);
    for (old, newer) in offers(view, app, &state) {
        let name = shown(name_of(&newer));
        update
            .versions
            .extend(versions(&state, &old, &newer).map(|words| (name.clone(), shown(&words))));
        if !held_back.contains(&newer) {
            update.newer.push(name);
            continue;
        }
        update
            .undone
            .extend((!state.skipped.contains(&newer)).then(|| name.clone()));
        update.skipped.push(name);
    }
    let services = services_of(view, app);
    let unchecked = (state.unchecked.iter()).filter(|(image, _)| {
        services
            .iter()
            .any(|one| one.spec.container().image == **image)
    });
    update.unchecked = unchecked
        .map(|(image, why)| {
            shown(&format!(
                "{} is not checked for newer versions, because {why}",
                name_of(image)
            ))
        })
        .collect();
    update.window = window.map(|(_, text)| text.to_owned()).unwrap_or_default();
    hindrance(view, app)
        .unwrap_or_default()
        .clone_into(&mut update.hindrance);
    update.unanswered = state
        .unanswered
        .iter()
        .map(|(host, why)| {
            shown(&format!(
                "{host} can't be asked for newer images, because {why}"
            ))
        })
        .collect();
    update.activity = state
        .trial
        .map(|trial| {
            shown(
                Some(&trial.activity[..])
                    .filter(|text| !text.is_empty())
                    .unwrap_or("Waiting for its turn"),
            )
        })
        .unwrap_or_default();
    if let Some(last) = state.last {
        (update.ended_at, update.failure) = (
            last.at,
            last.failure.as_deref().map(shown).unwrap_or_default(),
        );
    }
    update
}

pub(crate) fn add_to_status(handle: &AgentHandle, status: &mut Status) {
    let Some(updater) = Updater::of(handle.clone()) else {
        return;
    };
    let (view, all) = (
        updater.view(),
        updater.storage.overview().borrow().updates.clone(),
    );
    let shown = |text: &str| {
        harmless(
            &handle
                .person
                .as_ref()
                .map_or(text.to_owned(), |person| person.shown_text(text)),
        )
    };
    for app in status.apps.iter_mut().filter(|app| app.kind != "service") {
        let full = full_name(handle, &app.name);
        let state = all.get(&full).cloned().unwrap_or_default();
        let update = describe(&updater, &view, [&app.name, &full], state, shown);
        // After an undo or another change, the advice would mislead.
        let is_unchanged = services_of(&view, &app.name)
            .iter()
            .all(|one| one.updated_at.as_secs() <= update.ended_at);
        let is_news = update.activity.is_empty()
            && is_unchanged
            && wall_time::now().as_secs().abs_diff(update.ended_at) < DAY.as_secs();
        app.warnings
            .extend(Some(update.failure.clone()).filter(|words| is_news && !words.is_empty()));
        app.warnings.extend(
            (!update.activity.is_empty())
                .then(|| format!("{} is being updated. {}", app.name, update.activity)),
        );
        app.update = update;
    }
    let scheduled = status
        .apps
        .iter()
        .filter(|app| !app.update.window.is_empty());
    status.warnings.extend(BTreeSet::from_iter(
        scheduled.flat_map(|app| app.update.unanswered.clone()),
    ));
    let offered = status
        .apps
        .iter()
        .filter(|app| !app.update.newer.is_empty() && app.update.activity.is_empty());
    let names = crate::monitor::words::listed(offered.map(|app| app.name.as_str()));
    status.advice.extend(
        (!names.is_empty())
            .then(|| format!("There are newer images for {names}: see shoal app update")),
    );
}
