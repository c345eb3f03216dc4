//! Orders about local volumes, and the volumes that removed services leave.

pub(super) mod adopting;
pub(in crate::peer) mod copies;
pub(in crate::peer) mod group;
pub(in crate::peer) mod listing;
pub(in crate::peer) mod mirrors;
pub(in crate::peer) mod moving;
pub(in crate::peer) mod other_apps;
pub(in crate::peer) mod ownership;
pub(super) mod renaming;
pub(super) mod sharing;
pub(in crate::peer) mod survey;
pub(super) mod unrestorable;

pub(in crate::peer) mod assessment;
use std::collections::{BTreeMap, BTreeSet};

pub(super) use sharing::shared_by_replicas;
use shoal_membership::NodeId;

use super::draft::Draft;
use crate::{
    order::{Order, OrderError},
    payload::{VolumeHome, json},
    peer::{
        Knowledge, Outbox,
        knowledge::{
            Desired, Placing,
            desired::{
                catalog::{name_of_slot, slot_of_name},
                zones::is_zoned,
            },
        },
    },
    reconcile::SlotKey,
    registry::{Key, Stamp, kind},
    spec::ServiceSpec,
    task::{ServiceId, Slot},
    volume,
};

/// The maximum number of slots of removed services whose homes are kept. Above this, the oldest are forgotten.
const LEFT_MAX: usize = 1_000;

/// Drafts an order about volumes.
pub(super) fn draft(
    known: &Knowledge,
    out: &mut Outbox,
    order: Order,
) -> Result<Draft, OrderError> {
    match order {
        Order::ReleaseVolume {
            service,
            slot,
            force,
        } => draft_release(known, (service, slot), force),
        Order::AdoptVolume {
            service,
            slot,
            node,
            force,
        } => adopting::draft_adoption(known, (service, slot), node, force),
        Order::MoveVolume {
            service,
            slot,
            node,
            rate_max,
        } => moving::draft_move(known, out, (service, slot), node, rate_max),
        Order::ForgetVolume { node, volume } => draft_forgetting(&known.desired, node, &volume),
        Order::RecordRestore {
            service,
            slot,
            node,
            volumes,
            taken_at,
        } => copies::draft_restored(
            &known.desired,
            &known.clock,
            (service, slot),
            node,
            (&volumes, taken_at),
        ),
        Order::ForgetSnapshot { snapshot } => copies::draft_forgetting(&known.desired, &snapshot),
        _ => Err(OrderError::Unsupported(
            "the order is not about volumes".into(),
        )),
    }
}

/// Unbinds a slot from the node that holds its volume. If that node runs the slot now, this needs `force`, since
/// the slot may move and leave its data behind.
pub(super) fn draft_release(
    known: &Knowledge,
    slot: SlotKey,
    force: bool,
) -> Result<Draft, OrderError> {
    let name = name_of_slot(&slot);
    let Some(home) = known.desired.catalog.home(&slot) else {
        if is_zoned(known.desired.catalog.data_slot(&slot).0) {
            return Err(OrderError::Volume(format!(
                "{} has no data in zone {}. To name another zone: --zone",
                slot_for_people(&known.desired, &slot),
                known.desired.zone()
            )));
        }
        return Err(OrderError::NotFound {
            kind: "volume home of",
            id: name,
        });
    };
    let holder = home.node.parse::<NodeId>().ok();
    if let Some(node) = holder.filter(|node| known.live_slots_of(node).contains(&slot))
        && !force
        && !known.desired.catalog.is_left(&slot, home)
    {
        return Err(OrderError::VolumeInUse {
            volume: home.volume.clone(),
            slot: slot_for_people(&known.desired, &slot),
            node: known.desired.name_for_people(&node),
        });
    }
    let data = known.desired.catalog.data_slot(&slot);
    let mut writes: Vec<_> = without_homes(&known.desired, |one| *one == data).collect();
    let service = known.desired.catalog.services().get(&slot.0);
    if service.is_some_and(|service| service.spec.name == home.service) {
        writes.extend(ownership::given_up(&known.desired, &data, home));
    }
    // Perhaps the user only wanted to get rid of an error message.
    let warning = service.zip(holder).map(|(service, node)| {
        let (volume, node) = (&home.volume, known.desired.name_for_people(&node));
        format!(
            "{0}.{1} no longer uses the data in volume {volume} on {node}. To go back to this data: shoal volume adopt \
             --force {0} {1} {node}",
            service.spec.name, slot.1
        )
    });
    Ok(Draft {
        writes,
        id: name,
        warnings: warning.into_iter().collect(),
    })
}

/// Forgets a volume that was left on a node. Volumes that existing slots use stay, because the slots belong there.
/// `volume`: its name on the node's engine.
pub(super) fn draft_forgetting(
    desired: &Desired,
    node: NodeId,
    volume: &str,
) -> Result<Draft, OrderError> {
    let (id, catalog) = (node.to_string(), &desired.catalog);
    let hostname = catalog.name_of(&node).unwrap_or_default();
    let is_it = |slot: &SlotKey, home: &VolumeHome, source: &str| {
        let slot = slot.1.to_string();
        let name = volume::name_on_engine(source, &home.service, &slot, hostname);
        home.node == id && name == volume
    };
    let unused = catalog.homes().filter(|(slot, home)| {
        let mut sources = home.volumes();
        sources.any(|one| is_it(slot, home, one) && catalog.is_volume_left(slot, home, one))
    });
    let unused = unused.map(|(slot, home)| (catalog.data_slot(&slot), home));
    let left = catalog.left_homes().map(|(slot, home)| (*slot, home));
    let left = left.filter(|(slot, home)| home.volumes().any(|one| is_it(slot, home, one)));
    let writes = unused.chain(left).flat_map(|(slot, home)| {
        without_volumes(desired, &slot, home, |source| is_it(&slot, home, source))
    });
    let writes: Vec<_> = writes.collect();
    if writes.is_empty() {
        return Err(OrderError::NotFound {
            kind: "unused volume",
            id: volume.to_owned(),
        });
    }
    Ok(Draft {
        writes,
        id: volume.to_owned(),
        ..Draft::default()
    })
}

/// The writes that replace the home of a slot. `slot`: the slot under which the home is recorded.
pub(in crate::peer) fn with_home(
    desired: &Desired,
    slot: &SlotKey,
    home: &VolumeHome,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let own = format!("{}.{}", name_of_slot(slot), home.node);
    let own = Key::system(kind::VOLUME_HOME, own);
    let others = without_homes(desired, |one| one == slot);
    let mut writes: Vec<_> = others.filter(|(key, _)| *key != own).collect();
    let former = desired.catalog.home(slot);
    let home = VolumeHome {
        first_used_at: ownership::first_use(desired, slot.1, home),
        restore: home.restore.clone().or_else(|| former?.restore.clone()),
        ..home.clone()
    };
    writes.push((own, json(&home)));
    writes
}

/// The writes that take these volumes from a home. `slot`: the slot under which the home is recorded.
fn without_volumes(
    desired: &Desired,
    slot: &SlotKey,
    home: &VolumeHome,
    is_gone: impl Fn(&str) -> bool,
) -> Vec<(Key, Option<Vec<u8>>)> {
    match home.only(|source| !is_gone(source)) {
        Some(rest) => with_home(desired, slot, &rest),
        None => without_homes(desired, |one| one == slot).collect(),
    }
}

/// The writes that take the shared volumes of a service from its own homes, and from those of removed services. The
/// files stay on their machines. Only the volume's server has a home with it from now on.
pub(super) fn without_shared(desired: &Desired, spec: &ServiceSpec) -> Vec<(Key, Option<Vec<u8>>)> {
    let catalog = &desired.catalog;
    let is_shared = |source: &str| {
        let mut mounts = spec.container().mounts.iter();
        mounts.any(|mount| mount.is_shared() && mount.source == source)
    };
    let own = catalog
        .homes()
        .filter(|(_, home)| home.service == spec.name);
    let own = own.map(|(slot, home)| (catalog.data_slot(&slot), home));
    let left = catalog.left_homes().map(|(slot, home)| (*slot, home));
    // A new server continues with the home of a removed one.
    let left = left.filter(|(_, home)| home.service != ServiceSpec::server_of(&home.volume));
    let homes = own
        .chain(left)
        .filter(|(_, home)| home.volumes().any(|name| is_shared(name)));
    homes
        .flat_map(|(slot, home)| without_volumes(desired, &slot, home, is_shared))
        .collect()
}

/// The slot's name for users, such as `db.1`.
pub(in crate::peer) fn slot_for_people(desired: &Desired, slot: &SlotKey) -> String {
    let service = desired.catalog.services().get(&slot.0);
    service.map_or_else(
        || name_of_slot(slot),
        |one| format!("{}.{}", one.spec.name, slot.1),
    )
}

/// The removed service whose volumes a new service continues with, and a warning that says so. It had the same name
/// and a volume of the same name, and a member has the data, or the data has had a copy.
pub(super) fn data_left_for(
    desired: &Desired,
    placing: &Placing,
    spec: &ServiceSpec,
) -> Option<(ServiceId, String)> {
    // Nodes with an older version look for the homes under the service's own id only.
    if !placing.input.version.all_slots_wait_for_data() {
        return None;
    }
    let mounts = spec.container().mounts.iter();
    let data = mounts.filter(|mount| mount.is_local_data());
    let wanted: BTreeSet<&String> = data.map(|mount| &mount.source).collect();
    let left = left_by(desired, &spec.name);
    let left = left.filter(|(slot, home)| {
        is_reachable(desired, home, &wanted)
            || (is_wanted(home, &wanted) && copies::had_copies(desired, slot))
    });
    let left: Vec<(&SlotKey, &VolumeHome)> = left.collect();
    let (newest, _) = left
        .iter()
        .max_by_key(|(slot, _)| recorded_at(desired, slot))?;
    let id = newest.0;
    let homes = left.iter().filter(|(slot, _)| slot.0 == id);
    let place = |slot: Slot, home: &VolumeHome| {
        let node = desired.name_for_people(&home.node.parse().ok()?);
        let others = ownership::also_used_by(desired, slot, home);
        Some(format!("{} on {node}{others}", home.volume))
    };
    let places: BTreeSet<String> = homes
        .filter_map(|(slot, home)| place(slot.1, home))
        .collect();
    let places = places.into_iter().collect::<Vec<_>>().join(", ");
    let warning = format!(
        "service {0} continues with the data of the removed service {0}: {places}. To start without it, delete the \
             data while the service is removed (shoal volume rm on these machines)",
        spec.name
    );
    Some((id, warning))
}

/// Whether a service may continue with this home, and its node is still a member.
fn is_reachable(desired: &Desired, home: &VolumeHome, wanted: &BTreeSet<&String>) -> bool {
    let node = home.node.parse::<NodeId>();
    node.is_ok_and(|node| desired.catalog.member(&node).is_some()) && is_wanted(home, wanted)
}

/// Whether a home has one of these volumes, and no user has released it.
fn is_wanted(home: &VolumeHome, wanted: &BTreeSet<&String>) -> bool {
    !home.is_released && home.volumes().any(|name| wanted.contains(name))
}

/// The homes that removed services with this name have left.
fn left_by<'a>(
    desired: &'a Desired,
    name: &str,
) -> impl Iterator<Item = (&'a SlotKey, &'a VolumeHome)> {
    let left = desired.catalog.left_homes();
    left.filter(move |(_, home)| home.service == name)
}

/// The time at which a home was recorded, by the registry's clock. `slot`: the slot under which it is recorded.
fn recorded_at(desired: &Desired, slot: &SlotKey) -> Option<Stamp> {
    let name = name_of_slot(slot);
    // If another node has recorded the home, the key also has the id of the home's node.
    let by_another = format!("{name}.{}", desired.catalog.home(slot)?.node);
    let keys = [name, by_another].map(|name| Key::system(kind::VOLUME_HOME, name));
    let found = keys.iter().find_map(|key| desired.registry.read(key));
    Some(found?.write.stamp)
}

/// A warning if an update adds a volume in which a removed service with the same name has left data. For example,
/// the service was created with a mistake in the volume's name, which the update corrects.
pub(super) fn data_not_continued(
    desired: &Desired,
    before: &ServiceSpec,
    spec: &ServiceSpec,
) -> Option<String> {
    let mounts = spec.container().mounts.iter();
    let data = mounts.filter(|mount| mount.is_local_data());
    let mut wanted: BTreeSet<&String> = data.map(|mount| &mount.source).collect();
    for mount in &before.container().mounts {
        wanted.remove(&mount.source);
    }
    let left = left_by(desired, &spec.name);
    let left = left.filter(|(_, home)| is_reachable(desired, home, &wanted));
    let (slot, home) = left.max_by_key(|(slot, _)| recorded_at(desired, slot))?;
    let volume = home.volumes().find(|name| wanted.contains(name))?;
    let node = desired.name_for_people(&home.node.parse().ok()?);
    Some(format!(
        "service {0} now mounts volume {volume}, but does not continue with the data that a removed service {0} \
             has left in this volume on {node}. To use it: shoal volume adopt --force {0} {1} {node}",
        spec.name, slot.1
    ))
}

/// The writes that forget the homes which earlier services with this name have left, and the oldest ones above the
/// limit. The service with this id is being removed, and leaves homes of its own. An older home stays if it has
/// another volume, or if the slot's own home is on another node. Then it may be the only good copy of the data: the
/// service may have been created with a mistake in the volume's name.
///
/// If the service still waited for data of another one (`renaming.rs`), the homes for this wait are forgotten, too.
/// They name the other service, which would get the data back by them, even if a third one has adopted it.
pub(super) fn without_older_homes(
    desired: &Desired,
    service: ServiceId,
    name: &str,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let homes = desired.catalog.homes();
    let homes = homes.filter(|(slot, _)| slot.0 == service);
    let (own, others): (Vec<_>, Vec<_>) = homes.partition(|(_, home)| home.service == name);
    let own: BTreeMap<Slot, &VolumeHome> =
        own.into_iter().map(|(slot, home)| (slot.1, home)).collect();
    let older = left_by(desired, name).filter(|(slot, home)| {
        let own = own.get(&slot.1).filter(|own| own.node == home.node);
        own.is_some_and(|own| own.has_volumes_of(home))
    });
    let mut outdated: BTreeSet<SlotKey> = older.map(|(slot, _)| *slot).collect();
    // Entries of earlier versions have no name.
    let waited = others.iter().filter(|(_, home)| !home.service.is_empty());
    outdated.extend(waited.map(|(slot, _)| desired.catalog.data_slot(slot)));
    let mut left: Vec<&SlotKey> = desired.catalog.left_homes().map(|(slot, _)| slot).collect();
    left.sort_by_cached_key(|slot| recorded_at(desired, slot));
    outdated.extend(left.iter().rev().skip(LEFT_MAX).copied());
    without_homes(desired, |slot| outdated.contains(slot)).collect()
}

/// The writes that remove the homes of these slots. The slots are those under which the homes are recorded.
fn without_homes(
    desired: &Desired,
    is_wanted: impl Fn(&SlotKey) -> bool,
) -> impl Iterator<Item = (Key, Option<Vec<u8>>)> {
    let homes = desired.registry.of_kind("system", kind::VOLUME_HOME);
    let of_zone = desired
        .catalog
        .zone_data()
        .keys()
        .filter(|key| key.kind == kind::VOLUME_HOME);
    let homes = homes
        .map(|(key, _, _)| key)
        .chain(of_zone)
        .filter(move |key| {
            let slot = slot_of_name(&key.name);
            slot.is_some_and(|slot| is_wanted(&slot))
        });
    homes.map(|key| (key.clone(), None))
}

#[cfg(test)]
mod tests;
