//! Running tasks move only if they must. False reports move none.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use shoal_membership::{NodeId, Profile, codec};
use shoal_scheduler::{
    gossip::{Rumour, seal_message},
    observed::{Confirmation, Record, Topic},
    order::Order,
    peer::Input,
    spec::{Availability, NodeSpec, ServiceSpec},
    task::{TaskId, TaskReport},
};
use shoal_sim::World;

use crate::ordering::ordered;

const SECOND: Duration = Duration::from_secs(1);

type Tasks = BTreeSet<(usize, TaskId)>;

fn spec(name: &str, replicas: usize) -> String {
    json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
        "Mode": {"Replicated": {"Replicas": replicas}},
    })
    .to_string()
}

fn deploy(world: &mut World, name: &str, replicas: usize) {
    let spec_json = spec(name, replicas);
    ordered(world, 0, Order::CreateService { spec_json });
}

fn scale(world: &mut World, name: &str, replicas: usize) {
    let peer = world.machines[0].peer.as_mut().expect("it runs");
    let view = peer.view();
    let mut services = view.services.values();
    let known = services.find(|one| one.spec.name == name);
    let known = known.expect("the service exists");
    let order = Order::UpdateService {
        service: known.id,
        version: known.version,
        spec_json: Some(spec(name, replicas)),
    };
    ordered(world, 0, order);
}

/// Waits until a service runs as ordered and nothing moves any more. Returns its tasks.
fn settled(world: &mut World, name: &str, replicas: usize) -> Tasks {
    world.run_for(SECOND * 90);
    let tasks = world.running_tasks(name);
    assert!(world.runs_exactly(name, replicas), "{name}: {tasks:?}");
    tasks.into_iter().collect()
}

fn on(tasks: &Tasks, machine: usize) -> usize {
    tasks.iter().filter(|(at, _)| *at == machine).count()
}

#[test]
fn deploying_and_scaling_moves_no_running_task() {
    for machines in [3, 5] {
        for seed in 0..4 {
            let mut world = World::cluster(machines, Profile::Lan, seed);
            deploy(&mut world, "web", 2);
            let web = settled(&mut world, "web", 2);
            scale(&mut world, "web", 20);
            let scaled = settled(&mut world, "web", 20);
            assert!(scaled.is_superset(&web), "seed {seed}: {web:?}, {scaled:?}");
            for number in 0..6 {
                deploy(&mut world, &format!("s{number}"), number % 3 + 1);
            }
            assert_eq!(settled(&mut world, "web", 20), scaled, "seed {seed}");
            scale(&mut world, "web", 2);
            assert_eq!(settled(&mut world, "web", 2), web, "seed {seed}");
        }
    }
}

/// Each service is deployed while the first reports about the service before it are still on their way.
#[test]
fn tasks_stay_where_they_start_even_if_many_services_are_deployed_at_once() {
    for seed in 0..4 {
        let mut world = World::cluster(4, Profile::Lan, seed);
        let names: Vec<String> = (0..12).map(|number| format!("s{number}")).collect();
        for name in &names {
            deploy(&mut world, name, 2);
        }
        world.run_for(SECOND * 6);
        let tasks = |world: &World| -> Vec<Vec<(usize, TaskId)>> {
            names.iter().map(|name| world.running_tasks(name)).collect()
        };
        let first = tasks(&world);
        for name in &names {
            assert!(world.runs_exactly(name, 2), "seed {seed}: {first:?}");
        }
        world.run_for(SECOND * 90);
        assert_eq!(tasks(&world), first, "seed {seed}");
    }
}

#[test]
fn a_new_node_draws_its_share_and_the_others_keep_the_rest() {
    for seed in 0..4 {
        let mut world = World::new(4, Profile::Lan, seed);
        world.found_with(3);
        deploy(&mut world, "web", 24);
        let before = settled(&mut world, "web", 24);
        assert_eq!(world.join(3, 0), None);
        world.run_for(SECOND * 60);
        let after = settled(&mut world, "web", 24);
        let drawn = on(&after, 3);
        assert!((3..=6).contains(&drawn), "seed {seed}: {after:?}");
        let kept = before.intersection(&after).count();
        assert_eq!(kept, 24 - drawn, "seed {seed}: {before:?}, {after:?}");
    }
}

#[test]
fn a_new_node_restarts_no_compose_app() {
    let mut world = World::new(3, Profile::Lan, 0);
    world.found_with(1);
    let names = ["a", "b", "c", "d", "e", "f"];
    for name in names {
        let mut json: serde_json::Value = serde_json::from_str(&spec(name, 1)).unwrap();
        json["Labels"] =
            json!({ServiceSpec::STACK_LABEL: name, ServiceSpec::CONTAINER_NAME_LABEL: ""});
        world.memory_of.insert(name.to_owned(), 10 << 20);
        let spec_json = json.to_string();
        ordered(&mut world, 0, Order::CreateService { spec_json });
    }
    let before = names.map(|name| settled(&mut world, name, 1));
    assert_eq!(world.measure_memory(0), None);
    world.run_for(SECOND);
    for machine in [1, 2] {
        assert_eq!(world.join(machine, 0), None);
        assert_eq!(names.map(|name| settled(&mut world, name, 1)), before);
    }
}

#[test]
fn a_death_moves_only_lost_tasks_and_a_return_only_a_fair_share() {
    for seed in 0..4 {
        let mut world = World::cluster(4, Profile::Lan, seed);
        deploy(&mut world, "web", 24);
        let before = settled(&mut world, "web", 24);
        world.cut_power(2);
        let healed = settled(&mut world, "web", 24);
        let kept = before.intersection(&healed).count();
        assert_eq!(
            kept,
            24 - on(&before, 2),
            "seed {seed}: {before:?}, {healed:?}"
        );
        world.boot(2);
        world.run_for(SECOND * 60);
        let after = settled(&mut world, "web", 24);
        let drawn = on(&after, 2);
        assert!((3..=6).contains(&drawn), "seed {seed}: {after:?}");
        let kept = healed.intersection(&after).count();
        assert_eq!(kept, 24 - drawn, "seed {seed}: {healed:?}, {after:?}");
    }
}

/// While the other machines were off, a user made the service smaller.
#[test]
fn two_tasks_on_one_machine_spread_again_when_the_others_return() {
    for seed in 0..8 {
        let mut world = World::cluster(3, Profile::Lan, seed);
        deploy(&mut world, "web", 6);
        settled(&mut world, "web", 6);
        for machine in [1, 2] {
            world.cut_power(machine);
        }
        settled(&mut world, "web", 6);
        scale(&mut world, "web", 2);
        assert_eq!(on(&settled(&mut world, "web", 2), 0), 2);
        for machine in [1, 2] {
            world.boot(machine);
        }
        world.run_for(SECOND * 60);
        let spread = settled(&mut world, "web", 2);
        for machine in 0..3 {
            assert!(on(&spread, machine) < 2, "seed {seed}: {spread:?}");
        }
    }
}

/// Otherwise, tasks would move to the machine after each boot, and fail with it.
#[test]
fn a_machine_that_reboots_again_and_again_gets_its_share_only_after_some_minutes() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    deploy(&mut world, "web", 24);
    settled(&mut world, "web", 24);
    world.cut_power(2);
    let healed = settled(&mut world, "web", 24);
    world.machines[2].reboots = 2;
    world.boot(2);
    assert_eq!(settled(&mut world, "web", 24), healed);
    world.run_for(SECOND * 120);
    let after = settled(&mut world, "web", 24);
    assert!((3..=6).contains(&on(&after, 2)), "{after:?}");
}

fn set_availability(world: &mut World, machine: usize, availability: Availability) {
    let node = world.machines[machine].id();
    let peer = world.machines[0].peer.as_mut().expect("it runs");
    let version = peer.view().nodes[&node].version;
    let spec = NodeSpec {
        availability,
        ..NodeSpec::default()
    };
    let order = Order::UpdateNode {
        node,
        version,
        spec,
    };
    ordered(world, 0, order);
}

#[test]
fn a_drain_moves_only_the_tasks_of_its_node_and_afterwards_the_node_draws_its_share() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    deploy(&mut world, "web", 24);
    let before = settled(&mut world, "web", 24);
    set_availability(&mut world, 1, Availability::Drain);
    let drained = settled(&mut world, "web", 24);
    assert_eq!(on(&drained, 1), 0);
    let kept = before.intersection(&drained).count();
    assert_eq!(kept, 24 - on(&before, 1));
    set_availability(&mut world, 1, Availability::Active);
    world.run_for(SECOND * 60);
    let after = settled(&mut world, "web", 24);
    assert!((3..=6).contains(&on(&after, 1)), "{after:?}");
}

/// A cluster whose plan depends on which node runs which task, and the 14 tasks of `web`.
fn with_history(machines: usize) -> (World, Tasks) {
    let mut world = World::cluster(machines, Profile::Lan, 3);
    deploy(&mut world, "web", 3);
    settled(&mut world, "web", 3);
    scale(&mut world, "web", 14);
    deploy(&mut world, "other", 5);
    let web = settled(&mut world, "web", 14);
    (world, web)
}

/// A restarted agent has forgotten all plans. It must still keep its tasks, and let the others keep theirs.
#[test]
fn restarted_agents_move_no_tasks() {
    for machines in [2, 3, 5] {
        let (mut world, before) = with_history(machines);
        for machine in 0..machines {
            world.kill_agent(machine);
            world.run_for(SECOND);
            world.boot(machine);
            world.run_for(SECOND * 30);
        }
        assert_eq!(
            settled(&mut world, "web", 14),
            before,
            "{machines} machines"
        );
    }
}

/// For example after an upgrade of all machines. Then no agent remembers what the earlier plans were.
#[test]
fn agents_that_all_restart_together_move_no_tasks() {
    for machines in [2, 3, 5] {
        let (mut world, before) = with_history(machines);
        for machine in 0..machines {
            world.kill_agent(machine);
        }
        world.run_for(SECOND);
        for machine in 0..machines {
            world.boot(machine);
        }
        assert_eq!(
            settled(&mut world, "web", 14),
            before,
            "{machines} machines"
        );
    }
}

#[test]
fn after_a_power_cut_of_all_machines_the_first_one_shares_its_tasks_with_the_others() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    deploy(&mut world, "web", 12);
    settled(&mut world, "web", 12);
    for machine in 0..3 {
        world.cut_power(machine);
    }
    world.boot(1);
    assert_eq!(on(&settled(&mut world, "web", 12), 1), 12);
    for machine in [0, 2] {
        world.boot(machine);
    }
    world.run_for(SECOND * 60);
    let shared = settled(&mut world, "web", 12);
    for machine in 0..3 {
        assert!((3..=5).contains(&on(&shared, machine)), "{shared:?}");
    }
}

/// Machine `liar` reports to all others that it runs all of these tasks, and confirms that they are its own.
fn claim(world: &mut World, liar: usize, tasks: &[TaskReport], number: u64) {
    let id = world.machines[liar].id();
    let secret = world.machines[liar].secret.clone();
    let confirmations = tasks.iter().map(|task| Confirmation {
        node: id,
        service: task.service,
        slot: task.slot,
    });
    let bodies = [
        (Topic::TASKS, codec::encode(&tasks.to_vec())),
        (
            Topic::CONFIRMED,
            codec::encode(&confirmations.collect::<Vec<_>>()),
        ),
    ];
    let others = (0..world.machines.len()).filter(|other| *other != liar);
    for other in others.collect::<Vec<usize>>() {
        let Some(peer) = &world.machines[other].peer else {
            continue;
        };
        let cluster = peer.registry().cluster();
        let incarnation = peer.observed().get(&id, Topic::TASKS);
        let incarnation = incarnation.map_or(1, |record| record.incarnation);
        let version = (incarnation, u64::MAX / 2 + number);
        let records = bodies
            .clone()
            .map(|(topic, body)| Record::sign(&secret, &cluster, topic, version, body));
        let rumour = Rumour {
            writes: Vec::new(),
            records: records.into(),
        };
        let bytes = seal_message(&rumour);
        world.input(other, Input::Rumour { from: id, bytes });
    }
}

fn owners(world: &World, at: usize) -> Vec<NodeId> {
    let peer = world.machines[at].peer.as_ref().expect("it runs");
    let (_, plan) = peer.placement();
    plan.iter().map(|(_, _, owner)| owner).collect()
}

#[test]
fn a_member_gets_no_slot_by_reporting_that_it_runs_the_slot() {
    let mut world = World::cluster(5, Profile::Lan, 2);
    deploy(&mut world, "web", 20);
    let before = settled(&mut world, "web", 20);
    let machines = world
        .machines
        .iter()
        .flat_map(|machine| machine.tasks.values());
    let tasks: Vec<TaskReport> = machines.map(|task| task.report.clone()).collect();
    let liar = 4;
    let id = world.machines[liar].id();
    for number in 0..30 {
        claim(&mut world, liar, &tasks, number);
        world.run_for(SECOND);
        let claimed = owners(&world, 1).into_iter().filter(|owner| *owner == id);
        assert_eq!(claimed.count(), on(&before, liar), "after {number} s");
    }
    // The slots of a dead node go to all others.
    world.cut_power(3);
    for number in 30..60 {
        claim(&mut world, liar, &tasks, number);
        world.run_for(SECOND);
    }
    let claimed = owners(&world, 1).into_iter().filter(|owner| *owner == id);
    let claimed = claimed.count();
    assert!(claimed <= on(&before, liar) + 3, "{claimed}");
    let after: Tasks = world.running_tasks("web").into_iter().collect();
    let kept = before.iter().filter(|task| task.0 != 3);
    assert!(
        kept.clone().all(|task| after.contains(task)),
        "{before:?}, {after:?}"
    );
}
