//! Waits until the volumes of removed services have left their mirror.

use std::time::{Duration, Instant};

use shoal_api_types::jobs::DataJob;
use shoal_client::error::CliError;

use super::cluster::{Cluster, Deployed};
use crate::{
    format::words::harmless,
    mirror::{reason, volumes},
    restoring::{is_admin, job},
    session::Session,
};

/// An agent or a helper may be restarting.
const FAILING_TIME_MAX: Duration = Duration::from_secs(30);

/// Waits until the volumes of removed services are plain files again, for Docker Compose and for their deletion.
pub(super) async fn until_copied_out(
    session: &mut Session,
    removed: &[Deployed],
) -> Result<(), CliError> {
    let Some(image) = removed.iter().find_map(|one| one.spec.mirror()) else {
        return Ok(());
    };
    if !is_admin(session).await? {
        return session.out.note("The data leaves its mirror in the background. Until then, its folders and volumes are outdated");
    }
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
    let _step = session.out.step("Copying the data out of its mirror");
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
                        "the services are removed, but their data is still in its mirror: {}. Until that is solved, their folders and volumes are outdated. `shoal compose up -d` goes on with the mirror",
                        reason(&error)
                    ))));
                }
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }
    Ok(())
}
