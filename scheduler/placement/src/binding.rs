//! Slots that can run on one node only: those with a volume, and those that a paused node keeps.

use std::collections::BTreeMap;

use shoal_scheduler_types::{
    spec::Availability,
    task::{ServiceId, Slot},
};

use super::{field::Field, input::Input, nodes::NodeTable, prepared::Prepared};

/// The only place where a slot may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Binding {
    /// The slot runs on this node or nowhere. The node holds the slot's volume, or is paused and already runs the slot.
    To(u32),
    /// The slot has to wait: the node that holds its volume can't run it now.
    Waits,
}

/// Finds all bindings of an input, by slot number.
pub(super) fn bindings(
    input: &Input,
    table: &NodeTable,
    services: &[Prepared],
    first_slot: impl Fn(usize) -> usize,
) -> BTreeMap<u32, Binding> {
    let mut bindings = BTreeMap::new();
    let locate = |service: ServiceId, slot: Slot| {
        let (index, number) = find_slot(services, service, slot)?;
        Some((&services[index], (first_slot(index) + number) as u32))
    };
    // If several paused nodes run the slot, the one with the smallest id keeps it. Later insertions win,
    // so the loop goes backwards.
    let paused = table.entries.iter().enumerate().rev();
    let paused = paused.filter(|(_, entry)| entry.node.availability == Availability::Pause);
    for (index, entry) in paused {
        let index = index as u32;
        let running = input.running.get(&entry.id).into_iter();
        for running in running.flat_map(|slots| slots.iter()) {
            if let Some((prepared, number)) = locate(running.service, running.slot)
                && is_only_paused(&prepared.field, table, index)
            {
                bindings.insert(number, Binding::To(index));
            }
        }
    }
    for ((service, slot), home) in &input.homes {
        let Some((prepared, number)) = locate(*service, *slot) else {
            continue;
        };
        if !prepared.demand.has_data {
            continue;
        }
        let index = table.index_of(home.node);
        let runs_it = input.runs(&home.node, (*service, *slot));
        let is_ready = |index: &u32| {
            prepared.field.has(*index)
                || (runs_it && is_only_paused(&prepared.field, table, *index))
        };
        match index.filter(is_ready) {
            Some(_) if may_leave_refusing_home(input, prepared, (*service, *slot), home.node) => {}
            Some(index) => {
                bindings.insert(number, Binding::To(index));
            }
            None if home.on_roster && waits_for_data(input, prepared) => {
                bindings.insert(number, Binding::Waits);
            }
            None => {}
        }
    }
    bindings
}

/// Whether a slot may run elsewhere because the node with its volume refuses it. A slot that has to wait for its data
/// may not.
fn may_leave_refusing_home(
    input: &Input,
    prepared: &Prepared,
    (service, slot): (ServiceId, Slot),
    home: shoal_membership::NodeId,
) -> bool {
    !waits_for_data(input, prepared) && input.refusals.contains_key(&(service, slot, home))
}

/// Whether the slots of a service wait for the nodes with their data.
fn waits_for_data(input: &Input, service: &Prepared) -> bool {
    let demand = &service.demand;
    demand.waits_for_data && (demand.slots == 1 || input.version.all_slots_wait_for_data())
}

/// Whether a node is paused but would qualify otherwise.
pub(super) fn is_only_paused(field: &Field, table: &NodeTable, index: u32) -> bool {
    field.misfit(index).is_none()
        && table
            .get(index)
            .is_some_and(|entry| entry.node.availability == Availability::Pause)
}

/// The index of the service, and the slot's index in it, from 0. Returns `None` if the slot doesn't exist or belongs to
/// a global service.
pub(super) fn find_slot(
    services: &[Prepared],
    service: ServiceId,
    slot: Slot,
) -> Option<(usize, usize)> {
    let Slot::Number(number) = slot else {
        return None;
    };
    let index = services.binary_search_by_key(&service, |found| found.id);
    let index = index.ok()?;
    let number = usize::try_from(number.checked_sub(1)?).ok()?;
    (number < services[index].lists.len()).then_some((index, number))
}
