//! Follows the moves of an app's data, whoever has ordered them.

use std::{collections::BTreeSet, time::Duration};

use shoal_api_types::objects::{Service, Volume};
use shoal_client::error::CliError;

use crate::{format::words::harmless, session::Session};

const LOOK_EVERY: Duration = Duration::from_millis(500);

async fn volumes_of(session: &Session, app: &str) -> Result<Vec<Volume>, CliError> {
    let mut services: Vec<Service> = session.client.get("/services").await?;
    services.retain(|one| one.spec.stack().unwrap_or(&one.spec.name) == app);
    let mut all: Vec<Volume> = super::ordering::ask(
        session,
        shoal_client::query::Target::new("/shoal/v1/volumes"),
    )
    .await?
    .unwrap_or_default();
    all.retain(|volume| {
        !volume.is_copy && services.iter().any(|one| one.spec.name == volume.service)
    });
    Ok(all)
}

fn states(volumes: &[Volume], has_failed: bool) -> BTreeSet<String> {
    let moves = volumes.iter().flat_map(|one| &one.current_move);
    moves
        .filter(|one| one.has_failed == has_failed)
        .map(|one| harmless(&one.message))
        .collect()
}

/// The state of a move that is under way, for users.
pub(super) async fn under_way(session: &Session, app: &str) -> Result<Option<String>, CliError> {
    Ok(states(&volumes_of(session, app).await?, false).pop_first())
}

/// Shows the progress until no data moves, and then where it is.
pub(super) async fn watch(session: &mut Session, app: &str) -> Result<(), CliError> {
    let step = session.out.step("Moving the data");
    let volumes = loop {
        let volumes = volumes_of(session, app).await?;
        let now = states(&volumes, false);
        if now.is_empty() {
            break volumes;
        }
        step.tell(&Vec::from_iter(now).join("; "))?;
        tokio::time::sleep(LOOK_EVERY).await;
    };
    if let Some(why) = states(&volumes, true).pop_first() {
        return Err(CliError::failed(format!(
            "the data stays where it is: {why}"
        )));
    }
    let homes = Vec::from_iter(BTreeSet::from_iter(
        volumes.iter().map(|one| harmless(&one.node)),
    ));
    session
        .out
        .line(&format!("The data of {app} is on {}", homes.join(" and ")))
}
