//! The order that moves a slot with its data, the writes that end a move, and the list of all moves.

use std::collections::BTreeSet;

use rand::RngExt;
use shoal_membership::NodeId;

use super::{group::Group, ownership, slot_for_people, survey};
use crate::{
    observed::{MoveReport, MoveStage},
    order::OrderError,
    payload::{VolumeHome, VolumeMove, json},
    peer::{
        Knowledge, Outbox,
        knowledge::{
            Desired,
            desired::{catalog::name_of_slot, zones::is_zoned},
        },
        orders::draft::Draft,
    },
    reconcile::SlotKey,
    registry::{Key, kind},
    view::harmless,
    volume::KnownMove,
};

/// The key of the order for a slot. `recorded`: the slot under which its home is recorded.
pub(in crate::peer) fn order_key(desired: &Desired, recorded: &SlotKey) -> Key {
    let common = Key::of(kind::VOLUME_MOVE, name_of_slot(recorded));
    // Older versions have one key for all zones.
    match is_zoned(recorded.0)
        && desired.catalog.is_fleet()
        && desired.registry.read(&common).is_none()
    {
        true => Key::of(
            kind::VOLUME_MOVE,
            format!("{}.{}", common.name, desired.zone()),
        ),
        false => common,
    }
}

/// The order to move a slot, unless the data has left its node since.
pub(in crate::peer) fn order_of(desired: &Desired, slot: &SlotKey) -> Option<VolumeMove> {
    let key = order_key(desired, &desired.catalog.data_slot(slot));
    let (order, _) = desired.registry.read_as::<VolumeMove>(&key)?;
    (order.from == desired.catalog.home(slot)?.node).then_some(order)
}

/// The writes that remove the orders for these slots. `homes`: the slots under which their homes are recorded.
fn without_orders<'a>(
    desired: &Desired,
    homes: impl IntoIterator<Item = &'a SlotKey>,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let keys = homes.into_iter().map(|slot| order_key(desired, slot));
    let held = keys.filter(|key| desired.registry.read_as::<VolumeMove>(key).is_some());
    held.map(|key| (key, None)).collect()
}

/// Orders the node with a slot's data to move it to another node. Without a node, cancels such an order. The id of the
/// draft is that of the order.
pub(in crate::peer::orders) fn draft_move(
    known: &Knowledge,
    out: &mut Outbox,
    slot: SlotKey,
    to: Option<NodeId>,
    rate_max: u64,
) -> Result<Draft, OrderError> {
    let (desired, name) = (&known.desired, slot_for_people(&known.desired, &slot));
    let group = Group::movable(desired, &slot).map_err(OrderError::Volume)?;
    let mut writes = without_orders(desired, &group.homes);
    let Some(to) = to else {
        return match writes.is_empty() {
            true => Err(OrderError::Volume(format!(
                "there is no order to move {name}. To stop a move after a drain or a changed constraint, make the \
                 node active again, or change the constraint back"
            ))),
            false => Ok(Draft {
                writes,
                ..Draft::default()
            }),
        };
    };
    if let Some(obstacle) = obstacle(known, &group, to) {
        return Err(OrderError::Volume(format!("can't move {name}: {obstacle}")));
    }
    let order = VolumeMove {
        id: out.rng.random_range(1..=u32::MAX),
        from: group.from.to_string(),
        to: to.to_string(),
        rate_max,
    };
    let key = order_key(desired, &desired.catalog.data_slot(&slot));
    writes.retain(|(other, _)| *other != key);
    writes.push((key, json(&order)));
    Ok(Draft {
        writes,
        id: order.id.to_string(),
        warnings: warnings(known, &group, &slot, to),
    })
}

fn obstacle(known: &Knowledge, group: &Group, to: NodeId) -> Option<String> {
    let (desired, nodes) = (&known.desired, &known.placing.input.nodes);
    let (from, target) = (
        desired.name_for_people(&group.from),
        desired.name_for_people(&to),
    );
    if to == group.from {
        return Some(format!("its data is on {from} already"));
    }
    if !nodes.contains_key(&group.from) {
        return Some(format!("its data is on {from}, which is down"));
    }
    let Some(node) = nodes.get(&to) else {
        return Some(format!("{target} is down"));
    };
    let obstacle = group.obstacle_on(desired, to, node);
    obstacle
        .or_else(|| group.misfit_on(desired, &known.placing, to))
        .or_else(|| survey::lack_on(known, group.slots.first()?, to))
}

/// Names the other slots that move along, and those that only read the volumes and so stay behind.
fn warnings(known: &Knowledge, group: &Group, slot: &SlotKey, to: NodeId) -> Vec<String> {
    let desired = &known.desired;
    let name = slot_for_people(desired, slot);
    let (input, mut moving) = (&known.placing.input, group.followers(&known.placing));
    moving.retain(|other| {
        let found = input.services.get(&other.0).zip(input.nodes.get(&to));
        desired.catalog.home(other).is_none()
            && found.is_some_and(|(spec, node)| crate::placement::may_run(spec, to, node))
    });
    moving.extend(&group.slots);
    let along = moving.iter().filter(|other| *other != slot);
    let spec = |slot: &SlotKey| desired.catalog.services().get(&slot.0).map(|one| &one.spec);
    let along = along.map(|other| {
        let why = match spec(slot).zip(spec(other)) {
            Some((own, theirs)) if own.stays_with(theirs) => "is copied together",
            _ => "shares a volume",
        };
        let other = slot_for_people(desired, other);
        format!("{other} moves along, because it {why} with {name}")
    });
    let there: BTreeSet<SlotKey> = known.live_slots_of(&group.from).into_iter().collect();
    let readers = there.difference(&moving).filter_map(|other| {
        let spec = &desired.catalog.services().get(&other.0)?.spec;
        let volume = group.mounted_by(spec, other.1, false)?;
        let (other, from) = (slot_for_people(desired, other), desired.name_for_people(&group.from));
        Some(format!(
            "{other} stays on {from}, and goes on reading the outdated copy of volume {volume} there"
        ))
    });
    along.chain(readers).collect()
}

/// The writes that make another node the home of these slots. `homes`: the slots under which the homes are recorded.
/// Homes that this node no longer has are left out.
pub(in crate::peer::orders) fn handover(
    desired: &Desired,
    homes: &[SlotKey],
    to: NodeId,
) -> Vec<(Key, Option<Vec<u8>>)> {
    if desired.is_demoted() && !homes.iter().all(|slot| is_zoned(slot.0)) {
        return Vec::new();
    }
    let own = homes
        .iter()
        .filter_map(|slot| Some((slot, own_home(desired, slot)?)));
    let mut writes = Vec::new();
    for (slot, home) in own {
        // The epoch stays, so that this node never claims the slot back.
        let home = VolumeHome {
            first_used_at: ownership::first_use(desired, slot.1, home),
            moved_to: Some(to.to_string()),
            ..home.clone()
        };
        writes.push((
            Key::system(kind::VOLUME_HOME, name_of_slot(slot)),
            json(&home),
        ));
        // A worker may not remove an order. A manager does that.
        if !desired.is_demoted() {
            writes.extend(without_orders(desired, [slot]));
        }
    }
    writes
}

/// The home that is recorded under a slot, if it is this node.
pub(in crate::peer) fn own_home<'a>(
    desired: &'a Desired,
    slot: &SlotKey,
) -> Option<&'a VolumeHome> {
    let home = desired.catalog.home(slot);
    home.filter(|home| home.node == desired.me().to_string())
}

/// The move of a slot's data that is under way or waits, or has failed a short time ago.
pub(in crate::peer) fn move_of(known: &Knowledge, slot: &SlotKey) -> Option<KnownMove> {
    let desired = &known.desired;
    let from: NodeId = desired.catalog.home(slot)?.node.parse().ok()?;
    let mut reports = known.nodes.moves_of(&known.clock, &from).into_iter();
    let reported = reports.find(|report| (report.service, report.slot) == *slot);
    let mut report = match order_of(desired, slot) {
        Some(order)
            if reported
                .as_ref()
                .is_none_or(|report| report.order != order.id) =>
        {
            let state = match known.placing.input.nodes.contains_key(&from) {
                true => "has not started the copy yet",
                false => "is down",
            };
            let reason = format!("{} {state}", desired.name_for_people(&from));
            MoveReport::waiting(*slot, order.to.parse().ok()?, order.id, &reason)
        }
        _ => reported?,
    };
    report.reason = harmless(&report.reason);
    let to = harmless(&desired.name_for_people(&report.to));
    Some(KnownMove::new(from, report, &to))
}

/// Why a slot that has no owner is pending, if its data moves or should move. `planned`: the reason in the plan.
pub(in crate::peer) fn reason_for_pending(
    known: &Knowledge,
    slot: &SlotKey,
    planned: &str,
) -> Option<String> {
    let KnownMove { report, words, .. } = move_of(known, slot)?;
    match (report.stage, report.order) {
        (MoveStage::Failed, 0) => Some(format!("{words}. The task {planned}")),
        (MoveStage::Failed, _) => None,
        _ => Some(words),
    }
}

/// The slots on a node whose data another node could take.
pub(in crate::peer) fn movable_from(known: &Knowledge, node: NodeId) -> BTreeSet<SlotKey> {
    let desired = &known.desired;
    let movable = known.placing.plan.slots_of(node).filter(|slot| {
        let group = Group::movable(desired, slot);
        group.is_ok_and(|group| !group.targets(desired, &known.placing, slot).0.is_empty())
    });
    movable.collect()
}
