//! A remedy is offered while its cause lasts. The fuzzer follows those for dead machines.

use shoal_scheduler::{
    condition::{self, Remedy},
    recovery::Drill,
    spec::Availability,
    task::TaskState,
};

use super::*;
use crate::volume_moves::set_availability;

/// What the last machine offers a little later.
fn offered(world: &mut World) -> Vec<Remedy> {
    pass(world, SECOND * 30);
    let peer = world.machines[2].peer.as_mut().expect("the agent runs");
    Vec::from_iter(condition::remedies(&peer.view(), &peer.data_overview()))
}

#[test]
fn a_paused_home_is_to_be_activated_once_its_task_has_ended() {
    let mut world = with(&[DB], &[], 3, 1);
    let order = set_availability(&mut world, 0, 0, Availability::Pause);
    ordered(&mut world, 0, order);
    assert_eq!(offered(&mut world), []);
    let task = world.running_tasks(DB)[0].1;
    world.end_task(0, task, TaskState::Failed, "it has crashed");
    let machine = "n1".to_owned();
    assert_eq!(offered(&mut world), [Remedy::Activate { machine }]);
    let order = set_availability(&mut world, 0, 0, Availability::Active);
    ordered(&mut world, 0, order);
    assert_eq!(offered(&mut world), []);
    assert_eq!(places(&world), [0]);
}

#[test]
fn a_failed_drill_is_to_be_repeated_until_one_passes() {
    let mut world = with(&[DB], &[], 3, 1);
    let mut drill = Drill::default();
    (drill.app, drill.service) = (DB.to_owned(), copies(&mut world, 0).service);
    (drill.at, drill.failure) = (1, Some("it does not start".to_owned()));
    find(&mut world, 1, Finding::Drilled(Box::new(drill.clone())));
    let again = Remedy::Drill {
        app: DB.to_owned(),
        is_of_backup: false,
    };
    assert_eq!(offered(&mut world), [again]);
    (drill.at, drill.failure) = (2, None);
    find(&mut world, 1, Finding::Drilled(Box::new(drill)));
    assert_eq!(offered(&mut world), []);
}
