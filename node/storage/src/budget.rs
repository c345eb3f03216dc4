//! Limits this machine's work on data, so that a dozen apps don't start a dozen restics at once.

use std::time::Duration;

use tokio::{
    sync::{Mutex, MutexGuard, Semaphore},
    time::timeout,
};

/// A first copy may take hours. Other rounds don't wait for it longer than this.
const ROUND_PATIENCE: Duration = Duration::from_secs(10);
/// The same for a failover behind another app's restore.
const URGENT_PATIENCE: Duration = Duration::from_secs(120);

/// One job of each kind runs at a time.
pub(crate) struct Budget {
    rounds: Mutex<()>,
    /// Runs of restic for which an app or a user waits.
    urgent: Mutex<()>,
    /// History and checks.
    pub(crate) background: Mutex<()>,
    /// Copies for which the home runs restic. Two may run, so that a first copy does not stop all others.
    pub(crate) packed: Semaphore,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            rounds: Mutex::default(),
            urgent: Mutex::default(),
            background: Mutex::default(),
            packed: Semaphore::new(2),
        }
    }
}

impl Budget {
    pub(crate) async fn urgent(&self) -> Option<MutexGuard<'_, ()>> {
        timeout(URGENT_PATIENCE, self.urgent.lock()).await.ok()
    }

    pub(crate) async fn round(&self) -> Option<MutexGuard<'_, ()>> {
        timeout(ROUND_PATIENCE, self.rounds.lock()).await.ok()
    }
}
