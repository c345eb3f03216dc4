//! Jobs finish without a manager that counts their runs. A run is repeated only if its machine died before others heard
//! that the run was done.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};
use shoal_membership::Profile;
use shoal_scheduler::{
    order::Order,
    task::{Slot, TaskId},
};
use shoal_sim::{Outcome, World};

const SECOND: Duration = Duration::from_secs(1);

fn deploy(world: &mut World, mode: &Value) {
    let spec_json = json!({
        "Name": "sums",
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["ends"]}},
        "Mode": mode,
    })
    .to_string();
    let ticket = world.order(0, Order::CreateService { spec_json });
    let outcome = world.outcome(0, ticket);
    assert!(
        matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
        "{outcome:?}"
    );
}

/// Lets time pass until all machines know that this many runs are done. Returns how often each run was made, and the
/// maximum number of runs at the same time.
fn watch(
    world: &mut World,
    runs: u64,
    mut meanwhile: impl FnMut(&mut World),
) -> (BTreeMap<(Slot, u64), usize>, usize) {
    let mut made: BTreeMap<TaskId, (Slot, u64)> = BTreeMap::new();
    let mut most = 0;
    let end = world.now() + SECOND * 200;
    while world.next_event(end).is_some() {
        let tasks = world.machines.iter().flat_map(|one| one.tasks.values());
        let running: Vec<_> = tasks.filter(|task| task.is_running).collect();
        let slots: BTreeSet<Slot> = running.iter().map(|task| task.report.slot).collect();
        most = most.max(slots.len());
        made.extend(
            running
                .iter()
                .map(|task| (task.report.id, (task.report.slot, task.report.run))),
        );
        meanwhile(world);
        let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
        if peers.all(|peer| peer.jobs().all(|(_, job)| job.completed() == runs)) {
            let mut counts = BTreeMap::new();
            for run in made.values() {
                *counts.entry(*run).or_default() += 1;
            }
            return (counts, most);
        }
    }
    panic!("not all runs were done: {made:?}");
}

#[test]
fn each_run_is_made_once_and_the_limit_of_concurrent_runs_holds() {
    for seed in 0..20 {
        let mut world = World::cluster(5, Profile::Lan, seed);
        deploy(
            &mut world,
            &json!({"ReplicatedJob": {"MaxConcurrent": 3, "TotalCompletions": 10}}),
        );
        let (made, most) = watch(&mut world, 10, |_| {});
        assert!(most <= 3, "seed {seed}: {most}");
        let once = (1..=10).map(|run| ((Slot::Number((run - 1) % 3 + 1), run), 1));
        assert_eq!(made, once.collect(), "seed {seed}");
    }
}

#[test]
fn finished_runs_are_not_repeated_when_their_machine_dies() {
    for seed in 0..20 {
        let mut world = World::cluster(5, Profile::Lan, seed);
        deploy(
            &mut world,
            &json!({"ReplicatedJob": {"MaxConcurrent": 5, "TotalCompletions": 20}}),
        );
        let mut is_cut = false;
        let (made, _) = watch(&mut world, 20, |world| {
            let peer = world.machines[0].peer.as_ref();
            let done = peer.map_or(0, |peer| peer.jobs().map(|(_, job)| job.completed()).sum());
            if done >= 8 && !is_cut {
                is_cut = true;
                world.cut_power(4);
            }
        });
        assert_eq!(made.len(), 20, "seed {seed}: {made:?}");
        // Only runs that had just begun or ended on the dead machine may be repeated.
        let again = made.values().filter(|times| **times > 1).count();
        assert!(again <= 2, "seed {seed}: {made:?}");
    }
}

#[test]
fn a_global_job_runs_once_on_each_machine() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    deploy(&mut world, &json!({"GlobalJob": {}}));
    let (made, _) = watch(&mut world, 4, |_| {});
    assert_eq!(made.len(), 4);
    assert!(made.values().all(|times| *times == 1), "{made:?}");
    // The job does not start again.
    world.run_for(SECOND * 60);
    assert!(world.running_tasks("sums").is_empty());
}

/// A spec of the job with six runs, each in its own slot.
fn six_runs(forced: u64, labels: &Value) -> Value {
    json!({
        "Name": "sums",
        "Labels": labels,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["ends"]}, "ForceUpdate": forced},
        "Mode": {"ReplicatedJob": {"MaxConcurrent": 6, "TotalCompletions": 6}},
    })
}

fn update(world: &mut World, at: usize, spec: &Value) {
    let peer = world.machines[at].peer.as_mut().expect("the agent runs");
    let view = peer.view();
    let service = view.services.values().next().expect("the job");
    let order = Order::UpdateService {
        service: service.id,
        version: service.version,
        spec_json: Some(spec.to_string()),
    };
    let ticket = world.order(at, order);
    let outcome = world.outcome(at, ticket);
    assert!(
        matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
        "{outcome:?}"
    );
}

/// Whether all machines know that six runs are done, and no task runs.
fn is_done(world: &World) -> bool {
    let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
    let is_known = peers.all(|peer| peer.jobs().all(|(_, job)| job.completed() == 6));
    is_known && world.running_tasks("sums").is_empty()
}

/// `docker stack deploy` sends every service of a file each time, even if nothing has changed.
#[test]
fn a_job_runs_again_only_if_its_tasks_have_changed() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    deploy(&mut world, &six_runs(0, &json!({}))["Mode"]);
    assert!(world.run_until(SECOND * 200, is_done));
    for labels in [json!({}), json!({}), json!({"a": "b"})] {
        update(&mut world, 1, &six_runs(0, &labels));
        assert!(!world.run_until(SECOND * 30, |world| !is_done(world)));
    }
    update(&mut world, 1, &six_runs(1, &json!({})));
    assert!(!is_done(&world));
    assert_eq!(watch(&mut world, 6, |_| {}).0.len(), 6);
}

#[test]
fn a_job_that_runs_again_on_one_side_of_a_partition_finishes_on_both() {
    for seed in 0..10 {
        let mut world = World::cluster(4, Profile::Lan, seed);
        deploy(&mut world, &six_runs(0, &json!({}))["Mode"]);
        assert!(world.run_until(SECOND * 200, is_done), "seed {seed}");
        world.links.partition(&[0, 1], &[2, 3]);
        world.run_for(SECOND * 10);
        update(&mut world, 0, &six_runs(1, &json!({})));
        update(&mut world, 2, &six_runs(0, &json!({"a": "b"})));
        world.run_for(SECOND * 20);
        world.links.mend();
        assert!(world.run_until(SECOND * 60, World::registries_agree));
        assert!(world.run_until(SECOND * 200, is_done), "seed {seed}");
    }
}

#[test]
fn a_machine_with_an_old_disk_does_not_undo_its_later_runs() {
    let mut world = World::cluster(2, Profile::Lan, 1);
    deploy(
        &mut world,
        &json!({"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 30}}),
    );
    watch(&mut world, 1, |_| {});
    world.back_up();
    watch(&mut world, 30, |_| {});
    let runner = usize::from(world.machines[0].tasks.is_empty());
    assert!(world.set_back(runner, 0));
    world.links.partition(&[0], &[1]);
    world.boot(runner);
    let completed = |world: &World, machine: usize| {
        let jobs = world.machines[machine]
            .peer
            .iter()
            .flat_map(|peer| peer.jobs());
        jobs.map(|(_, job)| job.completed()).sum::<u64>()
    };
    assert!(world.run_until(SECOND * 200, |world| completed(world, runner) > 1));
    world.links.mend();
    assert!(world.run_until(SECOND * 60, World::registries_agree));
    world.run_for(SECOND);
    assert_eq!([0, 1].map(|machine| completed(&world, machine)), [30, 30]);
}
