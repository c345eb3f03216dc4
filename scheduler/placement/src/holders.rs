//! The nodes that keep the slots that they run (version 2).
//!
//! A move costs a restart, so a running task moves only if it must. Its node keeps the slot, whatever load caps and
//! spread caps say, as long as the node passes the service's filters and has room. The walk then places the other slots
//! around these.
//!
//! After a partition, several nodes may run a slot. Each move of the slot raises a counter, and each node reports the
//! value with which it started the slot. The node with the lowest value keeps the slot: it ran the slot before the
//! partition. If the values are equal, the best score decides.
//!
//! With version 4, a node that a service prefers is asked before the one that runs its slot. It first keeps all its own slots.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use shoal_membership::NodeId;
use shoal_scheduler_types::task::Slot;

use super::{
    allocations::Allocations,
    binding::{Binding, find_slot},
    input::{Input, RunningSlots},
    nodes::{NO_NODE, NodeTable},
    score::{pair_hash, score_of},
};

/// The nodes that keep slots.
#[derive(Debug, Default)]
pub(super) struct Holders {
    /// For each slot: the node that keeps it, or [`NO_NODE`]. Empty if no slot is kept.
    first: Vec<u32>,
    /// For some slots: the node that keeps the slot if the first one has no room.
    second: BTreeMap<u32, u32>,
    /// The slots whose first node is only preferred.
    invited: BTreeSet<u32>,
}

impl Holders {
    /// Finds the nodes that keep slots. Slots with a binding are left out, since the binding decides about them.
    pub(super) fn new(
        input: &Input,
        table: &NodeTable,
        allocations: &Allocations<'_>,
        bindings: &BTreeMap<u32, Binding>,
    ) -> Self {
        let mut holders = Self::default();
        if !input.version.keeps_running_slots() || input.running.is_empty() {
            return holders;
        }
        holders.first = vec![NO_NODE; allocations.owners().len()];
        for (node, running) in &input.running {
            let Some(node) = table.index_of(*node) else {
                continue;
            };
            for (service, slot) in running_slots(allocations, running) {
                let may_keep = allocations.services[service].field.has(node)
                    && !allocations.is_refused(slot, node)
                    && !bindings.contains_key(&slot);
                if may_keep {
                    let outranks = |one, other| {
                        let rank = |node| rank(input, table, allocations, service, slot, node);
                        rank(one) > rank(other)
                    };
                    holders.add(slot, node, outranks);
                }
            }
        }
        holders
    }

    fn add(&mut self, slot: u32, node: u32, outranks: impl Fn(u32, u32) -> bool) {
        let before = self.first[slot as usize];
        let second = self.second.get(&slot).copied();
        if before == NO_NODE {
            self.first[slot as usize] = node;
        } else if outranks(node, before) {
            self.prefer(slot, node);
        } else if second.is_none_or(|second| outranks(node, second)) {
            self.second.insert(slot, node);
        }
    }

    /// The nodes that keep the slots, by slot number. Empty if no slot is kept.
    pub(super) fn all(&self) -> &[u32] {
        &self.first
    }

    /// Lets another node keep a slot. The former one keeps it if the new one has no room.
    pub(super) fn prefer(&mut self, slot: u32, node: u32) {
        let before = std::mem::replace(&mut self.first[slot as usize], node);
        self.second.insert(slot, before);
    }

    /// Puts the preferred nodes first. Returns whether there are any.
    pub(super) fn invite(
        &mut self,
        table: &NodeTable,
        allocations: &Allocations<'_>,
        bindings: &BTreeMap<u32, Binding>,
    ) -> bool {
        for (index, service) in allocations.services.iter().enumerate() {
            if let Some(node) = service.demand.preferred.and_then(|id| table.index_of(id))
                && let Some(slot) = allocations.slots_of(index).next().map(|slot| slot as u32)
                && service.field.has(node)
                && !allocations.is_refused(slot, node)
                && !bindings.contains_key(&slot)
                && self.of(slot) != Some(node)
            {
                self.first.resize(allocations.owners().len(), NO_NODE);
                self.prefer(slot, node);
                self.invited.insert(slot);
            }
        }
        !self.invited.is_empty()
    }

    pub(super) fn is_invited(&self, slot: u32) -> bool {
        self.invited.contains(&slot)
    }

    /// The node that keeps this slot, if any.
    pub(super) fn of(&self, slot: u32) -> Option<u32> {
        let node = self.first.get(slot as usize).copied();
        node.filter(|node| *node != NO_NODE)
    }

    /// Removes the node that keeps this slot. The next one takes its place.
    pub(super) fn take(&mut self, slot: u32) -> Option<u32> {
        let node = self.of(slot)?;
        self.invited.remove(&slot);
        self.first[slot as usize] = self.second.remove(&slot).unwrap_or(NO_NODE);
        Some(node)
    }
}

/// The replicated slots among these that exist: the index of each slot's service, and the number of the slot.
pub(super) fn running_slots<'a>(
    allocations: &'a Allocations<'_>,
    running: &'a RunningSlots,
) -> impl Iterator<Item = (usize, u32)> + 'a {
    running.iter().filter_map(move |running| {
        let (service, within) = find_slot(allocations.services, running.service, running.slot)?;
        let slot = allocations.slots_of(service).start + within;
        Some((service, slot as u32))
    })
}

/// The rank of a node that runs a slot. If several nodes do, the one with the highest rank keeps it. `outranks_me` in
/// `peer/running/mod.rs` uses the same order to decide which of two nodes stops its task.
fn rank(
    input: &Input,
    table: &NodeTable,
    allocations: &Allocations<'_>,
    service: usize,
    slot: u32,
    node: u32,
) -> Option<(Reverse<u64>, u64, NodeId)> {
    let (entry, prepared) = (table.get(node)?, &allocations.services[service]);
    let within = slot as usize - allocations.slots_of(service).start;
    let key = (prepared.id, Slot::Number(within as u64 + 1));
    let moves = input.moves_of(&entry.id, key)?;
    let pair = pair_hash(prepared.lists[within].hash, entry.hash);
    Some((Reverse(moves), score_of(entry.weight, pair), entry.id))
}
