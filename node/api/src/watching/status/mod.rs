//! `GET /shoal/v1/status[?zone=]`: what is wrong, how each app is, and what the death of each machine would cost. It asks no other
//! machine.

mod apps;
mod losses;
mod zone;

use axum::{extract::State, response::Response};
use shoal_api_types::{
    apps::{NOTIFY_LABEL, labelled_secrets},
    objects::{MachineStatus, Status},
    restoring,
};
use shoal_host::wall_time;
use shoal_scheduler::spec::Availability;

use super::{overview_object::status_word, sites};
use crate::{
    backend::{
        handle::{AgentHandle, Question},
        orders::ask,
    },
    http::{body, error::ApiError, query::Parameters},
    monitor::Subject,
};

pub(crate) async fn get(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let voters = serde_json::from_value(ask(&handle, |reply| Question::Voters { reply }).await?)?;
    let (mut view, mut protection, now) = (
        handle.view.borrow().clone(),
        handle.protection(),
        wall_time::now().as_secs(),
    );
    let (only, mut alarms) = (
        parameters.non_empty("zone"),
        handle.monitor.observations.borrow().alarms.clone(),
    );
    let unalarmed = view
        .services
        .values()
        .filter(|one| !alarms.contains_key(&Subject::Service(one.id)));
    let restores = Vec::from_iter(unalarmed.filter_map(|one| restoring::unfinished(&one.spec)));
    if let Some(name) = only {
        zone::narrow(&handle, name, &mut view, &mut protection, &mut alarms).await?;
    }
    let recovery = handle.recovery();
    let (apps, sites) = (
        apps::App::all(&view, &protection, &recovery),
        sites::sites(&handle),
    );
    let tenant = handle
        .person
        .as_ref()
        .filter(|person| person.namespace().is_some());
    let mut status = Status::default();
    status.warnings = crate::monitor::paths::warnings(&view);
    status
        .warnings
        .extend(restores.into_iter().filter(|_| tenant.is_none()));
    for (subject, text) in alarms {
        // A restore is over, so there is nothing to repair.
        let list = if matches!(subject, Subject::Restore(..)) {
            &mut status.warnings
        } else {
            &mut status.alarms
        };
        let Some(tenant) = tenant else {
            list.push(text);
            continue;
        };
        let is_visible = match &subject {
            Subject::Service(id) => view.services.contains_key(id),
            Subject::Site(url) | Subject::SiteWarning(url) => {
                sites.iter().any(|site| site.url == *url)
            }
            Subject::Copies(name) | Subject::Image(name) | Subject::Restore(name, _) => {
                shoal_scheduler::spec::namespace::of(name) == tenant.namespace()
            }
            Subject::Node(_) | Subject::Engine(_) | Subject::Address(..) => true,
            Subject::Disk(_) | Subject::Backups => false,
        };
        list.extend(is_visible.then(|| tenant.shown_text(&text)));
    }
    status.warnings.extend_from_slice(&view.warnings);
    status.notifies = tenant.is_none().then(|| {
        labelled_secrets(&view, NOTIFY_LABEL).next().is_some()
            || view
                .nodes
                .values()
                .any(|node| !node.facts.notifies.is_empty())
    });
    let unwatched = zone::unwatched(&handle, &view).await?;
    status.apps = apps::describe(&view, &apps, &sites, now);
    crate::apps::records::add_to_status(&handle, &mut status);
    for node in view
        .nodes
        .values()
        .filter(|node| !node.has_left && only.is_none_or(|zone| zone == node.spec.zone()))
    {
        let mut machine = MachineStatus::default();
        let state = match (status_word(node), node.spec.availability) {
            ("ready", Availability::Drain) => "drained",
            ("ready", Availability::Pause) => "paused",
            ("unknown", _) if handle.view.borrow().is_offline(node.id) => "offline",
            (word, _) => word,
        };
        (machine.name, machine.state) = (node.hostname.clone(), state.to_owned());
        machine.if_it_dies = losses::of(&view, node, &apps, &voters, now);
        if unwatched.iter().any(|zone| zone == node.spec.zone()) {
            machine
                .if_it_dies
                .push("ask the head office about the apps of its zone".to_owned());
        }
        status.machines.push(machine);
    }
    status
        .machines
        .sort_by(|one, other| one.name.cmp(&other.name));
    body::json(&status)
}
