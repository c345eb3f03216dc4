//! Starts no container on the empty mount point of a share, and says when the share of a running one fails.

use std::{io, path::PathBuf, time::Duration};

use shoal_host::shares::{self, Mounted};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::{
    error::EngineError,
    watcher::Watcher,
    watchers::{Trouble, Until},
};
use crate::Assignment;

/// The disks of a NAS may have to spin up.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);
const PACE: Duration = Duration::from_secs(10);

impl Watcher {
    /// The plan may be older than an unmount, and the engine would hang with the server.
    pub(super) async fn check_shares(&self) -> Result<(), EngineError> {
        let trouble = trouble_of(&self.launch, true).await;
        trouble.map_or(Ok(()), |words| Err(EngineError::Refused(words)))
    }

    /// Asks the servers until the result is dropped. The task goes on without them, because it would hang elsewhere, too.
    pub(super) fn watch_shares(&self) -> Option<AbortOnDropHandle<()>> {
        self.launch.spec.shares_in_use().next()?;
        let (shared, launch) = (self.shared.clone(), self.launch.clone());
        Some(AbortOnDropHandle::new(tokio::spawn(async move {
            loop {
                sleep(PACE).await;
                let until = Until::SharesAnswer;
                match trouble_of(&launch, false).await {
                    Some(words) => shared.begin_trouble(launch.task, Trouble { words, until }),
                    None => drop(shared.change(launch.task, |task| task.end_trouble(&until))),
                }
            }
        })))
    }
}

/// `reads_names`: otherwise it only asks for the free room, which lets the server's disks sleep.
async fn trouble_of(launch: &Assignment, reads_names: bool) -> Option<String> {
    for share in launch.spec.shares_in_use() {
        let (point, source) = (PathBuf::from(share.point), share.source.to_owned());
        let checking = tokio::task::spawn_blocking(move || {
            let top = point.clone();
            shares::visit(&point, ANSWER_TIME_MAX, move |mut all| match reads_names {
                true => all.next().transpose().map(drop),
                false => Ok(rustix::fs::statvfs(&top).map(drop)?),
            })?;
            Ok(Mounted::around(&point).is(&source, &point))
        });
        let trouble = match checking.await.map_err(io::Error::from).flatten() {
            Ok(true) => continue,
            Ok(false) => "is not mounted".to_owned(),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => "does not answer".to_owned(),
            Err(error) => format!("can't be read ({error})"),
        };
        return Some(format!("share {share} {trouble} on {}", launch.node_name));
    }
    None
}
