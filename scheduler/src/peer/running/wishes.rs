//! Finds the data that should leave this node: because a user has ordered it, its slot may not stay here, or
//! its app's mirror is elsewhere.

use std::collections::BTreeSet;

use shoal_membership::NodeId;

use crate::{
    marks::mark,
    payload::VolumeMove,
    peer::{
        Knowledge, Outbox,
        knowledge::{
            Desired,
            desired::{
                catalog::slot_of_name,
                zones::{ZoneData, is_zoned},
            },
        },
        orders::volume::{group::Group, moving},
    },
    placement,
    reconcile::SlotKey,
    registry::kind,
};

/// Data that should move to another node.
#[derive(Clone, Debug)]
pub(super) struct Wish {
    /// The slot that causes the move.
    pub(super) slot: SlotKey,
    pub(super) group: Group,
    /// The id of the user's order. 0: the slot may not stay on this node.
    pub(super) order: u32,
    /// The maximum rate while the tasks run, in bytes per second. 0: no limit.
    pub(super) rate_max: u64,
    /// The nodes to try, best first. The node of an order is listed even if it is down or has an obstacle.
    pub(super) targets: Vec<NodeId>,
    /// If there is no node to try: a node that could run the slot, and why it can't take the data.
    pub(super) obstacle: Option<(NodeId, String)>,
}

/// All wishes, with orders first. `has_failed`: whether the order with this id is over, although it may still be in the
/// registry. Removes the orders that this node can't carry out.
pub(super) fn wishes(
    known: &Knowledge,
    out: &mut Outbox,
    has_failed: impl Fn(u32) -> bool,
) -> Vec<Wish> {
    let (desired, me) = (&known.desired, known.me().to_string());
    let here = desired.catalog.homes().filter(|(_, home)| home.node == me);
    let here: Vec<SlotKey> = here.map(|(slot, _)| slot).collect();
    let mut wishes: Vec<Wish> = here
        .iter()
        .filter_map(|slot| ordered(desired, slot))
        .collect();
    wishes.retain(|wish| !has_failed(wish.order));
    remove_other_orders(desired, out, &wishes);
    if known.life.is_leaving() {
        return Vec::new();
    }
    let mut covered: BTreeSet<SlotKey> = BTreeSet::new();
    wishes.retain(|wish| {
        let is_first = !covered.contains(&wish.slot);
        covered.extend(&wish.group.slots);
        is_first
    });
    let is_mirrored = |slot: &SlotKey| {
        desired
            .catalog
            .services()
            .get(&slot.0)
            .is_some_and(|one| one.spec.mirror().is_some())
    };
    for slot in here
        .iter()
        .filter(|slot| must_leave(known, slot) || is_mirrored(slot))
    {
        if !covered.contains(slot)
            && let Ok(group) = Group::movable(desired, slot)
        {
            let (targets, obstacle) = match group.mirror_elsewhere(known) {
                Some(node) => (vec![node], None),
                None if must_leave(known, slot) => group.targets(desired, &known.placing, slot),
                None => continue,
            };
            covered.extend(&group.slots);
            wishes.push(Wish {
                slot: *slot,
                targets,
                obstacle,
                group,
                order: 0,
                rate_max: 0,
            });
        }
    }
    // A move would hand over the data from before the restore.
    wishes.retain(|wish| {
        wish.group
            .slots
            .iter()
            .all(|slot| desired.stopping_operation(slot.0).is_none())
    });
    wishes
}

fn ordered(desired: &Desired, slot: &SlotKey) -> Option<Wish> {
    let order = moving::order_of(desired, slot)?;
    let to: NodeId = order.to.parse().ok()?;
    // The node that took the order may have known other zones.
    let leaves_zone = desired.catalog.per_zone().contains(&slot.0) && desired.is_distant(&to);
    mark!("move-would-leave-zone", order.id != 0 && leaves_zone);
    let is_valid = order.id != 0
        && !leaves_zone
        && to != desired.me()
        && desired.catalog.member(&to).is_some();
    Some(Wish {
        slot: *slot,
        group: Group::movable(desired, slot).ok().filter(|_| is_valid)?,
        order: order.id,
        rate_max: order.rate_max,
        targets: vec![to],
        obstacle: None,
    })
}

/// Removes the orders for this node that are not among its wishes. For example, their service was removed. Also removes
/// those that a worker has carried out.
fn remove_other_orders(desired: &Desired, out: &mut Outbox, wishes: &[Wish]) {
    for (key, _, _) in desired.registry.of_kind("default", kind::VOLUME_MOVE) {
        let order = desired.registry.read_as::<VolumeMove>(key);
        let is_over = order.is_some_and(|(order, _)| {
            let is_done_by_worker = |from: NodeId| {
                let zone = desired.catalog.zone_of(&from);
                let home = slot_of_name(&key.name)
                    .filter(|_| {
                        !desired.is_demoted()
                            && desired.registry.trust().is_demoted(&from)
                            && desired.follows(zone)
                    })
                    .and_then(|slot| match is_zoned(slot.0) {
                        true => ZoneData::read(&desired.registry, zone).home(slot),
                        false => desired.catalog.home(&slot).cloned(),
                    });
                home.is_some_and(|home| home.after_move().node != order.from)
            };
            (order.from == desired.me().to_string()
                && wishes.iter().all(|wish| wish.order != order.id))
                || order.from.parse().is_ok_and(is_done_by_worker)
        });
        if is_over {
            out.record_fact(desired, key.clone(), None);
        }
    }
}

/// Whether a slot has no owner because this node is drained, or no longer meets the service's constraints.
fn must_leave(known: &Knowledge, slot: &SlotKey) -> bool {
    let (input, me) = (&known.placing.input, known.me());
    let found = input.services.get(&slot.0).zip(input.nodes.get(&me));
    // The plan may be older than an update that lets the slot stay.
    let service = known.desired.catalog.services().get(&slot.0);
    let may_stay = service
        .zip(input.nodes.get(&me))
        .is_some_and(|(service, node)| placement::may_run(&service.spec, me, node));
    !may_stay
        && known.placing.slots.get(slot) == Some(&None)
        && found.is_some_and(|(spec, node)| !placement::may_run(spec, me, node))
}
