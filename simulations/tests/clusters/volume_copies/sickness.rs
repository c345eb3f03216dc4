//! Data leaves a machine whose engine or disk has failed, with all its writes, and only for a better place.

use super::*;

fn set_engine_lost(world: &mut World, machine: usize, is_lost: bool) {
    let trouble = if is_lost { "no answer" } else { "" };
    world.change_facts(machine, |facts| facts.engine_trouble = trouble.to_owned());
}

#[test]
fn data_leaves_a_sick_machine_with_all_its_writes_and_does_not_return() {
    for sicken in [set_full, set_engine_lost] {
        let (mut world, before) = with_uncopied_write(1);
        sicken(&mut world, 0, true);
        let new = restored(&mut world, SECOND * 30);
        assert!(writes(&world, new).starts_with(&before));
        sicken(&mut world, 0, false);
        pass(&mut world, SECOND * 600);
        assert_eq!(places(&world), [new]);
    }
}

#[test]
fn a_brief_sickness_stops_no_task() {
    let (mut world, _) = with_uncopied_write(2);
    let task = world.running_tasks(DB);
    for (is_full, time) in [(true, 5), (false, 120)] {
        set_full(&mut world, 0, is_full);
        pass(&mut world, SECOND * time);
    }
    assert_eq!(world.running_tasks(DB), task);
}

#[test]
fn data_that_can_not_be_read_is_replaced_by_the_newest_copy() {
    let (mut world, before) = with_uncopied_write(3);
    let fault = DiskFault {
        volume: Some("data".to_owned()),
        words: "the disk can't be read".to_owned(),
        is_readable: false,
    };
    find(&mut world, 0, Finding::DiskFaults(vec![fault]));
    let new = restored(&mut world, SECOND * 40);
    assert_eq!(writes(&world, new)[0], before[0]);
    assert!(!copies(&mut world, new).restore.unwrap().is_lossless());
}

#[test]
fn if_all_machines_are_sick_no_task_stops() {
    let (mut world, _) = with_uncopied_write(4);
    let task = world.running_tasks(DB);
    (0..3).for_each(|machine| set_full(&mut world, machine, true));
    pass(&mut world, SECOND * 900);
    assert_eq!(world.running_tasks(DB), task);
    assert_warns(&mut world, 1, "Repair n1");
}

#[test]
fn without_room_for_a_last_copy_no_older_one_is_restored_and_the_task_goes_on() {
    let (mut world, before) = with_uncopied_write(5);
    (1..3).for_each(|machine| world.machines[machine].disk.is_full = true);
    set_full(&mut world, 0, true);
    pass(&mut world, SECOND * 90);
    assert_eq!(places(&world), [0]);
    assert_warns(
        &mut world,
        1,
        "the data can't move: no new copy: the disk is full",
    );
    (1..3).for_each(|machine| world.machines[machine].disk.is_full = false);
    let new = restored(&mut world, SECOND * 240);
    assert!(writes(&world, new).starts_with(&before));
}

/// A voter must store a new lease before it grants it.
#[test]
fn no_task_stops_for_a_healthy_standby_that_could_not_get_the_lease() {
    let (mut world, _) = with_uncopied_write(8);
    let task = world.running_tasks(DB);
    (0..2).for_each(|machine| set_full(&mut world, machine, true));
    pass(&mut world, SECOND * 120);
    assert_eq!(world.running_tasks(DB), task);
    assert_warns(&mut world, 2, "too few machines can write to their disks");
}

#[test]
fn machines_that_are_sick_in_turns_do_not_pass_the_data_around() {
    let (mut world, before) = with_uncopied_write(6);
    let mut visited = vec![0];
    for minute in 0..20 {
        (0..3)
            .for_each(|machine| set_engine_lost(&mut world, machine, (machine + minute) % 2 == 0));
        pass(&mut world, SECOND * 60);
        visited.extend(places(&world));
    }
    visited.dedup();
    assert_eq!(visited, [0, 1]);
    assert!(writes(&world, 1).starts_with(&before));
}

#[test]
fn the_death_of_a_standby_during_the_recovery_loses_nothing() {
    for (delay, standby) in (10..16).zip([1, 2].into_iter().cycle()) {
        let (mut world, before) = with_uncopied_write(7);
        set_engine_lost(&mut world, 0, true);
        until(&mut world, SECOND * delay, |world| {
            places(world) == [standby]
        });
        world.cut_power(standby);
        pass(&mut world, SECOND * 120);
        assert_eq!(places(&world), [3 - standby], "{delay}");
        assert!(writes(&world, 3 - standby).starts_with(&before), "{delay}");
    }
}

#[test]
fn a_dead_voter_that_keeps_data_on_a_full_disk_is_named() {
    let (mut world, _) = with_uncopied_write(9);
    world.cut_power(2);
    pass(&mut world, SECOND * 10);
    set_full(&mut world, 0, true);
    pass(&mut world, SECOND * 60);
    assert_warns(&mut world, 1, "until you start n3");
}

#[test]
fn a_report_of_an_earlier_run_does_not_keep_nodes_syncing() {
    let (mut world, _) = with_uncopied_write(1);
    set_full(&mut world, 1, true);
    pass(&mut world, SECOND * 5);
    world.kill_agent(1);
    world.machines[1].disk.is_full = false;
    world.boot(1);
    pass(&mut world, SECOND * 60);
    assert!(world.reports_agree());
}

#[test]
fn an_engine_that_returns_while_its_loss_is_being_written_counts_as_back() {
    for is_full in [false, true] {
        let mut world = World::cluster(1, Profile::Lan, 1);
        world.machines[0].disk.is_full = is_full;
        for is_lost in [true, false] {
            set_engine_lost(&mut world, 0, is_lost);
        }
        pass(&mut world, SECOND);
        world.machines[0].disk.is_full = false;
        pass(&mut world, SECOND * 60);
        assert_eq!(view(&mut world, 0).troubles(Duration::ZERO), []);
    }
}
