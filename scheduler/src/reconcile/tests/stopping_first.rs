//! Slots whose old task must stop before the next one starts: after an update, and when a single replica moves.

use super::*;

const OUTDATED: u64 = TEMPLATE + 1;

impl World {
    /// The service has a single replica.
    fn with_one_replica(mut self) -> Self {
        let wanted = self.services.get_mut(&SERVICE).unwrap();
        Arc::make_mut(&mut wanted.spec).mode = Mode::replicas(1);
        self
    }

    /// This node has prepared a task for the slot, or is preparing it.
    fn with_held(mut self, held: Held) -> Self {
        self = self.with_local(TEMPLATE, TaskState::Accepted);
        let task = self.local.get_mut(&TaskId(u128::from(TEMPLATE) + 1));
        task.unwrap().held = held;
        self
    }

    fn end_local(&mut self, template: u64) {
        let task = self.local.get_mut(&TaskId(u128::from(template) + 1));
        assert!(task.unwrap().advance(TaskState::Shutdown, "", self.now));
    }

    fn other(&mut self) -> &mut Elsewhere {
        &mut self.elsewhere.get_mut(&SLOT).unwrap()[0]
    }

    /// Whether this node prepares a task, and does nothing else.
    fn only_prepares(&self) -> bool {
        matches!(
            self.decide().actions[..],
            [Action::Start { is_held: true, .. }]
        )
    }

    fn releases(&self) -> bool {
        matches!(self.decide().actions[..], [Action::Release { .. }])
    }
}

const fn ready(since: u64) -> Held {
    Held::Ready {
        since: Duration::from_secs(since),
    }
}

#[test]
fn an_outdated_task_runs_until_its_successor_is_ready() {
    let updated = || World::owned_by(Some(node(1))).with_local(OUTDATED, TaskState::Running);
    assert!(updated().only_prepares());
    assert_eq!(
        updated().with_held(Held::Unready).decide(),
        Decision::default()
    );
    let mut world = updated().with_held(ready(99));
    assert!(world.stops());
    assert!(!world.releases(), "the old task still runs");
    world.end_local(OUTDATED);
    assert!(world.releases());
}

#[test]
fn an_outdated_task_that_does_not_run_well_stops_at_once() {
    let world = World::owned_by(Some(node(1))).with_local(OUTDATED, TaskState::Starting);
    assert!(world.stops());
    assert!(!world.starts());
}

#[test]
fn an_update_that_pauses_leaves_the_old_task_running_although_its_successor_is_ready() {
    let mut world = World::owned_by(Some(node(1)))
        .with_local(OUTDATED, TaskState::Running)
        .with_held(ready(99));
    world.services.get_mut(&SERVICE).unwrap().open = Some(BTreeSet::new());
    assert_eq!(world.decide(), Decision::default());
}

#[test]
fn with_start_first_a_successor_runs_beside_the_old_task() {
    let mut world = World::owned_by(Some(node(1))).with_local(OUTDATED, TaskState::Running);
    world.services.get_mut(&SERVICE).unwrap().order = UpdateOrder::StartFirst;
    assert!(world.starts() && !world.only_prepares());
    // The order was changed while a successor was being prepared.
    assert!(world.with_held(ready(99)).releases());
}

#[test]
fn a_single_replica_starts_on_its_new_node_when_the_old_task_has_stopped() {
    let owner = || {
        World::owned_by(Some(node(1)))
            .with_one_replica()
            .with_other(2, true)
    };
    let mut world = owner();
    world.other().must_move = true;
    assert!(world.only_prepares());
    world.other().is_wanted = false;
    assert!(world.only_prepares(), "it may take a while to stop");
    world = world.with_held(ready(99));
    assert!(!world.releases());
    world.other().state = TaskState::Shutdown;
    assert!(world.releases());
    assert!(!owner().with_held(Held::Unready).releases());
}

#[test]
fn a_single_replica_stops_when_its_successor_is_ready_and_others_only_when_it_has_settled() {
    let keeper = || World::owned_by(Some(node(2))).with_local(TEMPLATE, TaskState::Running);
    let with_ready = |world: World| {
        let mut world = world.with_other(2, false);
        world.other().state = TaskState::Ready;
        world
    };
    assert!(with_ready(keeper().with_one_replica()).stops());
    assert!(!with_ready(keeper()).stops());
    let mut preparing = with_ready(keeper().with_one_replica());
    preparing.other().state = TaskState::Preparing;
    assert!(!preparing.stops());
}

/// The agent of the other node was killed for some seconds. Its task went on, and this node has replaced it.
#[test]
fn a_new_single_replica_stops_at_once_if_the_task_that_it_replaced_still_runs() {
    // Only node 3 ranks above this node.
    let replaced = |other: u8, running_for: u64| {
        let mut world = World::owned_by(Some(node(other)))
            .with_one_replica()
            .with_local(TEMPLATE, TaskState::Running)
            .with_other(other, true);
        world.yields = Yields::new(seconds(10));
        let task = world.local.get_mut(&TaskId(u128::from(TEMPLATE) + 1));
        task.unwrap().running_since = Some(world.now - seconds(running_for));
        world
    };
    assert!(replaced(3, 1).stops());
    assert!(!replaced(3, 5).stops(), "other nodes rely on it by now");
    assert!(!replaced(2, 1).stops(), "the other node may yield, too");
    let mut world = replaced(3, 1);
    world.other().is_fresh = false;
    assert!(!world.stops(), "the other machine may have rebooted");
    let mut world = replaced(3, 1);
    world.other().state = TaskState::Ready;
    assert!(!world.stops(), "the other task does not run");
    let mut world = replaced(3, 1);
    let wanted = world.services.get_mut(&SERVICE).unwrap();
    Arc::make_mut(&mut wanted.spec).mode = Mode::replicas(2);
    assert!(!world.stops(), "the slot may run twice for a moment");
}

/// Nodes of older versions stop a task only when its successor runs, and hostile nodes never do.
#[test]
fn a_prepared_task_starts_after_a_while_even_if_the_other_node_does_not_stop_its_own() {
    let mut world = World::owned_by(Some(node(1)))
        .with_one_replica()
        .with_other(2, true);
    world = world.with_held(ready(100));
    world.yields = Yields::new(seconds(10));
    assert_eq!(world.decide().look_again_at, Some(seconds(140)));
    world.now = seconds(140);
    assert!(world.releases());
    world.other().is_wanted = false;
    assert_eq!(
        world.decide().look_again_at,
        Some(seconds(170)),
        "the task has its grace period, and a minute more"
    );
}

#[test]
fn a_prepared_task_is_dropped_when_the_slot_gets_another_owner_or_the_node_leaves() {
    assert!(World::owned_by(Some(node(2))).with_held(ready(99)).stops());
    let mut world = World::owned_by(Some(node(1))).with_held(ready(99));
    world.leaves_at = Some(seconds(190));
    assert!(world.stops());
}

/// Seen by a user: a database stopped at once, although the drained machine was the only one that could run it.
#[test]
fn a_machine_that_is_drained_during_an_update_still_starts_the_updated_task() {
    let mut world = World::owned_by(None)
        .with_local(OUTDATED, TaskState::Running)
        .with_held(ready(99));
    world.drained_since = Some(world.now);
    assert!(world.stops(), "the old task still runs, so it is enough");
    let old = world.local.get_mut(&TaskId(u128::from(OUTDATED) + 1));
    old.unwrap().report.desired = TaskState::Shutdown;
    assert!(!world.stops() && !world.releases());
    world.end_local(OUTDATED);
    assert!(world.releases());
    let mut moved = world.with_other(2, true);
    assert!(moved.stops(), "another node runs the slot");
    moved.elsewhere.clear();
    assert!(moved.releases());
    moved.now += DRAIN_LIMIT;
    assert!(moved.stops());
}

#[test]
fn after_a_reboot_a_kept_slot_gets_its_task_unless_another_node_runs_the_slot() {
    let returned = |owner| World::owned_by(Some(node(owner))).with_held(Held::Returning);
    assert!(returned(1).releases());
    assert!(returned(1).with_other(2, false).stops());
    assert!(returned(2).stops(), "another node gets the slot");
    let mut world = returned(1);
    world.awaited = [(SLOT, (seconds(130), node(2)))].into();
    assert!(!world.releases(), "node 2 looks dead, but may run it");
    assert_eq!(world.decide().look_again_at, Some(seconds(130)));
    world.now = seconds(130);
    assert!(world.releases());
}

#[test]
fn a_task_that_waits_for_its_lease_is_given_up_if_another_node_runs_the_service() {
    let waiting = |owner| {
        let mut world = World::owned_by(Some(node(owner))).with_one_replica();
        let wanted = world.services.get_mut(&SERVICE).unwrap();
        let labels = &mut Arc::make_mut(&mut wanted.spec).labels;
        labels.insert(ServiceSpec::SINGLETON_LABEL.into(), "true".into());
        world = world.with_local(TEMPLATE, TaskState::Preparing);
        let task = world.local.get_mut(&TaskId(u128::from(TEMPLATE) + 1));
        task.unwrap().starts_at = Some(world.now);
        world
    };
    assert_eq!(waiting(1).decide(), Decision::default());
    assert!(waiting(1).with_other(2, true).stops());
    assert!(waiting(2).stops(), "another node gets the slot");
}

#[test]
fn only_a_mirrored_task_starts_before_the_old_node_reports_the_end_of_its_own() {
    for is_mirrored in [false, true] {
        let mut world = World::owned_by(Some(node(1)))
            .with_held(ready(100))
            .with_other(2, true);
        let labels =
            serde_json::json!({"shoal.copies": "2", "shoal.mirror": is_mirrored.to_string()});
        let mount = serde_json::json!({"Type": "volume", "Source": "data", "Target": "/data", "VolumeOptions": {"Labels": labels}});
        let spec = serde_json::json!({"Labels": {ServiceSpec::STACK_LABEL: "shop"}, "TaskTemplate": {"ContainerSpec": {"Mounts": [mount]}}});
        world.services.get_mut(&SERVICE).unwrap().spec =
            Arc::new(serde_json::from_value(spec).unwrap());
        world.other().is_wanted = false;
        assert_eq!(world.releases(), is_mirrored);
    }
}
