//! Lets newcomers draw their share of the slots that run already (version 2).
//!
//! Nodes keep the slots that they run, so a node that joins or returns would stay empty. Instead, it draws slots until
//! it has its fair share, from nodes that have more than their own. First come services that have too many replicas on
//! one node, because the other nodes were off or new. Services with a single replica come last, since they are away
//! while it moves. Otherwise, the newcomer prefers the slots for which its score is highest.
//!
//! While a drawn slot moves, both nodes run it, until the old node has stopped its task. For that time, the new node
//! must still count as a newcomer. Otherwise, the old node would keep the slot (`holders.rs`).
//!
//! Newcomers draw nothing from each other. So in a cluster that has just started, tasks stay where they are.
//! Singletons, slots with local volumes or bind mounts, and runs of jobs stay, too, and so do slots of paused nodes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
};

use super::{
    allocations::Allocations,
    binding::Binding,
    holders::{Holders, running_slots},
    input::Input,
    nodes::{NO_NODE, NodeTable},
    score::pair_hash,
};

/// A slot that a newcomer could draw. The greatest is drawn first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Lot {
    /// Whether the newcomer runs the slot already.
    runs_it: bool,
    /// Whether the newcomer doesn't run the slot, and the slot's node has too many replicas of the service.
    is_crowded: bool,
    /// Whether the newcomer runs the slot already, or the service has other replicas, which go on while this one moves.
    goes_on: bool,
    /// The hash of the slot and the newcomer. For one node, a higher hash means a higher score.
    pair: u64,
    slot: Reverse<u32>,
    service: usize,
}

/// Gives running slots to the newcomers, in the order of their ids. No replicated slot may be allocated yet.
pub(super) fn draw(
    input: &Input,
    table: &NodeTable,
    allocations: &Allocations<'_>,
    bindings: &BTreeMap<u32, Binding>,
    holders: &mut Holders,
) {
    let newcomers = input.newcomers.iter();
    let newcomers: Vec<u32> = newcomers.filter_map(|node| table.index_of(*node)).collect();
    if newcomers.is_empty() || holders.all().is_empty() {
        return;
    }
    let mut drawing = Drawing::new(table, allocations, bindings, holders);
    for node in &newcomers {
        drawing.is_newcomer[*node as usize] = true;
    }
    for node in newcomers {
        let mut lots = drawing.lots(input, bindings, node);
        while let Some(lot) = lots.pop().filter(|_| drawing.is_below_share(node)) {
            let Reverse(slot) = lot.slot;
            if lot.is_crowded && !drawing.is_crowded(lot.service, slot) {
                // The newcomer has drawn enough replicas of this service.
                lots.push(Lot {
                    is_crowded: false,
                    ..lot
                });
                continue;
            }
            let may_take = lot.runs_it || drawing.may_take(lot.service, slot, node);
            if may_take && allocations.obstacle(lot.service, slot, node).is_none() {
                drawing.take(lot.service, slot, node);
                holders.prefer(slot, node);
            }
        }
    }
}

/// The node of each slot, and the loads that follow from this, while newcomers draw slots.
struct Drawing<'a> {
    table: &'a NodeTable,
    allocations: &'a Allocations<'a>,
    /// For each slot: its node, or [`NO_NODE`].
    places: Vec<u32>,
    /// For each node: how many of these slots it has.
    loads: Vec<u32>,
    /// For each node: its fair share.
    shares: Vec<u32>,
    /// For each service and node: how many replicas the node has beyond an even share. Nodes without any are left out.
    surplus: BTreeMap<(usize, u32), u32>,
    /// For each node: whether it is a newcomer.
    is_newcomer: Vec<bool>,
}

impl<'a> Drawing<'a> {
    fn new(
        table: &'a NodeTable,
        allocations: &'a Allocations<'a>,
        bindings: &BTreeMap<u32, Binding>,
        holders: &Holders,
    ) -> Self {
        let mut places = holders.all().to_vec();
        for (slot, binding) in bindings {
            if let Binding::To(node) = binding {
                places[*slot as usize] = *node;
            }
        }
        let mut loads = vec![0; table.entries.len()];
        for node in places.iter().filter(|node| **node != NO_NODE) {
            loads[*node as usize] += 1;
        }
        Self {
            surplus: surplus(allocations, &places),
            shares: table.fair_shares(places.len() as u64),
            is_newcomer: vec![false; table.entries.len()],
            table,
            allocations,
            places,
            loads,
        }
    }

    /// The slots that a newcomer could draw.
    fn lots(&self, input: &Input, bindings: &BTreeMap<u32, Binding>, node: u32) -> BinaryHeap<Lot> {
        let Some(entry) = self.table.get(node).filter(|_| self.is_below_share(node)) else {
            return BinaryHeap::new();
        };
        let running = input.running.get(&entry.id).into_iter();
        let running = running.flat_map(|running| running_slots(self.allocations, running));
        let mut running: Vec<u32> = running.map(|(_, slot)| slot).collect();
        running.sort_unstable();
        let mut lots = Vec::new();
        for (service, prepared) in self.allocations.services.iter().enumerate() {
            let demand = &prepared.demand;
            if !demand.may_be_drawn() || !prepared.field.has(node) {
                continue;
            }
            for (slot, list) in self.allocations.slots_of(service).zip(&prepared.lists) {
                let (from, slot) = (self.places[slot], slot as u32);
                let stays = from == NO_NODE || self.is_newcomer[from as usize];
                if !stays && !bindings.contains_key(&slot) {
                    let runs_it = running.binary_search(&slot).is_ok();
                    lots.push(Lot {
                        runs_it,
                        is_crowded: !runs_it && self.is_crowded(service, slot),
                        goes_on: runs_it || demand.slots > 1,
                        pair: pair_hash(list.hash, entry.hash),
                        slot: Reverse(slot),
                        service,
                    });
                }
            }
        }
        lots.into()
    }

    /// Whether the node has fewer slots than its fair share.
    fn is_below_share(&self, node: u32) -> bool {
        self.loads[node as usize] < self.shares[node as usize]
    }

    /// Whether the slot's node has more replicas of the service than an even share.
    fn is_crowded(&self, service: usize, slot: u32) -> bool {
        let surplus = self.surplus.get(&(service, self.places[slot as usize]));
        surplus.is_some_and(|surplus| *surplus > 0)
    }

    /// Whether a newcomer may take this slot from the node that runs it. That node must have more than its share, and
    /// the replicas of the service must not be spread less evenly afterwards.
    fn may_take(&self, service: usize, slot: u32, to: u32) -> bool {
        let from = self.places[slot as usize];
        if self.loads[from as usize] <= self.shares[from as usize] {
            return false;
        }
        let tree = &self.allocations.services[service].field.tree;
        let replicas = self.places[self.allocations.slots_of(service)].iter();
        let replicas = replicas.filter(|at| **at != NO_NODE);
        match tree.parting(to, from) {
            None => {
                let on = |node: u32| replicas.clone().filter(|at| **at == node).count();
                on(to) < on(from)
            }
            Some((to, from)) => {
                let within = |branch: u32| {
                    let is_within =
                        |at: &&u32| tree.path(tree.leaf_of(**at)).any(|one| one == branch);
                    replicas.clone().filter(is_within).count()
                };
                within(to) < within(from)
            }
        }
    }

    fn take(&mut self, service: usize, slot: u32, node: u32) {
        let before = std::mem::replace(&mut self.places[slot as usize], node);
        self.loads[before as usize] -= 1;
        self.loads[node as usize] += 1;
        if let Some(surplus) = self.surplus.get_mut(&(service, before)) {
            *surplus = surplus.saturating_sub(1);
        }
    }
}

/// See [`Drawing::surplus`]. `places`: the node of each slot.
fn surplus(allocations: &Allocations<'_>, places: &[u32]) -> BTreeMap<(usize, u32), u32> {
    let mut replicas: BTreeMap<(usize, u32), u32> = BTreeMap::new();
    for service in 0..allocations.services.len() {
        let nodes = places[allocations.slots_of(service)].iter();
        for node in nodes.filter(|node| **node != NO_NODE) {
            *replicas.entry((service, *node)).or_insert(0) += 1;
        }
    }
    replicas.retain(|(service, node), count| {
        *count = count.saturating_sub(allocations.even_share(*service, *node));
        *count > 0
    });
    replicas
}
