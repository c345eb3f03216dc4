//! Updates go through the slots of a service in steps, without a manager, even if machines fail meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};
use shoal_membership::Profile;
use shoal_scheduler::{
    order::{Order, OrderError},
    task::{TaskId, TaskState},
    update::Stage,
};
use shoal_sim::{Outcome, World};

use crate::ordering::ordered;

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn spec(command: &str, replicas: u64, config: &Value) -> String {
    json!({
        "Name": "web",
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": [command]},
            "RestartPolicy": {"Delay": 1_000_000_000},
        },
        "Mode": {"Replicated": {"Replicas": replicas}},
        "UpdateConfig": config,
    })
    .to_string()
}

pub(super) fn deploy(world: &mut World, replicas: u64, config: &Value) {
    let spec_json = spec("serve", replicas, config);
    ordered(world, 0, Order::CreateService { spec_json });
    let runs = world.run_until(SECOND * 5, |world| {
        world.runs_exactly("web", usize::try_from(replicas).expect("a few"))
    });
    assert!(runs, "{:?}", world.running_tasks("web"));
    world.run_for(SECOND * 10);
}

/// Updates the service to this spec. Without a spec, rolls the service back to its previous one.
pub(super) fn update(world: &mut World, index: usize, spec_json: Option<String>) {
    let peer = world.machines[index].peer.as_mut().expect("an agent");
    let view = peer.view();
    let (service, known) = view.services.first_key_value().expect("a service");
    let (service, version) = (*service, known.version);
    let order = Order::UpdateService {
        service,
        version,
        spec_json,
    };
    ordered(world, index, order);
}

/// The stage of the update, as each machine knows it.
fn stages(world: &World) -> Vec<Option<Stage>> {
    let peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
    peers
        .map(|peer| peer.update_stages().map(|(_, stage)| stage).next())
        .collect()
}

pub(super) fn comes_to(world: &mut World, stage: Stage, limit: Duration) {
    let came = world.run_until(limit, |world| {
        stages(world).iter().all(|one| *one == Some(stage))
    });
    assert!(
        came,
        "the update is not {stage:?}: {:?} {:?}",
        stages(world),
        running(world)
    );
}

/// The number of running tasks for each command.
pub(super) fn running(world: &World) -> BTreeMap<String, usize> {
    let mut running = BTreeMap::new();
    for machine in &world.machines {
        for task in machine.tasks.values().filter(|task| task.is_running) {
            *running
                .entry(task.spec.container().command[0].clone())
                .or_default() += 1;
        }
    }
    running
}

pub(super) fn of(command: &str, number: usize) -> BTreeMap<String, usize> {
    [(command.to_owned(), number)].into()
}

#[test]
fn ten_replicas_are_updated_two_at_a_time_even_if_a_machine_dies() {
    let config = json!({"Parallelism": 2, "Monitor": 5_000_000_000_u64});
    let mut world = World::cluster(5, Profile::Lan, 1);
    deploy(&mut world, 10, &config);
    update(&mut world, 1, Some(spec("second", 10, &config)));
    let mut fewest = 10;
    let mut is_killed = false;
    let end = world.now() + SECOND * 120;
    while world.next_event(end).is_some() {
        let all: usize = running(&world).values().sum();
        if !is_killed {
            fewest = fewest.min(all);
        }
        if !is_killed && running(&world).get("second") == Some(&4) {
            let victim = world.running_tasks("web")[9].0;
            world.cut_power(victim);
            is_killed = true;
        }
        if is_killed
            && stages(&world)
                .iter()
                .all(|one| *one == Some(Stage::Completed))
        {
            break;
        }
    }
    assert_eq!(fewest, 8, "an update may stop two slots at a time");
    comes_to(&mut world, Stage::Completed, SECOND);
    assert_eq!(running(&world), of("second", 10));
}

#[test]
fn a_task_that_died_with_its_machine_is_not_a_failure_of_the_update() {
    for seed in 0..10 {
        let config = json!({
            "Parallelism": 2, "Monitor": 2_000_000_000_u64, "FailureAction": "rollback",
        });
        let mut world = World::cluster(3, Profile::Lan, seed);
        deploy(&mut world, 6, &config);
        update(&mut world, 1, Some(spec("second", 6, &config)));
        world.run_until(SECOND * 30, |world| {
            running(world).get("second") == Some(&2)
        });
        world.run_for(SECOND);
        let tasks = world.running_tasks("web");
        let updated = tasks.iter().find(|(machine, task)| {
            let task = &world.machines[*machine].tasks[task];
            task.spec.container().command == ["second"]
        });
        let victim = updated.expect("an updated task").0;
        world.cut_power(victim);
        world.run_for(SECOND * 4);
        world.boot(victim);
        comes_to(&mut world, Stage::Completed, SECOND * 60);
        world.run_for(SECOND * 30);
        comes_to(&mut world, Stage::Completed, SECOND);
        assert_eq!(running(&world), of("second", 6), "seed {seed}");
    }
}

/// Waits for a task of the new spec that runs, or that is starting. Returns its machine, too.
fn next_updated(world: &mut World, is_running: bool) -> (usize, TaskId) {
    let find = |world: &World| {
        let machines = world.machines.iter().enumerate();
        let mut tasks = machines.flat_map(|(at, one)| one.tasks.iter().map(move |task| (at, task)));
        let found = tasks.find(|(_, (_, task))| {
            let is_new = task.spec.container().command == ["second"];
            is_new && !task.is_over && task.is_running == is_running
        });
        found.map(|(at, (id, _))| (at, *id))
    };
    world.run_until(SECOND * 30, |world| find(world).is_some());
    find(world).expect("an updated task")
}

/// Otherwise, one machine without Docker would pause the updates of all services.
#[test]
fn a_task_that_can_not_start_without_its_container_engine_is_not_a_failure_of_the_update() {
    for (state, stage) in [
        (TaskState::Orphaned, Stage::Completed),
        (TaskState::Rejected, Stage::Paused),
    ] {
        let config = json!({"Parallelism": 1, "Monitor": 2_000_000_000_u64});
        let mut world = World::cluster(3, Profile::Lan, 4);
        deploy(&mut world, 4, &config);
        update(&mut world, 1, Some(spec("second", 4, &config)));
        let (machine, task) = next_updated(&mut world, true);
        // The engine stops its containers, and is away when the slot's next task should start.
        world.end_task(machine, task, TaskState::Shutdown, "");
        let (machine, task) = next_updated(&mut world, false);
        world.end_task(machine, task, state, "the container engine does not answer");
        comes_to(&mut world, stage, SECOND * 60);
    }
}

#[test]
fn an_update_to_a_failing_image_is_rolled_back() {
    // If an image can't be pulled, the old tasks don't even stop.
    for (command, least) in [("missing", 10), ("crashes", 8)] {
        let config = json!({"Parallelism": 2, "FailureAction": "rollback"});
        let mut world = World::cluster(5, Profile::Lan, 2);
        deploy(&mut world, 10, &config);
        update(&mut world, 1, Some(spec(command, 10, &config)));
        let mut fewest = 10;
        let end = world.now() + SECOND * 60;
        while world.next_event(end).is_some() {
            let good = running(&world).get("serve").copied().unwrap_or(0);
            fewest = fewest.min(good);
        }
        comes_to(&mut world, Stage::RollbackCompleted, SECOND);
        assert_eq!(running(&world), of("serve", 10));
        assert!(
            fewest >= least,
            "{command}: only {fewest} of ten replicas ran"
        );
    }
}

/// Slots without a task get the new spec at once. After a power cut, that may be all slots.
#[test]
fn a_slot_returns_to_the_old_version_if_the_new_one_can_not_start() {
    let config = json!({"Parallelism": 1});
    let mut world = World::cluster(3, Profile::Lan, 5);
    deploy(&mut world, 4, &config);
    for (machine, task) in world.running_tasks("web").into_iter().take(2) {
        world.end_task(machine, task, TaskState::Failed, "");
    }
    update(&mut world, 1, Some(spec("missing", 4, &config)));
    comes_to(&mut world, Stage::Paused, SECOND * 30);
    world.run_for(SECOND * 60);
    assert_eq!(running(&world), of("serve", 4));
}

#[test]
fn an_update_to_a_failing_image_pauses_until_the_next_update() {
    let config = json!({"Parallelism": 1});
    let mut world = World::cluster(3, Profile::Lan, 3);
    deploy(&mut world, 4, &config);
    update(&mut world, 1, Some(spec("crashes", 4, &config)));
    comes_to(&mut world, Stage::Paused, SECOND * 30);
    world.run_for(SECOND * 30);
    assert_eq!(
        running(&world).get("serve"),
        Some(&3),
        "{:?}",
        running(&world)
    );
    update(&mut world, 2, Some(spec("third", 4, &config)));
    comes_to(&mut world, Stage::Completed, SECOND * 60);
    assert_eq!(running(&world), of("third", 4));
    // Roll back to the failing version. A failed rollback is not rolled back again.
    update(&mut world, 0, None);
    comes_to(&mut world, Stage::RollbackPaused, SECOND * 60);
    assert_eq!(
        running(&world).get("third"),
        Some(&3),
        "{:?}",
        running(&world)
    );
    // Roll back again, to the version that works.
    update(&mut world, 1, None);
    comes_to(&mut world, Stage::RollbackCompleted, SECOND * 60);
    world.run_for(SECOND * 10);
    assert_eq!(running(&world), of("third", 4));
}

/// One node does not hear of an update. Later it gets a write that includes the update but changes no task.
#[test]
fn slots_that_missed_an_update_are_updated_one_at_a_time_by_a_later_write_that_changes_no_task() {
    let config = json!({"Parallelism": 1, "Monitor": 2_000_000_000_u64});
    for seed in 0..10 {
        let mut world = World::cluster(3, Profile::Lan, seed);
        deploy(&mut world, 6, &config);
        world.links.partition(&[0, 1], &[2]);
        world.run_for(SECOND * 20);
        update(&mut world, 0, Some(spec("second", 1, &config)));
        let came = world.run_until(SECOND * 60, |world| {
            stages(world)[..2]
                .iter()
                .all(|one| *one == Some(Stage::Completed))
        });
        assert!(came, "seed {seed}: {:?}", stages(&world));
        world.links.mend();
        let others = [0, 1].map(|at: usize| world.machines[at].id());
        let met = world.run_until(SECOND * 60, |world| {
            let other = world.machines[2].peer.as_ref();
            other.is_some_and(|peer| others.iter().any(|id| peer.sees_alive(id)))
        });
        assert!(met, "seed {seed}");
        update(&mut world, 0, Some(spec("second", 6, &config)));
        let mut fewest = 6;
        let end = world.now() + SECOND * 60;
        while world.next_event(end).is_some() {
            let slots: BTreeSet<_> = world
                .machines
                .iter()
                .flat_map(|machine| machine.tasks.values())
                .filter(|task| task.is_running)
                .map(|task| task.report.slot)
                .collect();
            fewest = fewest.min(slots.len());
        }
        assert_eq!(running(&world), of("second", 6), "seed {seed}");
        assert!(fewest >= 5, "seed {seed}: only {fewest} of six slots ran");
    }
}

/// A client reads the service while its update runs, and writes when that is over.
#[test]
fn the_progress_of_an_update_refuses_a_change_only_if_it_has_replaced_the_spec() {
    let config = json!({"FailureAction": "rollback"});
    for (command, stage, is_refused) in [
        ("second", Stage::Completed, false),
        ("crashes", Stage::RollbackCompleted, true),
    ] {
        let mut world = World::cluster(3, Profile::Lan, 2);
        deploy(&mut world, 2, &config);
        update(&mut world, 0, Some(spec(command, 2, &config)));
        let read = |world: &mut World| {
            let view = world.machines[0].peer.as_mut().expect("an agent").view();
            let (service, known) = view.services.first_key_value().expect("a service");
            (*service, known.version)
        };
        let (service, early) = read(&mut world);
        comes_to(&mut world, stage, SECOND * 120);
        let (_, late) = read(&mut world);
        assert!(late > early);
        let mut refuses = |version| {
            let order = Order::UpdateService {
                service,
                version,
                spec_json: Some(spec("third", 2, &config)),
            };
            let ticket = world.order(0, order);
            matches!(
                world.outcome(0, ticket),
                Some(Outcome::Ordered(Err(OrderError::OutOfSequence)))
            )
        };
        assert!(refuses(early - 1) && refuses(late + 1));
        assert_eq!(refuses(early), is_refused, "{command}");
        assert_eq!(refuses(late), !is_refused, "only the first change counts");
    }
}
