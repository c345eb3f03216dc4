//! The decoded entries about the copies of volumes.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use shoal_membership::NodeId;

use super::zones::{ZoneData, is_zoned};
use crate::{
    reconcile::SlotKey,
    registry::{Key, Registry, kind},
    volume::{CopyRecord, CopyTopic},
};

/// The entries of kind `volume-copy`, by the slot under which the home is recorded.
#[derive(Clone, Debug, Default)]
pub(crate) struct CopyRecords(BTreeMap<SlotKey, BTreeMap<(CopyTopic, NodeId), CopyRecord>>);

/// The key of an entry. `slot`: the slot under which the home is recorded.
pub(crate) fn copy_key(slot: &SlotKey, node: NodeId, topic: CopyTopic) -> Key {
    let name = format!("{}.{}.{node}.{}", slot.0, slot.1, topic.word());
    Key::system(kind::VOLUME_COPY, name)
}

/// The payloads of an entry's concurrent writes. That of the winner comes last, so `max_by_key` prefers it.
pub(super) fn payloads<T: DeserializeOwned>(registry: &Registry, key: &Key) -> Vec<T> {
    let Some((winner, entry)) = registry.read(key).zip(registry.entry(key)) else {
        return Vec::new();
    };
    let mut writes = entry.siblings();
    writes.sort_by_key(|signed| (signed.hash == winner.hash, signed.write.stamp, signed.hash));
    let payloads = writes.iter().filter_map(|one| one.write.payload.as_ref());
    let decoded = payloads.filter_map(|payload| serde_json::from_slice(payload).ok());
    decoded.collect()
}

impl CopyRecords {
    /// The records of a slot about one topic, each with its node. `slot`: the slot under which the home is recorded.
    pub(crate) fn of(
        &self,
        slot: &SlotKey,
        topic: CopyTopic,
    ) -> impl Iterator<Item = (NodeId, &CopyRecord)> + use<'_> {
        let records = self.0.get(slot).into_iter().flatten();
        records.filter_map(move |(key, record)| (key.0 == topic).then_some((key.1, record)))
    }

    /// All records, each with its key.
    pub(crate) fn all(&self) -> impl Iterator<Item = (Key, &CopyRecord)> {
        self.0.iter().flat_map(|(slot, records)| {
            let records = records.iter();
            records.map(|((topic, node), record)| (copy_key(slot, *node, *topic), record))
        })
    }

    /// Decodes an entry again. `slot`: the slot in its name.
    pub(super) fn refresh(
        &mut self,
        registry: &Registry,
        zone: &ZoneData,
        key: &Key,
        slot: SlotKey,
    ) {
        let node = key.name.split('.').nth(2).and_then(|id| id.parse().ok());
        let Some(node) = node else {
            return;
        };
        let mut topics = CopyTopic::ALL.into_iter();
        let Some(topic) = topics.find(|topic| copy_key(&slot, node, *topic) == *key) else {
            return;
        };
        let records = self.0.entry(slot).or_default();
        let written = match is_zoned(slot.0) {
            true => zone.payloads(|other| other == key),
            false => payloads(registry, key),
        };
        match written.into_iter().max_by_key(CopyRecord::age_key) {
            Some(record) => records.insert((topic, node), record),
            None => records.remove(&(topic, node)),
        };
        self.0.retain(|_, records| !records.is_empty());
    }
}
