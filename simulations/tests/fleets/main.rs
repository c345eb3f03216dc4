//! Fleets of shops behind NAT and slow uplinks. Machine 0 is the head office, and each shop has the next three.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod crash_loops;
mod data;
mod floating;
mod head_office;
mod outages;
mod plans;
mod rollouts;
mod rounds;
mod situations;

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};
use shoal_scheduler::{order::Order, spec::NodeSpec, task::TaskId, view::ClusterView};
use shoal_sim::{Outcome, World, experiment, plan::PlanText};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn layout(shops: usize, zone: &str) -> String {
    format!(
        "[[zones]]\nname = 'shop'\ncount = {shops}\nnodes = 3\nuplink = {{ latency = '40..150 ms', loss = '2 %' }}\n{zone}"
    )
}

/// The machines have joined one after another. The seed chooses the kind of NAT.
fn fleet(shops: usize, seed: u64) -> World {
    let nat = if seed.is_multiple_of(2) {
        "nat = 'cone'"
    } else {
        "nat = 'symmetric'"
    };
    let text = format!(
        "title = ''\nduration = '1 s'\nmeasure = ['traffic']\ncluster.start = 'joined'\n{}",
        layout(shops, nat)
    );
    let mut world = experiment::world(&PlanText::parse(&text).unwrap().1, seed)
        .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    world.run_for(SECOND * 20);
    world
}

fn boxes(shop: usize) -> [usize; 3] {
    [3 * shop - 2, 3 * shop - 1, 3 * shop]
}

fn cut(world: &mut World, shop: usize) {
    let others = Vec::from_iter((0..world.machines.len()).filter(|one| !boxes(shop).contains(one)));
    world.links.partition(&boxes(shop), &others);
}

fn view(world: &mut World, machine: usize) -> Arc<ClusterView> {
    world.machines[machine].peer.as_mut().unwrap().view()
}

fn order(world: &mut World, order: Order) -> Result<(), String> {
    let ticket = world.order(0, order);
    match world.outcome(0, ticket) {
        Some(Outcome::Ordered(result)) => result.map(drop).map_err(|error| error.to_string()),
        other => panic!("{other:?}"),
    }
}

fn till() -> Value {
    json!({
        "Name": "till",
        "Labels": {"shoal.per": "zone"},
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": ["serve"]},
            "Placement": {"Constraints": ["node.labels.shoal.zone!=default"]},
        },
    })
}

fn deploy(world: &mut World, spec: &Value) -> Result<(), String> {
    let (known, spec_json) = (view(world, 0), spec.to_string());
    order(
        world,
        match known
            .services
            .values()
            .find(|one| spec["Name"] == one.spec.name)
        {
            Some(one) => Order::UpdateService {
                service: one.id,
                version: one.version,
                spec_json: Some(spec_json),
            },
            None => Order::CreateService { spec_json },
        },
    )
}

fn change_node(
    world: &mut World,
    machine: usize,
    change: impl FnOnce(&mut NodeSpec),
) -> Result<(), String> {
    let mut known = view(world, 0).nodes[&world.machines[machine].id()].clone();
    change(&mut known.spec);
    order(
        world,
        Order::UpdateNode {
            node: known.id,
            version: known.version,
            spec: known.spec,
        },
    )
}

fn demote_all(world: &mut World) {
    for machine in 1..world.machines.len() {
        change_node(world, machine, |spec| spec.role = NodeSpec::WORKER.into()).unwrap();
    }
}

fn move_to(world: &mut World, machine: usize, zone: &str) -> Result<(), String> {
    change_node(world, machine, |spec| {
        drop(spec.labels.insert("shoal.zone".into(), zone.into()))
    })
}

/// The running tills of a shop, with their machines.
fn tills(world: &World, shop: usize) -> Vec<(usize, TaskId)> {
    world
        .running_tasks("till")
        .into_iter()
        .filter(|(machine, _)| boxes(shop).contains(machine))
        .collect()
}

/// All tasks that the machines have, also ended ones.
fn all_tasks(world: &World) -> Vec<(TaskId, bool)> {
    world
        .machines
        .iter()
        .flat_map(|machine| &machine.tasks)
        .map(|(id, task)| (*id, task.is_running))
        .collect()
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
