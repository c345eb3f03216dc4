//! The work that users ask a node to do with its volumes, snapshots and backups.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_scheduler::volume::{CopyFailure, SavedVolume};

use super::{
    Shared, backups,
    snapshots::{self, keeping, repository::Repository, restic::Restic, restoring},
};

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
    /// Give the fetched volumes their real names. Answer: the last snapshot with data of the slot that was replaced.
    Place {
        slot: String,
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

impl Job {
    pub(super) async fn run(self, shared: &Shared) -> Result<Value, CopyFailure> {
        Ok(match self {
            Self::ListSnapshots { service } => {
                json!(keeping::list(shared, service.as_deref()).await)
            }
            Self::RemoveSnapshot { snapshot } => json!(keeping::remove(shared, &snapshot).await?),
            Self::Passwords => json!(snapshots::passwords(shared)?),
            Self::FetchCopy {
                keeper,
                snapshot,
                volumes,
            } => {
                let keeper = keeper.parse().map_err(|_| {
                    CopyFailure::lasting("the id of a node is not valid".to_owned())
                })?;
                json!(snapshots::fetch_copy(shared, keeper, &snapshot, &volumes).await?)
            }
            Self::FetchBackup {
                repository,
                snapshot,
                volumes,
            } => json!(restoring::fetch(shared, &repository, &snapshot, &volumes).await?),
            Self::Place { slot, volumes } => {
                json!(restoring::place(shared, &slot, &volumes).await?)
            }
            Self::RemoveVolume { volume } => match shared.engine.remove_volume(&volume).await {
                Err(refusal) if refusal.status != 404 => return Err(shared.engine_failure(refusal)),
                _ => Value::Null,
            },
            Self::CreateRepository { repository } => {
                json!(Restic(shared, &repository).create().await?)
            }
            Self::CreateBackup { repository } => {
                json!(backups::creating::create(shared, &repository, &[]).await?)
            }
            Self::ListBackups { repository } => {
                json!(backups::list(Restic(shared, &repository)).await?)
            }
            Self::ReadBackup { repository, id } => {
                json!(backups::read(Restic(shared, &repository), &id).await?)
            }
            Self::LastBackup => json!(backups::schedule::last(shared)),
        })
    }
}
