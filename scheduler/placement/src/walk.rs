//! Walks over all pairs of slot and node by descending (priority, score), in three passes.
//!
//! Within a priority, there are two rounds. In the first, each node takes at most its share of a service, rounded down.
//! In the second, the slots that are left are placed with shares that are rounded up.
//!
//! The list of all pairs is never built. Instead, each slot offers itself to its best node that can take it. The offers
//! are processed in order. If a node can't take the slot any more, the slot makes an offer to the next node. Once a
//! node can't take a slot, it can't take the slot for the rest of the round. So the result is the same as with a list
//! of all pairs. A property test compares it with `reference.rs`, which builds that list.
//!
//! If priority and score are equal, the smaller (service id, slot) comes first, then the smaller node id.
//!
//! With version 2, nodes keep the slots that they run (`holders.rs`). These slots come first within their priority, and
//! caps don't apply to them. If a node has no room for such a slot, the slot is placed like any other.
//!
//! With version 3, load caps don't apply to a single replica that never restarts. Nodes know different loads while
//! services come and go, so two of them could both run it.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
};

use shoal_scheduler_types::{spec::RestartCondition, task::Slot};

use super::{
    allocations::{Allocations, Pass},
    binding::{Binding, bindings},
    drawing, global,
    holders::Holders,
    input::Input,
    nodes::{NO_NODE, NodeTable},
    prepared::Prepared,
    score::{pair_hash, score_of},
    shortlist::Candidate,
    spread::Share,
};

/// The score of a slot that only one node can run, or that a node keeps. Such slots come first within their priority.
const BOUND_SCORE: u64 = u64::MAX;

/// The result of the walk.
pub(super) struct Outcome<'a> {
    pub(super) allocations: Allocations<'a>,
    pub(super) globals: global::Globals,
    pub(super) bindings: BTreeMap<u32, Binding>,
    /// Whether the first pass has placed all slots, with one rounding for each service. Kept slots don't count.
    pub(super) is_uniform: bool,
}

/// Places all slots of these services.
pub(super) fn walk<'a>(input: &Input, table: &NodeTable, services: &'a [Prepared]) -> Outcome<'a> {
    let mut allocations = Allocations::new(services, table, input.load_caps);
    let mut has_equal_caps = true;
    for (id, spec) in input.services.iter().filter(|_| input.version.has_groups()) {
        let is_single = spec.mode.slots() == 1 && !spec.mode.is_job();
        if is_single
            && spec.restart_policy().condition == RestartCondition::None
            && let Some((index, _)) = super::binding::find_slot(services, *id, Slot::Number(1))
        {
            allocations.ignore_load(index);
            has_equal_caps = false;
        }
    }
    let globals = global::place(input, table, &mut allocations);
    for (service, slot, node) in input.refusals.keys() {
        let found = super::binding::find_slot(services, *service, *slot);
        if let (Some((index, number)), Some(node)) = (found, table.index_of(*node)) {
            let first = allocations.slots_of(index).start;
            allocations.refuse((first + number) as u32, node);
        }
    }
    let bindings = bindings(input, table, services, |index| {
        allocations.slots_of(index).start
    });
    let mut holders = Holders::new(input, table, &allocations, &bindings);
    drawing::draw(input, table, &allocations, &bindings, &mut holders);
    has_equal_caps &=
        !(input.version.has_preferences() && holders.invite(table, &allocations, &bindings));
    let mut walk = Walk::new(allocations, &bindings, holders);
    for pass in Pass::ALL {
        walk.run(pass);
    }
    Outcome {
        allocations: walk.allocations,
        globals,
        is_uniform: walk.is_uniform && has_equal_caps,
        bindings,
    }
}

struct Walk<'a, 'b> {
    allocations: Allocations<'a>,
    bindings: &'b BTreeMap<u32, Binding>,
    /// The nodes that keep slots and were not asked yet.
    holders: Holders,
    service_of: Vec<u32>,
    /// For each slot: the position of its current offer in its short list.
    cursor: Vec<u32>,
    /// For each slot: the node of its current offer.
    offer: Vec<u32>,
    /// For each slot: how shares of its service are rounded for its current offer.
    share: Vec<Share>,
    /// For each service: the rounding with which no node can take another replica in this pass. `None`: not known.
    exhausted: Vec<Option<Share>>,
    /// For each service: the rounding with which a node last took one of its slots.
    taken_with: Vec<Option<Share>>,
    is_uniform: bool,
}

impl<'a, 'b> Walk<'a, 'b> {
    fn new(
        allocations: Allocations<'a>,
        bindings: &'b BTreeMap<u32, Binding>,
        holders: Holders,
    ) -> Self {
        let slots = allocations.owners().len();
        let mut service_of = vec![0; slots];
        for index in 0..allocations.services.len() {
            service_of[allocations.slots_of(index)].fill(index as u32);
        }
        Self {
            bindings,
            holders,
            service_of,
            cursor: vec![0; slots],
            offer: vec![NO_NODE; slots],
            share: vec![Share::Down; slots],
            exhausted: vec![None; allocations.services.len()],
            taken_with: vec![None; allocations.services.len()],
            is_uniform: true,
            allocations,
        }
    }

    fn run(&mut self, pass: Pass) {
        self.exhausted.fill(None);
        self.cursor.fill(0);
        self.share.fill(Share::Down);
        let open = (0..self.allocations.owners().len() as u32)
            .filter(|slot| self.allocations.owners()[*slot as usize] == NO_NODE)
            .collect::<Vec<_>>();
        self.is_uniform &= pass == Pass::AllCaps || open.is_empty();
        let mut first: Vec<u128> = open
            .into_iter()
            .filter_map(|slot| self.first_offer(pass, slot))
            .collect();
        first.sort_unstable();
        let mut first = first.into_iter().peekable();
        let mut later: BinaryHeap<Reverse<u128>> = BinaryHeap::new();
        loop {
            let is_later = match (first.peek(), later.peek()) {
                (None, None) => break,
                (Some(first), Some(Reverse(later))) => later < first,
                (None, _) => true,
                (_, None) => false,
            };
            let next = if is_later {
                later.pop().map(|Reverse(key)| key)
            } else {
                first.next()
            };
            if let Some(again) = next.and_then(|key| self.settle(pass, key)) {
                later.push(Reverse(again));
            }
        }
    }

    /// Gives the slot of this offer to its node. If the node can't take it, returns the slot's next offer.
    fn settle(&mut self, pass: Pass, key: u128) -> Option<u128> {
        let slot = key as u32 & (u32::MAX >> 1);
        let service = self.service_of[slot as usize] as usize;
        let node = self.offer[slot as usize];
        if self.is_bound(slot) {
            if self.allocations.obstacle(service, slot, node).is_none() {
                self.allocations.give(service, slot, node);
            }
            return None;
        }
        if let Some(holder) = self.holders.take(slot) {
            if self.allocations.obstacle(service, slot, holder).is_none() {
                self.allocations.give(service, slot, holder);
                return None;
            }
            return self.first_offer(pass, slot);
        }
        let share = self.share[slot as usize];
        if self.allocations.accepts(pass, share, service, slot, node) {
            let before = self.taken_with[service].replace(share);
            self.is_uniform &= before.is_none_or(|before| before == share);
            self.allocations.give(service, slot, node);
            return None;
        }
        self.next_offer(pass, slot)
    }

    fn is_bound(&self, slot: u32) -> bool {
        !self.bindings.is_empty() && self.bindings.contains_key(&slot)
    }

    fn first_offer(&mut self, pass: Pass, slot: u32) -> Option<u128> {
        match self.bindings.get(&slot) {
            None if self.holders.is_invited(slot) => Some(self.key(slot, BOUND_SCORE - 1)),
            // Offers to the nodes that keep slots are all made in the first pass.
            None if self.holders.of(slot).is_some() => Some(self.key(slot, BOUND_SCORE)),
            None => self.next_offer(pass, slot),
            // A node that can't take its bound slot in the first pass can't take it later, either.
            Some(Binding::To(node)) if pass == Pass::AllCaps => {
                self.offer[slot as usize] = *node;
                Some(self.key(slot, BOUND_SCORE))
            }
            Some(_) => None,
        }
    }

    fn next_offer(&mut self, pass: Pass, slot: u32) -> Option<u128> {
        let mut candidate = self.listed(pass, slot).or_else(|| self.scan(pass, slot));
        let service = self.service_of[slot as usize] as usize;
        let may_round = self.share[slot as usize] == Share::Down
            && self.allocations.gains_by_rounding(pass, service);
        if candidate.is_none() && may_round {
            self.share[slot as usize] = Share::Up;
            self.cursor[slot as usize] = 0;
            candidate = self.listed(pass, slot).or_else(|| self.scan(pass, slot));
        }
        let candidate = candidate?;
        self.offer[slot as usize] = candidate.node;
        Some(self.key(slot, candidate.score))
    }

    /// The next node in the short list that can take the slot.
    fn listed(&mut self, pass: Pass, slot: u32) -> Option<Candidate> {
        let service = self.service_of[slot as usize] as usize;
        let (first, share) = (
            self.allocations.slots_of(service).start,
            self.share[slot as usize],
        );
        let list = &self.allocations.services[service].lists[slot as usize - first].candidates;
        let cursor = &mut self.cursor[slot as usize];
        while let Some(candidate) = list.get(*cursor as usize) {
            if self
                .allocations
                .accepts(pass, share, service, slot, candidate.node)
            {
                return Some(*candidate);
            }
            *cursor += 1;
        }
        None
    }

    /// The best of all nodes that can take the slot. Called when no node on the short list can.
    fn scan(&mut self, pass: Pass, slot: u32) -> Option<Candidate> {
        let service = self.service_of[slot as usize] as usize;
        let share = self.share[slot as usize];
        if self.exhausted[service] >= Some(share) {
            return None;
        }
        let prepared = &self.allocations.services[service];
        let list = &prepared.lists[slot as usize - self.allocations.slots_of(service).start];
        let mut best: Option<Candidate> = None;
        for class in prepared
            .field
            .classes
            .iter()
            .filter(|_| !list.is_complete())
        {
            let mut best_hash = None;
            for (node, hash) in class.nodes.iter().zip(&class.hashes) {
                let pair = pair_hash(list.hash, *hash);
                if best_hash.is_some_and(|best| pair <= best)
                    || !self.allocations.accepts(pass, share, service, slot, *node)
                {
                    continue;
                }
                best_hash = Some(pair);
                let score = score_of(class.weight, pair);
                let is_better =
                    |best: &Candidate| (score, Reverse(*node)) > (best.score, Reverse(best.node));
                if best.as_ref().is_none_or(is_better) {
                    best = Some(Candidate { score, node: *node });
                }
            }
        }
        if best.is_none() && !self.allocations.is_refused_anywhere(slot) {
            self.exhausted[service] = Some(share);
        }
        best
    }

    /// The sort key of an offer. It is smaller, and so comes earlier, for a higher priority, then for shares rounded
    /// down, then for a higher score, then for a smaller slot number.
    fn key(&self, slot: u32, score: u64) -> u128 {
        let service = self.service_of[slot as usize] as usize;
        let priority = self.allocations.services[service].demand.priority;
        let rank = u32::MAX - priority.abs_diff(i32::MIN);
        let is_up = u128::from(self.share[slot as usize] == Share::Up);
        // The slot number fits into 31 bits, since there are at most SLOTS_MAX slots.
        u128::from(rank) << 96 | is_up << 95 | u128::from(u64::MAX - score) << 31 | u128::from(slot)
    }
}
