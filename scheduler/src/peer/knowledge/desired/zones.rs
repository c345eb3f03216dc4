//! The zones of nodes, and the entries about the data that each zone keeps for itself.
//!
//! A service that runs in each zone has the same slots in all of them, and a node decides only by the homes, copies and runs of its own
//! zone. Workers write these, too. Whether a write is allowed must not depend on other entries, so each node writes
//! under its own name, and readers ignore workers of other zones.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use shoal_membership::ServiceId;

use crate::registry::{Key, Registry, Stamp, kind};

/// The lower half of the ids of data and leases that belong to a zone.
const MARK: u128 = 0x7a6f_6e65_7a6f_6e65;
const MARK_MASK: u128 = u64::MAX as u128;
/// The payload that hides what other nodes have written before. A tombstone would be purged.
const REMOVED: &[u8] = b"null";

pub(crate) const fn zoned(id: ServiceId) -> ServiceId {
    ServiceId(id.0 & !MARK_MASK | MARK)
}

pub(crate) const fn is_zoned(id: ServiceId) -> bool {
    id.0 & MARK_MASK == MARK
}

/// The write that stands for a write about the data of this node's zone. Other writes stay as they are.
pub(crate) fn translated(
    desired: &super::Desired,
    (key, payload): (Key, Option<Vec<u8>>),
) -> (Key, Option<Vec<u8>>) {
    if !is_of_zone(&key) {
        return (key, payload);
    }
    (
        own_key(desired, &key),
        Some(payload.unwrap_or_else(|| REMOVED.to_vec())),
    )
}

/// The key under which this node writes an entry for its zone.
pub(crate) fn own_key(desired: &super::Desired, key: &Key) -> Key {
    Key::system(
        kind::ZONE_DATA,
        format!(
            "{}.{}.{}.{}",
            desired.zone(),
            key.kind,
            key.name,
            desired.me()
        ),
    )
}

pub(crate) fn is_of_zone(key: &Key) -> bool {
    matches!(
        key.kind.as_str(),
        kind::VOLUME_HOME | kind::VOLUME_COPY | kind::JOB
    ) && key
        .name
        .split('.')
        .next()
        .and_then(|id| id.parse().ok())
        .is_some_and(is_zoned)
}

/// The homes and copies of one zone, under the keys of other services. Each has its writes in the order of time.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneData(BTreeMap<Key, Vec<(Stamp, Vec<u8>)>>);

impl ZoneData {
    pub(crate) fn read(registry: &Registry, zone: &str) -> Self {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (key, signed) in registry.believed_of_zone(zone) {
            if let Some(key) = plain_key(key, zone) {
                all.entry(key).or_default().extend(
                    signed
                        .write
                        .payload
                        .clone()
                        .map(|payload| (signed.write.stamp, payload)),
                );
            }
        }
        all.retain(|_, writes| {
            writes.sort();
            writes.drain(
                ..writes
                    .iter()
                    .rposition(|(_, payload)| payload == REMOVED)
                    .map_or(0, |place| place + 1),
            );
            !writes.is_empty()
        });
        Self(all)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.0.keys()
    }

    pub(crate) fn last(&self, key: &Key) -> Option<&[u8]> {
        Some(&self.0.get(key)?.last()?.1)
    }

    /// What is written under some keys, the latest last.
    pub(crate) fn payloads<T: DeserializeOwned>(&self, is_wanted: impl Fn(&Key) -> bool) -> Vec<T> {
        let mut writes = Vec::from_iter(
            self.0
                .iter()
                .filter(|(key, _)| is_wanted(key))
                .flat_map(|(_, writes)| writes),
        );
        writes.sort();
        writes
            .iter()
            .filter_map(|(_, payload)| serde_json::from_slice(payload).ok())
            .collect()
    }

    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Key> {
        self.keys()
            .chain(other.keys())
            .filter(|key| self.0.get(*key) != other.0.get(*key))
    }
}

/// The key for which an entry of this zone stands.
pub(crate) fn plain_key(key: &Key, zone: &str) -> Option<Key> {
    let (kind, rest) = key
        .name
        .strip_prefix(zone)?
        .strip_prefix('.')?
        .split_once('.')?;
    Some(Key::system(kind, rest.rsplit_once('.')?.0)).filter(is_of_zone)
}
