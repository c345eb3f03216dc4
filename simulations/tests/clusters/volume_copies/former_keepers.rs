//! A machine that has stopped getting copies still has its last one.

use super::*;

/// The first machine is the home. Its only keeper was away for a while, so another one has got the copies. Returns the
/// former keeper, the present one, and the writes that the former one has.
fn with_former_keeper() -> (World, [usize; 2], Vec<TaskId>) {
    let mut world = with(&[DB], &[("copies", "1"), ("every", "5m")], 5, 1);
    let keeper = |world: &mut World| {
        let node = copies(world, 0).kept[0].node;
        let index = world.machines.iter().position(|one| one.id() == node);
        index.expect("the keeper is a machine")
    };
    let (former, old) = (keeper(&mut world), writes(&world, 0));
    world.cut_power(former);
    write(&mut world, 0, "data");
    pass(&mut world, SECOND * 700);
    world.boot(former);
    pass(&mut world, SECOND * 700);
    let present = keeper(&mut world);
    assert!(present != former && copies(&mut world, 0).kept.len() == 1);
    (world, [former, present], old)
}

fn lose(world: &mut World, machine: usize, by: usize) {
    let node = world.machines[machine].id();
    world.cut_power(machine);
    ordered(world, by, Order::RemoveNode { node, force: true });
}

#[test]
fn an_app_goes_on_with_the_copy_of_a_former_keeper_if_all_newer_data_is_lost() {
    let (mut world, [former, present], old) = with_former_keeper();
    world.cut_power(0);
    lose(&mut world, present, former);
    lose(&mut world, 0, former);
    let new = restored(&mut world, SECOND * 600);
    assert!(!old.is_empty() && writes(&world, new).starts_with(&old));
}

#[test]
fn an_app_waits_for_its_keeper_although_a_former_one_is_up() {
    let (mut world, [_, present], _) = with_former_keeper();
    let all = writes(&world, 0);
    world.cut_power(0);
    world.cut_power(present);
    pass(&mut world, SECOND * 600);
    assert!(places(&world).is_empty());
    world.boot(present);
    let new = restored(&mut world, SECOND * 600);
    assert!(writes(&world, new).starts_with(&all));
}

/// An agent keeps a standby for as long as an entry names it.
#[test]
fn the_copy_of_a_former_keeper_is_forgotten_after_a_day() {
    let (mut world, [former, _], _) = with_former_keeper();
    let id = world.machines[former].id().to_string();
    let is_recorded = |world: &World| {
        let registry = world.machines[0].peer.as_ref().unwrap().registry();
        let mut entries = registry.of_kind("system", shoal_scheduler::registry::kind::VOLUME_COPY);
        entries.any(|(key, ..)| key.name.contains(&id))
    };
    for (hours, is_expected) in [(23, true), (2, false)] {
        // Simulating a whole day would take a minute.
        let time = SECOND * 3_600 * hours;
        (0..world.machines.len()).for_each(|machine| world.freeze(machine, time));
        world.run_for(time + SECOND * 700);
        assert_eq!(is_recorded(&world), is_expected, "{hours}");
    }
}
