//! Finds the data that an undo or a restore replaces, the node that gets it, and the services that must stop for it.

use shoal_membership::NodeId;

use super::{super::volume::group::names_of, Draft};
use crate::{
    app::{AppRecord, DataSnapshot, Operation, OperationKind, Part, Version},
    order::{AppOptions, OrderError},
    peer::knowledge::Desired,
    reconcile::SlotKey,
    task::Slot,
    volume::saved_volumes,
};

pub(super) const fn replaces_data(kind: OperationKind) -> bool {
    matches!(kind, OperationKind::Undo | OperationKind::Restore)
}

/// `desired`: the state after the order's changes.
pub(super) fn fill_in(
    desired: &Desired,
    record: &AppRecord,
    options: &AppOptions,
    draft: &Draft,
    operation: &mut Operation,
) -> Result<(), OrderError> {
    if !replaces_data(options.kind) {
        return Ok(());
    }
    operation
        .stopped
        .extend(draft.services().map(|(name, _)| name.clone()));
    if options.kind == OperationKind::Undo {
        let is_ordered = |version: &&Version| {
            version.number == options.version
                && version
                    .services()
                    .all(|spec| operation.stopped.contains(&spec.name))
        };
        let version = record
            .versions
            .iter()
            .find(is_ordered)
            .ok_or(OrderError::OutOfSequence)?;
        operation.parts = version
            .snapshots
            .iter()
            .map(|snapshot| of_snapshot(desired, version, snapshot))
            .collect::<Result<_, _>>()?;
    } else {
        (operation.parts, operation.zones) = (options.parts.clone(), options.zones.clone());
    }
    for part in &mut operation.parts {
        part.home = home_of(desired, part);
        let names = part.names();
        // Even a container that only reads would keep the replaced folder.
        let readers = desired
            .catalog
            .services()
            .values()
            .map(|one| &one.spec)
            .filter(|spec| {
                !spec.mode.is_job()
                    && spec.container().mounts.iter().any(|mount| {
                        mount.is_local_volume() && mount.read_only && names.contains(&mount.source)
                    })
            });
        operation.stopped.extend(
            readers
                .map(|spec| &spec.name)
                .chain(part.slots.iter().map(|(name, _)| name))
                .cloned(),
        );
    }
    Ok(())
}

/// All volumes that a snapshot may have. The fetch finds out which of them it has.
fn of_snapshot(
    desired: &Desired,
    version: &Version,
    snapshot: &DataSnapshot,
) -> Result<Part, OrderError> {
    let catalog = &desired.catalog;
    let unknown = || {
        OrderError::Volume(format!(
            "the cluster no longer knows where the data of {} belongs: see shoal snapshot ls",
            snapshot.slot
        ))
    };
    let mut homes = Vec::from_iter(
        catalog
            .homes()
            .filter(|(slot, home)| !catalog.is_left(slot, home)),
    );
    let first = homes
        .iter()
        .position(|(slot, home)| format!("{}.{}", home.service, slot.1) == snapshot.slot)
        .ok_or_else(unknown)?;
    homes.swap(0, first);
    let (lead, node) = (homes[0].0, homes[0].1.node.clone());
    let own = Vec::from_iter(version.services().map(|spec| spec.name));
    homes.sort_by_key(|(slot, home)| {
        (
            *slot != lead,
            !own.contains(&home.service),
            home.node != node,
        )
    });
    let mut part = Part {
        node,
        ids: snapshot.ids.clone(),
        taken_at: version.replaced_at / 1_000,
        ..Part::default()
    };
    for (slot, home) in homes {
        let (names, spec) = (part.names(), &catalog.services()[&slot.0].spec);
        // On another node, a volume with the same name has other data.
        let belongs = match names_of(slot.1, home).any(|name| names.contains(&name)) {
            true => home.node == part.node,
            false => slot == lead || own.contains(&spec.name),
        };
        if belongs {
            part.slots.push((spec.name.clone(), slot.1.number()));
            // Another app keeps the data that it does not share.
            part.volumes.extend(
                saved_volumes(spec, slot.1, "")
                    .into_iter()
                    .filter(|one| own.contains(&spec.name) && !names.contains(&one.volume.name)),
            );
        }
    }
    Ok(part)
}

/// The slots of a part that have homes.
pub(in crate::peer) fn slots_of(desired: &Desired, part: &Part) -> impl Iterator<Item = SlotKey> {
    part.slots.iter().filter_map(|(name, number)| {
        Some((
            desired.catalog.service_named(name)?.record.id,
            Slot::Number((*number)?),
        ))
    })
}

fn home_of(desired: &Desired, part: &Part) -> Option<String> {
    let slot = slots_of(desired, part)
        .next()
        .filter(|slot| !desired.catalog.per_zone().contains(&slot.0))?;
    Some(desired.catalog.home(&slot)?.node.clone())
}

/// The node that gets a part now. `None`: it was removed, and the data has no new home.
pub(in crate::peer) fn target_of(desired: &Desired, part: &Part) -> Option<NodeId> {
    let moved = home_of(desired, part)
        .filter(|home| part.home.as_ref().is_some_and(|before| before != home));
    moved
        .as_ref()
        .unwrap_or(&part.node)
        .parse()
        .ok()
        .filter(|node| desired.catalog.member(node).is_some())
}
