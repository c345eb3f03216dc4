//! Checks the machines before a deployment turns a mirror on or off.

use std::collections::BTreeSet;

use serde_json::Value;
use shoal_api_types::{
    jobs::DataJob,
    objects::{Service, Volume},
};
use shoal_client::{client::REFUSAL_PREFIX, error::CliError};
use shoal_scheduler::{
    spec::{Folder, ServiceSpec},
    task::Slot,
    volume::saved_volumes,
};

use crate::{
    format::words::harmless,
    restoring::{is_admin, job, read},
    session::Session,
};

/// Names of volumes, each with the folder for which it stands.
type Volumes = BTreeSet<(String, Option<String>)>;

/// The mirrored volumes of some services.
pub(crate) fn volumes<'a>(specs: impl Iterator<Item = &'a ServiceSpec>) -> Volumes {
    let all = specs
        .filter(|spec| spec.mirror().is_some())
        .flat_map(|spec| saved_volumes(spec, Slot::Number(1), ""));
    all.map(|mut one| (one.volume.name, one.labels.remove(Folder::PATH_LABEL)))
        .collect()
}

/// What an agent has answered, for the middle of a sentence.
pub(crate) fn reason(error: &CliError) -> String {
    harmless(error.to_string().trim_start_matches(REFUSAL_PREFIX))
}

/// Refuses a change that could not work. `is_asked`: whether the command has `--mirror`.
pub(crate) async fn check(
    session: &Session,
    deployed: &[Service],
    planned: &[(String, Value)],
    is_asked: bool,
) -> Result<(), CliError> {
    let before = Vec::from_iter(deployed.iter().map(|one| read(one.spec.json())));
    let after = Vec::from_iter(planned.iter().map(|(_, json)| read(json)));
    let is_on = |specs: &[ServiceSpec]| specs.iter().any(|spec| spec.mirror().is_some());
    if !(is_asked || is_on(&before) || is_on(&after)) || !is_admin(session).await? {
        return Ok(());
    }
    let (change, result) = if is_on(&before) {
        let turned_off = before.iter().filter(|old| {
            after
                .iter()
                .any(|new| new.name == old.name && new.mirror().is_none())
        });
        (
            "copy this app's data out of its mirror",
            check_leaving(session, volumes(turned_off)).await,
        )
    } else {
        (
            "mirror this app",
            check_entering(session, volumes(after.iter()), deployed.is_empty()).await,
        )
    };
    result.map_err(|error| CliError::failed(format!("can't {change}: {}", reason(&error))))
}

/// `is_removed`: whether the app has no services now.
async fn check_entering(
    session: &Session,
    volumes: Volumes,
    is_removed: bool,
) -> Result<(), CliError> {
    let (homes, is_empty) = (homes(session, &volumes).await?, volumes.is_empty());
    // The home may have died before the data had left the mirror. Then only a mirror brings the app back.
    if is_removed && homes.iter().any(|home| home.is_down) {
        return Ok(());
    }
    // Without services, a user could move no data.
    if !is_removed && homes.iter().any(|home| home.node_id != homes[0].node_id) {
        return Err(CliError::failed(
            "its data is on several machines. Bring it together first: shoal volume move",
        ));
    }
    let question = DataJob::CheckMirror {
        volumes: volumes.into_iter().collect(),
    };
    job::<()>(
        session,
        homes.first().map(|home| home.node_id.as_str()),
        &question,
    )
    .await?;
    match is_empty {
        true => Err(CliError::failed(
            "it has no data with which another machine could go on",
        )),
        false => Ok(()),
    }
}

async fn check_leaving(session: &Session, volumes: Volumes) -> Result<(), CliError> {
    let Some(home) = homes(session, &volumes).await?.pop() else {
        return Ok(());
    };
    job(
        session,
        Some(&home.node_id),
        &DataJob::CheckLeavingMirror {
            volumes: volumes.into_iter().collect(),
        },
    )
    .await
}

/// Where the data is.
async fn homes(session: &Session, volumes: &Volumes) -> Result<Vec<Volume>, CliError> {
    let all: Vec<Volume> = session
        .client
        .get("/shoal/v1/volumes?homes-only=true")
        .await?;
    // Homes in use come first.
    let found = volumes.iter().filter_map(|(name, _)| {
        all.iter()
            .find(|home| home.name == *name && !home.is_released)
    });
    Ok(found.cloned().collect())
}
