//! What other shops hear of an ordinary service that keeps crashing.

use shoal_scheduler::task::TaskState;

use super::*;

/// The state of the task that a machine sees in the only slot.
fn seen(world: &mut World, machine: usize) -> Option<(TaskId, TaskState)> {
    let view = view(world, machine);
    let mut reports = view.tasks.values().map(|task| &task.report);
    reports
        .find(|one| !one.state.is_terminal())
        .map(|one| (one.id, one.state))
}

fn looping(restart_policy: &Value) -> World {
    let mut world = fleet(2, 1);
    demote_all(&mut world);
    world.runtime.crash_share = 1.0;
    let spec = json!({"Name": "broken", "TaskTemplate": {
        "ContainerSpec": {"Image": "scratch", "Command": ["serve"]},
        "Placement": {"Constraints": ["node.labels.shoal.zone==shop-1"]},
        "RestartPolicy": restart_policy,
    }});
    deploy(&mut world, &spec).unwrap();
    world.run_for(MINUTE);
    world
}

#[test]
fn only_the_head_office_hears_of_each_crash_and_all_hear_that_the_task_stays_up() {
    let mut world = looping(&json!({}));
    let before = [0, 4].map(|machine| seen(&mut world, machine).unwrap());
    world.run_for(MINUTE);
    assert_ne!(seen(&mut world, 0), Some(before[0]));
    assert_eq!(seen(&mut world, 4), Some(before[1]));
    world.runtime.crash_share = 0.0;
    world.run_for(SECOND * 30);
    let (_, task) = world.running_tasks("broken")[0];
    assert_eq!(seen(&mut world, 4), Some((task, TaskState::Running)));
}

#[test]
fn all_hear_that_the_restarts_have_ended() {
    let mut world = looping(&json!({"MaxAttempts": 15}));
    assert!(seen(&mut world, 4).is_some());
    world.run_for(MINUTE * 3);
    assert_eq!(seen(&mut world, 4), None);
}
