//! Finds out whose data a volume has: that of the service which wrote to it last, whoever created the volume.
//!
//! The homes in the registry say this. When another service begins to use a volume, the removed services that had left
//! the volume lose it. When a user releases a volume from its slot, an entry of its own still names the service.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::NodeId;

use super::{recorded_at, sharing::shared_volumes, slot_for_people, without_volumes};
use crate::{
    payload::{VolumeHome, json},
    peer::{
        Knowledge,
        knowledge::{
            Desired,
            desired::catalog::{name_of_slot, slot_of_name},
        },
    },
    reconcile::SlotKey,
    registry::{Key, kind},
    spec::{Mount, ServiceSpec},
    task::{ServiceId, Slot},
};

/// Whether two slots that mount this volume share it. A template in the name gives each slot a volume of its own.
fn is_shared(volume: &str, (one, other): (Slot, Slot)) -> bool {
    one == other || !volume.contains("{{")
}

/// All homes on this node that have this volume of a slot, with the slots under which they are recorded.
pub(super) fn homes_with<'a>(
    desired: &'a Desired,
    node: &str,
    volume: &str,
    slot: Slot,
) -> impl Iterator<Item = (SlotKey, &'a VolumeHome)> {
    let left = desired
        .catalog
        .left_homes()
        .map(|(slot, home)| (*slot, home));
    let used = desired.catalog.homes();
    let used = used.map(move |(slot, home)| (desired.catalog.data_slot(&slot), home));
    left.chain(used).filter(move |(other, home)| {
        let has_it = home.volumes().any(|name| name == volume);
        home.node == node && has_it && is_shared(volume, (slot, other.1))
    })
}

/// For the volumes of a slot that may exist on this node: the service that wrote to each of them last, as far as
/// the cluster knows. `own`: volumes that the slot may use in any case. They are left out.
pub(in crate::peer) fn last_writers(
    desired: &Desired,
    slot: Slot,
    spec: &ServiceSpec,
    own: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    let me = desired.me().to_string();
    let mounts = spec.container().mounts.iter();
    let data = mounts.filter(|mount| mount.is_local_data() && !own.contains(&mount.source));
    let writers = data.filter_map(|mount| {
        let homes = homes_with(desired, &me, &mount.source, slot);
        let (_, last) = homes.max_by_key(|(slot, _)| recorded_at(desired, slot))?;
        let is_known = !last.service.is_empty();
        is_known.then(|| (mount.source.clone(), last.service.clone()))
    });
    writers.collect()
}

/// Since when the node of this home has had the data, in milliseconds since 1970. `slot`: the slot of the home.
/// `None`: the data is new.
pub(super) fn first_use(desired: &Desired, slot: Slot, home: &VolumeHome) -> Option<u64> {
    let copies = homes_with(desired, &home.node, &home.volume, slot);
    let first_uses = copies.filter_map(|(other, copy)| {
        let recorded_at = || recorded_at(desired, &other).map(|stamp| stamp.millis);
        copy.first_used_at.or_else(recorded_at)
    });
    first_uses.min()
}

/// Completes a home that has to be recorded because a task has started with its volumes. If nothing has changed, the
/// result is equal to the recorded home. `slot`: the slot under which it is recorded.
pub(in crate::peer) fn to_record(
    desired: &Desired,
    slot: &SlotKey,
    home: VolumeHome,
) -> VolumeHome {
    let former = desired.catalog.home(slot);
    let unchanged = VolumeHome {
        restore: former.and_then(|former| former.restore.clone()),
        first_used_at: former.and_then(|former| former.first_used_at),
        ..home
    };
    if former == Some(&unchanged) {
        return unchanged;
    }
    // If the slot has got a new volume, its copies of the others still count.
    let continued =
        former.filter(|former| former.node == unchanged.node && unchanged.has_volumes_of(former));
    let continued = continued.and_then(|former| first_use(desired, slot.1, former));
    VolumeHome {
        first_used_at: first_use(desired, slot.1, &unchanged).or(continued),
        ..unchanged
    }
}

/// Whether a finding is a home from before another node restored the data. It may have waited for a full disk.
pub(in crate::peer) fn undoes_restore(
    desired: &Desired,
    key: &Key,
    payload: Option<&[u8]>,
) -> bool {
    let slot = slot_of_name(&key.name).filter(|_| key.kind == kind::VOLUME_HOME);
    let present = slot.and_then(|slot| desired.catalog.home(&slot));
    present.zip(payload).is_some_and(|(present, payload)| {
        serde_json::from_slice::<VolumeHome>(payload).is_ok_and(|found| {
            found.node != present.node
                && present.restore.is_some()
                && found.restore != present.restore
        })
    })
}

/// The write that keeps the service's name when a volume no longer belongs to its slot. So the cluster still knows
/// whose data the volume has. The entry has an id of its own, so it binds no slot. `slot`: the slot under which the
/// home was recorded.
fn released(desired: &Desired, slot: &SlotKey, home: &VolumeHome) -> (Key, Option<Vec<u8>>) {
    let mut id = [0; 16];
    let hash = blake3::hash(format!("released {} {}", slot.0, home.node).as_bytes());
    id.copy_from_slice(&hash.as_bytes()[..16]);
    let id = ServiceId(u128::from_le_bytes(id));
    let name = format!("{}.{}", name_of_slot(&(id, slot.1)), home.node);
    let home = VolumeHome {
        first_used_at: first_use(desired, slot.1, home),
        is_released: true,
        ..home.clone()
    };
    (Key::system(kind::VOLUME_HOME, name), json(&home))
}

/// The writes for volumes that a user takes from a slot. Removed services that shared them lose them, too. Otherwise,
/// such a service would continue with the old data when it is created again, while the slot has its data on another
/// node. `slot`: the slot under which the home was recorded.
pub(super) fn given_up(
    desired: &Desired,
    slot: &SlotKey,
    home: &VolumeHome,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let released = released(desired, slot, home);
    let mut writes = taken_from_removed(desired, slot.1, home);
    writes.retain(|(key, _)| *key != released.0);
    writes.push(released);
    writes
}

/// The writes that take the volumes of this home from the removed services that have left them. From now on, other
/// tasks may change the data, so these services must not continue with it if they are created again.
pub(super) fn taken_from_removed(
    desired: &Desired,
    slot: Slot,
    home: &VolumeHome,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let left = desired.catalog.left_homes();
    let left = left.filter(|(_, there)| there.node == home.node);
    let taken = left.flat_map(|(other, there)| {
        let is_taken = |volume: &str| {
            is_shared(volume, (slot, other.1)) && home.volumes().any(|name| name == volume)
        };
        match there.volumes().any(|volume| is_taken(volume)) {
            true => without_volumes(desired, other, there, is_taken),
            false => Vec::new(),
        }
    });
    taken.collect()
}

/// As [`taken_from_removed`], for a home that is recorded because a task has started. If the slot had a volume on this
/// node before, the removed services keep it, too: they shared it, and may share it again. `former`: the slot's last
/// home.
pub(in crate::peer) fn taken_by_first_use(
    desired: &Desired,
    slot: Slot,
    home: &VolumeHome,
    former: Option<&VolumeHome>,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let former = former.filter(|former| former.node == home.node);
    let is_new = |volume: &str| {
        let mut known = former.into_iter().flat_map(VolumeHome::volumes);
        !known.any(|name| name == volume)
    };
    let new = home.only(is_new);
    new.map_or_else(Vec::new, |new| taken_from_removed(desired, slot, &new))
}

/// Names the other services that have volumes of this home, such as ` (also used by app_pg)`. Empty if there are none.
pub(super) fn also_used_by(desired: &Desired, slot: Slot, home: &VolumeHome) -> String {
    let volumes = home.volumes();
    let homes = volumes.flat_map(|volume| homes_with(desired, &home.node, volume, slot));
    let names = homes.map(|(_, other)| other.service.as_str());
    let others = names.filter(|name| !name.is_empty() && *name != home.service);
    let others: BTreeSet<&str> = others.collect();
    match others.is_empty() {
        true => String::new(),
        false => {
            let others = others.into_iter().collect::<Vec<_>>().join(", ");
            format!(" (also used by {others})")
        }
    }
}

/// Warnings about the volumes of this home that running tasks of other services use on its node. `slot`: the slot that
/// gets the home.
pub(super) fn used_beside(
    known: &Knowledge,
    slot: &SlotKey,
    home: &VolumeHome,
    node: NodeId,
) -> Vec<String> {
    let live = known.live_slots_of(&node).into_iter().map(|(id, _)| id);
    let others: BTreeSet<ServiceId> = live.filter(|id| *id != slot.0).collect();
    let services = known.desired.catalog.services();
    let others = others.iter().filter_map(|id| services.get(id));
    let others: Vec<&ServiceSpec> = others.map(|service| &*service.spec).collect();
    let node = known.desired.name_for_people(&node);
    let slot = slot_for_people(&known.desired, slot);
    let volumes: BTreeSet<&String> = home.volumes().collect();
    let warnings = volumes.into_iter().filter_map(|volume| {
        let users = others.iter().filter(|spec| {
            let theirs = shared_volumes(spec, Mount::is_local_data);
            theirs.contains(volume.as_str())
        });
        let names: BTreeSet<&str> = users.map(|spec| spec.name.as_str()).collect();
        let names = names.into_iter().collect::<Vec<_>>().join(", ");
        (!names.is_empty()).then(|| {
            format!(
                "volume {volume} on {node} is in use by {names}: {slot} will write to the same files"
            )
        })
    });
    warnings.collect()
}
