//! The voters of small clusters: which machines vote on leases, and what happens if they fail.

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{
    order::Order,
    peer::{Input, Peer},
    spec::{Availability, NodeSpec},
};
use shoal_sim::World;

use super::{
    GROWTH, SECOND, TAKEOVER, change_node, create_bot, order, pass, soon_runs, soon_runs_elsewhere,
    with_bot,
};

fn voters(world: &World, index: usize) -> Vec<usize> {
    let peer = world.machines[index].peer.as_ref();
    let voters = peer.and_then(Peer::voters).expect("the agent runs");
    let machines = world.machines.iter();
    let is_voter = |id| voters.members.iter().any(|voter| voter.node == id);
    let places = machines.enumerate().filter(|(_, one)| is_voter(one.id()));
    places.map(|(place, _)| place).collect()
}

/// Of two nodes, only one votes. Before it stops, the other one takes over.
#[test]
fn the_only_voter_is_replaced_before_it_stops() {
    let (mut world, _) = with_bot(2, 4);
    let [voter] = voters(&world, 0)[..] else {
        panic!("there are several voters");
    };
    world.input(voter, Input::StopNode);
    while !world.stopped().contains(&voter) {
        pass(&mut world, SECOND);
    }
    soon_runs(&mut world, TAKEOVER);
    assert_eq!(voters(&world, 1 - voter), [1 - voter]);
}

/// The third machine may be too small for any task. With its vote, one of the other two may fail.
#[test]
fn a_drained_machine_votes_so_a_singleton_survives_the_loss_of_its_machine() {
    let (mut world, home) = with_bot(3, 13);
    let (other, small) = ((home + 1) % 3, (home + 2) % 3);
    change_node(&mut world, other, small, |spec| {
        spec.availability = Availability::Drain;
    });
    pass(&mut world, GROWTH);
    assert_eq!(voters(&world, other), [0, 1, 2]);
    world.cut_power(home);
    soon_runs_elsewhere(&mut world, home);
    assert_eq!(super::home(&world), other);
}

#[test]
fn the_voters_follow_a_cluster_that_grows_from_3_to_30_machines_and_shrinks_again() {
    const ALL: usize = 30;
    let mut world = World::new(ALL, Profile::Lan, 5);
    world.found_with(3);
    create_bot(&mut world, true);
    for index in 3..ALL {
        assert!(world.join(index, 0).is_none());
    }
    pass(&mut world, GROWTH);
    assert_eq!(voters(&world, 0).len(), 5);
    assert!(world.runs_exactly("bot", 1));
    // Two machines lose power at a time. More could be most of the voters.
    for index in (3..ALL).rev() {
        world.cut_power(index);
        if index % 2 == 1 {
            pass(&mut world, GROWTH);
            assert!(world.runs_exactly("bot", 1), "{index} machines are left");
        }
    }
    assert_eq!(voters(&world, 0), [0, 1, 2]);
}

/// Without most of the voters, nobody knows whether one of them still grants leases on the other side of a partition.
#[test]
fn if_most_voters_are_gone_a_person_has_to_start_new_ones() {
    let (mut world, _) = with_bot(3, 8);
    world.wipe(1);
    world.wipe(2);
    pass(&mut world, TAKEOVER);
    assert!(world.running_tasks("bot").is_empty());
    let peer = world.machines[0].peer.as_mut().expect("the agent runs");
    let view = peer.view();
    let words = "waits for 2 of 3 voters, which don't answer";
    let mut tasks = view.tasks.values();
    let tells_why = tasks.any(|task| task.report.message.contains(words));
    assert!(tells_why, "{:?}", view.tasks);
    let start = |force| Order::StartVoters { force };
    let refused = order(&mut world, 0, start(false)).unwrap_err();
    assert!(refused.to_string().contains("use --force"), "{refused}");
    order(&mut world, 0, start(true)).unwrap();
    soon_runs(&mut world, TAKEOVER);
    assert!(world.join(1, 0).is_none());
    assert!(world.join(2, 0).is_none());
    pass(&mut world, GROWTH);
    assert!(world.runs_exactly("bot", 1));
}

#[test]
fn a_demoted_machine_is_replaced_as_a_voter() {
    let (mut world, _) = with_bot(4, 10);
    let demoted = voters(&world, 0)[0];
    let by = (demoted + 1) % 4;
    change_node(&mut world, by, demoted, |spec| {
        spec.role = NodeSpec::WORKER.into();
    });
    pass(&mut world, GROWTH);
    let voters = voters(&world, by);
    assert!(voters.len() == 3 && !voters.contains(&demoted));
    assert!(world.runs_exactly("bot", 1));
}

/// A restored backup lacks votes, so the others accept the node only as a new voter.
#[test]
fn a_voter_with_an_old_disk_does_not_grant_a_lease_twice() {
    let (mut world, home) = with_bot(5, 9);
    let mut all = voters(&world, home).into_iter();
    let restored = all.find(|voter| *voter != home).unwrap();
    world.back_up();
    // The old disk lacks this write. That is how the others notice that it is old.
    let spec_json = json!({
        "Name": "web",
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
    });
    let spec_json = spec_json.to_string();
    order(&mut world, restored, Order::CreateService { spec_json }).unwrap();
    pass(&mut world, SECOND * 10);
    let before = world.machines[restored].disk.voter().store;
    assert!(world.set_back(restored, 0));
    world.boot(restored);
    // Another node now asks for the lease, while the restored voter does not know that it has granted one.
    let others: Vec<usize> = (0..5).filter(|other| *other != home).collect();
    world.links.partition(&[home], &others);
    soon_runs_elsewhere(&mut world, home);
    world.links.mend();
    pass(&mut world, GROWTH);
    assert!(world.runs_exactly("bot", 1));
    assert_ne!(world.machines[restored].disk.voter().store, before);
}

/// Creates a singleton that may run only on this machine, and has the machine's name.
fn pin_bot(world: &mut World, machine: usize) -> String {
    let (mut spec, name) = (
        super::bot(true).parse::<serde_json::Value>().expect("JSON"),
        format!("n{}", machine + 1),
    );
    spec["Name"] = json!(name);
    spec["TaskTemplate"]["Placement"] = json!({"Constraints": [format!("node.hostname=={name}")]});
    order(
        world,
        machine,
        Order::CreateService {
            spec_json: spec.to_string(),
        },
    )
    .expect("the order is accepted");
    assert!(world.run_until(TAKEOVER, |world| world.runs_exactly(&name, 1)));
    name
}

#[test]
fn of_two_machines_each_goes_on_with_its_singleton_when_the_other_dies() {
    for (home, both_run) in [(0, false), (1, false), (0, true), (1, true)] {
        let mut world = World::cluster(2, Profile::Lan, 1);
        let name = pin_bot(&mut world, home);
        if both_run {
            pin_bot(&mut world, 1 - home);
            pass(&mut world, SECOND * 15);
        }
        let before = world.running_tasks(&name);
        world.cut_power(1 - home);
        pass(&mut world, GROWTH);
        assert_eq!(world.running_tasks(&name), before, "{home} {both_run}");
        world.kill_agent(home);
        pass(&mut world, SECOND * 2);
        world.boot(home);
        pass(&mut world, SECOND * 30);
        assert_eq!(
            world.running_tasks(&name),
            before,
            "after a restart: {home} {both_run}"
        );
        world.end_task(
            home,
            before[0].1,
            shoal_scheduler::task::TaskState::Failed,
            "exit 1",
        );
        assert!(world.run_until(TAKEOVER, |world| world.runs_exactly(&name, 1)));
    }
}

#[test]
fn a_second_after_the_third_machine_has_joined_the_founder_may_die() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    pass(&mut world, SECOND);
    world.cut_power(0);
    pin_bot(&mut world, 1);
}

#[test]
fn users_are_warned_if_a_singleton_on_a_worker_would_depend_on_one_manager() {
    for (machines, role, is_warned) in [
        (2, "worker", true),
        (2, "manager", false),
        (4, "worker", false),
    ] {
        let mut world = World::cluster(machines, Profile::Lan, 1);
        pass(&mut world, SECOND * 5);
        change_node(&mut world, 0, 1, |spec| spec.role = NodeSpec::WORKER.into());
        pass(&mut world, SECOND * 5);
        let mut spec: serde_json::Value = super::bot(true).parse().unwrap();
        spec["TaskTemplate"]["Placement"] = json!({"Constraints": [format!("node.role=={role}")]});
        let ticket = world.order(
            0,
            Order::CreateService {
                spec_json: spec.to_string(),
            },
        );
        let Some(shoal_sim::Outcome::Ordered(Ok(receipt))) = world.outcome(0, ticket) else {
            panic!("the order was not accepted");
        };
        assert_eq!(
            receipt.warnings.concat().contains("workers don't vote"),
            is_warned,
            "{receipt:?}"
        );
    }
}

#[test]
fn the_only_voter_is_replaced_if_it_is_demoted_before_its_choice_is_known() {
    let (mut world, _) = with_bot(3, 1);
    let set_role = |world: &mut World, by, machine, role: &str| {
        change_node(world, by, machine, |spec| spec.role = role.into());
    };
    for machine in [1, 2] {
        set_role(&mut world, 0, machine, NodeSpec::WORKER);
    }
    pass(&mut world, GROWTH);
    assert_eq!(voters(&world, 1), [0]);
    for machine in [1, 2] {
        set_role(&mut world, 0, machine, NodeSpec::MANAGER);
    }
    let end = world.now() + GROWTH;
    while voters(&world, 0) == [0] {
        assert!(world.next_event(end).is_some(), "no voters were chosen");
    }
    world.links.partition(&[0], &[1, 2]);
    set_role(&mut world, 1, 0, NodeSpec::WORKER);
    pass(&mut world, SECOND * 30);
    assert_eq!(voters(&world, 1), [0]);
    world.links.mend();
    pass(&mut world, GROWTH * 2);
    assert!(!voters(&world, 1).contains(&0));
    assert!(world.runs_exactly("bot", 1));
}
