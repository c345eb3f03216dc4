//! Explains why a slot is pending, in Swarm's words: `no suitable node (insufficient resources on 2 nodes)`.
//!
//! This follows swarmkit's `manager/scheduler/filter.go`. Each node counts for the first filter that it fails.
//! The filters are listed by the number of nodes that failed them, the largest number first.

use std::collections::BTreeMap;

use shoal_membership::NodeId;
use shoal_scheduler_types::{
    data_refusal,
    task::{ServiceId, Slot},
};

use super::{
    allocations::Allocations,
    binding::Binding,
    filter::{Exclusion, availability_exclusion},
    input::Input,
    nodes::{NO_NODE, NodeTable},
    prepared::{Prepared, SLOTS_MAX},
    shortage,
    walk::Outcome,
};
use crate::PendingSlot;

/// The maximum number of nodes that a reason lists by name.
const TOLD_MAX: usize = 3;

/// All slots without a node, in the order of (service, slot).
pub(super) fn pending(input: &Input, table: &NodeTable, outcome: &Outcome<'_>) -> Vec<PendingSlot> {
    let mut pending = Vec::new();
    for (index, service) in outcome.allocations.services.iter().enumerate() {
        pending_replicas(input, table, outcome, index, &mut pending);
        let first_beyond = service.lists.len() as u64 + 1;
        if u64::from(service.demand.slots) >= first_beyond {
            pending.push(PendingSlot {
                service: service.id,
                slot: Slot::Number(first_beyond),
                reason: format!("the cluster has more than {SLOTS_MAX} replicas in total"),
            });
        }
    }
    for (index, node, exclusion) in &outcome.globals.pending {
        let (service, Some(entry)) = (&outcome.allocations.services[*index], table.get(*node))
        else {
            continue;
        };
        let slot = Slot::Node(entry.id);
        let counts = [(*exclusion, 1)].into();
        let told = Told::of(input, service.id, slot);
        let short = Vec::from_iter((*exclusion == Exclusion::Resources).then_some(*node));
        pending.push(PendingSlot {
            service: service.id,
            slot,
            reason: no_suitable_node(service, &counts, &told)
                + &shortage::sentences(table, &outcome.allocations, *index, &short),
        });
    }
    pending.sort_by_key(|pending| (pending.service, pending.slot));
    pending
}

fn pending_replicas(
    input: &Input,
    table: &NodeTable,
    outcome: &Outcome<'_>,
    index: usize,
    pending: &mut Vec<PendingSlot>,
) {
    let allocations = &outcome.allocations;
    let service = &allocations.services[index];
    // All pending slots of a service that have no refusals and no binding have the same reason.
    let mut shared: Option<String> = None;
    let slots = allocations.slots_of(index);
    let first = slots.start;
    for number in slots {
        if allocations.owners()[number] != NO_NODE {
            continue;
        }
        let slot = Slot::Number((number - first) as u64 + 1);
        let number = number as u32;
        let binding = outcome.bindings.get(&number);
        let has_own_reason = binding.is_some() || allocations.is_refused_anywhere(number);
        let reason = match (has_own_reason, &shared) {
            (false, Some(reason)) => reason.clone(),
            _ => reason_of(input, table, allocations, (index, slot, number), binding),
        };
        if !has_own_reason {
            shared = Some(reason.clone());
        }
        pending.push(PendingSlot {
            service: service.id,
            slot,
            reason,
        });
    }
}

fn reason_of(
    input: &Input,
    table: &NodeTable,
    allocations: &Allocations<'_>,
    (index, slot, number): (usize, Slot, u32),
    binding: Option<&Binding>,
) -> String {
    let service = &allocations.services[index];
    let told = Told::of(input, service.id, slot);
    let name = &service.spec.name;
    if let Some(home) = input
        .homes
        .get(&(service.id, slot))
        .filter(|_| binding.is_some())
    {
        let node = &home.hostname;
        let in_the_way = table
            .index_of(home.node)
            .and_then(|node| exclusion(table, allocations, (index, number), node));
        let cause = match in_the_way {
            Some(Exclusion::Availability) => format!(
                "it takes no new tasks. To change that: shoal node update --availability active {node}"
            ),
            Some(Exclusion::Constraint) => {
                "it does not meet the service's constraints. Change these, or the node's labels"
                    .to_owned()
            }
            Some(Exclusion::Refusal) => {
                let refusal = input.refusals.get(&(service.id, slot, home.node));
                let refusal = refusal.map_or("", String::as_str);
                // If the cause is another one, such as a misspelt image, giving up the data does not help.
                let release = match data_refusal::is_about_data(refusal) {
                    true => {
                        format!(". To start without this data: shoal volume release {name} {slot}")
                    }
                    false => String::new(),
                };
                let refusal = data_refusal::without_advice(refusal);
                return format!("refused by {node}, which has its volume: {refusal}{release}");
            }
            // The volume follows the device, so nobody has to give up the data.
            Some(Exclusion::Device) => {
                let missing =
                    shoal_scheduler_types::spec::equipment_words(&service.field.filter.devices);
                return format!("{missing} is missing on {node}, which has the task's volume");
            }
            Some(Exclusion::Resources) => {
                let short = Vec::from_iter(table.index_of(home.node));
                "insufficient resources".to_owned()
                    + &shortage::sentences(table, allocations, index, &short)
            }
            Some(exclusion) => tell(service, exclusion, 1, &told),
            None => format!("bring {node} back"),
        };
        return format!(
            "waits for node {node}, which holds its data (volume {}): {cause}. \
             To start without this data: shoal volume release {name} {slot}, or x-shoal.data: move",
            home.volume
        );
    }
    let nodes = match binding {
        Some(Binding::To(node)) => *node..node.saturating_add(1),
        _ => 0..table.entries.len() as u32,
    };
    let (mut counts, mut short) = (BTreeMap::new(), Vec::new());
    for (node, exclusion) in
        nodes.filter_map(|node| Some((node, exclusion(table, allocations, (index, number), node)?)))
    {
        *counts.entry(exclusion).or_insert(0) += 1;
        short.extend((exclusion == Exclusion::Resources).then_some(node));
    }
    no_suitable_node(service, &counts, &told)
        + &shortage::sentences(table, allocations, index, &short)
}

/// The first filter that a node fails, in Swarm's order. Caps don't count.
pub(super) fn exclusion(
    table: &NodeTable,
    allocations: &Allocations<'_>,
    (service, slot): (usize, u32),
    node: u32,
) -> Option<Exclusion> {
    let entry = table.get(node)?;
    [
        availability_exclusion(&entry.node),
        allocations.services[service].field.misfit(node),
        allocations.obstacle(service, slot, node),
    ]
    .into_iter()
    .flatten()
    .min()
}

fn no_suitable_node(
    service: &Prepared,
    counts: &BTreeMap<Exclusion, usize>,
    told: &Told,
) -> String {
    let mut counts: Vec<_> = counts.iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let parts: Vec<String> = counts
        .into_iter()
        .map(|(exclusion, count)| tell(service, *exclusion, *count, told))
        .collect();
    if parts.is_empty() {
        "no suitable node".to_owned()
    } else {
        format!("no suitable node ({})", parts.join("; "))
    }
}

/// The reason for a filter that excluded this number of nodes, in Swarm's words.
fn tell(service: &Prepared, exclusion: Exclusion, count: usize, told: &Told) -> String {
    let nodes = if count == 1 { "node" } else { "nodes" };
    match exclusion {
        Exclusion::Availability => format!("{count} {nodes} not available for new tasks"),
        Exclusion::Resources => format!("insufficient resources on {count} {nodes}"),
        Exclusion::Engine if service.field.filter.runtime() == "docker" => {
            let what = format!("no container engine on {count} {nodes}");
            match told.engines.as_slice() {
                [] => what,
                engines => format!("{what}: {}", engines.join(", ")),
            }
        }
        Exclusion::Engine => format!("no process runtime on {count} {nodes}"),
        Exclusion::Plugin => format!("missing plugin on {count} {nodes}"),
        Exclusion::Constraint => {
            format!("scheduling constraints not satisfied on {count} {nodes}")
        }
        Exclusion::Platform => format!("unsupported platform on {count} {nodes}"),
        Exclusion::Device => format!(
            "{} is missing on {count} {nodes}",
            shoal_scheduler_types::spec::equipment_words(&service.field.filter.devices)
        ),
        Exclusion::HostPort => format!("host-mode port already in use on {count} {nodes}"),
        Exclusion::MaxReplicas => "max replicas per node limit exceed".to_owned(),
        Exclusion::Refusal => format!("refused by {}", told.refusals.join(", ")),
        Exclusion::Spread => format!("enough replicas of this service on {count} {nodes}"),
        Exclusion::Load => format!("load cap reached on {count} {nodes}"),
    }
}

/// Reasons that the nodes themselves reported.
struct Told {
    /// Nodes that refused the slot, such as `pi-3 (port 80 is taken)`. If there are many, the last item counts the
    /// others.
    refusals: Vec<String>,
    /// The same for nodes whose engine can't be used, such as `pi-3 (the engine does not answer)`.
    engines: Vec<String>,
}

impl Told {
    fn of(input: &Input, service: ServiceId, slot: Slot) -> Self {
        let from = (service, slot, NodeId::from_bytes([0; 16]));
        let to = (service, slot, NodeId::from_bytes([u8::MAX; 16]));
        let refusals = input.refusals.range(from..=to);
        let refusals = refusals.filter_map(|((_, _, node), reason)| {
            Some((&input.nodes.get(node)?.hostname, reason.as_str()))
        });
        let engines = input.nodes.values().filter_map(|node| {
            let trouble = node.facts.engine_trouble.as_str();
            (!trouble.is_empty()).then_some((&node.hostname, trouble))
        });
        Self {
            refusals: first_of(refusals),
            engines: first_of(engines),
        }
    }
}

/// Lists the first few nodes, and only counts the others.
fn first_of<'a>(all: impl Iterator<Item = (&'a String, &'a str)>) -> Vec<String> {
    let mut told: Vec<String> = Vec::new();
    let mut more = 0;
    for (hostname, reason) in all {
        if told.len() < TOLD_MAX {
            told.push(format!("{hostname} ({reason})"));
        } else {
            more += 1;
        }
    }
    if more > 0 {
        told.push(format!("{more} more"));
    }
    told
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        plan,
        samples::{change_node, home, input, node_id, service, service_id, with_volume},
    };

    /// If the reason said "bring node-1 back", people would look for a machine that is off.
    #[test]
    fn the_reason_does_not_say_that_a_node_is_away_if_it_refuses_its_old_data() {
        let mut cluster = input(2, [with_volume(service(1))]);
        let (id, slot) = (service_id(0), Slot::Number(1));
        cluster.homes.insert((id, slot), home(1));
        let refusal = data_refusal::refusal("data", "old", &service(1), slot, "node-1");
        cluster.refusals.insert((id, slot, node_id(1)), refusal);
        assert_eq!(
            plan(&cluster).pending[0].reason,
            "refused by node-1, which has its volume: volume data has old data of service old; to use it: shoal volume \
             adopt web 1 node-1. To start without this data: shoal volume release web 1"
        );
    }

    /// A user misspelt the image of a database, followed the advice to release the volume, and got an empty database.
    #[test]
    fn a_task_whose_image_is_missing_is_not_advised_to_give_up_its_data() {
        let mut cluster = input(2, [with_volume(service(1))]);
        let (id, slot) = (service_id(0), Slot::Number(1));
        cluster.homes.insert((id, slot), home(1));
        let refusal = "No such image: postgres:99".to_owned();
        cluster.refusals.insert((id, slot, node_id(1)), refusal);
        assert_eq!(
            plan(&cluster).pending[0].reason,
            "refused by node-1, which has its volume: No such image: postgres:99"
        );
    }

    #[test]
    fn the_reason_says_why_engines_cannot_be_used() {
        let mut web = service(1);
        web.task_template.container_spec.image = "nginx".into();
        let mut cluster = input(6, [web]);
        for index in 0..6 {
            change_node(&mut cluster, index, |node| {
                node.facts.runtimes = vec!["process".into()];
                if index != 2 {
                    node.facts.engine_trouble = "it does not answer".into();
                }
            });
        }
        let reason = &plan(&cluster).pending[0].reason;
        assert!(
            reason.starts_with("no suitable node (no container engine on 6 nodes: "),
            "{reason}"
        );
        assert_eq!(
            reason.matches("(it does not answer)").count(),
            3,
            "{reason}"
        );
        assert!(reason.ends_with(", 2 more)"), "{reason}");
    }
}
