//! A healthy home keeps its data through outages of the network and of the power, and loses nothing by a shutdown.

use shoal_scheduler::recovery::BOOT_TIME;

use super::*;

fn assert_stays(world: &mut World, before: &[TaskId]) {
    pass(world, SECOND * 90);
    assert_eq!(places(world), [0]);
    assert!(writes(world, 0).starts_with(before));
    assert_eq!(copies(world, 0).restore, None);
}

#[test]
fn an_outage_of_the_switch_does_not_count_as_an_absence_of_the_home() {
    for (seed, delay) in (0..).zip([1, 10, 60, 240]) {
        let (mut world, before) = with_uncopied_write(seed);
        world.links.partition(&[0], &[1, 2]);
        world.links.partition(&[1], &[2]);
        pass(&mut world, BOOT_TIME * 2);
        world.links.mend();
        world.links.partition(&[0], &[1, 2]);
        pass(&mut world, SECOND * delay);
        world.links.mend();
        assert_stays(&mut world, &before);
    }
}

#[test]
fn after_a_blackout_the_home_gets_time_to_boot_but_not_for_ever() {
    for returns in [true, false] {
        let (mut world, before) = with_uncopied_write(1);
        for machine in 0..3 {
            world.cut_power(machine);
        }
        for machine in [1, 2] {
            world.boot(machine);
            pass(&mut world, BOOT_TIME - SECOND * 30);
        }
        assert_warns(&mut world, 1, "after 5m");
        if returns {
            world.boot(0);
            assert_stays(&mut world, &before);
        } else {
            restored(&mut world, SECOND * 60);
        }
    }
}

#[test]
fn a_shutdown_loses_no_write() {
    for seed in 0..5 {
        let (mut world, before) = with_uncopied_write(seed);
        world.leave(0);
        let new = restored(&mut world, SECOND * 50);
        assert!(writes(&world, new).starts_with(&before));
        assert!(copies(&mut world, new).restore.unwrap().is_lossless());
    }
}

#[test]
fn a_reboot_moves_nothing_and_its_last_copy_is_not_the_last_one_afterwards() {
    let (mut world, before) = with_uncopied_write(2);
    find(&mut world, 0, Finding::Reboots);
    world.leave(0);
    pass(&mut world, SECOND * 240);
    assert_warns(&mut world, 1, "which is rebooting");
    world.boot(0);
    assert_stays(&mut world, &before);
    world.cut_power(0);
    let new = restored(&mut world, SECOND * 40);
    assert!(!copies(&mut world, new).restore.unwrap().is_lossless());
}

#[test]
fn a_restore_is_dropped_if_the_home_returns_before_its_end() {
    let (mut world, before) = with_uncopied_write(3);
    world.runtime.copy = SECOND * 60..=SECOND * 60;
    world.cut_power(0);
    pass(&mut world, SECOND * 40);
    assert_warns(&mut world, 1, "is restoring");
    world.boot(0);
    assert_stays(&mut world, &before);
}

#[test]
fn the_last_machine_is_told_the_way_that_loses_least() {
    for (last, words) in [
        (0, "go on alone without any loss: shoal recover db --force"),
        (1, "start n1 if you can"),
    ] {
        let (mut world, _) = with_uncopied_write(4);
        for machine in (0..3).filter(|machine| *machine != last) {
            world.cut_power(machine);
        }
        pass(&mut world, BOOT_TIME * 2);
        assert_eq!(places(&world), [0; 0]);
        assert_warns(&mut world, last, words);
        assert!(!format!("{:?}", view(&mut world, last).pending).contains("release"));
    }
}

#[test]
fn users_are_offered_no_older_copy_while_the_home_makes_its_last_one() {
    let (mut world, _) = with_uncopied_write(5);
    let offered = |world: &World| {
        let mut overview = world.machines[1].peer.as_ref().unwrap().data_overview();
        overview.copied.remove(0).restorable
    };
    world.runtime.copy = SECOND * 15..=SECOND * 15;
    world.leave(0);
    pass(&mut world, SECOND * 10);
    assert_eq!(offered(&world), None);
    pass(&mut world, SECOND * 15);
    assert!(offered(&world).is_some());
}

#[test]
fn without_a_lease_users_must_confirm_that_a_silent_home_is_off() {
    let mut world = with(&[DB], &[("restore_after", "never")], 3, 1);
    world.links.partition(&[0], &[1, 2]);
    pass(&mut world, SECOND * 60);
    assert_warns(&mut world, 1, "If n1 is off: shoal recover db --force");
}

#[test]
fn only_a_protected_task_without_restarts_runs_again_after_a_power_cut() {
    let mut world = World::cluster(1, Profile::Lan, 1);
    let (mut web, mut plain) = (spec("web", &[]), spec("plain", &[]));
    web["Labels"] = json!({shoal_scheduler::spec::ServiceSpec::COPIES_LABEL: "2"});
    for spec in [&mut web, &mut plain] {
        spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = json!([]);
    }
    for mut spec in [spec(DB, &[("restore_after", "never")]), web, plain] {
        spec["TaskTemplate"]["RestartPolicy"] = json!({"Condition": "none"});
        let spec_json = spec.to_string();
        ordered(&mut world, 0, Order::CreateService { spec_json });
    }
    let counts = |world: &mut World| {
        pass(world, SECOND * 60);
        [DB, "web", "plain"].map(|name| world.running_tasks(name).len())
    };
    assert_eq!(counts(&mut world), [1, 1, 1]);
    world.cut_power(0);
    world.boot(0);
    assert_eq!(counts(&mut world), [1, 1, 0]);
}

#[test]
fn the_last_copy_waits_for_a_long_grace_period() {
    let (mut world, _) = with_uncopied_write(6);
    let mut slow = spec(DB, &[("every", "1h")]);
    slow["TaskTemplate"]["ContainerSpec"]["StopGracePeriod"] = json!(600_000_000_000_u64);
    let order = update(&mut world, 0, &slow);
    ordered(&mut world, 0, order);
    pass(&mut world, SECOND * 30);
    world.runtime.stop = SECOND * 590..=SECOND * 590;
    world.leave(0);
    let new = restored(&mut world, SECOND * 700);
    assert!(copies(&mut world, new).restore.unwrap().is_lossless());
}

#[test]
fn a_standstill_does_not_use_up_the_wait_of_a_home_that_boots_alone() {
    let mut world = with(&[DB], &[("restore_after", "never")], 3, 1);
    world.cut_power(0);
    world.links.partition(&[0], &[1, 2]);
    world.boot(0);
    pass(&mut world, SECOND);
    world.freeze(0, SECOND * 20);
    assert!(!until(&mut world, SECOND * 23, |world| !places(world).is_empty()));
    assert!(until(&mut world, SECOND * 10, |world| places(world) == [0]));
}

#[test]
fn a_copy_that_failed_on_a_former_home_is_no_trouble_after_a_move() {
    let mut world = with(&[DB], &[], 3, 1);
    world.cut_power(2);
    pass(&mut world, SECOND * 60);
    let before = copies(&mut world, 0);
    assert_eq!(before.troubles.len(), 1);
    let order = Order::MoveVolume {
        service: before.service,
        slot: before.slot,
        node: Some(world.machines[1].id()),
        rate_max: 0,
    };
    ordered(&mut world, 0, order);
    assert_eq!(restored(&mut world, SECOND * 60), 1);
    world.boot(2);
    pass(&mut world, SECOND * 120);
    let after = copies(&mut world, 0);
    assert_eq!((after.kept.len(), after.troubles), (2, Vec::new()));
}

#[test]
fn the_copy_of_a_keeper_that_stands_in_counts_as_newer_than_the_others_of_its_round() {
    for seed in 0..4 {
        let mut world = with(&[DB], &[], 5, seed);
        let has = |world: &World, machine: usize, all: &[TaskId]| {
            let mut kept = world.machines[machine].snapshots.values();
            kept.any(|one| one["data"].writes == all)
        };
        let keepers = Vec::from_iter((1..5).filter(|one| has(&world, *one, &writes(&world, 0))));
        world.runtime.copy = SECOND * 2..=SECOND * 2;
        world.machines[keepers[usize::from(seed % 2 == 0)]].refuses_rounds = true;
        write(&mut world, 0, "data");
        let (first, steady) = (writes(&world, 0), keepers[1 - usize::from(seed % 2 == 0)]);
        assert!(until(&mut world, SECOND * 30, |world| has(
            world, steady, &first
        )));
        write(&mut world, 0, "data");
        let all = writes(&world, 0);
        pass(&mut world, SECOND * 4);
        assert!((1..5).any(|one| has(&world, one, &all)) && !has(&world, steady, &all));
        world.cut_power(0);
        let home = restored(&mut world, SECOND * 120);
        assert!(writes(&world, home).starts_with(&all), "seed {seed}");
    }
}
