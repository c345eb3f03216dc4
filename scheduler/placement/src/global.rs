//! Places global services, which have one task on each node that qualifies. They are placed before all replicated ones.

use shoal_scheduler_types::task::Slot;

use super::{
    allocations::Allocations, binding::is_only_paused, filter::Exclusion, input::Input,
    nodes::NodeTable,
};

/// The placement of global services. Services and nodes are indexes.
#[derive(Debug, Default)]
pub(super) struct Globals {
    pub(super) owners: Vec<(usize, u32)>,
    /// Qualifying nodes that can't run the task, each with the reason.
    pub(super) pending: Vec<(usize, u32, Exclusion)>,
}

/// Places all global services, in the order of priority and then of id. A paused node keeps the tasks that it has.
pub(super) fn place(
    input: &Input,
    table: &NodeTable,
    allocations: &mut Allocations<'_>,
) -> Globals {
    let services = allocations.services;
    let mut order: Vec<usize> = (0..services.len())
        .filter(|index| services[*index].demand.is_global)
        .collect();
    order.sort_by_key(|index| std::cmp::Reverse(services[*index].demand.priority));
    let mut globals = Globals::default();
    for index in order {
        let service = &services[index];
        for (node, entry) in (0..).zip(&table.entries) {
            let key = (service.id, Slot::Node(entry.id), entry.id);
            let is_running = input.runs(&entry.id, (service.id, Slot::Node(entry.id)));
            let keeps_its_task = is_running && is_only_paused(&service.field, table, node);
            if !service.field.has(node) && !keeps_its_task {
                continue;
            }
            let is_refused = input.refusals.contains_key(&key);
            let refusal = is_refused.then_some(Exclusion::Refusal);
            match allocations.full(&service.demand, node).or(refusal) {
                Some(exclusion) => globals.pending.push((index, node, exclusion)),
                None => {
                    allocations.reserve(index, node);
                    globals.owners.push((index, node));
                }
            }
        }
    }
    globals
}
