//! The file with this node's standing token: see [`join_token`](crate::cluster::join_token).

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use shoal_host::{disk_error::DiskError, replace::replace};
use shoal_net::JoinToken;
use shoal_storage::store::STANDING_TOKEN_FILE;
use tokio::sync::{Mutex, MutexGuard};

/// The file with the node's token. Clones share the lock for it.
#[derive(Clone)]
pub struct StandingToken {
    file: PathBuf,
    turn: Arc<Mutex<()>>,
}

impl StandingToken {
    /// The token that is stored in this directory.
    pub fn of(data_dir: &Path) -> Self {
        Self {
            file: data_dir.join(STANDING_TOKEN_FILE),
            turn: Arc::default(),
        }
    }

    /// The token that makes workers.
    pub(crate) fn for_workers(&self) -> Self {
        Self {
            file: self
                .file
                .with_file_name(shoal_storage::store::WORKER_TOKEN_FILE),
            turn: self.turn.clone(),
        }
    }

    /// Waits for the turn to look up or create the token, so that simultaneous requests create only one.
    pub(crate) async fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// The stored token, if there is one.
    pub(crate) fn kept(&self) -> Option<JoinToken> {
        fs::read_to_string(&self.file).ok()?.parse().ok()
    }

    /// Stores a token in place of the former one.
    pub(crate) fn keep(&self, token: &JoinToken) -> Result<(), DiskError> {
        replace(&self.file, token.to_string().as_bytes())
    }
}
