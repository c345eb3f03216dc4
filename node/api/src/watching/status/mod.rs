//! `GET /shoal/v1/status[?zone=]`: what is wrong, how each app is, and what the death of each machine would cost. It asks no other
//! machine.

mod apps;
mod folders;
mod losses;
pub(crate) mod plain_apps;
mod zone;

use std::collections::BTreeMap;

use axum::{extract::State, response::Response};
use shoal_api_types::{
    apps::{NOTIFY_LABEL, labelled_secrets},
    objects::{MachineStatus, Site, Status},
    restoring,
};
use shoal_host::wall_time;
use shoal_scheduler::{
    condition::Subject,
    spec::{Availability, namespace},
    view::{ClusterView, NodeStatus, NodeView},
};

use super::{notices, overview_object::status_word, rebalance, sites};
use crate::{
    backend::{
        handle::{AgentHandle, Question},
        orders::ask,
        person::Person,
    },
    http::{body, error::ApiError, query::Parameters},
    monitor::incidents::Told,
};

pub(crate) async fn get(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let voters = serde_json::from_value(ask(&handle, |reply| Question::Voters { reply }).await?)?;
    let cluster = handle.capacity().await;
    let mut view = handle.view.borrow().clone();
    let (mut protection, now) = (handle.protection(), wall_time::now().as_secs());
    let (only, observed) = (
        parameters.non_empty("zone"),
        handle.monitor.observations.borrow().clone(),
    );
    let tenant = handle
        .person
        .as_ref()
        .filter(|person| person.namespace().is_some());
    let unalarmed = view
        .services
        .values()
        .filter(|one| !observed.current.contains_key(&Subject::Service(one.id)));
    let restores = Vec::from_iter(unalarmed.filter_map(|one| restoring::unfinished(&one.spec)));
    let sites = sites::sites(&handle);
    let mut told = tenant.map_or_else(
        || observed.told(),
        |tenant| told_to(tenant, observed.current.clone(), &view, &sites),
    );
    if let Some(name) = only {
        zone::narrow(&handle, name, &mut view, &mut protection, &mut told.shown).await?;
    }
    let (recovery, mut status) = (handle.recovery(), Status::default());
    let apps = apps::App::all(&view, &protection, &recovery, &cluster);
    [status.alarms, status.warnings] = notices::split(told.shown.clone());
    status
        .warnings
        .extend(crate::monitor::paths::warnings(&view));
    status
        .warnings
        .extend(notices::warnings(&view, &recovery, &told, now));
    status.warnings.retain(|text| !status.alarms.contains(text));
    if tenant.is_none() {
        status.warnings.extend(restores);
        crate::cluster::rounds::add_to_status(&handle, &mut status);
        let rebooting = (recovery
            .planned
            .machines
            .iter()
            .filter_map(|id| view.nodes.get(id)))
        .filter(|node| node.status == NodeStatus::Down && !told.machines.contains_key(&node.id));
        (status.warnings).extend(rebooting.map(|node| format!("{} is rebooting", node.hostname)));
        let has_address = view
            .nodes
            .values()
            .any(|node| !node.facts.notifies.is_empty());
        status.notifies =
            Some(has_address || labelled_secrets(&view, NOTIFY_LABEL).next().is_some());
        status.advice.extend(
            (only.is_none() && told.machines.is_empty())
                .then(|| rebalance::advice(&view, &cluster))
                .flatten(),
        );
    }
    status.apps = apps::describe(&view, &apps, &sites, now);
    folders::add_warnings(&mut status, &view, &apps, &told);
    crate::apps::records::add_to_status(&handle, &mut status);
    crate::apps::updates::routes::add_to_status(&handle, &mut status);
    let unwatched = zone::unwatched(&handle, &view).await?;
    for node in view
        .nodes
        .values()
        .filter(|node| !node.has_left && only.is_none_or(|zone| zone == node.spec.zone()))
    {
        let mut machine = MachineStatus::default();
        (machine.name, machine.state) = (node.hostname.clone(), state_of(&handle, node).to_owned());
        (machine.if_it_dies, machine.comebacks) =
            losses::Death::of(&view, node, &cluster, &voters, now).forecast(&apps);
        machine.memory = rebalance::memory_of(&cluster, node.id)
            .filter(|_| tenant.is_none() && !handle.view.borrow().is_distant(node.id));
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

fn state_of(handle: &AgentHandle, node: &NodeView) -> &'static str {
    match (status_word(node), node.spec.availability) {
        ("ready", Availability::Drain) => "drained",
        ("ready", Availability::Pause) => "paused",
        ("unknown", _) if handle.view.borrow().is_offline(node.id) => "offline",
        (word, _) => word,
    }
}

/// The alarms that concern a namespace. It gets no stories, because these name the apps of others.
fn told_to(
    tenant: &Person,
    mut alarms: BTreeMap<Subject, String>,
    view: &ClusterView,
    sites: &[Site],
) -> Told {
    alarms.retain(|subject, text| {
        *text = tenant.shown_text(text);
        match subject {
            Subject::Service(id) | Subject::OtherWriter(id) => view.services.contains_key(id),
            Subject::Site(url) | Subject::SiteWarning(url) => {
                sites.iter().any(|site| site.url == *url)
            }
            Subject::Copies(name)
            | Subject::CopyDamage(name)
            | Subject::Room(name)
            | Subject::Drill(name)
            | Subject::Image(name)
            | Subject::Restore(name, _) => namespace::of(name) == tenant.namespace(),
            Subject::Node(_) | Subject::Engine(_) | Subject::Address(..) => true,
            Subject::Disk(_)
            | Subject::State
            | Subject::Backups
            | Subject::BackupDamage
            | Subject::BackupDrill(_) => false,
        }
    });
    Told {
        shown: alarms,
        ..Told::default()
    }
}
