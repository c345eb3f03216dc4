//! Explains why a slot is on its node, for `shoal why`.

use serde::Serialize;
use shoal_membership::NodeId;
use shoal_scheduler_types::{
    spec::Availability,
    task::{ServiceId, Slot},
};

use super::{
    allocations::{Allocations, Pass},
    binding::{Binding, find_slot},
    filter::{Exclusion, availability_exclusion},
    input::{Home, Input},
    nodes::{NO_NODE, NodeEntry, NodeTable},
    plan::Plan,
    planner::Planner,
    prepared::Prepared,
    reason,
    score::{pair_hash, score_of},
    shortage,
    spread::Share,
};

/// Why a slot is on its node. Node ids have the form that Docker shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Explanation {
    /// The service.
    pub service: ServiceId,
    /// Its name.
    pub service_name: String,
    /// The slot: a number, or the id of a node.
    pub slot: String,
    /// The service's priority. Services with a higher priority choose first.
    pub priority: i32,
    /// The node that owns the slot.
    pub owner: Option<String>,
    /// The node that would own the slot if the owner failed now. Always `None` for a global service.
    pub next: Option<String>,
    /// Why no node would own the slot if the owner failed now. `None`: there is a next node, or no owner.
    pub without_next: Option<String>,
    /// Why the slot has no owner. `None`: it has one.
    pub pending: Option<String>,
    /// Why only one node can run the slot: that node holds the slot's volume, or is paused and keeps the slot.
    /// Otherwise `None`.
    pub bound: Option<String>,
    /// The maximum number of replicated slots on a node of average weight, as long as other nodes have room.
    pub rung: u64,
    /// All nodes in the order of their ranks: first the owner, then the next one, then the others by score. Nodes that
    /// don't qualify come last. For the slot of a global service: only its node.
    pub nodes: Vec<NodeExplanation>,
}

/// How suitable a node is for a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeExplanation {
    /// Its id.
    pub node: String,
    /// Its name for users.
    pub hostname: String,
    /// The node's place in the list, from 1. `None`: it doesn't qualify.
    pub rank: Option<u32>,
    /// The node's score for this slot. Only the order of scores has a meaning.
    pub score: u64,
    /// Its weight, such as `1` or `0.5`.
    pub weight: String,
    /// Whether it owns the slot.
    pub is_owner: bool,
    /// Why the node can't take the slot, in one line. `None`: it owns the slot, or could take it.
    pub reason: Option<String>,
    /// The number of replicated slots that the node owns.
    pub load: u32,
    /// The maximum number of replicated slots that the node gets, as long as other nodes have room.
    pub load_cap: u32,
}

/// Explains why a slot is on its node. Returns `None` if the slot doesn't exist. This takes the time of up to two full
/// plans.
#[must_use]
pub fn explain(input: &Input, plan: &Plan, service: ServiceId, slot: Slot) -> Option<Explanation> {
    if let Some(parts) = super::zones::split(input) {
        return parts
            .iter()
            .find_map(|part| explain(part, plan, service, slot));
    }
    let mut planner = Planner::default();
    let grouped = super::grouping::Grouped::of(input);
    let (walked, leader) = (&*grouped.input, grouped.leader_of(service));
    planner.refresh(walked);
    let outcome = planner.walk(walked);
    let scene = Scene::new(walked, planner.table(), &outcome.allocations, leader, slot)?;
    let owner = plan.owner(service, slot);
    let successor = owner.map(|owner| next_owner(input, service, slot, owner));
    let next = successor.clone().and_then(Result::ok);
    let binding = scene
        .number
        .and_then(|number| outcome.bindings.get(&number));
    Some(Explanation {
        service,
        service_name: input.services.get(&service)?.name.clone(),
        slot: slot.to_string(),
        priority: scene.service.demand.priority,
        owner: owner.map(|owner| owner.to_string()),
        next: next.map(|next| next.to_string()),
        without_next: successor.and_then(Result::err),
        pending: plan.pending_reason(service, slot).map(str::to_owned),
        bound: binding.and_then(|binding| scene.tell_binding(binding)),
        rung: plan.rung,
        nodes: scene.nodes(owner, next, binding),
    })
}

/// The node that would own the slot if its owner failed, or why there would be none.
fn next_owner(
    input: &Input,
    service: ServiceId,
    slot: Slot,
    owner: NodeId,
) -> Result<NodeId, String> {
    if matches!(slot, Slot::Node(_)) {
        return Err("no other node starts it, because the service is global".to_owned());
    }
    let mut without = input.clone();
    without.nodes.remove(&owner);
    let plan = super::plan(&without);
    let reason = || {
        plan.pending_reason(service, slot)
            .unwrap_or("no suitable node")
            .to_owned()
    };
    plan.owner(service, slot).ok_or_else(reason)
}

/// One slot and all nodes.
struct Scene<'a> {
    input: &'a Input,
    table: &'a NodeTable,
    allocations: &'a Allocations<'a>,
    index: usize,
    service: &'a Prepared,
    slot: Slot,
    /// The number of the slot in `allocations`. `None`: the slot is of a global service.
    number: Option<u32>,
    hash: u64,
}

impl<'a> Scene<'a> {
    fn new(
        input: &'a Input,
        table: &'a NodeTable,
        allocations: &'a Allocations<'a>,
        id: ServiceId,
        slot: Slot,
    ) -> Option<Self> {
        let services = allocations.services;
        let index = services.binary_search_by_key(&id, |service| service.id);
        let index = index.ok()?;
        let service = &services[index];
        let (number, hash) = match slot {
            Slot::Number(_) => {
                let (_, within) = find_slot(services, id, slot)?;
                let number = allocations.slots_of(index).start + within;
                (Some(number as u32), service.lists[within].hash)
            }
            Slot::Node(_) => (None, super::score::slot_hash(id, 0)),
        };
        let exists = number.is_some() || service.demand.is_global;
        exists.then_some(Self {
            input,
            table,
            allocations,
            index,
            service,
            slot,
            number,
            hash,
        })
    }

    fn nodes(
        &self,
        owner: Option<NodeId>,
        next: Option<NodeId>,
        binding: Option<&Binding>,
    ) -> Vec<NodeExplanation> {
        let data = binding.and_then(|_| self.input.homes.get(&(self.service.id, self.slot)));
        let lacks_data = |node: NodeId| data.filter(|home| home.node != node);
        let mut nodes: Vec<_> = (0..)
            .zip(&self.table.entries)
            .filter(|(_, entry)| self.slot_is_for(entry.id))
            .map(|(index, entry)| {
                let score = score_of(entry.weight, pair_hash(self.hash, entry.hash));
                let may_take = self.service.field.has(index) && lacks_data(entry.id).is_none();
                let qualifies = may_take || owner == Some(entry.id);
                (qualifies, score, index, entry)
            })
            .collect();
        nodes.sort_by_key(|(qualifies, score, index, entry)| {
            let is_later = [owner, next].map(|first| first != Some(entry.id));
            (is_later, !*qualifies, std::cmp::Reverse(*score), *index)
        });
        (1..)
            .zip(nodes)
            .map(|(rank, (qualifies, score, index, entry))| {
                let (load, load_cap) = self.allocations.load(index);
                let is_owner = owner == Some(entry.id);
                // A node that can't run the service at all says why, even if it lacks the data as well.
                let is_fit = self.service.field.has(index);
                let lack = lacks_data(entry.id).filter(|_| is_fit);
                let obstacle = lack.map(tell_data).or_else(|| {
                    let exclusion = self.exclusion(index)?;
                    Some(self.tell(exclusion, index, entry))
                });
                NodeExplanation {
                    node: entry.id.to_string(),
                    hostname: entry.node.hostname.clone(),
                    rank: qualifies.then_some(rank),
                    score,
                    weight: entry.weight.to_string(),
                    is_owner,
                    reason: obstacle.filter(|_| !is_owner),
                    load,
                    load_cap,
                }
            })
            .collect()
    }

    /// Whether a node matters for the slot. For the slot of a global service, only the slot's own node does.
    fn slot_is_for(&self, node: NodeId) -> bool {
        match self.slot {
            Slot::Node(only) => only == node,
            Slot::Number(_) => true,
        }
    }

    /// Why a node can't take the slot. The reasons include caps.
    fn exclusion(&self, node: u32) -> Option<Exclusion> {
        let place = (self.index, self.number.unwrap_or(NO_NODE));
        let id = self.table.get(node)?.id;
        let key = (self.service.id, self.slot, id);
        reason::exclusion(self.table, self.allocations, place, node).or_else(|| {
            // The allocations contain no refusals of global slots.
            match self.number {
                Some(_) => self
                    .allocations
                    .cap_reached(Pass::AllCaps, Share::Up, self.index, node),
                None => (self.input.refusals.contains_key(&key)).then_some(Exclusion::Refusal),
            }
        })
    }

    fn tell(&self, exclusion: Exclusion, index: u32, entry: &NodeEntry) -> String {
        let filter = &self.service.field.filter;
        match exclusion {
            Exclusion::Availability if availability_exclusion(&entry.node).is_some() => {
                match entry.node.availability {
                    Availability::Drain => "drained".to_owned(),
                    _ => "paused: it takes no new tasks".to_owned(),
                }
            }
            Exclusion::Availability => "not available for new tasks".to_owned(),
            Exclusion::Resources => {
                "insufficient resources".to_owned()
                    + &shortage::sentences(self.table, self.allocations, self.index, &[index])
            }
            Exclusion::Engine if filter.runtime() == "docker" => {
                match entry.node.facts.engine_trouble.as_str() {
                    "" => "no container engine is running".to_owned(),
                    trouble => format!("its container engine can't be used: {trouble}"),
                }
            }
            Exclusion::Engine => format!("it has no {} runtime", filter.runtime()),
            Exclusion::Plugin => {
                let missing = filter.missing_plugin(&entry.node).unwrap_or_default();
                format!("its engine lacks the plugin {missing}")
            }
            Exclusion::Device => format!(
                "it has no {}",
                shoal_scheduler_types::spec::equipment_words(
                    filter.missing_device(&entry.node).as_slice()
                )
            ),
            Exclusion::Constraint => filter
                .compile()
                .unmet(entry.id, &entry.node)
                .map_or("constraint not satisfied".to_owned(), |constraint| {
                    format!("constraint not satisfied: {constraint}")
                }),
            Exclusion::Platform => {
                let facts = &entry.node.facts;
                format!("unsupported platform {}/{}", facts.os, facts.architecture)
            }
            Exclusion::HostPort => "host-mode port already in use".to_owned(),
            Exclusion::MaxReplicas => "max replicas per node limit exceed".to_owned(),
            Exclusion::Refusal => self
                .input
                .refusals
                .get(&(self.service.id, self.slot, entry.id))
                .map_or("refused".to_owned(), |reason| format!("refused: {reason}")),
            Exclusion::Spread => {
                let replicas = self.allocations.replicas(self.index, index);
                format!("its share of this service is full (replicas here: {replicas})")
            }
            Exclusion::Load => {
                let (load, cap) = self.allocations.load(index);
                format!(
                    "gets new tasks only if others have no room; load {load}, limit for new tasks {cap}"
                )
            }
        }
    }

    fn tell_binding(&self, binding: &Binding) -> Option<String> {
        if let Some(home) = self.input.homes.get(&(self.service.id, self.slot)) {
            return Some(format!(
                "node {} holds its data (volume {})",
                home.hostname, home.volume
            ));
        }
        let Binding::To(node) = binding else {
            return None;
        };
        let entry = self.table.get(*node)?;
        Some(format!(
            "node {} is paused and keeps it",
            entry.node.hostname
        ))
    }
}

/// Why a node that lacks the data of a slot can't take the slot.
fn tell_data(home: &Home) -> String {
    format!(
        "lacks the task's data, which is on {} (volume {})",
        home.hostname, home.volume
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        plan,
        samples::{change_node, home, input, service, service_id, with_volume},
    };

    /// Seen by a user: `shoal why` said that any machine could take a database, although only one had its volume.
    #[test]
    fn why_says_that_the_other_nodes_lack_the_data() {
        let mut cluster = input(3, [with_volume(service(1))]);
        let slot = (service_id(0), Slot::Number(1));
        cluster.homes.insert(slot, home(1));
        let why = explain(&cluster, &plan(&cluster), slot.0, slot.1).unwrap();
        let [owner, others @ ..] = &why.nodes[..] else {
            panic!("there are three nodes");
        };
        assert!(owner.is_owner && owner.reason.is_none());
        for other in others {
            let reason = other.reason.as_deref();
            let expected = "lacks the task's data, which is on node-1 (volume data)";
            assert_eq!((reason, other.rank), (Some(expected), None));
        }
    }

    /// Seen by a user: a machine had just booted, and its Docker was still starting.
    #[test]
    fn why_says_that_a_node_has_no_running_engine() {
        let mut cluster = input(1, [service(1)]);
        for (trouble, words) in [
            ("", "no container engine is running"),
            ("it hangs", "its container engine can't be used: it hangs"),
        ] {
            change_node(&mut cluster, 0, |node| {
                node.facts.runtimes.clear();
                node.facts.engine_trouble = trouble.into();
            });
            let why = explain(&cluster, &plan(&cluster), service_id(0), Slot::Number(1)).unwrap();
            assert_eq!(why.nodes[0].reason.as_deref(), Some(words));
        }
    }

    /// The next node is not always the one with the second-best score, since that node may be full.
    #[test]
    fn why_lists_the_owner_first_and_then_the_next_node() {
        let cluster = input(4, vec![service(1); 30]);
        let plan = plan(&cluster);
        for id in cluster.services.keys() {
            let why = explain(&cluster, &plan, *id, Slot::Number(1)).unwrap();
            let first: Vec<_> = why.nodes.iter().map(|node| Some(&node.node)).collect();
            assert_eq!(first[..2], [why.owner.as_ref(), why.next.as_ref()]);
            let ranks = why.nodes.iter().map(|node| node.rank);
            assert!(ranks.eq((1..=4).map(Some)));
        }
    }
}
