//! The copies of volumes on other nodes: what the registry records about them, and what a peer asks its driver to do.
//! The top of `peer/running/copying/mod.rs` describes how copies are made and restored.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;

use super::{CopyFailure, MovedVolume, SERVICE_LABEL, is_owned, name_on_engine};
use crate::{
    spec::{Copies, ServiceSpec},
    task::Slot,
};

/// The label of the secret with which copies are encrypted. All managers can open it.
pub const KEY_LABEL: &str = "shoal.key-of-copies";
/// The label of the secret that holds the schedule of backups. Its value is the id of the node that makes them.
pub const SCHEDULE_LABEL: &str = "shoal.backups-by";

/// What an entry of kind `volume-copy` is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyTopic {
    /// The newest snapshot that a node keeps for the slot.
    Kept,
    /// The data that a node had when a restore replaced it.
    SetAside,
    /// Why a node can't make or restore a copy.
    Trouble,
}

impl CopyTopic {
    pub(crate) const ALL: [Self; 3] = [Self::Kept, Self::SetAside, Self::Trouble];

    /// The last part of the entry's name.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::SetAside => "aside",
            Self::Trouble => "trouble",
        }
    }
}

/// An entry of kind `volume-copy`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CopyRecord {
    /// The driver's name for the snapshot. It ends with the id that users see.
    pub snapshot: String,
    /// When the snapshot began, in milliseconds since 1970. Only users need this: no rule compares it.
    pub taken_at: u64,
    /// Identifies the data: see [`MovedVolume`].
    pub first_used_at: u64,
    /// The [generation](crate::payload::Restore::generation) of the data.
    pub generation: u64,
    /// Grows with each round of snapshots of the slot.
    pub number: u64,
    /// The names of the volumes in the snapshot.
    pub volumes: Vec<String>,
    /// What has failed, for users.
    pub trouble: String,
}

impl CopyRecord {
    /// Of two copies of the same data, the one with the greater age key is newer.
    pub(crate) const fn age_key(&self) -> (u64, u64) {
        (self.generation, self.number)
    }
}

/// The id of a snapshot that users see. `snapshot`: the driver's name for it.
#[must_use]
pub fn short_id(snapshot: &str) -> String {
    let id = snapshot.rsplit('/').next().unwrap_or_default();
    let id = id.chars().filter(char::is_ascii_alphanumeric);
    id.take(8).collect()
}

/// A volume in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SavedVolume {
    /// Its name, and whose data it has.
    pub volume: MovedVolume,
    /// The labels with which a restore creates it.
    pub labels: BTreeMap<String, String>,
    /// Whether only an earlier spec of the service mounts it. A rollback would need it. It is left out if it is missing.
    #[serde(default)]
    pub is_former: bool,
}

/// The volumes to which the tasks of a slot write. `node`: the name of their node.
#[must_use]
pub fn saved_volumes(spec: &ServiceSpec, slot: Slot, node: &str) -> Vec<SavedVolume> {
    let mounts = spec.container().mounts.iter();
    let volumes = mounts.filter(|mount| mount.is_local_data()).map(|mount| {
        let name = name_on_engine(&mount.source, &spec.name, &slot.to_string(), node);
        let mut labels = mount.volume_labels();
        if is_owned(spec, mount) {
            labels.insert(SERVICE_LABEL.to_owned(), spec.name.clone());
        }
        let volume = MovedVolume {
            name: name.clone(),
            service: spec.name.clone(),
            first_used_at: 0,
        };
        (
            name,
            SavedVolume {
                volume,
                labels,
                is_former: false,
            },
        )
    });
    volumes.collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Work with the snapshots of a slot's volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotJob {
    /// The slot's name for users, such as `db.1`.
    pub slot: String,
    /// The volumes.
    pub volumes: Vec<SavedVolume>,
    /// What to do.
    pub work: SnapshotWork,
}

/// What a driver does with the volumes of a [`SnapshotJob`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotWork {
    /// Stores a consistent snapshot on another node. The result is the new snapshot, or none if the volumes have not
    /// changed since the previous one. Such jobs for one slot that begin together can share a pause, and are cancelled together.
    Take {
        /// The node that keeps the snapshot.
        keeper: NodeId,
        /// The newest snapshot of this data on that node.
        previous: Option<String>,
        /// The settings. They have no command if it has already run in this round.
        settings: Copies,
    },
    /// Replaces the volumes on this node with a snapshot. Data that exists only here must be set aside first. The result
    /// is as for `SetAside`.
    Restore {
        /// The node that keeps the snapshot.
        keeper: NodeId,
        /// The snapshot.
        snapshot: String,
    },
    /// Another node has restored the volumes. If this node has data in them that exists only here, stores a snapshot of
    /// it on this node. The result is the last such snapshot, even if an earlier job has made it.
    SetAside,
}

/// The result of a [`SnapshotJob`]: see [`SnapshotWork`].
pub type SnapshotResult = Result<Option<String>, CopyFailure>;
