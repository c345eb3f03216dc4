//! The work that users ask a node to do with its volumes, snapshots and backups.

use serde::{Deserialize, Serialize};
use shoal_scheduler::volume::SavedVolume;

use super::repository::Repository;

/// Work for one node. None of it changes the cluster's state. It has no `Debug`, because of the passwords.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub(crate) enum Job {
    /// List the snapshots on the node. Answer: a list of `FoundSnapshot`, and a list of warnings.
    ListSnapshots { service: Option<String> },
    /// Delete a snapshot on the node.
    RemoveSnapshot { snapshot: String },
    /// Tell the passwords of the repositories for copies, by the ids of their keys.
    Passwords,
    /// Restore a snapshot of the node with the id `keeper` into a partial copy.
    FetchCopy {
        keeper: String,
        snapshot: String,
        volumes: Vec<SavedVolume>,
    },
    /// Restore a snapshot of a backup into a partial copy.
    FetchBackup {
        repository: Repository,
        snapshot: String,
        volumes: Vec<SavedVolume>,
    },
    /// Give the volumes that were fetched from the snapshot with this id their real names. Answer: the snapshot with the
    /// data that they replace, if any.
    Place {
        slot: String,
        id: String,
        volumes: Vec<SavedVolume>,
    },
    /// Delete a volume.
    RemoveVolume { volume: String },
    /// Create a repository, unless it exists.
    CreateRepository { repository: Repository },
    /// Make a backup. Answer: a `Summary`.
    CreateBackup { repository: Repository },
    /// Answer: a list of `Summary`.
    ListBackups { repository: Repository },
    /// Answer: the `Contents` of a backup.
    ReadBackup { repository: Repository, id: String },
    /// Answer: the node's `LastBackup`.
    LastBackup,
}
