//! Decides which tasks of other nodes get clients, by comparing their reports with this node's own plans. The
//! rule itself is [`Clients::of`].

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::NodeId;

use crate::{
    peer::{
        Knowledge,
        knowledge::{
            Desired, Placing, Tasks,
            plan::{Place, kept_by_report},
        },
    },
    reconcile::{SETTLED_AFTER, SlotKey},
    task::{ServiceId, Slot, TaskReport, TaskState},
    view::{Clients, OwnedEarlier, TaskKey, TaskView},
};

fn place_of(node: NodeId, task: &TaskReport) -> Place {
    ((task.service, task.slot), node)
}

/// Sets which clients each task gets. This node's own tasks get all clients, since it knows that they run.
pub(crate) fn choose_clients<'a>(
    known: &mut Knowledge,
    tasks: impl Iterator<Item = &'a mut TaskView>,
) {
    let me = known.me();
    let tasks = tasks.filter_map(|task| {
        if !known
            .desired
            .catalog
            .per_zone()
            .contains(&task.report.service)
            || !known.desired.is_distant(&task.node)
        {
            return Some(task);
        }
        task.clients = if super::zones::suits(known, task.report.service, &task.node) {
            Clients::OfAddress
        } else {
            Clients::None
        };
        None
    });
    let is_in_doubt = |task: &&mut TaskView| {
        task.node != me
            && !task.report.state.is_terminal()
            && !is_planned(&known.placing, &place_of(task.node, &task.report))
    };
    let in_doubt: Vec<&mut TaskView> = tasks.filter(is_in_doubt).collect();
    let slots = in_doubt.iter();
    let slots = slots.map(|task| (task.report.service, task.report.slot));
    let served = served(known, &slots.collect());
    for task in in_doubt {
        let place = place_of(task.node, &task.report);
        let is_served = served.contains(&place.0);
        let before = before(&mut known.placing, place, is_served);
        let before = before.or_else(|| has_data(known, &place).then_some(OwnedEarlier::Planned));
        task.clients = Clients::of(false, before, is_served);
    }
    known.placing.earlier.has_synced |= known.life.has_synced;
}

/// Whether a slot has no owner, and has its data on this node. The node then runs the slot until the data has moved.
fn has_data(known: &Knowledge, (slot, node): &Place) -> bool {
    let home = known.desired.catalog.home(slot);
    known.placing.slots.get(slot) == Some(&None)
        && home.is_some_and(|home| home.node == node.to_string())
}

/// Remembers the places of the current plan that the next one does not include.
pub(super) fn remember_plan(
    tasks: &Tasks,
    placing: &mut Placing,
    slots: &BTreeMap<SlotKey, Option<NodeId>>,
) {
    forget_empty_places(tasks, placing);
    let kept = kept_by_report(&placing.input);
    if std::ptr::eq(slots, &*placing.slots) && kept.is_empty() {
        // The driver has returned the same plan again.
        return placing.earlier.kept.clear();
    }
    let mut next = slots.iter().peekable();
    let mut left = Vec::new();
    for (slot, owner) in placing.slots.iter() {
        while next.next_if(|(other, _)| *other < slot).is_some() {}
        let same = next.next_if(|(other, _)| *other == slot);
        let Some(owner) = owner else {
            continue;
        };
        let stays = same.is_some_and(|(_, next)| *next == Some(*owner));
        let place = (*slot, *owner);
        let is_kept = kept.contains(&(slot.0, slot.1, *owner));
        if (!stays || is_kept) && is_planned(placing, &place) {
            left.push((place, OwnedEarlier::Planned));
        }
    }
    placing.earlier.places.extend(left);
    placing.earlier.kept = kept;
}

/// Forgets places where no task is reported any more.
fn forget_empty_places(tasks: &Tasks, placing: &mut Placing) {
    let places = &mut placing.earlier.places;
    if places.is_empty() {
        return;
    }
    let reported = tasks.reports.iter().flat_map(|(node, reports)| {
        let live = reports
            .tasks
            .iter()
            .filter(|task| !task.state.is_terminal());
        live.map(|task| place_of(*node, task))
    });
    let reported: BTreeSet<Place> = reported.filter(|one| places.contains_key(one)).collect();
    places.retain(|place, _| reported.contains(place));
}

/// Whether a node owned a slot before the current plan. If this node has just started, it can't know that, and
/// remembers the place as `OwnedEarlier::Perhaps`.
fn before(placing: &mut Placing, place: Place, is_served: bool) -> Option<OwnedEarlier> {
    let ((service, slot), node) = place;
    let is_of_another = matches!(slot, Slot::Node(of) if of != node);
    let is_gone =
        placing.plan.services.contains_key(&service) && !placing.slots.contains_key(&place.0);
    if is_of_another || is_gone {
        return None;
    }
    let earlier = &mut placing.earlier;
    match earlier.places.get(&place) {
        Some(OwnedEarlier::Perhaps) if is_served => earlier.places.remove(&place),
        None if !earlier.has_synced && !is_served => {
            earlier.places.insert(place, OwnedEarlier::Perhaps);
            Some(OwnedEarlier::Perhaps)
        }
        known => known.copied(),
    }
}

/// The slots among these whose owner has a task that has run for a while. A task that has just started may not
/// accept connections yet. Also sets when the next task will have run for long enough.
fn served(known: &mut Knowledge, slots: &BTreeSet<SlotKey>) -> BTreeSet<SlotKey> {
    let (me, now) = (known.me(), known.clock.now.monotonic);
    let own = known.tasks.own.live().filter(|task| {
        let is_running = task.report.state == TaskState::Running && !task.is_stopping();
        is_running
            && slots.contains(&task.slot_key())
            && is_planned(&known.placing, &(task.slot_key(), me))
    });
    let own = own.filter_map(|task| {
        let since = task.running_since?;
        Some((since.saturating_add(SETTLED_AFTER), task.slot_key()))
    });
    let (settled, next): (Vec<_>, Vec<_>) = own.partition(|(at, _)| *at <= now);
    let elsewhere = known.elsewhere(slots);
    let others = elsewhere.iter().filter(|(slot, others)| {
        let mut others = others.iter();
        others.any(|other| {
            other.is_wanted
                && other.has_settled
                && known.nodes.presence.is_alive(&other.node)
                && is_planned(&known.placing, &(**slot, other.node))
        })
    });
    let others = others.map(|(slot, _)| *slot);
    let served = settled.into_iter().map(|(_, slot)| slot).chain(others);
    let served = served.collect();
    let next = next.into_iter().map(|(at, _)| at);
    known.placing.earlier.settles_at = next.chain(known.next_settling(slots)).min();
    served
}

/// Whether the plan puts a slot on a node. Slots that a paused node keeps because of its own report don't count.
fn is_planned(placing: &Placing, (slot, node): &Place) -> bool {
    let owner = placing.slots.get(slot).copied().flatten();
    let kept = &placing.earlier.kept;
    owner == Some(*node) && !kept.contains(&(slot.0, slot.1, *node))
}

/// The services that have a task on each demoted node. A report alone does not count: the current plan must put
/// the task there, or an earlier plan if the task still gets clients.
pub(crate) fn placed_on_demoted(
    desired: &Desired,
    placing: &Placing,
    tasks: &BTreeMap<TaskKey, TaskView>,
) -> BTreeMap<NodeId, BTreeSet<ServiceId>> {
    let trust = desired.registry.trust();
    let mut placed = BTreeMap::<NodeId, BTreeSet<ServiceId>>::new();
    if !trust.has_demoted() {
        return placed;
    }
    let slots = placing.slots.iter();
    let planned = slots.filter_map(|(slot, owner)| Some((*slot, (*owner)?)));
    let planned = planned.filter(|place| is_planned(placing, place));
    let running = tasks
        .values()
        .filter(|task| !task.report.state.is_terminal() && task.clients != Clients::None);
    let running = running.map(|task| place_of(task.node, &task.report));
    for ((service, _), node) in planned.chain(running) {
        if trust.is_demoted(&node) {
            placed.entry(node).or_default().insert(service);
        }
    }
    placed
}

#[cfg(test)]
mod tests;
