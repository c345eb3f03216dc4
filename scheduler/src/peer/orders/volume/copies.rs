//! Finds the copies of a slot's data, and makes the writes that record a restore.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{group::Group, ownership, slot_for_people, with_home};
use crate::{
    order::OrderError,
    payload::{Restore, VolumeHome, json},
    peer::{
        knowledge::{
            Clock, Desired,
            desired::{catalog::name_of_slot, groups::CopiedGroups, zones::is_zoned},
        },
        orders::draft::Draft,
        outbox::write_requests::Takeover,
    },
    reconcile::SlotKey,
    registry::{Key, kind},
    spec::ServiceSpec,
    volume::{self, CopyRecord, CopyTopic, SERVICE_LABEL, SavedVolume, SnapshotJob, SnapshotWork},
};

/// A time of the wall clock, as the registry has it.
pub(in crate::peer) fn millis(wall: Duration) -> u64 {
    u64::try_from(wall.as_millis()).unwrap_or(u64::MAX)
}

/// The slots whose volumes have copies, each with the node that has its data. If several slots write to the same
/// volumes, only the first is listed.
pub(in crate::peer) fn copied_groups(desired: &Desired) -> CopiedGroups {
    let known = &desired.catalog.copied_groups;
    debug_assert!(known.get().is_none_or(|all| *all == find_copied(desired)));
    known.get_or_init(|| find_copied(desired)).clone()
}

fn find_copied(desired: &Desired) -> CopiedGroups {
    let catalog = &desired.catalog;
    let mut found = CopiedGroups::new();
    for (slot, _) in catalog.homes() {
        let service = catalog.services().get(&slot.0);
        if let Some(settings) = service.and_then(|one| one.spec.copies())
            && !found
                .iter()
                .any(|(_, group, _)| group.slots.contains(&slot))
            && let Ok(group) = Group::of(desired, &slot)
        {
            found.push((slot, group, settings));
        }
    }
    found
}

/// Identifies the data of a slot: see [`MovedVolume`](crate::volume::MovedVolume).
pub(in crate::peer) fn first_used_at(desired: &Desired, slot: &SlotKey) -> u64 {
    let home = desired.catalog.home(slot);
    let first = home.and_then(|home| ownership::first_use(desired, slot.1, home));
    first.unwrap_or(0)
}

/// The copies of the data that a slot has now, the newest first, each with its keeper.
pub(in crate::peer) fn copies_of<'a>(
    desired: &'a Desired,
    slot: &SlotKey,
) -> Vec<(NodeId, &'a CopyRecord)> {
    let (catalog, data) = (&desired.catalog, first_used_at(desired, slot));
    let kept = catalog
        .copies()
        .of(&catalog.data_slot(slot), CopyTopic::Kept);
    let kept =
        kept.filter(|(node, one)| one.first_used_at == data && catalog.member(node).is_some());
    let restore = catalog.home(slot).and_then(|home| home.restore.as_ref());
    let first = restore.map_or(0, |restore| restore.first_generation);
    let mut kept: Vec<_> = kept.filter(|(_, one)| one.generation >= first).collect();
    kept.sort_by_key(|(_, record)| Reverse(record.age_key()));
    kept
}

/// Like [`copies_of`], for a group. A slot that has just joined it is in none of them.
pub(in crate::peer) fn copies_of_group<'a>(
    desired: &'a Desired,
    group: &Group,
) -> Vec<(NodeId, &'a CopyRecord)> {
    let restores = group
        .slots
        .iter()
        .filter_map(|slot| desired.catalog.home(slot)?.restore.as_ref());
    let first = restores
        .map(|restore| restore.first_generation)
        .max()
        .unwrap_or(0);
    let mut all = Vec::from_iter(group.slots.iter().flat_map(|slot| copies_of(desired, slot)));
    all.sort_by_key(|(_, copy)| Reverse(copy.age_key()));
    let mut keepers = std::collections::BTreeSet::new();
    all.retain(|(keeper, copy)| copy.generation >= first && keepers.insert(*keeper));
    all
}

/// The name under which a group's snapshots are stored. Data that stays together has that of its oldest slot, so that a new
/// service does not start a new repository.
pub(in crate::peer) fn name_of(desired: &Desired, slot: &SlotKey, group: &Group) -> String {
    let services = desired.catalog.services();
    let joined = group.slots.iter().filter(|slot| {
        services
            .get(&slot.0)
            .is_some_and(|one| one.spec.stays_together())
    });
    let oldest = joined
        .map(|slot| (first_used_at(desired, slot), slot_for_people(desired, slot)))
        .min();
    oldest.map_or_else(|| slot_for_people(desired, slot), |(_, name)| name)
}

/// Whether a slot gets copies, and a member has one.
pub(in crate::peer) fn has_copies(desired: &Desired, slot: &SlotKey) -> bool {
    let service = desired.catalog.services().get(&slot.0);
    service.is_some_and(|one| one.spec.copies().is_some()) && !copies_of(desired, slot).is_empty()
}

/// Whether a slot's data has ever had a copy, even if its keeper was removed. Such a slot never starts empty by itself: former keepers
/// and homes may have older data, of which no entry tells.
pub(in crate::peer) fn had_copies(desired: &Desired, slot: &SlotKey) -> bool {
    let (catalog, data) = (&desired.catalog, first_used_at(desired, slot));
    let mut kept = catalog
        .copies()
        .of(&catalog.data_slot(slot), CopyTopic::Kept);
    kept.any(|(_, one)| one.first_used_at == data)
}

/// Whether a slot waits for a restore or for a user if its home is removed.
pub(in crate::peer) fn outwaits_removal(desired: &Desired, slot: &SlotKey) -> bool {
    let service = desired.catalog.services().get(&slot.0);
    service.is_some_and(|one| one.spec.copies().is_some()) && had_copies(desired, slot)
}

/// The job that does some work with the volumes to which the tasks of a group write, or have written before an update.
pub(in crate::peer) fn job(
    desired: &Desired,
    slot: &SlotKey,
    group: &Group,
    work: SnapshotWork,
) -> SnapshotJob {
    let mut volumes = BTreeMap::new();
    for (service, slot) in &group.slots {
        let service = desired.catalog.services().get(service);
        let saved = service.map(|one| volume::saved_volumes(&one.spec, *slot, ""));
        for mut saved in saved.into_iter().flatten() {
            if let Some(volume) = group.volumes.get(&saved.volume.name) {
                saved.volume = volume.clone();
                volumes.entry(volume.name.clone()).or_insert(saved);
            }
        }
    }
    let stack = desired
        .catalog
        .services()
        .get(&slot.0)
        .and_then(|one| one.spec.stack());
    for volume in group.volumes.values() {
        volumes.entry(volume.name.clone()).or_insert_with(|| {
            let labels = [(SERVICE_LABEL, volume.service.as_str())]
                .into_iter()
                .chain(Some(ServiceSpec::STACK_LABEL).zip(stack));
            SavedVolume {
                volume: volume.clone(),
                labels: labels
                    .map(|(key, value)| (key.to_owned(), value.to_owned()))
                    .collect(),
                is_former: true,
            }
        });
    }
    SnapshotJob {
        slot: name_of(desired, slot, group),
        volumes: volumes.into_values().collect(),
        work,
    }
}

/// The writes that make this node the home of restored volumes. Homes that have changed since the restore began are
/// left out.
pub(in crate::peer::orders) fn takeover(
    desired: &Desired,
    Takeover {
        homes,
        from,
        volumes,
        restore,
    }: &Takeover,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let homes = homes
        .iter()
        .filter(|slot| !desired.is_demoted() || is_zoned(slot.0));
    let writes = homes.filter_map(|slot| {
        let home = desired.catalog.home(slot);
        let home = home.filter(|home| home.node == from.to_string())?;
        let is_restored = |source: &str| {
            let name = volume::name_on_engine(source, &home.service, &slot.1.to_string(), "");
            volumes.contains(&name)
        };
        // The epoch stays, so that the old home never claims the slot back.
        let home = VolumeHome {
            node: desired.me().to_string(),
            first_used_at: ownership::first_use(desired, slot.1, home),
            restore: Some(Restore {
                first_generation: home
                    .restore
                    .as_ref()
                    .map_or(restore.first_generation, |own| own.first_generation),
                ..restore.clone()
            }),
            ..home.only(is_restored)?
        };
        Some((
            Key::system(kind::VOLUME_HOME, name_of_slot(slot)),
            json(&home),
        ))
    });
    writes.collect()
}

/// Records that a user has restored volumes of a slot on a node. `volumes`: their names on the engine. `taken_at`: the
/// wall time of the snapshot.
pub(in crate::peer::orders) fn draft_restored(
    desired: &Desired,
    clock: &Clock,
    slot: SlotKey,
    node: NodeId,
    (volumes, taken_at): (&[String], Duration),
) -> Result<Draft, OrderError> {
    let former = desired.catalog.home(&slot);
    let service = desired.catalog.services().get(&slot.0);
    let epoch = former.map_or(0, |home| home.epoch);
    let home = service.and_then(|one| volume::home_of(slot.1, &one.spec, node, epoch));
    let home = home.and_then(|home| {
        let name =
            |source: &str| volume::name_on_engine(source, &home.service, &slot.1.to_string(), "");
        home.only(|source| volumes.contains(&name(source)))
    });
    let home = home.ok_or_else(|| OrderError::NotFound {
        kind: "local volume of",
        id: slot_for_people(desired, &slot),
    })?;
    let copies = copies_of(desired, &slot)
        .into_iter()
        .map(|(_, copy)| copy.generation);
    let generation = copies
        .chain(former.map(VolumeHome::generation))
        .max()
        .unwrap_or(0)
        .saturating_add(1);
    let restore = Restore {
        generation,
        first_generation: generation,
        taken_at: millis(taken_at),
        restored_at: millis(clock.now.wall),
    };
    let home = VolumeHome {
        restore: Some(restore),
        ..home.keeping(former)
    };
    let mut writes = ownership::taken_from_removed(desired, slot.1, &home);
    writes.extend(with_home(desired, &desired.catalog.data_slot(&slot), &home));
    Ok(Draft {
        writes,
        id: name_of_slot(&slot),
        ..Draft::default()
    })
}

/// Removes the records of a snapshot, before a user deletes it. The newest copy of a slot stays while it gets copies.
pub(in crate::peer::orders) fn draft_forgetting(
    desired: &Desired,
    snapshot: &str,
) -> Result<Draft, OrderError> {
    for (slot, ..) in copied_groups(desired) {
        let copies = copies_of(desired, &slot);
        if copies
            .first()
            .is_some_and(|(_, one)| one.snapshot == snapshot)
        {
            let (id, slot) = (volume::short_id(snapshot), slot_for_people(desired, &slot));
            return Err(OrderError::Volume(format!(
                "snapshot {id} is the newest copy of {slot}. Remove the service or its setting `copies` first"
            )));
        }
    }
    let records = desired.catalog.copies().all();
    let records = records.filter(|(_, record)| record.snapshot == snapshot);
    Ok(Draft {
        writes: records.map(|(key, _)| (key, None)).collect(),
        ..Draft::default()
    })
}

/// Checks that all nodes know the settings of a service's volumes.
pub(in crate::peer::orders) fn check_versions(
    desired: &Desired,
    spec: &ServiceSpec,
) -> Result<(), OrderError> {
    let mut mounts = spec.container().mounts.iter();
    let has_settings = mounts.any(|mount| mount.is_shared() || mount.copies().is_some());
    // A new member tells its facts a moment after it has joined.
    let mut facts = desired.catalog.roster().values().map(|node| &node.facts);
    match facts.find(|facts| has_settings && !facts.has_copies && !facts.hostname.is_empty()) {
        Some(old) => Err(OrderError::Unsupported(format!(
            "shared volumes and copies need a newer version of Shoal on all nodes: upgrade {} first",
            old.hostname
        ))),
        None => Ok(()),
    }
}

/// Warns if a service's volumes get fewer copies than the user may think. `before`: the spec that it has now.
pub(in crate::peer::orders) fn warning(
    desired: &Desired,
    spec: &ServiceSpec,
    before: Option<&ServiceSpec>,
) -> Option<String> {
    let (name, others) = (&spec.name, desired.promoted().count().saturating_sub(1));
    let Some(copies) = spec.copies() else {
        let is_shared = spec.container().mounts.iter().any(|one| one.is_shared());
        return before.and_then(ServiceSpec::copies).filter(|_| !is_shared).map(|_| {
            if spec.first_home().is_some() {
                return format!("the volumes of service {name} get no more copies");
            }
            format!(
                "the volumes of service {name} get no more copies. If that is not intended: the docker client drops \
                 x-shoal, so use the label shoal.copies, or shoal stack deploy"
            )
        });
    };
    // The copies of a lone machine begin when another one joins.
    if spec.is_per_zone() || desired.catalog.roster().len() == 1 {
        return None;
    }
    if copies.restore_after.is_some() && others == 1 {
        return Some(format!(
            "with two managers, the volumes of service {name} are not restored automatically if their machine \
             dies. Add a third manager, or set restore_after: never"
        ));
    }
    (others < copies.count).then(|| {
        format!(
            "service {name} asks for {} copies of its volumes, but the cluster has only {others} other managers to keep \
             them",
            copies.count
        )
    })
}
