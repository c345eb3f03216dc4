//! Tasks of which their node or the others learn too late.

use std::collections::BTreeSet;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{order::Order, task::TaskId, update::Stage};
use shoal_sim::{World, marks};

use super::{SECOND, lose_store};
use crate::{
    ordering::{create_service, ordered},
    updates::{comes_to, deploy, of, running, spec, update},
};

#[test]
fn a_run_counts_that_ended_while_its_node_lost_its_store() {
    let mut world = World::cluster(3, Profile::Lan, 1);

    let spec = json!({
        "Name": "sums",
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": ["crashes"]},
            "RestartPolicy": {"Condition": "none"},
            "Placement": {"Constraints": ["node.hostname==n2"]},
        },
        "Mode": {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}},
    });
    let spec_json = spec.to_string();
    world.order(0, Order::CreateService { spec_json });
    assert!(world.run_until(SECOND * 60, |world| world.runs_exactly("sums", 1)));
    let mut made = BTreeSet::from_iter(world.running_tasks("sums"));
    world.links.partition(&[1], &[0, 2]);
    assert!(world.run_until(SECOND * 60, |world| world.runs_exactly("sums", 0)));
    lose_store(&mut world, 1);
    world.links.mend();
    marks::expect("run-ended-before-its-job-was-known", || {
        world.boot(1);
        let end = world.now() + SECOND * 120;
        while world.next_event(end).is_some() {
            made.extend(world.running_tasks("sums"));
        }
    });
    let view = crate::volume_moves::view(&mut world, 0);
    let job = view.services.values().next().unwrap().job.unwrap();
    assert_eq!((made.len(), job.failed), (1, 1));
}

/// The task of a bad update crashes while its node is frozen.
#[test]
fn a_frozen_node_completes_no_bad_update() {
    let config = json!({"Monitor": 3_000_000_000_u64, "FailureAction": "rollback"});
    marks::expect("finished-update-goes-on", || {
        for seconds in 4..7 {
            let mut world = World::cluster(3, Profile::Edge, seconds.into());
            deploy(&mut world, 1, &config);
            update(&mut world, 0, Some(spec("crashes", 1, &config)));
            assert!(world.run_until(SECOND * 10, |world| running(world) == of("crashes", 1)));
            let machine = world.running_tasks("web")[0].0;
            world.run_for(SECOND / 10);
            world.freeze(machine, SECOND * seconds);
            comes_to(&mut world, Stage::RollbackCompleted, SECOND * 60);
            assert_eq!(running(&world), of("serve", 1), "{seconds} s");
        }
    });
}

/// A partition heals just after the other side has stopped its task of a global service.
#[test]
fn an_update_counts_the_slot_of_a_node_that_has_just_returned() {
    let global = |command| {
        let mut spec: serde_json::Value = spec(command, 0, &json!({})).parse().unwrap();
        spec["Mode"] = json!({"Global": {}});

        spec.to_string()
    };
    marks::expect("update-meets-a-returned-node", || {
        for seconds in [10, 30, 65] {
            let mut world = World::cluster(4, Profile::Lan, 1);
            let spec_json = global("serve");
            ordered(&mut world, 0, Order::CreateService { spec_json });
            world.run_for(SECOND * 20);
            world.runtime.start = SECOND * 20..=SECOND * 20;
            (world.machines.iter_mut()).for_each(|one| one.planning = SECOND);
            update(&mut world, 0, Some(global("other")));
            world.links.partition(&[3], &[0, 1, 2]);
            world.run_for(SECOND * seconds);
            world.links.mend();
            // Each side may have stopped a task. No further one stops while these are missing.
            let least = world.running_tasks("web").len().min(3);
            let end = world.now() + SECOND * 120;
            while world.next_event(end).is_some() {
                assert!(world.running_tasks("web").len() >= least, "{seconds} s");
            }
            comes_to(&mut world, Stage::Completed, SECOND * 600);
        }
    });
}

#[test]
fn of_two_equal_tasks_that_an_agent_finds_in_one_slot_one_stays() {
    let mut world = World::cluster(1, Profile::Lan, 1);
    create_service(&mut world, "web", "scratch", &json!({"Global": {}}));
    assert!(world.run_until(SECOND * 10, |world| world.runs_exactly("web", 1)));
    world.kill_agent(0);
    let tasks = &mut world.machines[0].tasks;
    let mut second = tasks.values().next().unwrap().clone();
    second.report.id = TaskId(7);
    tasks.insert(second.report.id, second);
    marks::expect("the slot has another task", || {
        world.boot(0);
        world.run_for(SECOND * 30);
    });
    assert!(world.runs_exactly("web", 1));
}
