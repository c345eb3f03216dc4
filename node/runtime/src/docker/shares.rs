//! Starts no container on the empty mount point of a share.

use std::{io, path::PathBuf, time::Duration};

use shoal_host::shares::{self, Mounted};

use super::{error::EngineError, watcher::Watcher};

/// The disks of a NAS may have to spin up.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);

impl Watcher {
    /// The plan may be older than an unmount, and the engine would hang with the server.
    pub(super) async fn check_shares(&self) -> Result<(), EngineError> {
        for share in self.launch.spec.shares_in_use() {
            let (point, source) = (PathBuf::from(share.point), share.source.to_owned());
            let checking = tokio::task::spawn_blocking(move || {
                shares::visit(&point, ANSWER_TIME_MAX, |mut all| {
                    all.next().transpose().map(drop)
                })?;
                Ok(Mounted::around(&point).is(&source, &point))
            });
            let trouble = match checking.await.map_err(io::Error::from).flatten() {
                Ok(true) => continue,
                Ok(false) => "is not mounted".to_owned(),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    "does not answer".to_owned()
                }
                Err(error) => format!("can't be read ({error})"),
            };
            let node = &self.launch.node_name;
            return Err(EngineError::Refused(format!(
                "share {share} {trouble} on {node}"
            )));
        }
        Ok(())
    }
}
