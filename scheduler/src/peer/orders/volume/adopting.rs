//! The order that gives a slot the volumes which exist on another node.

use shoal_membership::NodeId;

use super::{ownership, slot_for_people, with_home};
use crate::{
    order::OrderError,
    payload::VolumeHome,
    peer::{
        Knowledge,
        knowledge::{Desired, Placing, desired::catalog::name_of_slot},
        orders::draft::Draft,
    },
    reconcile::SlotKey,
    volume,
};

/// Makes a node the home of a slot. The slot then runs there, with the volumes that exist on the node. Without
/// `force`, the node must be up and have such a volume, and the slot must not run with its own data elsewhere.
pub(in crate::peer::orders) fn draft_adoption(
    known: &Knowledge,
    slot: SlotKey,
    node: NodeId,
    force: bool,
) -> Result<Draft, OrderError> {
    let name = slot_for_people(&known.desired, &slot);
    let missing = |kind| OrderError::NotFound {
        kind,
        id: name.clone(),
    };
    if !known.desired.catalog.has_slot(&slot) {
        return Err(missing("slot"));
    }
    let is_member = known.desired.catalog.roster().contains_key(&node);
    let service = known.desired.catalog.services().get(&slot.0);
    // If the epoch grew, the node that runs the slot now would claim the home back.
    let former = known.desired.catalog.home(&slot);
    let epoch = former.map_or(0, |home| home.epoch);
    let home = service.and_then(|one| volume::home_of(slot.1, &one.spec, node, epoch));
    let home = home.filter(|_| is_member);
    let home = home.ok_or_else(|| missing("local volume of"))?;
    let is_there = former.is_some_and(|former| former.node == home.node);
    let existing =
        home.only(|volume| is_known_on(&known.desired, &known.placing, &slot, volume, node));
    if !force && !is_there {
        check_adoption(known, &slot, &home, node, existing.is_some())?;
    }
    // The service may also have new volumes. The node must not take them for lost ones.
    let home = existing.unwrap_or(home);
    let warning = former.filter(|_| !is_there).map(|former| {
        let node = former.node.parse::<NodeId>();
        let node = node.map_or_else(
            |_| former.node.clone(),
            |id| known.desired.name_for_people(&id),
        );
        format!("the data that {name} had on {node} stays there, and {name} no longer uses it")
    });
    let data = known.desired.catalog.data_slot(&slot);
    let mut writes = ownership::taken_from_removed(&known.desired, slot.1, &home);
    let is_own = |former: &&VolumeHome| !is_there && former.service == home.service;
    if let Some(former) = former.filter(is_own) {
        writes.extend(ownership::given_up(&known.desired, &data, former));
    }
    let beside = ownership::used_beside(known, &slot, &home, node);
    writes.extend(with_home(&known.desired, &data, &home.keeping(former)));
    Ok(Draft {
        writes,
        id: name_of_slot(&slot),
        warnings: warning.into_iter().chain(beside).collect(),
    })
}

/// Refuses a new home that would separate the slot from its data. `home`: the home that the slot would get.
/// `has_data`: whether the cluster knows that the node has one of its volumes.
fn check_adoption(
    known: &Knowledge,
    slot: &SlotKey,
    home: &VolumeHome,
    node: NodeId,
    has_data: bool,
) -> Result<(), OrderError> {
    let (name, target) = (
        slot_for_people(&known.desired, slot),
        known.desired.name_for_people(&node),
    );
    if node != known.me() && !known.nodes.presence.is_alive(&node) {
        return Err(OrderError::Volume(format!(
            "node {target} is down: start it first. With --force, {name} waits for it"
        )));
    }
    let former = known.desired.catalog.home(slot);
    let former = former.filter(|former| !known.desired.catalog.is_left(slot, former));
    let holder = former.and_then(|former| former.node.parse::<NodeId>().ok());
    if let Some(holder) = holder.filter(|holder| known.live_slots_of(holder).contains(slot)) {
        let holder = known.desired.name_for_people(&holder);
        return Err(OrderError::Volume(format!(
            "{name} runs with its own data on {holder}. With --force, it moves to {target} and leaves this data \
                 behind"
        )));
    }
    if !has_data {
        return Err(OrderError::Volume(format!(
            "the cluster knows of no volume {} on {target} that a task has used last. If the machine has it, for example \
             as an outdated copy, use --force; otherwise, {name} can't start there",
            home.volume
        )));
    }
    Ok(())
}

/// Whether the cluster knows that a node has this volume for a slot: a slot uses it there or has left it there, or
/// the node has refused this slot because of it.
fn is_known_on(
    desired: &Desired,
    placing: &Placing,
    slot: &SlotKey,
    volume: &str,
    node: NodeId,
) -> bool {
    let refusals = &placing.input.refusals;
    let refusal = refusals.get(&(slot.0, slot.1, node));
    if refusal.is_some_and(|reason| volume::is_refusal(reason, volume)) {
        return true;
    }
    let node = node.to_string();
    let mut homes = ownership::homes_with(desired, &node, volume, slot.1);
    homes.next().is_some()
}
