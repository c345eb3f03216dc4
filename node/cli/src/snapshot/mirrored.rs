//! Restored data is on one disk until it has been copied into its mirror. The command waits for that.

use std::{collections::BTreeSet, time::Duration};

use shoal_client::error::CliError;
use shoal_scheduler::recovery::DataOverview;
use tokio::time::{sleep, timeout};

use crate::{restoring::Restore, session::Session};

const LOOK_EVERY: Duration = Duration::from_millis(250);
const PATIENCE: Duration = Duration::from_secs(600);

/// Those volumes that are mirrored on several disks.
pub(super) async fn redundant<'a>(
    session: &Session,
    restores: &'a [Restore],
) -> Result<BTreeSet<&'a str>, CliError> {
    let overview: DataOverview = session
        .client
        .find("/shoal/v1/recovery")
        .await?
        .unwrap_or_default();
    let names = restores.iter().flat_map(Restore::names);
    Ok(names
        .filter(|name| {
            overview
                .mirror_of(name)
                .is_some_and(|mirror| mirror.disks > 1)
        })
        .collect())
}

/// `before`: what [`redundant`] has returned before the restore.
pub(super) async fn wait(
    session: &mut Session,
    restores: &[Restore],
    before: &BTreeSet<&str>,
) -> Result<(), CliError> {
    if before.is_empty() {
        return Ok(());
    }
    session.out.note(
        "Copying the data into the mirror. Until that is done, no other machine can take over",
    )?;
    let _step = session.out.step("Copying the data into the mirror");
    let copying = async {
        loop {
            sleep(LOOK_EVERY).await;
            if redundant(session, restores).await?.is_superset(before) {
                return Ok(());
            }
        }
    };
    match timeout(PATIENCE, copying).await {
        Ok(copied) => copied,
        Err(_) => session
            .out
            .note("warning: the restored data is still on one disk only: see shoal status"),
    }
}
