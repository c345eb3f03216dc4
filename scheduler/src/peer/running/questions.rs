//! Questions about the knowledge on which this node's decisions about its tasks depend.

use std::cmp::Reverse;

use shoal_membership::NodeId;

use crate::{
    peer::{
        Knowledge,
        knowledge::{Desired, Life, Placing, Tasks},
    },
    placement,
    reconcile::SlotKey,
    registry::{Key, kind},
    task::ServiceId,
};

/// Whether this node may start and stop tasks. Until it has settled, it may not. It also leaves its tasks as they
/// are while only its agent stops, and until it has ended its eviction.
pub(super) fn may_decide(known: &Knowledge) -> bool {
    let is_pausing = known.life.stopping.is_some() && !known.life.is_leaving();
    if is_pausing || known.desired.is_evicted() {
        return false;
    }
    known.placing.has_plan && known.life.is_settled
}

/// Whether a service was removed for certain. If this node has not synced yet, a missing service counts only if
/// the registry has its tombstone.
pub(super) fn is_removed(desired: &Desired, life: &Life, service: &ServiceId, name: &str) -> bool {
    let is_here = desired.catalog.services().contains_key(service);
    let key = Key::of(kind::SERVICE, name);
    !is_here && (life.has_synced || desired.registry.entry(&key).is_some())
}

/// Whether this node is the home of a slot that uses its data.
pub(super) fn has_data_of(desired: &Desired, slot: &SlotKey) -> bool {
    let (me, catalog) = (desired.me().to_string(), &desired.catalog);
    let home = catalog.home(slot).filter(|home| home.node == me);
    home.is_some_and(|home| !catalog.is_volume_left(slot, home, &home.volume))
}

pub(super) fn outranks_me(
    tasks: &Tasks,
    placing: &Placing,
    slot: &SlotKey,
    other: &NodeId,
) -> bool {
    let input = &placing.input;
    // The same order as in `placement/holders.rs`.
    let moves = |node: &NodeId| match input.version.keeps_running_slots() {
        true => tasks.moves_of(slot, node).unwrap_or(u64::MAX),
        false => 0,
    };
    let rank = |node: &NodeId| {
        let weight = input.nodes.get(node).map(|node| node.weight())?;
        let score = placement::score(slot.0, slot.1, *node, weight);
        Some((Reverse(moves(node)), score, *node))
    };
    rank(other) > rank(&tasks.me())
}
