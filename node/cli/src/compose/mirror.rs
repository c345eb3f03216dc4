//! `up --mirror`: checks the machines before anything changes, and waits until volumes have left their mirror.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use shoal_api_types::jobs::DataJob;
use shoal_client::error::CliError;
use shoal_scheduler::{spec::ServiceSpec, task::Slot, volume::saved_volumes};

use super::{
    cluster::{Cluster, Deployed},
    summary,
};
use crate::{format::words::harmless, restoring::job, session::Session};

/// An agent or a helper may be restarting.
const FAILING_TIME_MAX: Duration = Duration::from_secs(30);

/// The mirrored volumes of some services, each with the folder for which it stands.
fn volumes<'a>(specs: impl Iterator<Item = &'a ServiceSpec>) -> BTreeSet<(String, Option<String>)> {
    let all = specs
        .filter(|spec| spec.mirror().is_some())
        .flat_map(|spec| saved_volumes(spec, Slot::Number(1), ""));
    all.map(|mut one| {
        (
            one.volume.name,
            one.labels.remove(shoal_scheduler::spec::Folder::PATH_LABEL),
        )
    })
    .collect()
}

/// Refuses to turn a mirror on that could not work. `is_asked`: whether this command has `--mirror`.
pub(super) async fn check(
    session: &Session,
    cluster: &Cluster,
    deployed: &[Deployed],
    specs: &[ServiceSpec],
    is_asked: bool,
) -> Result<(), CliError> {
    check_leaving(session, cluster, deployed, specs).await?;
    let refusal = |why: &str| CliError::failed(harmless(&format!("can't mirror this app: {why}")));
    let (volumes, is_on) = (
        volumes(specs.iter()),
        deployed.iter().any(|one| one.spec.mirror().is_some()),
    );
    if is_on || (volumes.is_empty() && !is_asked) {
        return Ok(());
    }
    let data = summary::data(deployed, cluster);
    let homes = BTreeSet::from_iter(
        data.iter()
            .filter(|one| volumes.iter().any(|(name, _)| *name == one.mount.source))
            .map(|one| one.home.as_str()),
    );
    if homes.len() > 1 {
        return Err(refusal(
            "its data is on several machines. Bring it together first: shoal volume move",
        ));
    }
    let is_empty = volumes.is_empty();
    job::<()>(
        session,
        homes.first().copied(),
        &DataJob::CheckMirror {
            volumes: volumes.into_iter().collect(),
        },
    )
    .await
    .map_err(|error| refusal(&error.to_string()))?;
    match is_empty {
        true => Err(refusal(
            "it has no data with which another machine could go on",
        )),
        false => Ok(()),
    }
}

/// Refuses to turn a mirror off whose data would not fit outside of it.
async fn check_leaving(
    session: &Session,
    cluster: &Cluster,
    deployed: &[Deployed],
    specs: &[ServiceSpec],
) -> Result<(), CliError> {
    let turned_off = deployed.iter().map(|one| &one.spec).filter(|old| {
        specs
            .iter()
            .any(|new| new.name == old.name && new.mirror().is_none())
    });
    let (volumes, data) = (
        Vec::from_iter(volumes(turned_off)),
        summary::data(deployed, cluster),
    );
    let Some(first) = data
        .iter()
        .find(|one| volumes.iter().any(|(name, _)| *name == one.mount.source))
    else {
        return Ok(());
    };
    job(
        session,
        Some(&first.home),
        &DataJob::CheckLeavingMirror { volumes },
    )
    .await
    .map_err(|error| {
        CliError::failed(harmless(&format!(
            "can't copy this app's data out of its mirror: {error}"
        )))
    })
}

/// Waits until the volumes of removed services are plain files again, for Docker Compose and for their deletion.
pub(super) async fn until_copied_out(
    session: &mut Session,
    removed: &[Deployed],
) -> Result<(), CliError> {
    let Some(image) = removed.iter().find_map(|one| one.spec.mirror()) else {
        return Ok(());
    };
    let (cluster, others) = (
        Cluster::fetch(&session.client).await?,
        Deployed::named(session, image, &[]).await?,
    );
    let leaving = &volumes(removed.iter().map(|one| &one.spec))
        - &volumes(others.iter().map(|one| &one.spec));
    let question = DataJob::IsLeavingMirror {
        image: image.to_owned(),
        volumes: leaving.into_iter().map(|(name, _)| name).collect(),
    };
    session.out.progress("Copying the data out of its mirror")?;
    for node in cluster
        .nodes
        .iter()
        .filter(|node| node.spec.role == "manager" && node.status.state == "ready")
    {
        let mut worked_at = Instant::now();
        loop {
            match job(session, Some(&node.id), &question).await {
                Ok(false) => break,
                Ok(true) => worked_at = Instant::now(),
                Err(_) if worked_at.elapsed() < FAILING_TIME_MAX => {}
                Err(error) => {
                    return Err(CliError::failed(harmless(&format!(
                        "the services are removed, but their data is still in its mirror: {error}. Until that is solved, their folders and volumes are outdated. `shoal compose up -d` goes on with the mirror"
                    ))));
                }
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }
    Ok(())
}
