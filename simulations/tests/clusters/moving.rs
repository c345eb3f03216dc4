//! Tasks that move to another machine: a single replica never runs twice, and is away only for a moment.

use std::time::Duration;

use serde_json::{Value, json};
use shoal_membership::Profile;
use shoal_scheduler::{
    order::Order,
    spec::{Availability, NodeSpec},
};
use shoal_sim::{Outcome, World};

const SECOND: Duration = Duration::from_secs(1);
/// Without its image, a task would take this long to start.
const PULL: Duration = Duration::from_secs(20);
/// The maximum time between the end of the old task and the start of the next one.
const GAP: Duration = Duration::from_millis(500);

fn ordered(world: &mut World, index: usize, order: Order) {
    let ticket = world.order(index, order);
    let outcome = world.outcome(index, ticket);
    let is_ok = matches!(outcome, Some(Outcome::Ordered(Ok(_))));
    assert!(is_ok, "the order did not succeed: {outcome:?}");
}

/// Creates a service of one replica, and waits until it runs.
fn create(world: &mut World, name: &str, config: &Value) {
    let spec_json = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch:1", "Command": ["serve"]}},
        "Mode": {"Replicated": {"Replicas": 1}},
        "UpdateConfig": config,
    })
    .to_string();
    ordered(world, 0, Order::CreateService { spec_json });
    assert!(world.run_until(PULL + SECOND * 5, |world| world.runs_exactly(name, 1)));
}

/// A cluster with a service of one replica, and the machine that runs it.
fn with_bot(machines: usize, seed: u64, config: &Value) -> (World, usize) {
    let mut world = World::cluster(machines, Profile::Lan, seed);
    create(&mut world, "bot", config);
    world.run_for(SECOND * 20);
    world.runtime.pull = PULL..=PULL;
    let (home, _) = world.running_tasks("bot")[0];
    (world, home)
}

fn drain(world: &mut World, machine: usize) {
    let by = (machine + 1) % world.machines.len();
    let node = world.machines[machine].id();
    let peer = world.machines[by].peer.as_mut().expect("an agent");
    let version = peer.view().nodes[&node].version;
    let spec = NodeSpec {
        availability: Availability::Drain,
        ..NodeSpec::default()
    };
    let order = Order::UpdateNode {
        node,
        version,
        spec,
    };
    ordered(world, by, order);
}

/// Updates the only service to the image `scratch:2`.
fn update_image(world: &mut World) {
    let peer = world.machines[0].peer.as_mut().expect("an agent");
    let view = peer.view();
    let (service, known) = view.services.first_key_value().expect("a service");
    let order = Order::UpdateService {
        service: *service,
        version: known.version,
        spec_json: Some(known.spec_json.replace("scratch:1", "scratch:2")),
    };
    ordered(world, 0, order);
}

/// For how long a service had a certain number of running tasks.
#[derive(Debug, Default)]
struct Counted {
    none: Duration,
    several: Duration,
}

/// Lets time pass, and counts the running tasks of each of these services after each event.
fn count_each(world: &mut World, services: &[&str], time: Duration) -> Vec<Counted> {
    let mut all: Vec<Counted> = services.iter().map(|_| Counted::default()).collect();
    let end = world.now() + time;
    loop {
        let since = world.now();
        let running = services.iter().map(|name| world.running_tasks(name).len());
        let running: Vec<usize> = running.collect();
        let event = world.next_event(end);
        let lasted = world.now() - since;
        for (counted, running) in all.iter_mut().zip(running) {
            match running {
                0 => counted.none += lasted,
                1 => {}
                _ => counted.several += lasted,
            }
        }
        if event.is_none() {
            return all;
        }
    }
}

/// Lets time pass, and counts the running tasks of `bot` after each event.
fn count(world: &mut World, time: Duration) -> Counted {
    count_each(world, &["bot"], time).remove(0)
}

/// Seen with real engines: the two copies ran at the same time for 6 s.
#[test]
fn a_single_replica_never_runs_twice_while_its_node_is_drained() {
    for seed in 0..10 {
        let (mut world, home) = with_bot(3, seed, &Value::Null);
        drain(&mut world, home);
        let counted = count(&mut world, SECOND * 60);
        assert_eq!(counted.several, Duration::ZERO, "seed {seed}");
        assert!(counted.none < GAP, "seed {seed}: {counted:?}");
        assert_ne!(world.running_tasks("bot")[0].0, home);
    }
}

/// Seen with real engines: the two copies ran at the same time for 8 s.
#[test]
fn a_single_replica_never_runs_twice_when_its_node_returns() {
    let names = ["bot", "s1", "s2", "s3", "s4", "s5"];
    let all_run = |world: &World| names.iter().all(|name| world.runs_exactly(name, 1));
    for seed in 0..10 {
        let (mut world, home) = with_bot(3, seed, &Value::Null);
        for name in &names[1..] {
            create(&mut world, name, &Value::Null);
        }
        world.run_for(SECOND * 20);
        world.cut_power(home);
        assert!(world.run_until(SECOND * 60, all_run), "seed {seed}");
        world.run_for(SECOND * 20);
        world.boot(home);
        let counted = count_each(&mut world, &names, SECOND * 90);
        for (name, counted) in names.iter().zip(counted) {
            assert_eq!(counted.several, Duration::ZERO, "seed {seed}: {name}");
            assert!(counted.none < GAP, "seed {seed}: {name}: {counted:?}");
        }
        assert!(all_run(&world), "seed {seed}");
        // The node has taken over its share, so some tasks have really moved.
        let places = names.map(|name| world.running_tasks(name)[0].0);
        let back = places.iter().filter(|place| **place == home).count();
        assert!((1..=2).contains(&back), "seed {seed}: {places:?}");
    }
}

/// Each side of a partition runs the service. When the sides have met again, one copy stops as soon as that is safe.
#[test]
fn the_second_copy_stops_soon_after_a_partition() {
    for seed in 0..10 {
        let (mut world, home) = with_bot(3, seed, &Value::Null);
        world.runtime.pull = Duration::ZERO..=Duration::ZERO;
        let others: Vec<usize> = (0..3).filter(|index| *index != home).collect();
        world.links.partition(&[home], &others);
        world.run_for(SECOND * 25);
        assert_eq!(world.running_tasks("bot").len(), 2, "seed {seed}");
        world.links.mend();
        let mended_at = world.now();
        let meet = |world: &World| world.all_see(&[0, 1, 2], &[0, 1, 2]);
        assert!(world.run_until(SECOND * 60, meet));
        let until_met = world.now() - mended_at;
        let counted = count(&mut world, SECOND * 60);
        assert!(counted.several < SECOND * 3, "seed {seed}: {counted:?}");
        let twice = until_met + counted.several;
        assert!(twice < SECOND * 8, "seed {seed}: {twice:?}");
        assert_eq!(counted.none, Duration::ZERO, "seed {seed}");
        assert!(world.runs_exactly("bot", 1), "seed {seed}");
    }
}

#[test]
fn an_update_pulls_the_image_before_it_stops_the_old_task() {
    let (mut world, _) = with_bot(3, 1, &Value::Null);
    update_image(&mut world);
    let counted = count(&mut world, PULL + SECOND * 10);
    assert_eq!(counted.several, Duration::ZERO);
    assert!(
        counted.none > Duration::ZERO && counted.none < GAP,
        "{counted:?}"
    );
}

/// Seen by a user with a database: the updated task never started, because the machine was drained meanwhile.
#[test]
fn an_update_goes_on_while_its_machine_is_drained_if_no_other_machine_can_run_the_task() {
    let (mut world, home) = with_bot(1, 1, &Value::Null);
    world.runtime.stop = SECOND * 5..=SECOND * 5;
    update_image(&mut world);
    let stops = |world: &World| {
        let mut tasks = world.machines[home].tasks.values();
        tasks.any(|task| task.is_running && task.is_over)
    };
    assert!(world.run_until(PULL + SECOND * 5, stops));
    drain(&mut world, home);
    let runs_next = |world: &World| {
        let mut tasks = world.machines[home].tasks.values();
        tasks.any(|task| task.is_running && task.spec.container().image == "scratch:2")
    };
    assert!(world.run_until(SECOND * 10, runs_next));
    world.run_for(SECOND * 100);
    assert!(world.runs_exactly("bot", 1), "it may run for two minutes");
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("bot", 0)));
}

#[test]
fn a_single_replica_always_runs_if_its_next_task_starts_first() {
    let (mut world, home) = with_bot(3, 1, &json!({"Order": "start-first"}));
    drain(&mut world, home);
    let counted = count(&mut world, SECOND * 60);
    assert_eq!(counted.none, Duration::ZERO);
    assert!(counted.several > Duration::ZERO);
}

/// The machine that should take the task over dies while it pulls the image. Then another machine takes over. The old
/// task runs until then.
#[test]
fn a_task_runs_on_while_the_machines_that_prepare_its_successor_die() {
    for seed in 0..10 {
        let (mut world, home) = with_bot(4, seed, &Value::Null);
        drain(&mut world, home);
        let prepares = |world: &World| {
            let machines = world.machines.iter();
            let mut peers = machines.map(|machine| machine.peer.as_ref());
            peers.position(|peer| {
                peer.is_some_and(|peer| peer.local_tasks().any(|task| task.is_held()))
            })
        };
        assert!(world.run_until(SECOND, |world| prepares(world).is_some()));
        let next = prepares(&world).expect("a machine prepares the task");
        let mut counted = count(&mut world, PULL / 2);
        world.cut_power(next);
        let after = count(&mut world, SECOND * 60);
        counted.none += after.none;
        counted.several += after.several;
        assert_eq!(counted.several, Duration::ZERO, "seed {seed}");
        assert!(counted.none < GAP, "seed {seed}: {counted:?}");
        assert!(world.runs_exactly("bot", 1), "seed {seed}");
    }
}
