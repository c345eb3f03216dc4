//! Volumes with copies on other machines, which are restored when their machine is gone.

mod breaks;
mod mirrors;
mod moves;
mod operations;
mod outages;
mod pacing;
mod projects;
mod remedies;

mod settings;
mod sickness;
mod situations;

use std::time::Duration;

use serde_json::{Value, json};
use shoal_membership::Profile;
use shoal_scheduler::{
    order::Order,
    recovery::{DiskFault, Finding},
    task::TaskId,
    view::CopiesView,
};
use shoal_sim::World;

use crate::{
    ordering::ordered,
    volume_moves::{DB, SECOND, places, update, view},
};

const RESTORE_AFTER: Duration = Duration::from_secs(20);

/// The spec of a service that writes to the volume `data`. `changed`: other settings of the volume.
fn spec(name: &str, changed: &[(&str, &str)]) -> Value {
    let mut labels =
        json!({"shoal.copies": "2", "shoal.every": "10s", "shoal.restore_after": "20s"});
    for (name, value) in changed {
        labels[format!("shoal.{name}")] = json!(value);
    }
    let mut spec = crate::volume_moves::spec(name, &[]);
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"] = json!({"Labels": labels});
    spec
}

/// A cluster in which these services run on the first machine, with the same volume, which has its copies.
fn with(services: &[&str], changed: &[(&str, &str)], machines: usize, seed: u64) -> World {
    let mut world = World::cluster(machines, Profile::Lan, seed);
    world.runtime.copy = SECOND / 10..=SECOND * 2;
    for name in services {
        let mut spec = spec(name, changed);
        spec["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.hostname==n1"]);
        let spec_json = spec.to_string();
        ordered(&mut world, 0, Order::CreateService { spec_json });
        until(&mut world, SECOND * 60, |world| world.runs_exactly(name, 1));
    }
    for name in services {
        let order = update(&mut world, 0, &spec(name, changed));
        ordered(&mut world, 0, order);
    }
    pass(&mut world, SECOND * 60);
    assert_eq!(places(&world), [0]);
    world
}

/// Lets time pass until a condition holds, and checks after each event that only one machine writes to the volume.
fn until(world: &mut World, limit: Duration, holds: impl Fn(&World) -> bool) -> bool {
    let end = world.now() + limit;
    while !holds(world) {
        if world.next_event(end).is_none() {
            return false;
        }
        let machines = world.machines.iter();
        let writing = machines.filter(|machine| {
            let mut running = machine.tasks.values().filter(|task| task.is_running);
            running.any(|task| task.spec.copies().is_some())
        });
        assert!(writing.count() <= 1, "two writers at {:?}", world.now());
    }
    true
}

fn pass(world: &mut World, time: Duration) {
    until(world, time, |_| false);
}

fn writes(world: &World, machine: usize) -> Vec<TaskId> {
    let contents = world.machines[machine].contents.get("data");
    contents.map(|one| one.writes.clone()).unwrap_or_default()
}

fn copies(world: &mut World, machine: usize) -> CopiesView {
    view(world, machine).copies[0].clone()
}

/// Like [`with`], but the first machine has a write that no copy has. Returns all writes, too.
fn with_uncopied_write(seed: u64) -> (World, Vec<TaskId>) {
    let mut world = with(&[DB], &[("every", "1h")], 3, seed);
    write(&mut world, 0, "data");
    let all = writes(&world, 0);
    (world, all)
}

fn write(world: &mut World, machine: usize, volume: &str) {
    let id = TaskId(world.now().as_nanos());
    world.machines[machine]
        .contents
        .get_mut(volume)
        .expect("the volume is there")
        .writes
        .push(id);
}

/// Gives a finding to an agent, if it runs.
fn find(world: &mut World, machine: usize, finding: Finding) {
    if let Some(peer) = &mut world.machines[machine].peer {
        peer.report_finding(finding);
        world.input(machine, shoal_scheduler::peer::Input::Tick);
    }
}

/// Fills a machine's disk or frees it, and lets its agent notice that.
fn set_full(world: &mut World, machine: usize, is_full: bool) {
    world.machines[machine].disk.is_full = is_full;
    let fault = DiskFault {
        volume: None,
        words: "the disk is full".to_owned(),
        is_readable: true,
    };
    find(
        world,
        machine,
        Finding::DiskFaults(Vec::from_iter(is_full.then_some(fault))),
    );
}

#[track_caller]
fn assert_warns(world: &mut World, machine: usize, words: &str) {
    let warnings = view(world, machine).warnings.join("\n");
    assert!(warnings.contains(words), "{warnings}");
}

/// Waits until `db` runs on another machine than the first. Returns that machine.
fn restored(world: &mut World, limit: Duration) -> usize {
    let has_left = |world: &World| places(world).iter().any(|at| *at != 0);
    assert!(
        until(world, limit, has_left),
        "{:?}",
        view(world, 1).pending
    );
    places(world)[0]
}

#[test]
fn the_newest_copy_is_restored_after_the_machine_has_been_gone_for_long_enough() {
    let mut world = with(&[DB], &[], 4, 1);
    assert_eq!(copies(&mut world, 3).kept.len(), 2);
    let (before, at) = (writes(&world, 0), world.now());
    world.cut_power(0);
    pass(&mut world, SECOND * 10);
    let reason = view(&mut world, 1).pending[0].reason.clone();
    assert!(reason.contains("after 20s, the copy of"), "{reason}");
    let new = restored(&mut world, SECOND * 30);
    assert!(world.now() - at > RESTORE_AFTER);
    assert!(writes(&world, new).starts_with(&before));
    pass(&mut world, SECOND * 30);
    let copies = copies(&mut world, 1);
    assert!(copies.restore.is_some() && copies.troubles.is_empty());
    assert!(
        copies
            .kept
            .iter()
            .all(|copy| Some(copy.node) != copies.home)
    );
}

#[test]
fn a_machine_that_was_cut_off_stops_writing_and_later_reports_its_newer_data() {
    let mut world = with(&[DB, "backup"], &[], 3, 2);
    world.links.partition(&[0], &[1, 2]);
    let new = restored(&mut world, SECOND * 60);
    let newer = writes(&world, 0);
    assert!(!writes(&world, new).starts_with(&newer));
    world.links.mend();
    pass(&mut world, SECOND * 60);
    assert_eq!(places(&world), [new]);
    assert_eq!(world.running_tasks("backup")[0].0, new);
    let id = copies(&mut world, new)
        .set_aside
        .first()
        .map(|one| one.id.clone());
    let warnings = view(&mut world, new).warnings.join("\n");
    assert!(
        warnings.contains("What n1 had may be newer"),
        "{id:?} {warnings}"
    );
    let mut snapshots = world.machines[0].snapshots.values();
    assert!(snapshots.any(|snapshot| snapshot["data"].writes == newer));
}

/// A worker sets nothing aside.
#[test]
fn data_does_not_move_on_the_small_side_of_a_partition() {
    let mut world = with(&[DB], &[("every", "1h")], 5, 1);
    crate::demoting::demote(&mut world, 0, 4).unwrap();
    pass(&mut world, SECOND * 60);
    write(&mut world, 0, "data");
    world.links.partition(&[0, 4], &[1, 2, 3]);
    pass(&mut world, SECOND * 15);
    let newer = writes(&world, 0);
    let order = crate::volume_moves::move_to(&mut world, 0, Some(4));
    world.order(0, order);
    pass(&mut world, SECOND * 60);
    world.links.mend();
    pass(&mut world, SECOND * 60);
    let home = places(&world)[0];
    assert_eq!(copies(&mut world, home).set_aside.len(), 1);
    let mut snapshots = world.machines.iter().flat_map(|one| one.snapshots.values());
    assert!(snapshots.any(|snapshot| snapshot["data"].writes.starts_with(&newer)));
}

/// Seen by a user: after a typo in the volume's name, the real data lost its copies.
#[test]
fn a_volume_keeps_its_copies_while_its_service_mounts_another_one() {
    for (every, is_corrected) in [("10s", false), ("10s", true), ("5m", true)] {
        let right = spec(DB, &[("every", every)]);
        let mut world = with(&[DB], &[("every", every)], 3, 4);
        pass(&mut world, SECOND * 300);
        let (mut typo, first) = (right.clone(), writes(&world, 0)[0]);
        typo["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] = json!("dtaa");
        for (spec, time) in [(&typo, 40), (&right, 1)]
            .into_iter()
            .take(1 + usize::from(is_corrected))
        {
            let order = update(&mut world, 0, spec);
            ordered(&mut world, 0, order);
            pass(&mut world, SECOND * time);
        }
        world.cut_power(0);
        let new = restored(&mut world, SECOND * 60);
        assert!(
            writes(&world, new).contains(&first),
            "{every} {is_corrected}"
        );
    }
}

#[test]
fn the_small_side_of_a_partition_restores_nothing() {
    let mut world = with(&[DB], &[], 3, 3);
    let task = world.running_tasks(DB);
    world.links.partition(&[2], &[0, 1]);
    pass(&mut world, SECOND * 120);
    assert_eq!(world.running_tasks(DB), task);
    assert_eq!(writes(&world, 2), []);
    let troubles = copies(&mut world, 1).troubles;
    assert!(troubles[0].starts_with("1 of 2 copies"), "{troubles:?}");
}

#[test]
fn without_automatic_restores_a_task_goes_on_while_its_machine_is_cut_off() {
    let mut world = with(&[DB], &[("restore_after", "never")], 3, 4);
    let task = world.running_tasks(DB);
    world.links.partition(&[0], &[1, 2]);
    pass(&mut world, SECOND * 120);
    assert_eq!(world.running_tasks(DB), task);
    let reason = view(&mut world, 1).pending[0].reason.clone();
    assert!(reason.contains("shoal recover db"), "{reason}");
}

#[test]
fn after_the_removal_of_its_machine_a_slot_gets_its_copy_and_never_an_empty_volume() {
    let mut world = with(&[DB], &[("restore_after", "1h")], 4, 5);
    let (before, node) = (writes(&world, 0), world.machines[0].id());
    world.cut_power(0);
    ordered(&mut world, 1, Order::RemoveNode { node, force: true });
    let new = restored(&mut world, SECOND * 60);
    assert!(writes(&world, new).starts_with(&before));
}

#[test]
fn if_a_machine_can_not_restore_a_copy_the_next_one_does() {
    for damaged in [1, 2] {
        let mut world = with(&[DB], &[], 3, 6);
        world.machines[damaged].snapshots.clear();
        world.cut_power(0);
        let new = restored(&mut world, SECOND * 150);
        assert!(writes(&world, new).starts_with(&writes(&world, 0)));
    }
}

#[test]
fn a_copy_from_before_the_restore_by_a_user_is_not_restored() {
    let mut world = with(&[DB], &[("every", "1h")], 3, 9);
    let order = Order::RecordRestore {
        service: copies(&mut world, 0).service,
        slot: shoal_scheduler::task::Slot::Number(1),
        node: world.machines[0].id(),
        volumes: vec!["data".to_owned()],
        taken_at: Duration::ZERO,
    };
    ordered(&mut world, 0, order);
    world.cut_power(0);
    pass(&mut world, SECOND * 60);
    assert_eq!(places(&world), [0; 0]);
}

#[test]
fn after_the_removal_of_its_machine_a_slot_without_any_copy_starts_elsewhere() {
    let mut world = World::cluster(4, Profile::Lan, 10);
    world.runtime.copy = SECOND * 9_999..=SECOND * 9_999;
    let spec_json = spec(DB, &[]).to_string();
    ordered(&mut world, 0, Order::CreateService { spec_json });
    pass(&mut world, SECOND * 60);
    let home = places(&world)[0];
    let node = world.machines[home].id();
    world.cut_power(home);
    ordered(
        &mut world,
        (home + 1) % 4,
        Order::RemoveNode { node, force: true },
    );
    assert!(until(&mut world, SECOND * 60, |world| world.runs_exactly(DB, 1)));
}

/// The machine that has had the copies before still has an older snapshot.
#[test]
fn a_slot_whose_machine_and_copies_were_removed_starts_empty_only_if_a_user_says_so() {
    let mut world = with(&[DB], &[("copies", "1")], 5, 1);
    let keeper = |world: &mut World| {
        let node = copies(world, 0).kept[0].node;
        let mut machines = world.machines.iter();
        machines.position(|one| one.id() == node).unwrap()
    };
    let former = keeper(&mut world);
    world.cut_power(former);
    pass(&mut world, SECOND * 60);
    world.boot(former);
    pass(&mut world, SECOND * 60);
    let lost = [keeper(&mut world), 0];
    for machine in lost {
        world.cut_power(machine);
    }
    for node in lost.map(|one| world.machines[one].id()) {
        ordered(&mut world, former, Order::RemoveNode { node, force: true });
    }
    pass(&mut world, SECOND * 600);
    let pending = view(&mut world, former).pending[0].clone();
    assert!(places(&world).is_empty());
    assert!(pending.reason.ends_with("shoal volume release db 1"));
    let order = Order::ReleaseVolume {
        service: pending.service,
        slot: pending.slot,
        force: false,
    };
    ordered(&mut world, former, order);
    restored(&mut world, SECOND * 60);
}

#[test]
fn the_volume_of_a_global_service_can_not_become_shared() {
    let mut world = World::cluster(2, Profile::Lan, 11);
    let mut global = crate::volume_moves::spec(DB, &[]);
    global["Mode"] = json!({"Global": {}});
    let spec_json = global.to_string();
    ordered(&mut world, 0, Order::CreateService { spec_json });
    let mut shared = spec("web", &[("shared", "true")]);
    shared["TaskTemplate"]["ContainerSpec"]["Image"] = json!("web");
    let spec_json = shared.to_string();
    let peer = world.machines[0].peer.as_mut().expect("the agent runs");
    let (_, refusal) = peer
        .dry_run(vec![Order::CreateService { spec_json }])
        .unwrap_err();
    assert!(
        refusal
            .to_string()
            .contains("a global service has other files"),
        "{refusal}"
    );
}

#[test]
fn unchanged_volumes_get_no_new_snapshots_and_no_entries() {
    let mut world = with(&[DB], &[], 3, 7);
    let before = view(&mut world, 0).desired_root;
    pass(&mut world, SECOND * 120);
    assert_eq!(view(&mut world, 0).desired_root, before);
}

#[test]
fn a_volume_that_becomes_shared_keeps_its_files_and_its_clients_need_no_lease() {
    let mut world = with(&[DB], &[], 3, 8);
    let before = writes(&world, 0);
    for machine in 0..3 {
        world.change_facts(machine, |facts| facts.runtimes.push("docker".into()));
    }
    pass(&mut world, SECOND * 5);
    let mut shared = spec(DB, &[("shared", "true")]);
    shared["Mode"]["Replicated"]["Replicas"] = json!(3);
    shared["TaskTemplate"]["ContainerSpec"]["Image"] = json!("postgres:17");
    let order = update(&mut world, 1, &shared);
    let warnings = ordered(&mut world, 1, order).join("\n");
    assert!(
        warnings.contains("with the files that it has on n1"),
        "{warnings}"
    );
    assert!(warnings.contains("looks like a database"), "{warnings}");
    pass(&mut world, SECOND * 60);
    assert!(
        world.runs_exactly(DB, 3),
        "{:?} {:?}",
        places(&world),
        view(&mut world, 1).pending
    );
    assert_eq!(world.running_tasks("data.shared")[0].0, 0);
    assert!(writes(&world, 0).starts_with(&before));
    assert_eq!(
        view(&mut world, 0).homes.len(),
        1,
        "only the server has a home"
    );
    world.cut_power(0);
    pass(&mut world, SECOND * 60);
    let new = world.running_tasks("data.shared")[0].0;
    assert!(writes(&world, new).starts_with(&before));
}

#[test]
fn a_service_that_joins_an_unchanged_volume_has_its_copies() {
    let mut world = with(&[DB], &[], 3, 7);
    let unchanged = world.machines[0].contents.clone();
    for name in ["one", "two", "three"] {
        let mut spec = spec(name, &[]);
        spec["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.hostname==n1"]);
        let spec_json = spec.to_string();
        ordered(&mut world, 0, Order::CreateService { spec_json });
        assert!(until(&mut world, SECOND * 60, |world| world.runs_exactly(name, 1)));
        // Each simulated task writes when it starts.
        world.machines[0].contents.clone_from(&unchanged);
        pass(&mut world, SECOND * 60);
        let all = view(&mut world, 1).copies.clone();
        assert!(all.iter().all(|one| one.kept.len() == 2), "{all:?}");
    }
}

#[test]
fn a_restorer_that_is_cut_off_before_it_can_tell_gets_the_wait_of_a_home() {
    let mut world = with(&[DB], &[], 5, 1);
    world.cut_power(0);
    let restorer = |world: &World| (1..5).find(|at| !writes(world, *at).is_empty());
    assert!(until(&mut world, SECOND * 60, |world| restorer(world).is_some()));
    let heir = restorer(&world).unwrap();
    let others = Vec::from_iter((1..5).filter(|at| *at != heir));
    world.links.partition(&[heir], &others);
    pass(&mut world, SECOND * 2);
    assert_eq!(places(&world), [heir]);
    let acknowledged = writes(&world, heir);
    pass(&mut world, RESTORE_AFTER - SECOND * 4);
    world.links.mend();
    pass(&mut world, SECOND * 90);
    assert_eq!(places(&world), [heir]);
    assert!(writes(&world, heir).starts_with(&acknowledged));
}
