//! Records which slots the walk (`walk.rs`) has given to each node so far, and how much room the node has left.
//!
//! During a round of the walk, room only ever shrinks. So a node that can't take a slot can't take it later in that
//! round, either. The walk and the explanations in `explain.rs` depend on this.

use std::collections::BTreeSet;

use shoal_scheduler_types::generic::Stocks;

use super::{
    demand::{Demand, HostPort, Resource},
    filter::Exclusion,
    input::LoadCaps,
    nodes::{NO_NODE, NodeTable},
    prepared::Prepared,
    spread::{Share, SpreadCaps},
};

/// Up to this number of slots, the replicas of a service on a node are counted from the list of owners. Larger services
/// have a counter for each node.
const SMALL_SERVICE: usize = 64;

/// The passes of the walk, with the caps that apply. Each pass places the slots that the one before could not place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pass {
    /// All caps apply.
    AllCaps,
    /// Spread caps apply, but no load caps.
    NoLoadCap,
    /// Neither load caps nor spread caps apply.
    NoSpreadCap,
}

impl Pass {
    pub(super) const ALL: [Self; 3] = [Self::AllCaps, Self::NoLoadCap, Self::NoSpreadCap];
}

/// The room that a node has left.
#[derive(Clone, Debug, Default)]
struct Room {
    load: u32,
    load_cap: u32,
    nano_cpus: i64,
    memory_bytes: i64,
    /// Free generic resources, by kind.
    generic: Vec<(String, u64)>,
    host_ports: Vec<HostPort>,
}

impl Room {
    fn free_generic(&self, kind: &str) -> u64 {
        let known = self.generic.iter().find(|(known, _)| known == kind);
        known.map_or(0, |(_, free)| *free)
    }

    fn lacks_generic(&self, wanted: &[(String, u64)]) -> bool {
        wanted
            .iter()
            .any(|(kind, count)| *count > self.free_generic(kind))
    }
}

/// The number of generic resources of each kind.
fn generic(stocks: &Stocks) -> Vec<(String, u64)> {
    let counted = stocks.iter();
    counted
        .map(|(kind, stock)| (kind.clone(), stock.count()))
        .collect()
}

/// The replicas of one service that were placed so far.
#[derive(Clone, Debug, Default)]
struct Tally {
    first_slot: usize,
    end_slot: usize,
    /// Whether load caps don't apply to the service.
    ignores_load: bool,
    /// Replicas on each node. Empty for a small service.
    by_node: Vec<u32>,
    /// Spread caps with shares rounded down.
    caps_down: SpreadCaps,
    /// Spread caps with shares rounded up.
    caps_up: SpreadCaps,
    /// Replicas in each branch of the spread tree. Empty if the tree has only its root.
    by_branch: Vec<u32>,
}

impl Tally {
    fn caps(&self, share: Share) -> &SpreadCaps {
        match share {
            Share::Down => &self.caps_down,
            Share::Up => &self.caps_up,
        }
    }
}

/// The state of a walk. The slots of all services are numbered in the order of (service id, slot).
#[derive(Debug)]
pub(super) struct Allocations<'a> {
    pub(super) services: &'a [Prepared],
    pub(super) rung: u64,
    rooms: Vec<Room>,
    tallies: Vec<Tally>,
    owners: Vec<u32>,
    /// Pairs of slot and node where the node refused the slot.
    refused: BTreeSet<(u32, u32)>,
}

impl<'a> Allocations<'a> {
    pub(super) fn new(services: &'a [Prepared], table: &NodeTable, caps: LoadCaps) -> Self {
        let mut first_slot = 0;
        let mut tallies = Vec::with_capacity(services.len());
        for service in services {
            let slots = service.lists.len();
            let is_small = slots <= SMALL_SERVICE;
            let tree = &service.field.tree;
            let caps_up = tree.caps(slots as u32, Share::Up);
            let branches_counted = if tree.has_levels() {
                caps_up.branches.len()
            } else {
                0
            };
            tallies.push(Tally {
                first_slot,
                end_slot: first_slot + slots,
                ignores_load: false,
                by_node: vec![0; if is_small { 0 } else { table.entries.len() }],
                by_branch: vec![0; branches_counted],
                caps_down: tree.caps(slots as u32, Share::Down),
                caps_up,
            });
            first_slot += slots;
        }
        let (rung, caps) = table.load_caps(first_slot as u64, caps);
        let room = |(entry, load_cap): (&super::nodes::NodeEntry, u32)| Room {
            load: 0,
            load_cap,
            nano_cpus: entry.node.facts.nano_cpus,
            memory_bytes: entry.node.facts.memory_bytes,
            generic: generic(&entry.node.facts.generic_resources),
            host_ports: Vec::new(),
        };
        Self {
            services,
            rung,
            rooms: table.entries.iter().zip(caps).map(room).collect(),
            tallies,
            owners: vec![NO_NODE; first_slot],
            refused: BTreeSet::new(),
        }
    }

    /// Frees a service from load caps.
    pub(super) fn ignore_load(&mut self, service: usize) {
        self.tallies[service].ignores_load = true;
    }

    /// Records that a node refused a slot.
    pub(super) fn refuse(&mut self, slot: u32, node: u32) {
        self.refused.insert((slot, node));
    }

    /// Whether this node refused this slot.
    pub(super) fn is_refused(&self, slot: u32, node: u32) -> bool {
        !self.refused.is_empty() && self.refused.contains(&(slot, node))
    }

    /// Whether any node refused this slot.
    pub(super) fn is_refused_anywhere(&self, slot: u32) -> bool {
        let of_slot = (slot, 0)..=(slot, NO_NODE);
        !self.refused.is_empty() && self.refused.range(of_slot).next().is_some()
    }

    /// The numbers of a service's slots.
    pub(super) fn slots_of(&self, service: usize) -> std::ops::Range<usize> {
        self.tallies
            .get(service)
            .map_or(0..0, |tally| tally.first_slot..tally.end_slot)
    }

    /// The owner of each slot, or [`NO_NODE`].
    pub(super) fn owners(&self) -> &[u32] {
        &self.owners
    }

    /// The number of replicated slots on this node, and its load cap.
    pub(super) fn load(&self, node: u32) -> (u32, u32) {
        self.rooms
            .get(node as usize)
            .map_or((0, 0), |room| (room.load, room.load_cap))
    }

    /// Whether, in this pass, some node or branch may have more replicas of a service if shares are rounded up, not
    /// down.
    pub(super) fn gains_by_rounding(&self, pass: Pass, service: usize) -> bool {
        let tally = &self.tallies[service];
        pass != Pass::NoSpreadCap && tally.caps_down != tally.caps_up
    }

    /// Whether this node can take this slot in this pass, with shares rounded in this way.
    pub(super) fn accepts(
        &self,
        pass: Pass,
        share: Share,
        service: usize,
        slot: u32,
        node: u32,
    ) -> bool {
        self.cap_reached(pass, share, service, node).is_none()
            && self.obstacle(service, slot, node).is_none()
    }

    /// The cap that prevents another replica of this service on this node in this pass.
    pub(super) fn cap_reached(
        &self,
        pass: Pass,
        share: Share,
        service: usize,
        node: u32,
    ) -> Option<Exclusion> {
        if pass == Pass::NoSpreadCap {
            return None;
        }
        if self.has_its_share(share, service, node) {
            return Some(Exclusion::Spread);
        }
        let room = &self.rooms[node as usize];
        let is_capped = pass == Pass::AllCaps && !self.tallies[service].ignores_load;
        (is_capped && room.load >= room.load_cap).then_some(Exclusion::Load)
    }

    /// Whether a node, or a branch that contains it, has its full share of a service.
    fn has_its_share(&self, share: Share, service: usize, node: u32) -> bool {
        let tally = &self.tallies[service];
        let (caps, tree) = (tally.caps(share), &self.services[service].field.tree);
        let leaf = tree.leaf_of(node);
        let is_full = self.replicas(service, node) >= caps.nodes[leaf as usize];
        if is_full || tally.by_branch.is_empty() {
            return is_full;
        }
        tree.path(leaf)
            .map(|branch| branch as usize)
            .any(|branch| tally.by_branch[branch] >= caps.branches[branch])
    }

    /// An even share of this service for this node, rounded up. It does not depend on what was placed so far.
    pub(super) fn even_share(&self, service: usize, node: u32) -> u32 {
        let leaf = self.services[service].field.tree.leaf_of(node);
        self.tallies[service].caps_up.nodes[leaf as usize]
    }

    /// The first reason, in Swarm's order, why this node can't take this slot in any pass.
    pub(super) fn obstacle(&self, service: usize, slot: u32, node: u32) -> Option<Exclusion> {
        let demand = &self.services[service].demand;
        self.full(demand, node).or_else(|| {
            let limit = demand.max_replicas;
            if limit != u32::MAX && self.replicas(service, node) >= limit {
                return Some(Exclusion::MaxReplicas);
            }
            self.is_refused(slot, node).then_some(Exclusion::Refusal)
        })
    }

    /// Why this node has no room for this demand: it lacks a resource, or a host port is taken.
    pub(super) fn full(&self, demand: &Demand, node: u32) -> Option<Exclusion> {
        let room = &self.rooms[node as usize];
        let lacks = |wanted: i64, free: i64| wanted > 0 && wanted > free;
        if lacks(demand.nano_cpus, room.nano_cpus)
            || lacks(demand.memory_bytes, room.memory_bytes)
            || room.lacks_generic(&demand.generic)
        {
            return Some(Exclusion::Resources);
        }
        let taken = |port: &HostPort| room.host_ports.contains(port);
        let is_taken = !demand.host_ports.is_empty() && demand.host_ports.iter().any(taken);
        is_taken.then_some(Exclusion::HostPort)
    }

    /// How much of a resource is not reserved on this node.
    pub(super) fn free(&self, node: u32, resource: Resource<'_>) -> i64 {
        let room = &self.rooms[node as usize];
        match resource {
            Resource::Processors => room.nano_cpus,
            Resource::Memory => room.memory_bytes,
            Resource::Generic(kind) => i64::try_from(room.free_generic(kind)).unwrap_or(i64::MAX),
        }
    }

    /// Gives a replicated slot to a node.
    pub(super) fn give(&mut self, service: usize, slot: u32, node: u32) {
        let tree = &self.services[service].field.tree;
        let tally = &mut self.tallies[service];
        self.owners[slot as usize] = node;
        if let Some(count) = tally.by_node.get_mut(node as usize) {
            *count += 1;
        }
        let mut branch = (!tally.by_branch.is_empty()).then_some(tree.leaf_of(node));
        while let Some(index) = branch {
            tally.by_branch[index as usize] += 1;
            branch = tree.parent(index);
        }
        self.rooms[node as usize].load += 1;
        self.reserve(service, node);
    }

    /// Subtracts the needs of one task of this service from a node's room.
    pub(super) fn reserve(&mut self, service: usize, node: u32) {
        let demand = &self.services[service].demand;
        let room = &mut self.rooms[node as usize];
        room.nano_cpus = room.nano_cpus.saturating_sub(demand.nano_cpus);
        room.memory_bytes = room.memory_bytes.saturating_sub(demand.memory_bytes);
        for (kind, wanted) in &demand.generic {
            if let Some((_, free)) = room.generic.iter_mut().find(|(known, _)| known == kind) {
                *free = free.saturating_sub(*wanted);
            }
        }
        room.host_ports.extend_from_slice(&demand.host_ports);
    }

    /// The number of replicas of this service on this node.
    pub(super) fn replicas(&self, service: usize, node: u32) -> u32 {
        let tally = &self.tallies[service];
        if let Some(count) = tally.by_node.get(node as usize) {
            return *count;
        }
        let owners = &self.owners[tally.first_slot..tally.end_slot];
        owners.iter().filter(|owner| **owner == node).count() as u32
    }
}
