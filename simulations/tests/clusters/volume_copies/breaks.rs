//! A short break of the network or of the agent stops no task with copies, and a long one only freezes it.

use super::*;

fn household(seed: u64) -> World {
    let mut world = with(&[DB], &[("restore_after", "1m")], 3, seed);
    pass(
        &mut world,
        SECOND * u32::try_from(seed).unwrap_or_default() / 2,
    );
    world
}

fn switch_off(world: &mut World) {
    world.links.partition(&[0], &[1, 2]);
    world.links.partition(&[1], &[2]);
}

fn is_frozen(world: &World) -> bool {
    world.machines[0]
        .tasks
        .values()
        .any(|task| task.is_frozen())
}

#[track_caller]
fn assert_runs_on(world: &mut World, time: Duration) {
    let task = world.running_tasks(DB);
    assert!(!until(world, time, |world| world.running_tasks(DB) != task));
}

#[test]
fn thirty_seconds_without_network_or_agent_stop_nothing() {
    for seed in 0..6 {
        let mut world = household(seed);
        match seed % 3 {
            0 => switch_off(&mut world),
            1 => world.links.partition(&[0], &[1, 2]),
            _ => world.kill_agent(0),
        }
        assert_runs_on(&mut world, SECOND * 30);
        match seed % 3 {
            2 => world.boot(0),
            _ => world.links.mend(),
        }
        assert_runs_on(&mut world, SECOND * 120);
    }
}

#[test]
fn the_same_task_goes_on_soon_after_a_long_outage_of_the_switch() {
    for seed in 0..6 {
        let mut world = household(seed);
        let task = world.running_tasks(DB);
        switch_off(&mut world);
        pass(&mut world, SECOND * 180);
        assert!(is_frozen(&world));
        assert_warns(&mut world, 0, "is frozen");
        world.links.mend();
        assert!(
            until(&mut world, SECOND * 5, |world| world.running_tasks(DB)
                == task),
            "{seed}"
        );
        assert_runs_on(&mut world, SECOND * 120);
    }
}

#[test]
fn a_frozen_task_goes_on_although_its_agent_and_the_voters_have_forgotten_the_lease() {
    let mut world = household(1);
    let task = world.running_tasks(DB);
    world.kill_agent(0);
    for machine in [1, 2] {
        world.cut_power(machine);
    }
    pass(&mut world, SECOND * 90);
    world.boot(0);
    pass(&mut world, SECOND * 90);
    assert!(is_frozen(&world));
    world.boot(1);
    assert!(until(&mut world, SECOND * 30, |world| world
        .running_tasks(DB)
        == task));
}

#[test]
fn a_frozen_task_never_runs_again_after_a_restore_even_if_the_new_home_is_dead() {
    for seed in 0..6 {
        let mut world = household(seed);
        let task = world.running_tasks(DB);
        world.links.partition(&[0], &[1, 2]);
        let new = restored(&mut world, SECOND * 75);
        assert!(is_frozen(&world));
        pass(&mut world, SECOND * 10);
        if seed % 2 == 0 {
            world.cut_power(new);
            pass(&mut world, SECOND * 90);
        }
        world.links.mend();
        assert!(
            !until(&mut world, SECOND * 60, |world| world.running_tasks(DB)
                == task),
            "{seed}"
        );
        assert!(!is_frozen(&world));
    }
}

#[test]
fn a_restore_after_a_removal_waits_for_the_end_of_the_lease() {
    let mut world = household(2);
    world.links.partition(&[0], &[1, 2]);
    pass(&mut world, SECOND * 10);
    let node = world.machines[0].id();
    ordered(&mut world, 1, Order::RemoveNode { node, force: true });
    assert_runs_on(&mut world, SECOND * 30);
    restored(&mut world, SECOND * 90);
}

#[test]
fn neither_a_move_nor_a_home_after_a_blackout_waits_for_the_grace() {
    let mut world = household(3);
    for machine in 0..3 {
        world.cut_power(machine);
    }
    for machine in 0..3 {
        world.boot(machine);
    }
    assert!(until(&mut world, SECOND * 20, |world| places(world) == [0]));
    pass(&mut world, SECOND * 5);
    let (service, node) = (copies(&mut world, 0).service, Some(world.machines[1].id()));
    let slot = shoal_scheduler::task::Slot::Number(1);
    ordered(
        &mut world,
        0,
        Order::MoveVolume {
            service,
            slot,
            node,
            rate_max: 0,
        },
    );
    assert_eq!(restored(&mut world, SECOND * 15), 1);
}

#[test]
fn a_protected_app_gets_no_second_container_in_a_break_but_after_a_death() {
    for seed in 0..4 {
        let mut world = World::cluster(3, Profile::Lan, seed);
        for machine in 0..3 {
            world.change_facts(machine, |facts| facts.runtimes.push("docker".into()));
        }
        pass(&mut world, SECOND * 5);
        let web = json!({"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "web"}}});
        for mut spec in [spec(DB, &[("restore_after", "1m")]), web] {
            spec["Labels"] = json!({"com.docker.stack.namespace": "shop", "com.docker.stack.container-name": ""});
            spec["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.feature==compose"]);
            let spec_json = spec.to_string();
            ordered(&mut world, 0, Order::CreateService { spec_json });
        }
        pass(&mut world, SECOND * 90);
        let tasks = world.running_tasks("web");
        let has_changed = |world: &World| world.running_tasks("web") != tasks;
        for seconds in [10, 30, 180] {
            switch_off(&mut world);
            assert!(!until(&mut world, SECOND * seconds, has_changed), "{seed}");
            world.links.mend();
            assert!(!until(&mut world, SECOND * 60, has_changed), "{seed}");
        }
        let machine = world
            .machines
            .iter()
            .position(|one| one.tasks.values().any(|task| task.spec.name == "web"));
        world.cut_power(machine.unwrap());
        assert!(
            until(&mut world, SECOND * 12, |world| world
                .runs_exactly("web", 1)),
            "{seed}"
        );
    }
}
