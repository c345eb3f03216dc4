//! Machines whose container engine does not answer for a while.

use std::time::Duration;

use serde_json::{Value, json};
use shoal_membership::Profile;
use shoal_sim::World;

use super::ordering::create_service;

const SECOND: Duration = Duration::from_secs(1);
const TROUBLE: &str = "it does not answer";

/// Lets an agent report its runtimes, and why its container engine can't be used. `trouble` is empty if it works.
fn report(world: &mut World, machine: usize, runtimes: &[&str], trouble: &str) {
    let runtimes: Vec<String> = runtimes.iter().map(ToString::to_string).collect();
    world.change_facts(machine, |facts| {
        facts.runtimes = runtimes;
        facts.engine_trouble = trouble.to_owned();
    });
}

/// Three machines with a container engine.
fn cluster(seed: u64) -> World {
    let mut world = World::cluster(3, Profile::Lan, seed);
    for machine in 0..3 {
        report(&mut world, machine, &["docker"], "");
    }
    world.run_for(SECOND * 2);
    world
}

/// Creates a service of containers, and waits until this number of tasks runs.
fn create(world: &mut World, name: &str, mode: &Value, tasks: usize) {
    create_service(world, name, "web:1", mode);
    assert!(world.run_until(SECOND * 10, |world| world.runs_exactly(name, tasks)));
}

fn create_web(world: &mut World) {
    create(world, "web", &json!({"Replicated": {"Replicas": 6}}), 6);
}

fn has_tasks_of(world: &World, name: &str, machine: usize) -> bool {
    let tasks = world.running_tasks(name);
    tasks.iter().any(|(place, _)| *place == machine)
}

/// Seen by a user: new services waited for a machine whose engine hung, although other machines were idle.
#[test]
fn a_machine_whose_engine_does_not_answer_gets_no_new_tasks() {
    for seed in 0..5 {
        let mut world = cluster(seed);
        report(&mut world, 1, &["docker"], TROUBLE);
        world.run_for(SECOND);
        create_web(&mut world);
        assert!(!has_tasks_of(&world, "web", 1), "seed {seed}");
    }
}

/// Seen by a user: a task ran well all the time, and was replaced when the engine answered again.
#[test]
fn a_machine_whose_engine_answers_again_has_kept_its_global_task_and_gets_its_share() {
    for seed in 0..5 {
        let mut world = cluster(seed);
        create(&mut world, "agent", &json!({"Global": {}}), 3);
        create_web(&mut world);
        let before = world.running_tasks("agent");
        world.run_for(SECOND * 10);
        report(&mut world, 1, &[], TROUBLE);
        world.run_for(SECOND * 60);
        assert!(!has_tasks_of(&world, "web", 1), "seed {seed}");
        report(&mut world, 1, &["docker"], "");
        let has_its_share = |world: &World| has_tasks_of(world, "web", 1);
        assert!(world.run_until(SECOND * 120, has_its_share), "seed {seed}");
        assert_eq!(world.running_tasks("agent"), before, "seed {seed}");
    }
}
