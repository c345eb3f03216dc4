//! A service waits for those on which it depends: at its first start, and after a power cut of all machines.

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::order::Order;
use shoal_sim::World;

use crate::{
    ordering::ordered,
    volume_moves::{SECOND, update},
};

fn create(world: &mut World, by: usize, name: &str, (machine, depends_on): (&str, &str)) {
    let spec = json!({
        "Name": name,
        "Labels": {"shoal.depends_on": depends_on},
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": ["serve"]},
            "Placement": {"Constraints": [format!("node.hostname{machine}")]},
        },
    });
    ordered(
        world,
        by,
        Order::CreateService {
            spec_json: spec.to_string(),
        },
    );
}

fn runs(world: &World) -> [usize; 2] {
    ["db", "web"].map(|name| world.running_tasks(name).len())
}

#[test]
fn a_service_waits_at_its_first_start_and_after_a_power_cut_but_not_when_it_moves() {
    for seed in 0..10 {
        let mut world = World::cluster(3, Profile::Lan, seed);
        create(&mut world, 0, "web", ("!=n1", "db:service_healthy"));
        assert!(!world.run_until(SECOND * 60, |world| runs(world) != [0, 0]));
        create(&mut world, 0, "db", ("==n1", ""));
        assert!(
            world.run_until(SECOND * 10, |world| runs(world) == [1, 1]),
            "seed {seed}"
        );
        world.run_for(SECOND * 10);

        for machine in 0..3 {
            world.cut_power(machine);
        }
        (1..3).for_each(|machine| world.boot(machine));
        assert!(
            !world.run_until(SECOND * 300, |world| runs(world) != [0, 0]),
            "seed {seed}"
        );
        world.boot(0);
        assert!(
            world.run_until(SECOND * 60, |world| runs(world) == [1, 1]),
            "seed {seed}"
        );
        world.run_for(SECOND * 10);

        world.cut_power(0);
        world.run_for(SECOND * 10);
        world.cut_power(world.running_tasks("web")[0].0);
        assert!(
            world.run_until(SECOND * 120, |world| runs(world) == [0, 1]),
            "seed {seed}"
        );
    }
}

#[test]
fn neither_an_optional_service_nor_a_cycle_from_a_partition_blocks_for_ever() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    world.links.partition(&[0, 1], &[2, 3]);
    create(&mut world, 0, "web", ("==n1", "db"));
    create(&mut world, 2, "db", ("==n3", "web"));
    create(&mut world, 0, "cache", ("==n1", "missing:optional"));
    assert!(!world.run_until(SECOND * 60, |world| world.runs_exactly("cache", 1)));
    world.links.mend();
    assert!(world.run_until(SECOND * 120, |world| runs(world) == [1, 1]
        && world.runs_exactly("cache", 1)));
}

#[test]
fn a_new_version_waits_for_its_migration_and_a_failed_run_does_not_count() {
    for schedule in [json!({}), json!({"shoal.schedule": "* * * * *"})] {
        let mut world = World::cluster(3, Profile::Lan, 1);
        let job = |command: &str| {
            json!({
                "Name": "migrate", "Labels": schedule, "Mode": {"ReplicatedJob": {}},
                "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": [command]}, "RestartPolicy": {"Condition": "none"}},
            })
        };
        let web = |version: &str| {
            json!({
                "Name": "web", "Labels": {"shoal.depends_on": "migrate:service_completed_successfully"},
                "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve", version]}},
            })
        };
        let change = |world: &mut World, spec| {
            let order = update(world, 0, &spec);
            ordered(world, 0, order);
            world.run_for(SECOND * 90);
            runs(world)[1]
        };
        for spec in [job("ends"), web("1")] {
            ordered(
                &mut world,
                0,
                Order::CreateService {
                    spec_json: spec.to_string(),
                },
            );
        }
        assert!(world.run_until(SECOND * 90, |world| runs(world) == [0, 1]));
        world.run_for(SECOND * 10);
        assert_eq!(
            [job("crashes"), web("2"), job("ends")].map(|spec| change(&mut world, spec)),
            [1, 0, 1],
            "{schedule}"
        );
    }
}

/// While several services are created, nodes know different loads.
#[test]
fn a_task_that_never_restarts_starts_on_one_node_while_other_services_are_created() {
    for (seed, pause) in (0..).zip(0..200) {
        let mut world = World::cluster(3, Profile::Lan, seed);
        let names = ["a", "b", "c", "d", "e", "f"];
        let is_doubled =
            |world: &World| names.iter().any(|name| world.running_tasks(name).len() > 1);
        for (number, name) in names.iter().enumerate() {
            let spec = json!({
                "Name": name,
                "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}, "RestartPolicy": {"Condition": "none"}},
            });
            world.order(
                number % 3,
                Order::CreateService {
                    spec_json: spec.to_string(),
                },
            );
            assert!(
                !world.run_until(SECOND / 1_000 * pause, is_doubled),
                "seed {seed}"
            );
        }
        assert!(!world.run_until(SECOND * 10, is_doubled), "seed {seed}");
        assert!(
            names.iter().all(|name| world.runs_exactly(name, 1)),
            "seed {seed}"
        );
    }
}

/// Docker starts such a container at boot, too.
#[test]
fn after_a_power_cut_a_service_of_an_app_does_not_wait_for_one_that_its_owner_has_stopped() {
    let mut world = World::cluster(1, Profile::Lan, 1);
    let db = |replicas: u64| {
        json!({
            "Name": "db",
            "Labels": {shoal_scheduler::spec::ServiceSpec::DIALECT_LABEL: "compose"},
            "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
            "Mode": {"Replicated": {"Replicas": replicas}},
        })
    };
    let spec_json = db(1).to_string();
    ordered(&mut world, 0, Order::CreateService { spec_json });
    create(&mut world, 0, "web", ("==n1", "db:service_healthy"));
    assert!(world.run_until(SECOND * 10, |world| runs(world) == [1, 1]));
    let stop = update(&mut world, 0, &db(0));
    ordered(&mut world, 0, stop);
    assert!(world.run_until(SECOND * 10, |world| runs(world) == [0, 1]));
    world.cut_power(0);
    world.boot(0);
    assert!(world.run_until(SECOND * 30, |world| runs(world) == [0, 1]));
}
