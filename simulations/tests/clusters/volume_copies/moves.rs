//! A move leaves no copy behind that lacks the writes from before it.

use super::*;
use crate::volume_moves::move_to;

/// Moves data with a write that no copy has to the second machine, until that has it. Returns all writes, too.
fn just_sent(seed: u64) -> (World, Vec<TaskId>) {
    let (mut world, all) = with_uncopied_write(seed);
    let order = move_to(&mut world, 0, Some(1));
    world.order(0, order);
    let is_sent = |world: &World| writes(world, 1).starts_with(&all);
    assert!(until(&mut world, SECOND * 30, is_sent));
    (world, all)
}

#[track_caller]
fn assert_goes_on_with(world: &mut World, all: &[TaskId]) {
    pass(world, SECOND * 90);
    let [home] = places(world)[..] else {
        panic!("{:?}", view(world, 2).pending);
    };
    assert!(writes(world, home).starts_with(all));
}

#[test]
fn the_death_of_the_new_home_just_after_a_move_loses_no_earlier_write() {
    for seed in 0..4 {
        let (mut world, all) = just_sent(seed);
        assert!(until(&mut world, SECOND * 30, |world| places(world) == [1]));
        world.cut_power(1);
        assert_goes_on_with(&mut world, &all);
    }
}

#[test]
fn the_death_of_the_old_home_just_before_the_handover_loses_no_write() {
    for seed in 0..4 {
        let (mut world, all) = just_sent(seed);
        world.cut_power(0);
        assert_goes_on_with(&mut world, &all);
    }
}

#[test]
fn a_move_does_not_wait_long_for_a_slow_copy() {
    let (mut world, all) = with_uncopied_write(1);
    // The move's own last copy takes a tenth of this.
    world.runtime.copy = SECOND * 100..=SECOND * 100;
    let order = move_to(&mut world, 0, Some(1));
    world.order(0, order);
    assert!(until(&mut world, SECOND * 130, |world| places(world).is_empty()));
    assert!(until(&mut world, SECOND * 30, |world| places(world) == [1]));
    assert!(writes(&world, 1).starts_with(&all));
}

#[test]
fn the_files_of_the_old_home_win_over_a_copy_that_has_missed_the_last_round() {
    for seed in 0..4 {
        let mut world = with(&[DB], &[], 3, seed);
        world.machines[2].refuses_rounds = true;
        write(&mut world, 0, "data");
        // The old home has told all others that its rounds fail.
        pass(&mut world, SECOND * 15);
        let (all, order) = (writes(&world, 0), move_to(&mut world, 0, Some(1)));
        world.order(0, order);
        assert!(until(&mut world, SECOND * 30, |world| places(world) == [1]));
        world.cut_power(1);
        world.machines[2].refuses_rounds = false;
        shoal_sim::marks::expect("left-files-are-restored", || {
            assert_goes_on_with(&mut world, &all);
        });
    }
}
