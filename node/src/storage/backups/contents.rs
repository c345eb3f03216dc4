//! What a backup has. This is stored as the file `shoal.json` in a snapshot of its own, after the volumes' snapshots.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use shoal_scheduler::volume::SavedVolume;

/// The objects of a cluster, and the snapshots of its volumes. It has no `Debug`, because of the secrets.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Contents {
    /// When the backup began, in seconds since 1970.
    pub(crate) taken_at: u64,
    /// The specs of the services, as in Docker's API.
    pub(crate) services: Vec<Value>,
    /// The specs of the networks, by their ids.
    pub(crate) networks: BTreeMap<String, Value>,
    /// The specs of the secrets and configs with their data, as in Docker's API.
    pub(crate) secrets: Vec<Value>,
    pub(crate) configs: Vec<Value>,
    /// The labels of the nodes, by their names.
    pub(crate) node_labels: BTreeMap<String, BTreeMap<String, String>>,
    pub(crate) parts: Vec<Part>,
    /// What the backup lacks because something has failed, for users.
    pub(crate) missing: Vec<String>,
    /// The names of the services whose volumes are among these.
    pub(crate) without_data: Vec<String>,
    /// The volumes that no backup can have, for users.
    pub(crate) left_out: Vec<String>,
}

/// One snapshot: volumes of one node, and all slots that write to them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Part {
    /// The name of the node.
    pub(crate) node: String,
    /// The names of the services, each with the number of its slot. A global service has none.
    pub(crate) slots: Vec<(String, Option<u64>)>,
    pub(crate) volumes: Vec<SavedVolume>,
    /// The id of the snapshot.
    pub(crate) snapshot: String,
}

/// A backup in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Summary {
    pub(crate) id: String,
    /// In the format of RFC 3339.
    pub(crate) taken_at: String,
    pub(crate) services: usize,
    pub(crate) volumes: usize,
    pub(crate) is_complete: bool,
    /// As in [`Contents`]. Only the answer to the backup's creation has these two.
    pub(crate) missing: Vec<String>,
    pub(crate) left_out: Vec<String>,
}
