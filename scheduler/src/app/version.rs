//! The earlier versions of an app, and which of them stay.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::spec::ServiceSpec;

/// So many of the newest versions stay, whether or not they ran well.
const NEWEST: usize = 3;
/// Above this size of all specs, fewer stay. An operation needs the rest of the entry.
const BYTES_MAX: usize = 256 << 10;

/// What an app was before a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Version {
    /// Its number for users. Later versions have higher ones.
    pub number: u64,
    /// When it was replaced, in milliseconds since 1970.
    pub replaced_at: u64,
    /// The JSON of its services' specs, with the digests of their images.
    pub specs: Vec<String>,
    /// Its last data.
    pub snapshots: Vec<DataSnapshot>,
    /// The revision of its stored files.
    pub revision: Option<String>,
    /// Whether all its services ran when it was replaced.
    pub ran_well: bool,
    /// Whether it had been in use for an hour by then.
    pub has_lasted: bool,
}

/// The same data in the snapshots of one or several nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct DataSnapshot {
    /// The name of its slot, such as `db.1`.
    pub slot: String,
    /// The ids that users see.
    pub ids: Vec<String>,
}

impl DataSnapshot {
    /// The snapshots of this slot with these ids.
    #[must_use]
    pub const fn new(slot: String, ids: Vec<String>) -> Self {
        Self { slot, ids }
    }
}

impl Version {
    /// The specs that this version of Shoal can read.
    pub fn services(&self) -> impl Iterator<Item = ServiceSpec> {
        self.specs
            .iter()
            .filter_map(|json| serde_json::from_str(json).ok())
    }
}

/// Drops old versions. The last one that ran well stays. A version can also run and yet be wrong, so the last one that
/// has lasted stays too, or else the first that ran well.
pub(super) fn evict(versions: &mut Vec<Version>) {
    let good = || versions.iter().filter(|one| one.ran_well);
    let proven = good().rfind(|one| one.has_lasted).or_else(|| good().next());
    let pinned = [versions.last(), good().next_back(), proven].map(|one| one.map(|one| one.number));
    let newest = Vec::from_iter(versions.iter().rev().take(NEWEST).map(|one| one.number));
    versions.sort_by_key(|one| (!pinned.contains(&Some(one.number)), Reverse(one.number)));
    let mut bytes = 0;
    versions.retain(|one| {
        bytes += one.specs.iter().map(String::len).sum::<usize>();
        pinned.contains(&Some(one.number)) || (newest.contains(&one.number) && bytes <= BYTES_MAX)
    });
    versions.sort_by_key(|one| one.number);
}
