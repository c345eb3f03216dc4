//! Evictions of members that were away for a very long time, and their return.

use std::time::Duration;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{
    order::{Order, WriteConcern},
    peer::Peer,
};
use shoal_sim::{Outcome, World, links::Latency};

const SECOND: Duration = Duration::from_secs(1);
const FORGET_AFTER: Duration = Duration::from_secs(900);

fn cluster(machines: usize, seed: u64) -> World {
    let mut world = World::new(machines, Profile::Lan, seed);
    for machine in &mut world.machines {
        machine.forget_after = Some(FORGET_AFTER);
    }
    world.found();
    world
}

fn spec(name: &str, replicas: u64) -> String {
    let spec = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
        "Mode": {"Replicated": {"Replicas": replicas}},
    });
    spec.to_string()
}

fn create(world: &mut World, index: usize, name: &str) {
    let order = Order::CreateService {
        spec_json: spec(name, 2),
    };
    let ticket = world.order_with(index, order, WriteConcern::One);
    let outcome = world.outcome(index, ticket);
    assert!(
        matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
        "{outcome:?}"
    );
}

fn roster_size(world: &World, index: usize) -> usize {
    let peer = world.machines[index].peer.as_ref();
    peer.map_or(0, |peer| peer.roster().count())
}

#[test]
fn an_agent_that_restarts_often_still_evicts_a_silent_member() {
    let mut world = cluster(2, 1);
    world.cut_power(1);
    // Each run of the agent is much shorter than the time until an eviction.
    for run in 0..20 {
        assert!(
            run > 9 || roster_size(&world, 0) == 2,
            "evicted too early, in run {run}"
        );
        world.run_for(SECOND * 100);
        world.kill_agent(0);
        world.boot(0);
    }
    world.run_for(SECOND);
    assert_eq!(roster_size(&world, 0), 1);
}

#[test]
fn a_sign_of_life_restarts_the_time_until_an_eviction() {
    let mut world = cluster(2, 2);
    for _ in 0..4 {
        world.cut_power(1);
        world.run_for(SECOND * 400);
        world.boot(1);
        world.run_for(SECOND * 120);
    }
    assert_eq!(roster_size(&world, 0), 2);
}

#[test]
fn the_time_of_a_freeze_does_not_count_as_silence_of_others() {
    let mut world = cluster(2, 3);
    world.cut_power(1);
    world.run_for(SECOND * 60);
    world.freeze(0, FORGET_AFTER * 2);
    world.run_for(FORGET_AFTER * 2 + SECOND * 60);
    assert_eq!(roster_size(&world, 0), 2);
}

#[test]
fn two_halves_that_evicted_each_other_merge_without_losing_anything() {
    for seed in 10..13 {
        let mut world = cluster(4, seed);
        create(&mut world, 0, "before");
        world.run_for(SECOND * 10);
        world.links.partition(&[0, 1], &[2, 3]);
        world.run_for(SECOND * 60);
        create(&mut world, 0, "left");
        create(&mut world, 2, "right");
        world.run_for(FORGET_AFTER + SECOND * 300);
        assert_eq!([0, 1, 2, 3].map(|index| roster_size(&world, index)), [2; 4]);
        create(&mut world, 1, "left-late");
        create(&mut world, 3, "right-late");
        // SWIM looks for the dead only as long as an agent runs.
        if seed % 2 == 1 {
            for index in 0..4 {
                world.cut_power(index);
                world.boot(index);
            }
            world.run_for(SECOND * 60);
        }
        world.links.mend();
        let is_whole = world.run_until(SECOND * 300, |world| {
            world.registries_agree() && (0..4).all(|index| roster_size(world, index) == 4)
        });
        let rosters = [0, 1, 2, 3].map(|index| roster_size(&world, index));
        assert!(is_whole, "seed {seed}: {rosters:?}");
        for name in ["before", "left", "right", "left-late", "right-late"] {
            let runs = world.run_until(SECOND * 120, |world| world.runs_exactly(name, 2));
            assert!(runs, "seed {seed}: {name}: {:?}", world.running_tasks(name));
        }
        world.run_for(FORGET_AFTER);
        assert_eq!([0, 1, 2, 3].map(|index| roster_size(&world, index)), [4; 4]);
    }
}

#[test]
fn a_node_that_has_evicted_all_others_still_asks_them_before_it_starts_tasks() {
    let mut world = cluster(2, 1);
    create(&mut world, 0, "old");
    world.run_for(SECOND * 10);
    world.links.partition(&[0], &[1]);
    world.run_for(FORGET_AFTER + SECOND * 300);
    assert_eq!(roster_size(&world, 1), 1);
    world.cut_power(1);
    let view = world.machines[0].peer.as_mut().unwrap().view();
    let service = view.services.values().next().unwrap().id;
    let ticket = world.order_with(0, Order::RemoveService { service }, WriteConcern::Local);
    let outcome = world.outcome(0, ticket);
    assert!(matches!(outcome, Some(Outcome::Ordered(Ok(_)))));
    assert!(world.run_until(SECOND * 60, |world| world.runs_exactly("old", 0)));
    world.links.mend();
    let latency = Latency::between(SECOND / 5, SECOND / 4);
    world
        .links
        .change_all(|link| link.latency = latency.clone());
    world.boot(1);
    let starts = world.run_until(SECOND * 120, |world| !world.running_tasks("old").is_empty());
    assert!(!starts && world.registries_agree());
}

#[test]
fn removed_nodes_stop_although_they_have_evicted_all_that_know_of_it() {
    let mut world = cluster(4, 1);
    world.links.partition(&[0, 1], &[2, 3]);
    world.run_for(FORGET_AFTER + SECOND * 300);
    assert_eq!([0, 1, 2, 3].map(|index| roster_size(&world, index)), [2; 4]);
    for removed in [0, 1] {
        let node = world.machines[removed].id();
        let ticket = world.order_with(
            2,
            Order::RemoveNode { node, force: true },
            WriteConcern::One,
        );
        let outcome = world.outcome(2, ticket);
        assert!(
            matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
            "{outcome:?}"
        );
    }
    world.links.mend();
    assert!(world.run_until(SECOND * 120, |world| world.running() == [2, 3]));
}

#[test]
fn an_evicted_machine_is_still_shown_and_can_be_removed() {
    let mut world = cluster(3, 4);
    let stolen = world.machines[2].id();
    world.cut_power(2);
    world.run_for(FORGET_AFTER + SECOND * 200);
    assert_eq!(roster_size(&world, 0), 2);
    let view = world.machines[0].peer.as_mut().map(Peer::view);
    assert!(view.is_some_and(|view| view.nodes.contains_key(&stolen)));
    let ticket = world.order_with(
        0,
        Order::RemoveStolenNode { node: stolen },
        WriteConcern::One,
    );
    let outcome = world.outcome(0, ticket);
    assert!(
        matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
        "{outcome:?}"
    );
    world.boot(2);
    world.run_for(SECOND * 60);
    assert!(!world.all_see(&[0], &[2]), "its old disk still counts");
}

#[test]
fn tasks_of_an_evicted_node_keep_running_while_it_returns() {
    let mut world = cluster(3, 5);
    let spec = json!({
        "Name": "monitor",
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
        "Mode": {"Global": {}},
    });
    let order = Order::CreateService {
        spec_json: spec.to_string(),
    };
    let ticket = world.order_with(0, order, WriteConcern::One);
    assert!(world.outcome(0, ticket).is_some());
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("monitor", 3)));
    let before = world.running_tasks("monitor");
    world.freeze(2, FORGET_AFTER + SECOND * 200);
    world.run_for(FORGET_AFTER + SECOND * 190);
    assert_eq!(roster_size(&world, 0), 2);
    assert!(
        world.run_until(SECOND * 300, |world| roster_size(world, 2) == 3
            && roster_size(world, 0) == 3)
    );
    world.run_for(SECOND * 60);
    assert_eq!(world.running_tasks("monitor"), before);
}

#[test]
fn an_update_that_only_an_evicted_node_knows_replaces_the_older_version_of_the_others() {
    let mut world = cluster(3, 6);
    create(&mut world, 0, "web");
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("web", 2)));
    world.links.partition(&[2], &[0, 1]);
    world.run_for(SECOND * 30);
    let view = world.machines[2].peer.as_mut().map(Peer::view);
    let service = view.and_then(|view| view.services.values().next().cloned());
    let service = service.expect("the service is known");
    let order = Order::UpdateService {
        service: service.id,
        version: service.version,
        spec_json: Some(spec("web", 1)),
    };
    let ticket = world.order_with(2, order, WriteConcern::Local);
    let outcome = world.outcome(2, ticket);
    assert!(
        matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
        "{outcome:?}"
    );
    world.cut_power(2);
    world.run_for(FORGET_AFTER + SECOND * 200);
    assert_eq!(roster_size(&world, 0), 2);
    world.links.mend();
    world.boot(2);
    let is_updated = world.run_until(SECOND * 120, |world| {
        roster_size(world, 0) == 3 && world.runs_exactly("web", 1)
    });
    assert!(is_updated, "{:?}", world.running_tasks("web"));
}

/// While the third machine is cut off, it writes an eviction, or an entry about trust.
#[test]
fn an_evicted_node_returns_although_it_has_evicted_or_demoted_another_one() {
    for demotes in [false, true] {
        let mut world = cluster(4, 1);
        if !demotes {
            world.cut_power(3);
        }
        world.run_for(FORGET_AFTER * 2 / 3);
        world.links.partition(&[2], &[0, 1, 3]);
        if demotes {
            crate::demoting::demote(&mut world, 2, 3).unwrap();
        }
        world.run_for(FORGET_AFTER * 2 / 3);
        world.cut_power(2);
        let mark = "evicting a node that was silent for too long. If it never comes back, remove it with: shoal node rm";
        shoal_sim::marks::expect(mark, || world.run_for(FORGET_AFTER));
        world.links.mend();
        world.boot(2);
        world.run_for(SECOND * 300);
        assert!(world.registries_agree(), "demotes: {demotes}");
        assert_eq!(roster_size(&world, 0), 3 + usize::from(demotes));
        assert!(!world.accepts_orders(3));
        create(&mut world, 2, "web");
    }
}

#[test]
fn a_demoted_node_gives_up_its_eviction_of_the_only_manager() {
    for seed in 0..4 {
        let mut world = cluster(2, seed);
        world.links.partition(&[0], &[1]);
        crate::demoting::demote(&mut world, 0, 1).unwrap();
        world.run_for(FORGET_AFTER + SECOND * 300);
        assert_eq!([0, 1].map(|index| roster_size(&world, index)), [1; 2]);
        world.links.mend();
        assert!(
            world.run_until(SECOND * 300, World::registries_agree),
            "seed {seed}"
        );
        assert_eq!([0, 1].map(|index| roster_size(&world, index)), [2; 2]);
    }
}
