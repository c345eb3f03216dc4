//! Rare situations in which Shoal once went wrong. Each test builds one, and fails if it no longer reaches its mark.
//!
//! Random runs reach the common ones, and `.ci/search` demands their marks.

mod data;
mod first_data;
mod members;
mod tasks;

use std::time::Duration;

use shoal_scheduler::order::Order;
use shoal_sim::World;

use crate::ordering::ordered;

const SECOND: Duration = Duration::from_secs(1);

/// The machine's store is damaged while its agent is away.
fn lose_store(world: &mut World, machine: usize) {
    world.kill_agent(machine);
    world.machines[machine].disk.lose_entries();
}

/// A machine dies for good, and a person removes it.
fn lose_machine(world: &mut World, by: usize, machine: usize) {
    let node = world.machines[machine].id();
    world.cut_power(machine);
    ordered(world, by, Order::RemoveNode { node, force: true });
}
