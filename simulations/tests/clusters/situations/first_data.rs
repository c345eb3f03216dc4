//! Two machines would each create the first data of a slot, because one of them acts on an outdated plan.

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{order::Order, task::TaskState};
use shoal_sim::{World, marks};

use super::{
    SECOND,
    data::{constrain, create, holders},
};
use crate::{
    demoting::demote,
    ordering::ordered,
    volume_moves::{DB, spec, view},
};

/// Three machines, and a service that can run on none of them.
fn with_pending_slot(profile: Profile) -> World {
    let mut world = World::cluster(3, profile, 1);
    world.run_for(SECOND * 60);
    create(&mut world, DB, "node.hostname==none");
    world
}

/// Waits until a machine is starting a task of this service.
fn starting(world: &mut World, name: &str) -> usize {
    let place = |world: &World| {
        let mut all = world.machines.iter();
        all.position(|one| one.tasks.values().any(|task| task.spec.name == name))
    };
    assert!(world.run_until(SECOND * 30, |world| place(world).is_some()));
    place(world).expect("a machine has the task")
}

#[test]
fn a_node_that_has_missed_the_last_order_creates_no_data() {
    let mut world = with_pending_slot(Profile::Edge);
    world.machines[2].planning = SECOND * 3;
    constrain(&mut world, 0, "node.hostname==n3");
    world.run_for(SECOND * 2);
    world.links.partition(&[2], &[0, 1]);
    constrain(&mut world, 0, "node.hostname==n2");
    marks::expect("first-data-unconfirmed", || {
        world.run_for(SECOND * 8);
        assert_eq!(holders(&world), [1]);
    });
    // It hears of the home before it has its next plan.
    world.links.mend();
    marks::expect("first-task-outdated", || world.run_for(SECOND * 120));
    assert_eq!(holders(&world), [1]);
}

#[test]
fn the_first_data_of_a_worker_gets_a_home_although_the_plan_has_just_changed() {
    let mut world = with_pending_slot(Profile::Lan);
    demote(&mut world, 0, 2).unwrap();
    world.runtime.start = SECOND * 3..=SECOND * 3;
    constrain(&mut world, 0, "node.hostname==n3");
    assert_eq!(starting(&mut world, DB), 2);
    world.run_for(SECOND);
    world.machines[2].planning = SECOND * 5;
    constrain(&mut world, 0, "node.hostname==n2");
    marks::expect("worker-has-started-before-the-plan-changed", || {
        world.run_for(SECOND * 120);
        assert_eq!(holders(&world), [2]);
    });
    let homes = Vec::from_iter(view(&mut world, 0).homes.values().copied());
    assert_eq!(homes, [world.machines[2].id()]);
}

/// The rejection sends both services to another machine, just before the first one has started.
#[test]
fn a_rejected_service_does_not_create_its_shared_volume_on_another_machine() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    world.run_for(SECOND * 60);
    world.runtime.start = SECOND..=SECOND;
    for name in [DB, "helper"] {
        let mut spec = spec(name, &[]);
        spec["Labels"]["com.docker.stack.namespace"] = json!("app");
        let spec_json = spec.to_string();
        ordered(&mut world, 0, Order::CreateService { spec_json });
    }
    let home = starting(&mut world, DB);
    world.run_for(SECOND * 9 / 10);
    world.machines[home].planning = SECOND / 2;
    let mut tasks = world.machines[home].tasks.iter();
    let (helper, _) = tasks.find(|(_, task)| task.spec.name == "helper").unwrap();
    world.end_task(home, *helper, TaskState::Rejected, "No such image");
    marks::expect("first-task-has-no-place", || {
        world.run_for(SECOND * 120);
        assert_eq!(holders(&world), [home]);
    });
    assert!(world.runs_exactly("helper", 1));
}
