//! The entries that say which node has the volumes of a slot: their names, and which of several entries counts.

use std::cmp::Reverse;

use super::copies::payloads;
use super::zones::{ZoneData, is_zoned};
use crate::{
    payload::VolumeHome,
    reconcile::SlotKey,
    registry::{Key, Registry, kind},
    task::Slot,
};

impl super::Desired {
    /// Whether this node has recorded itself as the slot's home, and only chance has let another node's entry win.
    pub(crate) fn has_lost_tie(&self, slot: &SlotKey, winner: &VolumeHome) -> bool {
        let slot = self.catalog.data_slot(slot);
        let key = Key::system(kind::VOLUME_HOME, name_of_slot(&slot));
        let rank = |home: &VolumeHome| (home.epoch, home.generation());
        let homes = payloads::<VolumeHome>(&self.registry, &key);
        homes.iter().any(|home| {
            home.node == self.me().to_string()
                && home.moved_to.is_none()
                && rank(home) == rank(winner)
        })
    }
}

impl ZoneData {
    /// The home that is recorded under a slot.
    pub(crate) fn home(&self, slot: SlotKey) -> Option<VolumeHome> {
        let homes = self
            .payloads(|key| key.kind == kind::VOLUME_HOME && slot_of_name(&key.name) == Some(slot));
        homes.into_iter().max_by_key(VolumeHome::generation)
    }
}

/// The home that is recorded under a slot.
pub(super) fn read_home(registry: &Registry, zone: &ZoneData, slot: SlotKey) -> Option<VolumeHome> {
    if is_zoned(slot.0) {
        return zone.home(slot);
    }
    let own = Key::system(kind::VOLUME_HOME, name_of_slot(&slot));
    let entries = registry.of_kind("system", kind::VOLUME_HOME);
    let keys = entries.map(|(key, _, _)| key);
    let mut keys: Vec<&Key> = keys
        .filter(|key| slot_of_name(&key.name) == Some(slot))
        .collect();
    // A later restore has priority. Next, an entry by the home's own node has priority over an entry that managers
    // wrote for that node.
    keys.sort_by_key(|key| (**key == own, Reverse(*key)));
    let homes = keys
        .into_iter()
        .flat_map(|key| payloads::<VolumeHome>(registry, key));
    homes.max_by_key(VolumeHome::generation)
}

/// The name of the entries about a slot.
pub(crate) fn name_of_slot(slot: &SlotKey) -> String {
    format!("{}.{}", slot.0, slot.1)
}

/// The slot in the name of a `volume-home` entry.
pub(crate) fn slot_of_name(name: &str) -> Option<SlotKey> {
    let mut parts = name.split('.');
    let (service, slot) = (parts.next()?, parts.next()?);
    let slot = match slot.parse() {
        Ok(number) => Slot::Number(number),
        Err(_) => Slot::Node(slot.parse().ok()?),
    };
    Some((service.parse().ok()?, slot))
}
