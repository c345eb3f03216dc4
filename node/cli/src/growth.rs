//! Announces the restarts that a new machine causes in Compose apps.

use std::collections::BTreeSet;

use shoal_api_types::objects::{Node, Service};
use shoal_client::error::CliError;
use shoal_scheduler::{app::Protection, placement};

use crate::{app::record_of, format::words::harmless, session::Session};

/// With so many managers, the cluster turns automatic restores on: see `scheduler/src/peer/operating/failover.rs`.
const MANAGERS_MIN: usize = 3;

/// Names the apps that restart once the cluster has enough managers. `only`: the app about which the user has asked.
pub(crate) async fn announce(session: &mut Session, only: Option<&str>) -> Result<(), CliError> {
    let apps = waiting(session, only).await.unwrap_or_default();
    if apps.is_empty() {
        return Ok(());
    }
    session.out.note(&harmless(&format!(
        "With three machines, automatic restores begin. For that, these apps restart once, half a minute after the third has joined: {}. \
         To prevent that: shoal compose -p APP up -d --restore-after never",
        apps.join(", ")
    )))
}

/// Names the services whose replicas a new machine may take over.
pub(crate) async fn announce_spreading(session: &mut Session) -> Result<(), CliError> {
    // The user may not know them.
    let services: Vec<Service> = session.client.get("/services").await.unwrap_or_default();
    let spreading = services.iter().map(|one| &one.spec).filter(|spec| {
        spec.project().is_some() && spec.mode.slots() > 1 && placement::may_be_drawn(spec)
    });
    let names = Vec::from_iter(spreading.map(|spec| spec.name.as_str())).join(", ");
    match names.is_empty() {
        true => Ok(()),
        false => session.out.note(&harmless(&format!(
            "Some replicas of these services move to a new machine, while the others go on: {names}"
        ))),
    }
}

/// `None`: there are none, or the user may not know.
async fn waiting(session: &Session, only: Option<&str>) -> Option<Vec<String>> {
    let nodes: Vec<Node> = session.client.get("/nodes").await.ok()?;
    if nodes
        .iter()
        .filter(|node| node.spec.role == "manager")
        .count()
        >= MANAGERS_MIN
    {
        return None;
    }
    let services: Vec<Service> = session.client.get("/services").await.ok()?;
    let manual = services.iter().filter(|one| {
        one.spec
            .copies()
            .is_some_and(|copies| copies.restore_after.is_none())
    });
    let apps = manual.filter_map(|one| one.spec.project());
    let mut all = Vec::new();
    for app in BTreeSet::from_iter(apps.filter(|app| only.is_none_or(|only| only == *app))) {
        let wish = record_of(session, app).await.ok()??.protection;
        let is_wanted = wish
            .labels(true)
            .get("shoal.restore_after")
            .is_some_and(|wait| wait != "never");
        all.extend((is_wanted && !wish.0.contains_key(Protection::MIRROR)).then(|| app.to_owned()));
    }
    Some(all)
}
