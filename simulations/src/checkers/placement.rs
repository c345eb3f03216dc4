//! Nodes with the same state make the same plan.
//!
//! Why: nodes don't ask one another before they act. With two different plans, a slot could run twice or not at all.

use std::collections::BTreeSet;

use shoal_membership::NodeId;
use shoal_scheduler::{
    placement::Input,
    task::{ServiceId, Slot},
};

use super::Checker;
use crate::World;

#[derive(Debug)]
pub(super) struct SamePlan;

impl Checker for SamePlan {
    fn name(&self) -> &'static str {
        "all nodes make the same plan"
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        // Each zone plans its own slots of a service that runs in all zones.
        world
            .running_by_zone()
            .iter()
            .try_for_each(|running| Self::compare(world, running))
    }
}

impl SamePlan {
    fn compare(world: &World, running: &[usize]) -> Result<(), String> {
        let placement = |index: usize| Some(world.machines[index].peer.as_ref()?.placement());
        let mut placements = running
            .iter()
            .filter_map(|index| Some((index + 1, placement(*index)?)));
        let Some((one, (input, plan))) = placements.next() else {
            return Ok(());
        };
        match placements.find(|(_, (_, other))| *other != plan) {
            None => Ok(()),
            Some((other, (their_input, _))) => Err(format!(
                "n{one} and n{other} make different plans, because they differ in: {}",
                difference(&input, &their_input)
            )),
        }
    }
}

/// Lists where the inputs of two nodes' plans differ.
fn difference(one: &Input, other: &Input) -> String {
    let differing = [
        ("versions", one.version != other.version),
        ("services", one.services != other.services),
        ("refusals", one.refusals != other.refusals),
        ("homes", one.homes != other.homes),
    ];
    let named = differing.iter().filter(|(_, differs)| *differs);
    let named = named.map(|(name, _)| (*name).to_owned());
    let nodes = one.nodes.iter().chain(&other.nodes);
    let nodes = nodes.filter(|(id, _)| one.nodes.get(*id) != other.nodes.get(*id));
    let nodes = nodes.map(|(id, node)| format!("node {id} ({node:?})"));
    let drawing = one.newcomers.symmetric_difference(&other.newcomers);
    let drawing = drawing.map(|node| format!("whether node {node} draws slots"));
    let (running, others) = (running(one), running(other));
    let running = running.symmetric_difference(&others);
    let running = running.map(|(service, slot, node)| format!("{service}.{slot} runs on {node}"));
    named
        .chain(nodes)
        .chain(drawing)
        .chain(running)
        .collect::<Vec<_>>()
        .join(", ")
}

fn running(input: &Input) -> BTreeSet<(ServiceId, Slot, NodeId)> {
    let running = input.running.iter().flat_map(|(node, slots)| {
        let slots = slots.iter();
        slots.map(|running| (running.service, running.slot, *node))
    });
    running.collect()
}
