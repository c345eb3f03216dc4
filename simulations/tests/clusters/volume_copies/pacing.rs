//! Which rounds are left out, and who does not wait for whom.

use std::collections::BTreeSet;

use super::*;

/// The app writes once a second.
fn pass_writing(world: &mut World, seconds: u32) {
    for _ in 0..seconds {
        write(world, 0, "data");
        pass(world, SECOND);
    }
}

fn has_copy_of_all(world: &World, keeper: usize) -> bool {
    let mut kept = world.machines[keeper].snapshots.values();
    kept.any(|one| one["data"].writes == writes(world, 0))
}

/// Two rounds have paused the app in vain. Further keepers could have stood in.
fn with_long_pauses(changed: &[(&str, &str)]) -> World {
    let mut world = with(&[DB], changed, 5, 1);
    world.machines[0].pauses_too_long = true;
    pass_writing(&mut world, 300);
    assert_eq!(world.machines[0].long_pauses, 2);
    world
}

#[test]
fn rounds_that_pause_an_app_in_vain_get_rarer_until_one_succeeds() {
    let mut world = with_long_pauses(&[]);
    assert_warns(&mut world, 1, "the pause is too short");
    pass(&mut world, SECOND * 1_200);
    assert_eq!(world.machines[0].long_pauses, 3);
    world.machines[0].pauses_too_long = false;
    pass(&mut world, SECOND * 400);
    write(&mut world, 0, "data");
    pass(&mut world, SECOND * 15);
    assert!((1..5).any(|keeper| has_copy_of_all(&world, keeper)));
}

#[test]
fn an_app_that_was_paused_in_vain_gets_a_copy_when_it_stops() {
    let (mut world, mut stopped) = (with_long_pauses(&[]), spec(DB, &[]));
    stopped["Mode"]["Replicated"]["Replicas"] = json!(0);
    let order = update(&mut world, 0, &stopped);
    ordered(&mut world, 0, order);
    pass(&mut world, SECOND * 15);
    assert!((1..5).any(|keeper| has_copy_of_all(&world, keeper)));
}

#[test]
fn a_dump_is_still_copied_after_pauses_in_vain() {
    let mut world = with_long_pauses(&[("before", "dump")]);
    pass(&mut world, SECOND * 15);
    assert!((1..5).any(|keeper| has_copy_of_all(&world, keeper)));
}

/// The rounds of the other keeper are newer than its record.
#[test]
fn a_keeper_that_was_away_is_the_one_that_is_behind() {
    let mut world = with(&[DB], &[("every", "1m")], 3, 1);
    let current = |world: &World| {
        let overview = world.machines[0].peer.as_ref().unwrap().data_overview();
        overview.current_keepers["db.1"].clone()
    };
    let [away, other] = [1, 2].map(|machine| world.machines[machine].id());
    assert_eq!(current(&world), BTreeSet::from([away, other]));
    world.cut_power(1);
    pass_writing(&mut world, 100);
    assert_eq!(current(&world), BTreeSet::from([other]));
    world.kill_agent(0);
    world.boot(0);
    pass(&mut world, SECOND * 8);
    assert_eq!(current(&world), BTreeSet::from([other]));
    world.boot(1);
    pass_writing(&mut world, 100);
    assert_eq!(current(&world), BTreeSet::from([away, other]));
}
