//! Members that have lost their state, or can't dial each other.

use std::time::Duration;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::order::{Order, OrderError, WriteConcern};
use shoal_sim::{Outcome, World, marks};

use super::{SECOND, lose_store};
use crate::{
    demoting::{demote, promote},
    ordering::create_service,
    singletons::with_bot,
    volume_moves::view,
};

/// The demotion would void the entries that say where the data is.
#[test]
fn a_manager_without_its_store_demotes_no_node() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    world.run_for(SECOND * 30);
    world.links.partition(&[0], &[1, 2]);
    lose_store(&mut world, 0);
    world.boot(0);
    world.run_for(SECOND * 30);
    let refusal = marks::expect("demotion-without-state", || demote(&mut world, 0, 1));
    assert!(matches!(refusal, Err(OrderError::Unsupported(_))));
    world.links.mend();
    world.run_for(SECOND * 90);
    assert_eq!(demote(&mut world, 0, 1), Ok(()));
}

/// A node with an old disk has forgotten its promotion, and the only other node, which it has admitted since.
#[test]
fn a_node_shows_the_promotion_of_the_one_that_admitted_it() {
    let mut world = World::new(3, Profile::Lan, 1);
    world.found_with(2);
    demote(&mut world, 0, 1).unwrap();
    world.run_for(SECOND * 10);
    world.back_up();
    promote(&mut world, 0, 1).unwrap();
    world.run_for(SECOND * 10);
    assert_eq!(world.join(2, 1), None);
    world.run_for(SECOND * 30);
    world.cut_power(0);
    assert!(world.set_back(1, 0));
    world.boot(1);
    marks::expect("admitter-was-promoted", || world.run_for(SECOND * 120));
    assert!(world.all_see(&[1, 2], &[1, 2]) && world.registries_agree());
}

/// The disk fills after the new voters were chosen, and the restart makes the only manager forget that they vote alone.
#[test]
fn voters_take_over_again_after_the_only_manager_has_forgotten_that_they_did() {
    let voters = |world: &World| world.machines[0].peer.as_ref().unwrap().voters().unwrap();
    let (mut world, _) = with_bot(3, 1);
    for worker in [1, 2] {
        demote(&mut world, 0, worker).unwrap();
    }
    assert!(world.run_until(SECOND * 120, |world| !voters(world).votes_alone));
    world.run_for(SECOND * 3);
    world.machines[0].disk.is_full = true;
    assert!(world.run_until(SECOND * 60, |world| voters(world).votes_alone));
    world.kill_agent(0);
    world.machines[0].disk.is_full = false;
    world.boot(0);
    assert!(!voters(&world).votes_alone);
    world.run_for(SECOND * 180);
    assert!(voters(&world).votes_alone && world.runs_exactly("bot", 1));
}

/// The node is behind a NAT, and the only machine that it reaches is a worker, too.
#[test]
fn a_demoted_node_drops_its_void_orders_without_reaching_a_manager() {
    drop_void_order_behind(SECOND * 5, |world, machine| {
        world.add_site(machine..machine + 1, shoal_sim::links::Nat::Symmetric, None);
    });
}

/// No dial fails, so only the probes show that the manager can't be asked.
#[test]
fn a_demoted_node_drops_its_void_orders_if_only_indirect_probes_reach_the_manager() {
    drop_void_order_behind(SECOND * 5, World::put_behind_nat);
}

/// The eviction of the manager is one of the void orders.
#[test]
fn a_demoted_node_drops_its_void_orders_although_it_has_evicted_the_manager() {
    drop_void_order_behind(SECOND * 300, |world, machine| {
        world.add_site(machine..machine + 1, shoal_sim::links::Nat::Symmetric, None);
        world.machines[2].forget_after = Some(SECOND * 60);
    });
}

fn drop_void_order_behind(cut_for: Duration, hide: impl Fn(&mut World, usize)) {
    let mut world = World::new(3, Profile::Lan, 1);
    for machine in [1, 2] {
        hide(&mut world, machine);
    }
    world.found();
    world.run_for(SECOND * 30);
    demote(&mut world, 1, 0).expect("a manager is left");
    world.run_for(SECOND * 30);
    world.links.partition(&[2], &[0, 1]);
    demote(&mut world, 1, 2).expect("a manager is left");
    let spec = json!({"Name": "late", "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}}});
    let spec_json = spec.to_string();
    world.order_with(2, Order::CreateService { spec_json }, WriteConcern::Local);
    world.run_for(cut_for);
    assert_eq!(view(&mut world, 2).services.len(), 1);
    world.links.mend();
    marks::expect("relay-refuses-an-order", || world.run_for(SECOND * 300));
    assert!(world.registries_agree() && view(&mut world, 2).services.is_empty());
}

/// The manager that has demoted the author is gone, and no refusal of the worker behind the other NAT reaches the last one.
#[test]
fn a_manager_endorses_what_a_worker_beyond_its_reach_refuses() {
    let mut world = World::new(4, Profile::Lan, 1);
    for machine in 1..4 {
        world.add_site(machine..machine + 1, shoal_sim::links::Nat::Symmetric, None);
    }
    world.found();
    world.run_for(SECOND * 30);
    demote(&mut world, 1, 2).unwrap();
    world.run_for(SECOND * 30);
    world.links.partition(&[2, 3], &[0, 1]);
    create_service(&mut world, "early", "scratch", &json!({"Global": {}}));
    demote(&mut world, 3, 0).unwrap();
    world.links.mend();
    world.links.partition(&[2], &[0, 1, 3]);
    assert!(world.run_until(SECOND * 120, |world| !world.accepts_orders(0)));
    world.cut_power(3);
    world.run_for(SECOND * 10);
    world.links.mend();
    world.run_for(SECOND * 300);
    assert!(world.registries_agree() && view(&mut world, 2).services.len() == 1);
}

#[test]
fn a_flood_of_orders_leaves_room_for_what_a_node_finds() {
    let mut world = World::cluster(2, Profile::Lan, 1);
    create_service(&mut world, "web", "scratch", &json!({"Global": {}}));
    let service = *view(&mut world, 0).services.keys().next().unwrap();
    world.machines[0].disk.delay = SECOND..=SECOND;
    let tickets = Vec::from_iter(
        (0..1_100)
            .map(|_| world.order_with(0, Order::RemoveService { service }, WriteConcern::Local)),
    );
    world.change_facts(0, |facts| facts.memory_bytes = 7);
    let last = world.outcome(0, *tickets.last().unwrap());
    assert!(matches!(
        last,
        Some(Outcome::Ordered(Err(OrderError::Busy)))
    ));
    world.run_for(SECOND * 300);
    let node = world.machines[0].id();
    assert_eq!(view(&mut world, 1).nodes[&node].facts.memory_bytes, 7);
}
