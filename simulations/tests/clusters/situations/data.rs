//! Which machine creates a volume, and which one is its home afterwards.

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{order::Order, spec::NodeSpec};
use shoal_sim::{World, marks};

use super::{SECOND, lose_machine};
use crate::{
    demoting::{demote, node_update, order},
    ordering::ordered,
    volume_moves::{DB, places, spec, update, view},
};

pub(super) fn create(world: &mut World, name: &str, constraint: &str) {
    let spec_json = spec(name, &[constraint]).to_string();
    ordered(world, 0, Order::CreateService { spec_json });
    world.run_for(SECOND * 10);
}

pub(super) fn constrain(world: &mut World, by: usize, constraint: &str) {
    let change = update(world, by, &spec(DB, &[constraint]));
    ordered(world, by, change);
}

/// Lets the services that need the label `here` run on a machine.
fn label(world: &mut World, machine: usize) {
    let change = node_update(world, machine, machine, NodeSpec::MANAGER, Some("here"));
    order(world, machine, change).expect("the order is accepted");
}

pub(super) fn holders(world: &World) -> Vec<usize> {
    let running = world.running().into_iter();
    Vec::from_iter(running.filter(|one| world.machines[*one].contents.contains_key("data")))
}

/// Two machines get the label at once. Each plans the slot for itself, and is slow to make the next plan.
fn plans_differ(world: &mut World) {
    for machine in [1, 2] {
        world.machines[machine].planning = SECOND * 8;
        let change = node_update(world, machine, machine, NodeSpec::MANAGER, Some("here"));
        world.order(machine, change);
    }
    world.run_for(SECOND * 120);
    assert_eq!((places(world).len(), places(world)), (1, holders(world)));
}

#[test]
fn the_first_data_of_a_service_is_created_on_one_node() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    create(&mut world, DB, "node.labels.here==yes");
    marks::expect("first-data-contested", || plans_differ(&mut world));
}

#[test]
fn lost_data_is_created_again_on_one_node() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    create(&mut world, DB, "node.hostname==n1");
    lose_machine(&mut world, 3, 0);
    constrain(&mut world, 3, "node.labels.here==yes");
    world.run_for(SECOND * 10);
    marks::expect("lost-data-contested", || plans_differ(&mut world));
}

#[test]
fn data_that_a_worker_has_created_again_gets_a_home() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    create(&mut world, DB, "node.hostname==n1");
    demote(&mut world, 1, 2).unwrap();
    lose_machine(&mut world, 1, 0);
    constrain(&mut world, 1, "node.hostname==n3");
    marks::expect("worker-recreates-lost-data", || world.run_for(SECOND * 60));
    let homes = Vec::from_iter(view(&mut world, 1).homes.values().copied());
    assert_eq!(homes, [world.machines[2].id()]);
}

#[test]
fn a_task_with_data_is_not_replaced_by_one_without() {
    marks::expect("task-claims-lost-home", || {
        for seed in 0..4 {
            let mut world = World::cluster(3, Profile::Lan, seed);
            create(&mut world, DB, "node.labels.here==yes");
            world.links.partition(&[1], &[0, 2]);
            for machine in if seed % 2 == 0 { [0, 1] } else { [1, 0] } {
                label(&mut world, machine);
                world.run_for(SECOND * 30);
            }
            let mut task = world.running_tasks(DB);
            task.retain(|(machine, _)| *machine == 1);
            assert_eq!((task.len(), holders(&world)), (1, vec![0, 1]));
            world.cut_power(0);
            world.links.mend();
            world.run_for(SECOND * 30);
            lose_machine(&mut world, 2, 0);
            label(&mut world, 2);
            world.run_for(SECOND * 120);
            assert_eq!(world.running_tasks(DB), task, "seed {seed}");
            let homes = Vec::from_iter(view(&mut world, 2).homes.values().copied());
            assert_eq!(homes, [world.machines[1].id()], "seed {seed}");
        }
    });
}

/// Both sides of a partition create the volume, and each side's entry wins for one of the services.
#[test]
fn services_that_share_a_volume_go_on_with_the_same_one() {
    marks::expect("homes-tie", || {
        for seed in 0..12 {
            let mut world = World::cluster(2, Profile::Lan, seed);
            for name in [DB, "helper"] {
                let mut spec = spec(name, &["node.labels.here==yes"]);
                spec["Labels"] = json!({"com.docker.stack.namespace": "shop"});
                let spec_json = spec.to_string();
                ordered(&mut world, 0, Order::CreateService { spec_json });
            }
            world.runtime.start = SECOND / 100..=SECOND * 10;
            world.links.partition(&[0], &[1]);
            world.run_for(SECOND * 60);
            [0, 1].into_iter().for_each(|one| label(&mut world, one));
            world.run_for(SECOND * 60);
            assert_eq!(holders(&world), [0, 1], "seed {seed}");
            world.links.mend();
            world.run_for(SECOND * 180);
            let helpers = world.running_tasks("helper").into_iter();
            let helpers = Vec::from_iter(helpers.map(|(machine, _)| machine));
            assert_eq!((helpers.len(), helpers), (1, places(&world)), "seed {seed}");
        }
    });
}
