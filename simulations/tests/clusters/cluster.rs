//! Services, deaths, partitions, restarts and faulty disks in small clusters.

use std::time::Duration;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{
    order::{Order, OrderError},
    peer::Input,
    spec::{Availability, NodeSpec},
    task::TaskState,
};
use shoal_sim::{Outcome, World, links::Loss};

const SECOND: Duration = Duration::from_secs(1);

fn spec(name: &str, replicas: u64) -> String {
    json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
        "Mode": {"Replicated": {"Replicas": replicas}},
    })
    .to_string()
}

fn deploy(world: &mut World, index: usize, name: &str, replicas: u64) {
    let ticket = world.order(
        index,
        Order::CreateService {
            spec_json: spec(name, replicas),
        },
    );
    match world.outcome(index, ticket) {
        Some(Outcome::Ordered(Ok(_))) => {}
        other => panic!("the order did not succeed: {other:?}"),
    }
}

fn runs(world: &mut World, name: &str, replicas: usize, within: Duration) {
    let came_to = world.run_until(within, |world| world.runs_exactly(name, replicas));
    assert!(
        came_to,
        "{name} does not run as ordered: {:?}",
        world.running_tasks(name)
    );
}

#[test]
fn a_single_node_is_a_cluster() {
    let mut world = World::cluster(1, Profile::Lan, 1);
    deploy(&mut world, 0, "web", 3);
    runs(&mut world, "web", 3, SECOND * 5);
}

#[test]
fn every_slot_runs_once_after_a_death_and_after_the_return() {
    let mut world = World::cluster(5, Profile::Lan, 2);
    deploy(&mut world, 0, "web", 6);
    runs(&mut world, "web", 6, SECOND * 2);
    let before = world.running_tasks("web");
    let victim = before[0].0;
    world.cut_power(victim);
    runs(&mut world, "web", 6, SECOND * 5);
    let healed = world.running_tasks("web");
    for task in before.iter().filter(|task| task.0 != victim) {
        assert!(
            healed.contains(task),
            "a task on a healthy node was restarted"
        );
    }
    world.boot(victim);
    world.run_for(SECOND * 60);
    assert!(
        world.runs_exactly("web", 6),
        "{:?}",
        world.running_tasks("web")
    );
    assert!(world.registries_agree());
}

#[test]
fn a_service_that_is_removed_after_a_power_cut_of_all_machines_leaves_no_ended_task() {
    for (seed, booted) in (0..10).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let mut world = World::cluster(3, Profile::Lan, seed);
        deploy(&mut world, 0, "web", 6);
        runs(&mut world, "web", 6, SECOND * 3);
        world.run_for(SECOND * 30);
        for machine in 0..3 {
            world.cut_power(machine);
        }
        (0..booted).for_each(|machine| world.boot(machine));
        world.run_for(SECOND * 60);
        let peer = world.machines[0].peer.as_mut().unwrap();
        let service = *peer.view().services.keys().next().unwrap();
        world.order(0, Order::RemoveService { service });
        let are_gone = |world: &World| {
            world.machines[..booted]
                .iter()
                .all(|one| one.tasks.is_empty())
        };
        assert!(
            world.run_until(SECOND * 10, are_gone),
            "seed {seed}, {booted} machines"
        );
    }
}

#[test]
fn a_removed_service_stops_everywhere_and_stays_removed() {
    let mut world = World::cluster(3, Profile::Lan, 3);
    deploy(&mut world, 0, "web", 4);
    runs(&mut world, "web", 4, SECOND * 3);
    world.kill_agent(2);
    world.run_for(SECOND * 10);
    let peer = world.machines[1].peer.as_mut().unwrap();
    let service = *peer.view().services.keys().next().unwrap();
    let ticket = world.order(1, Order::RemoveService { service });
    assert!(matches!(
        world.outcome(1, ticket),
        Some(Outcome::Ordered(Ok(_)))
    ));
    world.boot(2);
    runs(&mut world, "web", 0, SECOND * 20);
    world.run_for(SECOND * 30);
    assert!(world.runs_exactly("web", 0));
    assert!(world.registries_agree());
}

#[test]
fn both_sides_of_a_partition_accept_orders_and_agree_when_it_heals() {
    let mut world = World::cluster(5, Profile::Lan, 4);
    deploy(&mut world, 0, "web", 5);
    runs(&mut world, "web", 5, SECOND * 3);
    world.links.partition(&[0, 1], &[2, 3, 4]);
    world.run_for(SECOND * 15);
    deploy(&mut world, 1, "left", 2);
    deploy(&mut world, 3, "right", 2);
    runs(&mut world, "left", 2, SECOND * 3);
    world.links.mend();
    let agreed = world.run_until(SECOND * 60, |world| world.registries_agree());
    assert!(agreed, "the registries differ a minute after the partition");
    for (name, replicas) in [("web", 5), ("left", 2), ("right", 2)] {
        runs(&mut world, name, replicas, SECOND * 60);
    }
}

#[test]
fn two_of_five_nodes_accept_orders_and_the_others_get_them_later() {
    let mut world = World::cluster(5, Profile::Lan, 5);
    for victim in [2, 3, 4] {
        world.cut_power(victim);
    }
    world.run_for(SECOND * 5);
    deploy(&mut world, 0, "web", 3);
    runs(&mut world, "web", 3, SECOND * 5);
    for victim in [2, 3, 4] {
        world.boot(victim);
    }
    assert!(world.run_until(SECOND * 30, |world| world.registries_agree()));
    world.run_for(SECOND * 60);
    assert!(world.runs_exactly("web", 3));
}

#[test]
fn a_node_that_boots_alone_runs_all_tasks() {
    let mut world = World::cluster(3, Profile::Lan, 6);
    deploy(&mut world, 0, "web", 3);
    runs(&mut world, "web", 3, SECOND * 3);
    for index in 0..3 {
        world.cut_power(index);
    }
    world.boot(1);
    runs(&mut world, "web", 3, SECOND * 10);
}

#[test]
fn no_task_on_a_healthy_node_restarts_when_another_agent_freezes() {
    let mut world = World::cluster(5, Profile::Lan, 7);
    deploy(&mut world, 0, "web", 10);
    runs(&mut world, "web", 10, SECOND * 3);
    let before = world.running_tasks("web");
    world.freeze(4, SECOND * 10);
    world.run_for(SECOND * 90);
    let after = world.running_tasks("web");
    for task in before.iter().filter(|task| task.0 != 4) {
        assert!(
            after.contains(task),
            "{task:?} of a healthy node was restarted: {after:?}"
        );
    }
    assert!(world.runs_exactly("web", 10), "{after:?}");
}

#[test]
fn a_restarted_agent_adopts_its_tasks() {
    let mut world = World::cluster(3, Profile::Lan, 8);
    deploy(&mut world, 0, "web", 6);
    let everywhere =
        spec("everywhere", 1).replace(r#"{"Replicated":{"Replicas":1}}"#, r#"{"Global":{}}"#);
    let ticket = world.order(
        0,
        Order::CreateService {
            spec_json: everywhere,
        },
    );
    assert!(matches!(
        world.outcome(0, ticket),
        Some(Outcome::Ordered(Ok(_)))
    ));
    runs(&mut world, "web", 6, SECOND * 3);
    runs(&mut world, "everywhere", 3, SECOND);
    let before = world.running_tasks("web");
    let global_before = world.running_tasks("everywhere");
    world.input(1, Input::StopAgent);
    world.run_until(SECOND * 5, |world| world.stopped().contains(&1));
    world.run_for(SECOND * 8);
    world.boot(1);
    world.run_for(SECOND * 60);
    assert_eq!(world.running_tasks("web"), before);
    assert_eq!(world.running_tasks("everywhere"), global_before);
}

#[test]
fn a_restarted_agent_waits_for_another_whose_goodbye_it_has_missed() {
    let mut world = World::cluster(3, Profile::Lan, 9);
    deploy(&mut world, 0, "web", 12);
    runs(&mut world, "web", 12, SECOND * 3);
    world.run_for(SECOND * 30);
    let before = world.running_tasks("web");
    for index in [0, 1] {
        world.input(index, Input::StopAgent);
        world.run_until(SECOND * 5, |world| world.stopped().contains(&index));
    }
    world.boot(0);
    world.run_for(SECOND * 20);
    assert_eq!(world.running_tasks("web"), before);
    world.run_for(SECOND * 30);
    assert!(world.running_tasks("web").len() > before.len());
}

#[test]
fn drained_and_leaving_nodes_hand_their_tasks_over_before_they_stop() {
    let mut world = World::cluster(3, Profile::Lan, 9);
    deploy(&mut world, 0, "web", 6);
    runs(&mut world, "web", 6, SECOND * 3);
    let id = world.machines[2].id();
    let version = world.machines[0].peer.as_mut().unwrap().view().nodes[&id].version;
    let spec = NodeSpec {
        availability: Availability::Drain,
        ..NodeSpec::default()
    };
    let ticket = world.order(
        0,
        Order::UpdateNode {
            node: id,
            version,
            spec,
        },
    );
    assert!(matches!(
        world.outcome(0, ticket),
        Some(Outcome::Ordered(Ok(_)))
    ));
    let until = world.now() + SECOND * 30;
    while world.now() < until {
        world.run_for(Duration::from_millis(100));
        assert!(
            world.running_tasks("web").len() >= 6,
            "a task was stopped before its successor ran"
        );
    }
    assert!(
        world
            .running_tasks("web")
            .iter()
            .all(|(index, _)| *index != 2)
    );
    world.input(1, Input::StopNode);
    assert!(world.run_until(SECOND * 30, |world| world.stopped().contains(&1)));
    runs(&mut world, "web", 6, SECOND * 5);
    assert!(
        world
            .running_tasks("web")
            .iter()
            .all(|(index, _)| *index == 0)
    );
}

#[test]
fn nodes_that_all_leave_together_do_not_wait_for_one_another() {
    let mut world = World::cluster(3, Profile::Lan, 16);
    deploy(&mut world, 0, "web", 6);
    runs(&mut world, "web", 6, SECOND * 3);
    for index in 0..3 {
        world.input(index, Input::StopNode);
    }
    assert!(world.run_until(SECOND * 3, |world| world.stopped().len() == 3));
    runs(&mut world, "web", 0, SECOND);
}

#[test]
fn a_removed_node_is_off_the_roster_and_can_not_join_with_its_old_key() {
    let mut world = World::cluster(3, Profile::Lan, 10);
    world.cut_power(2);
    world.run_for(SECOND * 10);
    let node = world.machines[2].id();
    let ticket = world.order(0, Order::RemoveNode { node, force: false });
    assert!(matches!(
        world.outcome(0, ticket),
        Some(Outcome::Ordered(Ok(_)))
    ));
    assert_eq!(
        world.machines[1].peer.as_mut().unwrap().view().nodes.len(),
        2
    );
    assert!(
        world.join(2, 0).is_some(),
        "a removed key must not be admitted again"
    );
}

#[test]
fn a_node_with_a_full_disk_refuses_orders_and_loses_nothing() {
    let mut world = World::cluster(2, Profile::Lan, 11);
    deploy(&mut world, 0, "web", 2);
    runs(&mut world, "web", 2, SECOND * 3);
    world.machines[0].disk.is_full = true;
    let ticket = world.order(
        0,
        Order::CreateService {
            spec_json: spec("more", 1),
        },
    );
    let outcome = world.outcome(0, ticket);
    assert!(
        matches!(outcome, Some(Outcome::Ordered(Err(OrderError::Disk(_))))),
        "{outcome:?}"
    );
    world.cut_power(0);
    world.machines[0].labels = [("disk".to_owned(), "ssd".to_owned())].into();
    world.boot(0);
    world.run_for(SECOND * 60);
    let refused = world.machines[0].disk.refused;
    assert!(
        refused < 50,
        "{refused} writes were tried on the full disk within a minute"
    );
    world.machines[0].disk.is_full = false;
    deploy(&mut world, 0, "more", 1);
    runs(&mut world, "more", 1, SECOND * 5);
    runs(&mut world, "web", 2, SECOND);
}

#[test]
fn a_failed_task_restarts_after_its_delay_and_a_rejected_one_moves() {
    let mut world = World::cluster(2, Profile::Lan, 12);
    deploy(&mut world, 0, "web", 1);
    runs(&mut world, "web", 1, SECOND * 3);
    let (index, id) = world.running_tasks("web")[0];
    world.end_task(index, id, TaskState::Failed, "task: non-zero exit (1)");
    world.run_for(SECOND * 4);
    assert!(world.runs_exactly("web", 0), "the delay is 5 s");
    runs(&mut world, "web", 1, SECOND * 2);
    let (index, id) = world.running_tasks("web")[0];
    world.end_task(index, id, TaskState::Rejected, "port taken");
    runs(&mut world, "web", 1, SECOND * 2);
    assert_ne!(
        world.running_tasks("web")[0].0,
        index,
        "the node with the next highest score runs it"
    );
}

/// Found with real engines, where another program had the host port. The node that had rejected the task prepared to
/// start the task again, because it had not yet made a plan without itself. So the next node believed that the task was
/// running on the first one.
#[test]
fn a_rejected_task_moves_at_once_even_if_planning_is_slow() {
    let mut world = World::cluster(3, Profile::Lan, 14);
    deploy(&mut world, 0, "web", 1);
    runs(&mut world, "web", 1, SECOND * 3);
    for machine in &mut world.machines {
        machine.planning = SECOND / 5;
    }
    let (index, id) = world.running_tasks("web")[0];
    world.end_task(index, id, TaskState::Rejected, "port taken");
    runs(&mut world, "web", 1, SECOND);
    assert_ne!(world.running_tasks("web")[0].0, index);
}

#[test]
fn a_clock_that_is_a_year_ahead_does_no_harm() {
    let mut world = World::cluster(3, Profile::Lan, 13);
    world.machines[2].clock.ahead = SECOND * 86_400 * 365;
    deploy(&mut world, 2, "web", 3);
    runs(&mut world, "web", 3, SECOND * 3);
    let peer = world.machines[1].peer.as_mut().unwrap();
    let service = *peer.view().services.keys().next().unwrap();
    assert!(
        peer.view()
            .warnings
            .iter()
            .any(|warning| warning.contains("clock"))
    );
    let ticket = world.order(1, Order::RemoveService { service });
    assert!(matches!(
        world.outcome(1, ticket),
        Some(Outcome::Ordered(Ok(_)))
    ));
    runs(&mut world, "web", 0, SECOND * 5);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let run = |seed| {
        let mut world = World::cluster(5, Profile::Lan, seed);
        world.links.link.loss = Loss::Independent(0.1);
        deploy(&mut world, 0, "web", 6);
        world.cut_power(3);
        world.run_for(SECOND * 20);
        world.trace
    };
    assert_eq!(run(14), run(14));
    assert_ne!(run(14), run(15));
}

/// Found by fuzzing: a start that took longer than its agent lived left a second task of the slot for ever.
#[test]
fn a_start_that_outlives_its_agent_makes_no_second_copy() {
    let mut world = World::cluster(1, Profile::Lan, 11);
    world.runtime.start = SECOND * 5..=SECOND * 5;
    deploy(&mut world, 0, "web", 1);
    world.run_for(SECOND);
    world.kill_agent(0);
    world.boot(0);
    world.run_for(SECOND * 30);
    runs(&mut world, "web", 1, SECOND);
}
