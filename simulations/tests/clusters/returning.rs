//! A machine is cut off, runs copies of the other machines' tasks, and returns. Then it takes its fair share of them.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::task::TaskId;
use shoal_sim::World;

use super::ordering::create_service;

const SECOND: Duration = Duration::from_secs(1);

type Tasks = BTreeSet<(usize, TaskId)>;

/// A cluster of three machines with 12 tasks of `web`, and a task of `monitor` on each machine.
fn cluster(seed: u64) -> World {
    let mut world = World::cluster(3, Profile::Lan, seed);
    let replicated = json!({"Replicated": {"Replicas": 12}});
    create_service(&mut world, "web", "scratch", &replicated);
    create_service(&mut world, "monitor", "scratch", &json!({"Global": {}}));
    settled(&mut world);
    world
}

/// Waits until nothing moves any more. Returns the tasks of `web`.
fn settled(world: &mut World) -> Tasks {
    world.run_for(SECOND * 90);
    let tasks = world.running_tasks("web");
    assert!(world.runs_exactly("web", 12), "{tasks:?}");
    tasks.into_iter().collect()
}

fn on(tasks: &Tasks, machine: usize) -> usize {
    tasks.iter().filter(|(at, _)| *at == machine).count()
}

/// What happens to the agent of the machine that is cut off.
#[derive(Clone, Copy, Debug)]
enum Agent {
    GoesOn,
    RestartsWhileCutOff,
    RestartsLater,
}

/// The last machine has just booted and runs nothing yet. Then it is cut off, so it starts copies of all tasks.
fn with_copies(seed: u64) -> (World, Tasks) {
    let mut world = cluster(seed);
    world.cut_power(2);
    let before = settled(&mut world);
    world.boot(2);
    world.run_for(SECOND * 4);
    world.links.partition(&[2], &[0, 1]);
    let has_copies = |world: &World| {
        let tasks = world.running_tasks("web");
        tasks.iter().filter(|(at, _)| *at == 2).count() == 12
    };
    assert!(world.run_until(SECOND * 60, has_copies), "seed {seed}");
    world.run_for(SECOND * 20);
    (world, before)
}

#[test]
fn a_machine_that_ran_copies_while_it_was_cut_off_gets_its_share_when_it_returns() {
    for agent in [
        Agent::GoesOn,
        Agent::RestartsWhileCutOff,
        Agent::RestartsLater,
    ] {
        for seed in 0..4 {
            let (mut world, before) = with_copies(seed);
            if !matches!(agent, Agent::GoesOn) {
                world.kill_agent(2);
                world.run_for(SECOND * 5);
            }
            if matches!(agent, Agent::RestartsWhileCutOff) {
                world.boot(2);
                world.run_for(SECOND * 30);
            }
            world.links.mend();
            if matches!(agent, Agent::RestartsLater) {
                world.boot(2);
            }
            world.run_for(SECOND * 60);
            let after = settled(&mut world);
            let drawn = on(&after, 2);
            assert!(
                (3..=4).contains(&drawn),
                "{agent:?}, seed {seed}: {after:?}"
            );
            let kept = before.intersection(&after).count();
            assert_eq!(
                kept,
                12 - drawn,
                "{agent:?}, seed {seed}: {before:?}, {after:?}"
            );
        }
    }
}

#[test]
fn a_machine_that_is_cut_off_for_a_while_keeps_its_tasks_and_the_others_keep_theirs() {
    for seed in 0..4 {
        let mut world = cluster(seed);
        let before = settled(&mut world);
        world.links.partition(&[2], &[0, 1]);
        world.run_for(SECOND * 60);
        world.links.mend();
        assert_eq!(settled(&mut world), before, "seed {seed}");
    }
}
