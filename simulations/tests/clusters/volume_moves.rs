//! Slots that take their data along when they move on purpose.

use std::time::Duration;

use serde_json::{Value, json};
use shoal_membership::Profile;
use shoal_scheduler::{
    observed::MoveStage,
    order::Order,
    spec::{Availability, NodeSpec},
    task::{Slot, TaskState},
    view::{Clients, ClusterView},
};
use shoal_sim::{Outcome, World};

use crate::ordering::ordered;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// The service `db` writes to the volume `data`.
pub(crate) const DB: &str = "db";

pub(crate) fn spec(name: &str, constraints: &[&str]) -> Value {
    let mount = json!({"Type": "volume", "Source": "data", "Target": "/data"});
    json!({
        "Name": name,
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": ["serve"], "Mounts": [mount]},
            "Placement": {"Constraints": constraints},
        },
        "Mode": {"Replicated": {"Replicas": 1}},
    })
}

pub(crate) fn view(world: &mut World, index: usize) -> std::sync::Arc<ClusterView> {
    let peer = world.machines[index].peer.as_mut();
    peer.expect("the agent runs").view()
}

/// The order that gives a service this spec.
pub(crate) fn update(world: &mut World, by: usize, spec: &Value) -> Order {
    let view = view(world, by);
    let known = view
        .services
        .values()
        .find(|one| spec["Name"] == one.spec.name);
    let known = known.expect("the service exists");
    Order::UpdateService {
        service: known.id,
        version: known.version,
        spec_json: Some(spec.to_string()),
    }
}

/// The order that moves `db`. Without a machine, it cancels the move.
pub(crate) fn move_to(world: &mut World, by: usize, machine: Option<usize>) -> Order {
    let view = view(world, by);
    let known = view.services.values().find(|one| one.spec.name == DB);
    Order::MoveVolume {
        service: known.expect("the service exists").id,
        slot: Slot::Number(1),
        node: machine.map(|machine| world.machines[machine].id()),
        rate_max: 0,
    }
}

pub(crate) fn set_availability(
    world: &mut World,
    by: usize,
    machine: usize,
    availability: Availability,
) -> Order {
    let node = world.machines[machine].id();
    let known = view(world, by).nodes[&node].clone();
    Order::UpdateNode {
        node,
        version: known.version,
        spec: NodeSpec {
            availability,
            ..known.spec
        },
    }
}

/// Gives an order on the last machine.
fn give(world: &mut World, order: impl FnOnce(&mut World, usize) -> Order) -> Vec<String> {
    let by = world.machines.len() - 1;
    let order = order(world, by);
    ordered(world, by, order)
}

/// A cluster in which these services run on the first machine, with the same volume. They may run anywhere.
fn with(services: &[&str], machines: usize, seed: u64) -> World {
    let mut world = World::cluster(machines, Profile::Lan, seed);
    for name in services {
        let spec_json = spec(name, &["node.hostname==n1"]).to_string();
        ordered(&mut world, 0, Order::CreateService { spec_json });
        pass(&mut world, SECOND * 2);
    }
    for name in services {
        give(&mut world, |world, by| update(world, by, &spec(name, &[])));
    }
    pass(&mut world, SECOND * 10);
    assert_eq!(places(&world), [0]);
    world
}

/// The machines that run `db`.
pub(crate) fn places(world: &World) -> Vec<usize> {
    let tasks = world.running_tasks(DB).into_iter();
    tasks.map(|(machine, _)| machine).collect()
}

/// Checks that tasks run only on a machine whose volume has every write, and on only one machine.
fn check(world: &World) {
    let contents = world
        .machines
        .iter()
        .map(|machine| machine.contents.get("data"));
    let writes: Vec<&[_]> = contents
        .map(|found| found.map_or(&[][..], |found| &found.writes))
        .collect();
    let writing = (0..writes.len()).filter(|at| {
        world.machines[*at]
            .tasks
            .values()
            .any(|task| task.is_running)
    });
    let writing: Vec<usize> = writing.collect();
    assert!(
        writing.len() <= 1,
        "at {:?}: tasks run on {writing:?}",
        world.now()
    );
    for at in writing {
        let has_all = writes.iter().all(|other| writes[at].starts_with(other));
        assert!(
            has_all,
            "at {:?}: n{} lacks writes: {writes:?}",
            world.now(),
            at + 1
        );
    }
}

/// Lets time pass until a condition holds, and checks the data after each event. Returns for how long `db` did not run,
/// or `None` if the time is over.
fn until(world: &mut World, limit: Duration, holds: impl Fn(&World) -> bool) -> Option<Duration> {
    let (end, mut gap) = (world.now() + limit, Duration::ZERO);
    while !holds(world) {
        let (before, is_off) = (world.now(), places(world).is_empty());
        world.next_event(end)?;
        gap += (world.now() - before) * u32::from(is_off);
        check(world);
    }
    Some(gap)
}

fn pass(world: &mut World, time: Duration) {
    until(world, time, |_| false);
}

/// Lets time pass until `db` runs on a machine. Returns for how long it did not run.
fn arrives(world: &mut World, machine: usize, limit: Duration) -> Duration {
    let gap = until(world, limit, |world| places(world) == [machine]);
    gap.unwrap_or_else(|| {
        panic!(
            "db runs on {:?}: {:?}",
            places(world),
            states(world, machine)
        )
    })
}

/// The stages and the states of all moves, as a machine knows them.
fn states(world: &World, index: usize) -> Vec<(MoveStage, String)> {
    let peers = world.machines[index].peer.iter();
    let moves = peers.flat_map(|peer| peer.moves());
    moves.map(|one| (one.report.stage, one.words)).collect()
}

/// Lets time pass until the first machine copies the last changes.
fn until_finishing(world: &mut World) {
    let is_finishing =
        |world: &World| matches!(states(world, 0)[..], [(MoveStage::Finishing, _), ..]);
    assert!(until(world, SECOND * 30, is_finishing).is_some());
}

#[test]
fn a_slot_moves_with_its_data_and_back_and_stops_only_for_the_last_changes() {
    let mut world = with(&[DB], 3, 1);
    for machine in [1, 2, 0] {
        give(&mut world, |world, by| move_to(world, by, Some(machine)));
        let gap = arrives(&mut world, machine, SECOND * 10);
        assert!(gap < SECOND, "{gap:?}");
        pass(&mut world, SECOND * 2);
        assert!(states(&world, 2).is_empty());
    }
    assert_eq!(world.machines[0].contents["data"].writes.len(), 7);
}

#[test]
fn a_drained_machine_runs_its_task_until_the_data_has_moved() {
    let mut world = with(&[DB], 2, 2);
    // Other tasks stop two minutes after a drain.
    world.runtime.copy = SECOND * 200..=SECOND * 200;
    give(&mut world, |world, by| {
        set_availability(world, by, 0, Availability::Drain)
    });
    pass(&mut world, SECOND * 190);
    assert_eq!(places(&world), [0]);
    assert!(
        view(&mut world, 1).pending[0]
            .reason
            .starts_with("moving to n2: ")
    );
    arrives(&mut world, 1, SECOND * 40);
}

#[test]
fn the_data_follows_a_changed_constraint() {
    let mut world = with(&[DB], 3, 3);
    give(&mut world, |world, by| {
        update(world, by, &spec(DB, &["node.hostname==n3"]))
    });
    assert!(arrives(&mut world, 2, SECOND * 10) < SECOND);
}

#[test]
fn services_that_share_a_volume_move_together() {
    let mut world = with(&[DB, "backup"], 3, 4);
    let warnings = give(&mut world, |world, by| move_to(world, by, Some(1)));
    assert!(
        warnings[0].starts_with("backup.1 moves along"),
        "{warnings:?}"
    );
    arrives(&mut world, 1, SECOND * 10);
    pass(&mut world, SECOND * 2);
    assert!(matches!(world.running_tasks("backup")[..], [(1, _)]));
}

#[test]
fn a_service_that_was_removed_finds_the_shared_data_on_its_new_machine() {
    let mut world = with(&[DB, "backup"], 3, 5);
    let services = view(&mut world, 0).services.clone();
    let backup = services.values().find(|one| one.spec.name == "backup");
    let service = backup.unwrap().id;
    ordered(&mut world, 0, Order::RemoveService { service });
    pass(&mut world, SECOND * 2);
    give(&mut world, |world, by| move_to(world, by, Some(1)));
    arrives(&mut world, 1, SECOND * 10);
    let spec_json = spec("backup", &[]).to_string();
    ordered(&mut world, 1, Order::CreateService { spec_json });
    pass(&mut world, SECOND * 5);
    assert!(matches!(world.running_tasks("backup")[..], [(1, _)]));
}

#[test]
fn a_task_starts_again_on_its_drained_machine_if_the_other_one_dies_in_the_last_moment() {
    let mut world = with(&[DB], 3, 6);
    give(&mut world, |world, by| {
        set_availability(world, by, 2, Availability::Pause)
    });
    give(&mut world, |world, by| {
        set_availability(world, by, 0, Availability::Drain)
    });
    until_finishing(&mut world);
    world.cut_power(1);
    arrives(&mut world, 0, SECOND * 5);
    pass(&mut world, SECOND * 200);
    assert_eq!(places(&world), [0]);
    let seen = view(&mut world, 2);
    let mut tasks = seen
        .tasks
        .values()
        .filter(|task| !task.report.state.is_terminal());
    assert_eq!(tasks.next().unwrap().clients, Clients::OfService);
    world.boot(1);
    arrives(&mut world, 1, SECOND * 60);
}

#[test]
fn an_order_survives_a_reboot_and_a_cut_cable() {
    let mut world = with(&[DB], 3, 7);
    give(&mut world, |world, by| move_to(world, by, Some(1)));
    until_finishing(&mut world);
    world.cut_power(0);
    pass(&mut world, SECOND * 30);
    assert!(places(&world).is_empty());
    assert_eq!(states(&world, 2)[0].1, "waits to move to n2: n1 is down");
    world.links.partition(&[1], &[0, 2]);
    world.boot(0);
    arrives(&mut world, 0, SECOND * 30);
    world.links.mend();
    arrives(&mut world, 1, SECOND * 120);
}

/// Found by a user: the order ended, because the other machine was back before its container engine.
#[test]
fn an_order_waits_while_the_other_machine_can_run_no_task() {
    let mut world = with(&[DB], 3, 12);
    give(&mut world, |world, by| move_to(world, by, Some(1)));
    world.change_facts(1, |facts| facts.runtimes.clear());
    pass(&mut world, SECOND * 20);
    assert_eq!(states(&world, 2)[0].0, MoveStage::Waiting);
    world.change_facts(1, |_| ());
    arrives(&mut world, 1, SECOND * 60);
}

#[test]
fn a_task_runs_on_if_its_move_is_cancelled_or_fails() {
    let mut world = with(&[DB], 3, 8);
    let before = world.running_tasks(DB);
    give(&mut world, |world, by| move_to(world, by, Some(1)));
    pass(&mut world, SECOND);
    give(&mut world, |world, by| move_to(world, by, None));
    pass(&mut world, SECOND * 10);
    assert_eq!(states(&world, 2), []);
    world.machines[1].disk.is_full = true;
    give(&mut world, |world, by| move_to(world, by, Some(1)));
    pass(&mut world, SECOND * 10);
    assert_eq!(states(&world, 2)[0].1, "can't move to n2: the disk is full");
    // The order is over.
    world.machines[1].disk.is_full = false;
    pass(&mut world, SECOND * 120);
    assert_eq!(world.running_tasks(DB), before);
}

#[test]
fn a_task_starts_again_if_its_last_changes_never_arrive() {
    let mut world = with(&[DB], 3, 10);
    give(&mut world, |world, by| move_to(world, by, Some(1)));
    pass(&mut world, SECOND);
    world.runtime.copy = SECOND * 100_000..=SECOND * 100_000;
    until_finishing(&mut world);
    arrives(&mut world, 0, SECOND * 130);
}

#[test]
fn only_a_user_sends_data_to_a_worker() {
    let mut world = with(&[DB], 2, 11);
    let mut demote = set_availability(&mut world, 0, 1, Availability::Active);
    if let Order::UpdateNode { spec, .. } = &mut demote {
        spec.role = NodeSpec::WORKER.into();
    }
    ordered(&mut world, 0, demote);
    let drain = set_availability(&mut world, 0, 0, Availability::Drain);
    ordered(&mut world, 0, drain);
    pass(&mut world, SECOND * 30);
    let reason = view(&mut world, 0).pending[0].reason.clone();
    assert!(
        reason.starts_with("can't move to n2: n2 is a worker"),
        "{reason}"
    );
    let order = move_to(&mut world, 0, Some(1));
    ordered(&mut world, 0, order);
    arrives(&mut world, 1, SECOND * 10);
}

#[test]
fn an_order_is_refused_if_the_task_could_not_run_on_the_other_machine() {
    let mut world = with(&[DB], 4, 9);
    give(&mut world, |world, by| {
        update(world, by, &spec(DB, &["node.hostname!=n3"]))
    });
    give(&mut world, |world, by| {
        set_availability(world, by, 3, Availability::Pause)
    });
    world.cut_power(1);
    pass(&mut world, SECOND * 10);
    let reasons = [
        "on n1 already",
        "n2 is down",
        "may not run on n3",
        "n4 takes no new tasks",
    ];
    for (machine, reason) in reasons.into_iter().enumerate() {
        let order = move_to(&mut world, 0, Some(machine));
        let ticket = world.order(0, order);
        let Some(Outcome::Ordered(Err(error))) = world.outcome(0, ticket) else {
            panic!("the order is accepted");
        };
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn services_with_one_volume_start_on_one_machine_although_the_first_is_still_pulling() {
    for seed in 0..8 {
        let mut world = World::cluster(5, Profile::Lan, seed);
        world.runtime.pull = SECOND * 5..=SECOND * 20;
        for name in [DB, "backup"] {
            let (mut spec, labels) = (
                spec(name, &[]),
                json!({"com.docker.stack.namespace": "app"}),
            );
            spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"] =
                json!({"Labels": labels});
            spec["Labels"] = labels;
            ordered(
                &mut world,
                0,
                Order::CreateService {
                    spec_json: spec.to_string(),
                },
            );
            pass(&mut world, SECOND);
        }
        pass(&mut world, SECOND * 90);
        assert_eq!(
            places(&world),
            [world.running_tasks("backup")[0].0],
            "seed {seed}"
        );
    }
}

#[test]
fn a_move_waits_for_a_task_whose_start_an_earlier_run_of_the_agent_has_begun() {
    let mut world = with(&[DB], 3, 1);
    world.runtime.start = SECOND * 20..=SECOND * 20;
    let crashed = world.running_tasks(DB)[0].1;
    world.end_task(0, crashed, TaskState::Failed, "it has crashed");
    let is_starting = |world: &World| world.machines[0].tasks.values().any(|one| !one.is_over);
    assert!(until(&mut world, SECOND * 10, is_starting).is_some());
    world.runtime.start = SECOND..=SECOND;
    world.kill_agent(0);
    world.boot(0);
    give(&mut world, |world, by| move_to(world, by, Some(1)));
    arrives(&mut world, 1, SECOND * 15);
    pass(&mut world, SECOND * 30);
    assert_eq!(places(&world), [1]);
}
