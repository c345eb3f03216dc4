//! Mirrored volumes go on with all writes, or wait.

use shoal_scheduler::observed::MoveStage;

use super::*;

pub(super) fn mirrored(is_on: bool, version: u32) -> Value {
    let mut spec = spec(DB, &[("mirror", &is_on.to_string()), ("every", "1h")]);
    spec["Labels"]["com.docker.stack.namespace"] = json!("shop");
    spec["TaskTemplate"]["ForceUpdate"] = json!(version);
    spec
}

/// The new task writes when it starts.
pub(super) fn deploy(world: &mut World, machine: usize, spec: &Value) {
    let order = update(world, machine, spec);
    ordered(world, machine, order);
    pass(world, SECOND * 30);
}

/// The first machine is the home. Its last write is in no copy.
pub(super) fn with_mirror(machines: usize, seed: u64) -> World {
    let mut world = with(&[DB], &[("every", "1h")], machines, seed);
    for version in 0..2 {
        deploy(&mut world, 0, &mirrored(true, version));
    }
    assert_eq!(
        (places(&world), view(&mut world, 1).warnings.clone()),
        (vec![0], Vec::new())
    );
    world
}

#[test]
fn a_replica_takes_over_with_all_writes_after_each_power_cut() {
    for machines in [3, 5] {
        let mut world = with_mirror(machines, 1);
        for _ in 0..3 {
            let home = places(&world)[0];
            let before = writes(&world, home);
            world.cut_power(home);
            assert!(until(&mut world, SECOND * 15, |world| !places(world).is_empty()));
            assert!(writes(&world, places(&world)[0]).starts_with(&before));
            world.boot(home);
            pass(&mut world, SECOND * 30);
        }
        assert_eq!(view(&mut world, 1).warnings, [""; 0]);
    }
}

#[test]
fn a_restart_of_an_agent_restarts_no_task() {
    let mut world = with_mirror(3, 2);
    let tasks = world.running_tasks(DB);
    for machine in 0..3 {
        world.kill_agent(machine);
        pass(&mut world, SECOND);
        world.boot(machine);
        pass(&mut world, SECOND * 20);
    }
    assert_eq!(world.running_tasks(DB), tasks);
}

#[test]
fn without_a_current_replica_the_app_waits_even_if_the_mirror_is_turned_off() {
    let mut world = with_mirror(3, 3);
    world.runtime.copy = SECOND * 3_600..=SECOND * 3_600;
    for machine in [1, 2] {
        world.cut_power(machine);
        world.boot(machine);
        pass(&mut world, SECOND * 30);
    }
    assert_warns(&mut world, 1, "writes are on one disk only");
    deploy(&mut world, 0, &mirrored(true, 2));
    let before = writes(&world, 0);
    world.cut_power(0);
    world.runtime.copy = SECOND..=SECOND;
    for is_on in [true, false] {
        deploy(&mut world, 1, &mirrored(is_on, 3));
        pass(&mut world, SECOND * 400);
        assert_eq!(
            (places(&world), copies(&mut world, 1).restore),
            (Vec::new(), None)
        );
        assert_warns(&mut world, 1, "Bring n1 back");
    }
    world.boot(0);
    pass(&mut world, SECOND * 60);
    assert_eq!(places(&world), [0]);
    assert!(writes(&world, 0).starts_with(&before));
}

#[test]
fn an_old_image_of_a_whole_disk_does_not_take_over() {
    let mut world = with_mirror(3, 4);
    world.back_up();
    deploy(&mut world, 0, &mirrored(true, 2));
    let before = writes(&world, 0);
    assert!(world.set_back(0, 0));
    world.boot(0);
    let new = restored(&mut world, SECOND * 90);
    assert!(writes(&world, new).starts_with(&before));
}

#[test]
fn two_machines_are_refused() {
    let mut world = World::cluster(2, Profile::Lan, 5);
    let order = Order::CreateService {
        spec_json: mirrored(true, 0).to_string(),
    };
    let refusal = world.machines[0]
        .peer
        .as_mut()
        .unwrap()
        .dry_run(vec![order])
        .unwrap_err()
        .1
        .to_string();
    assert!(refusal.contains("needs 3 managers"), "{refusal}");
}

/// A second service of the app, with a volume of its own.
fn add_files(world: &mut World, machine: usize) {
    let mut spec = mirrored(true, 0);
    spec["Name"] = json!("files");
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] = json!("files");
    ordered(
        world,
        machine,
        Order::CreateService {
            spec_json: spec.to_string(),
        },
    );
    pass(world, SECOND * 60);
    assert_eq!(
        Vec::from_iter(world.running_tasks("files").iter().map(|task| task.0)),
        places(world)
    );
}

fn remove(world: &mut World, machine: usize, name: &str) {
    let service = view(world, machine)
        .services
        .values()
        .find(|one| one.spec.name == name)
        .expect("the service exists")
        .id;
    ordered(world, machine, Order::RemoveService { service });
}

/// `time`: from the removal of the second service to a power cut of the home.
fn a_removed_service_gets_its_data_back(time: Duration) {
    let mut world = with_mirror(3, 6);
    add_files(&mut world, 0);
    let before = world.machines[0].contents["files"].writes.clone();
    remove(&mut world, 1, "files");
    pass(&mut world, time);
    world.cut_power(0);
    let new = restored(&mut world, SECOND * 30);
    world.boot(0);
    pass(&mut world, SECOND * 60);
    add_files(&mut world, 1);
    assert!(
        !before.is_empty()
            && world.machines[new].contents["files"]
                .writes
                .starts_with(&before)
    );
}

#[test]
fn a_volume_that_is_leaving_the_mirror_belongs_to_the_node_that_takes_over() {
    a_removed_service_gets_its_data_back(Duration::ZERO);
}

#[test]
fn a_volume_that_has_left_the_mirror_follows_it_when_its_service_returns() {
    a_removed_service_gets_its_data_back(SECOND * 30);
}

#[test]
fn a_volume_that_only_copies_have_does_not_join_the_mirror_empty() {
    let files = |is_on| {
        let mut spec = mirrored(is_on, 0);
        spec["Name"] = json!("files");
        let mount = &mut spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0];
        mount["Source"] = json!("files");
        mount["VolumeOptions"]["Labels"]["shoal.restore_after"] = json!("1h");
        spec
    };
    for seed in 0..4 {
        let mut world = with(&[DB], &[("every", "1h")], 5, seed);
        deploy(&mut world, 0, &mirrored(false, 0));
        let mut apart = files(false);
        apart["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.hostname==n4"]);
        let spec_json = apart.to_string();
        ordered(&mut world, 0, Order::CreateService { spec_json });
        world.run_for(SECOND * 120);
        let node = world.machines[3].id();
        // A node that knew of both orders would refuse the second, because the data is apart.
        world.links.partition(&[4], &[0, 1, 2, 3]);
        for (machine, spec) in [(0, mirrored(true, 0)), (4, files(true))] {
            let order = update(&mut world, machine, &spec);
            world.order(machine, order);
        }
        world.run_for(SECOND * 60);
        world.cut_power(3);
        world.links.mend();
        world.run_for(SECOND * 60);
        ordered(&mut world, 0, Order::RemoveNode { node, force: true });
        let runs = world.run_until(SECOND * 300, |world| world.runs_exactly("files", 1));
        assert!(!runs && places(&world) == [0], "seed {seed}");
        let reason = view(&mut world, 0).pending[0].reason.clone();
        assert!(
            reason.contains("shoal recover shop"),
            "seed {seed}: {reason}"
        );
    }
}

#[test]
fn an_app_whose_home_dies_during_its_removal_can_start_again() {
    let mut world = with_mirror(3, 7);
    let before = writes(&world, 0);
    world.cut_power(0);
    remove(&mut world, 1, DB);
    pass(&mut world, SECOND * 60);
    ordered(
        &mut world,
        1,
        Order::CreateService {
            spec_json: mirrored(true, 0).to_string(),
        },
    );
    let new = restored(&mut world, SECOND * 60);
    assert!(writes(&world, new).starts_with(&before));
}

#[test]
fn a_machine_with_a_bad_disk_is_not_said_to_catch_up() {
    let mut world = with_mirror(3, 8);
    world.runtime.copy = SECOND * 3_600..=SECOND * 3_600;
    world.cut_power(2);
    world.boot(2);
    pass(&mut world, SECOND * 30);
    assert_warns(&mut world, 1, "a replica is catching up");
    set_full(&mut world, 2, true);
    pass(&mut world, SECOND * 5);
    assert_warns(&mut world, 1, "n3 takes no replica: the disk is full");
}

/// An engine on a dead disk answers, but stops no container.
#[test]
fn a_task_that_does_not_stop_delays_a_takeover_only_by_its_grace_period() {
    let mut world = with_mirror(3, 9);
    world.runtime.stop = SECOND * 3_600..=SECOND * 3_600;
    set_full(&mut world, 0, true);
    restored(&mut world, SECOND * 45);
}

#[test]
fn an_app_goes_on_if_its_home_is_demoted_while_the_mirror_is_turned_on_or_off() {
    for is_on in [false, true] {
        let mut world = match is_on {
            true => with(&[DB], &[("every", "1h")], 4, 6),
            false => with_mirror(4, 6),
        };
        let before = writes(&world, 0);
        world.kill_agent(0);
        let order = update(&mut world, 1, &mirrored(is_on, 2));
        world.order(1, order);
        demote_home(&mut world);
        pass(&mut world, SECOND / 2);
        world.boot(0);
        pass(&mut world, SECOND * 180);
        assert_eq!(
            places(&world).len(),
            1,
            "{is_on}: {:?}",
            view(&mut world, 1).warnings
        );
        assert!(writes(&world, places(&world)[0]).starts_with(&before));
    }
}

#[test]
fn a_replica_takes_over_from_a_demoted_home_whose_task_is_slow_to_stop() {
    let mut world = with_mirror(4, 3);
    world.runtime.stop = SECOND * 8..=SECOND * 8;
    let before = writes(&world, 0);
    demote_home(&mut world);
    let new = restored(&mut world, SECOND * 90);
    assert!(writes(&world, new).starts_with(&before));
    pass(&mut world, SECOND * 60);
    assert_eq!(view(&mut world, 1).warnings, [""; 0]);
}

/// The other replicas have fallen behind, and would need an hour to catch up.
fn with_one_current_replica() -> World {
    let mut world = with_mirror(4, 3);
    world.runtime.copy = SECOND * 3_600..=SECOND * 3_600;
    for machine in 1..4 {
        world.cut_power(machine);
        world.boot(machine);
        pass(&mut world, SECOND * 30);
    }
    assert_warns(&mut world, 1, "writes are on one disk only");
    world
}

#[test]
fn a_demoted_home_gives_up_a_move_of_its_mirror() {
    let mut world = with_one_current_replica();
    let order = crate::volume_moves::move_to(&mut world, 1, Some(2));
    ordered(&mut world, 1, order);
    pass(&mut world, SECOND * 10);
    demote_home(&mut world);
    pass(&mut world, SECOND * 60);
    let peer = world.machines[0].peer.as_ref().unwrap();
    let stages = Vec::from_iter(peer.moves().into_iter().map(|one| one.report.stage));
    assert!(!stages.contains(&MoveStage::Copying), "{stages:?}");
    assert_eq!(places(&world), [0]);
}

#[test]
fn a_demoted_home_with_the_only_current_replica_goes_on_also_after_a_power_cut() {
    let mut world = with_one_current_replica();
    let before = writes(&world, 0);
    demote_home(&mut world);
    for _ in 0..2 {
        pass(&mut world, SECOND * 180);
        assert_eq!(places(&world), [0]);
        assert!(writes(&world, 0).starts_with(&before));
        assert_warns(&mut world, 1, "shoal node promote");
        world.cut_power(0);
        world.boot(0);
    }
}

fn demote_home(world: &mut World) {
    let node = world.machines[0].id();
    let known = view(world, 1).nodes[&node].clone();
    let spec = shoal_scheduler::spec::NodeSpec {
        role: "worker".to_owned(),
        ..known.spec
    };
    world.order(
        1,
        Order::UpdateNode {
            node,
            version: known.version,
            spec,
        },
    );
}

#[test]
fn a_power_cut_of_the_new_primary_at_any_moment_of_a_takeover_leaves_a_current_replica() {
    for step in 0..12 {
        let mut world = with_mirror(3, 11);
        let before = writes(&world, 0);
        world.runtime.copy = SECOND * 3_600..=SECOND * 3_600;
        let service = *view(&mut world, 0).services.keys().next().unwrap();
        let node = Some(world.machines[2].id());
        world.order(
            0,
            Order::MoveVolume {
                service,
                slot: shoal_scheduler::task::Slot::Number(1),
                node,
                rate_max: 0,
            },
        );
        assert!(until(&mut world, SECOND * 30, |world| places(world).is_empty()));
        pass(&mut world, SECOND / 3 * step);
        world.cut_power(2);
        assert!(
            until(&mut world, SECOND * 60, |world| !places(world).is_empty()),
            "step {step}"
        );
        assert!(writes(&world, places(&world)[0]).starts_with(&before));
    }
}

/// The mirror is turned on while the old home is cut off, and brings the data back before that has looked at its files.
#[test]
fn writes_that_a_returning_mirror_replaces_are_reported() {
    let (mut world, newer) = with_uncopied_write(1);
    world.links.partition(&[0], &[1, 2]);
    let new = restored(&mut world, SECOND * 120);
    deploy(&mut world, new, &mirrored(true, 0));
    let mut at_home = mirrored(true, 0);
    at_home["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.hostname==n1"]);
    deploy(&mut world, new, &at_home);
    world.links.mend();
    assert!(until(&mut world, SECOND * 120, |world| places(world) == [0]));
    pass(&mut world, SECOND * 10);
    let [aside] = &copies(&mut world, new).set_aside[..] else {
        panic!("users are not told");
    };
    assert_eq!(aside.node, world.machines[0].id());
    let mut kept = world.machines[0].snapshots.values();
    assert!(kept.any(|one| one["data"].writes.starts_with(&newer)));
}
