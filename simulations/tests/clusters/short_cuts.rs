//! A machine is cut off for a short time. When it returns, it starts no task that another machine runs.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{order::Order, task::TaskId};
use shoal_sim::World;

use crate::ordering::ordered;

const SECOND: Duration = Duration::from_secs(1);
/// The machine that is cut off.
const AWAY: usize = 2;
const OTHERS: [usize; 2] = [0, 1];

fn spec(release: u64) -> String {
    let env = format!("RELEASE={release}");
    json!({
        "Name": "web",
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": ["serve"], "Env": [env]},
        },
        "Mode": {"Replicated": {"Replicas": 6}},
        "UpdateConfig": {"Parallelism": 0},
    })
    .to_string()
}

fn create(world: &mut World) {
    let spec_json = spec(1);
    ordered(world, 0, Order::CreateService { spec_json });
    world.run_for(SECOND * 20);
}

fn update(world: &mut World, index: usize, release: u64) {
    let peer = world.machines[index].peer.as_mut().expect("an agent");
    let view = peer.view();
    let (service, known) = view.services.first_key_value().expect("a service");
    let order = Order::UpdateService {
        service: *service,
        version: known.version,
        spec_json: Some(spec(release)),
    };
    ordered(world, index, order);
}

fn cut_off(world: &mut World) {
    world.links.partition(&[AWAY], &OTHERS);
    world.run_for(SECOND * 20);
}

/// Whether the machine that was cut off has met this one again.
fn has_met(world: &World, other: usize) -> bool {
    world.all_see(&[AWAY], &[other])
}

/// Mends the links, and lets time pass until the machine that was cut off has met another one.
fn mend(world: &mut World) {
    world.links.mend();
    let has_met_one = |world: &World| OTHERS.iter().any(|other| has_met(world, *other));
    assert!(world.run_until(SECOND * 60, has_met_one));
}

/// All tasks that the agent of the machine that is cut off has created, also those that have ended.
fn created(world: &World) -> BTreeSet<TaskId> {
    let peer = world.machines[AWAY].peer.as_ref().expect("an agent");
    peer.local_tasks().map(|task| task.report.id).collect()
}

/// Checks that the machine that has returned creates no tasks. Ten seconds after its return, it may take over its share
/// of the running tasks.
fn creates_nothing(world: &mut World, before: &BTreeSet<TaskId>, what: &str) {
    world.run_for(SECOND * 9);
    let now = created(world);
    let needless: Vec<&TaskId> = now.difference(before).collect();
    assert!(needless.is_empty(), "{what}: {needless:?}");
    let runs = world.run_until(SECOND * 120, |world| world.runs_exactly("web", 6));
    assert!(runs, "{what}: {:?}", world.running_tasks("web"));
}

/// In the past, the machine replaced its outdated tasks. But the other machines already ran the updated ones and kept
/// these slots, so the new tasks stopped within seconds.
#[test]
fn a_machine_that_missed_an_update_leaves_its_slots_to_the_updated_tasks() {
    for is_updated_on_both_sides in [false, true] {
        for seed in 0..5 {
            let mut world = World::cluster(3, Profile::Lan, seed);
            create(&mut world);
            cut_off(&mut world);
            update(&mut world, 0, 2);
            if is_updated_on_both_sides {
                update(&mut world, AWAY, 3);
            }
            world.run_for(SECOND * 20);
            let before = created(&world);
            mend(&mut world);
            let what = format!("seed {seed}, on both sides: {is_updated_on_both_sides}");
            creates_nothing(&mut world, &before, &what);
        }
    }
}

/// In the past, the machine heard of the new service from the first machine that it met. It took the second one for
/// dead, and started copies of its tasks.
#[test]
fn a_machine_that_returns_starts_no_tasks_of_machines_that_it_has_not_met_yet() {
    for seed in 0..10 {
        let mut world = World::cluster(3, Profile::Lan, seed);
        cut_off(&mut world);
        create(&mut world);
        let before = created(&world);
        mend(&mut world);
        for other in OTHERS {
            if !has_met(&world, other) {
                world.freeze(other, SECOND * 4 / 5);
            }
        }
        creates_nothing(&mut world, &before, &format!("seed {seed}"));
    }
}
