//! Each test is about one rule for starting, stopping or waiting.

mod cut_off;
mod stopping_first;

use super::*;
use crate::{
    spec::{Mode, RestartPolicy},
    task::TaskReport,
};

const SERVICE: ServiceId = ServiceId(1);
const SLOT: SlotKey = (SERVICE, Slot::Number(1));
const TEMPLATE: u64 = 7;

fn node(number: u8) -> NodeId {
    NodeId::from_bytes([number; 16])
}

fn seconds(number: u64) -> Duration {
    Duration::from_secs(number)
}

/// A cluster with one service, as node 1 sees it. Only one of the service's two slots matters.
struct World {
    now: Duration,
    is_paused: bool,
    drained_since: Option<Duration>,
    leaves_at: Option<Duration>,
    met_nobody: Option<Alone>,
    starts_from: Option<Duration>,
    awaited: BTreeMap<SlotKey, (Duration, NodeId)>,
    slots: BTreeMap<SlotKey, Option<NodeId>>,
    services: BTreeMap<ServiceId, Wanted>,
    local: LocalTasks,
    elsewhere: BTreeMap<SlotKey, Vec<Elsewhere>>,
    restarts: Restarts,
    hold_downs: HoldDowns,
    yields: Yields,
    has_data: bool,
    is_confirmed: bool,
    lacks_engine: bool,
    has_plan: bool,
    has_synced: bool,
}

impl World {
    fn owned_by(owner: Option<NodeId>) -> Self {
        let spec = Arc::new(ServiceSpec {
            mode: Mode::replicas(2),
            ..ServiceSpec::default()
        });
        Self {
            now: seconds(100),
            is_paused: false,
            drained_since: None,
            leaves_at: None,
            met_nobody: None,
            starts_from: None,
            awaited: BTreeMap::new(),
            slots: [(SLOT, owner)].into(),
            services: [(
                SERVICE,
                Wanted {
                    job: None,
                    due: None,
                    spec,
                    template: TEMPLATE,
                    previous: None,
                    open: None,
                    behind: BTreeSet::new(),
                    order: UpdateOrder::StopFirst,
                },
            )]
            .into(),
            local: LocalTasks::default(),
            elsewhere: BTreeMap::new(),
            restarts: Restarts::default(),
            hold_downs: HoldDowns::new(seconds(10)),
            yields: Yields::new(Duration::ZERO),
            has_data: false,
            is_confirmed: true,
            lacks_engine: false,
            has_plan: true,
            has_synced: true,
        }
    }

    fn with_local(mut self, template: u64, state: TaskState) -> Self {
        let report = TaskReport {
            template,
            state,
            created_at: seconds(1),
            state_at: seconds(1),
            ..TaskReport::running(TaskId(u128::from(template) + 1), SERVICE, SLOT.1)
        };
        self.local.insert(LocalTask {
            report,
            starts_at: None,
            held: Held::No,
            running_since: None,
        });
        self
    }

    fn with_other(mut self, number: u8, has_settled: bool) -> Self {
        self.elsewhere.entry(SLOT).or_default().push(Elsewhere {
            node: node(number),
            template: TEMPLATE,
            state: TaskState::Running,
            is_wanted: true,
            has_settled,
            must_move: false,
            is_kept: false,
            is_fresh: true,
        });
        self
    }

    fn decide(&self) -> Decision {
        reconcile(&Situation {
            now: self.now,
            me: node(1),
            is_paused: self.is_paused,
            drained_since: self.drained_since,
            leaves_at: self.leaves_at,
            alone: self.met_nobody,
            starts_from: self.starts_from,
            awaited: &self.awaited,
            slots: &self.slots,
            services: &self.services,
            lacks_engine: self.lacks_engine,
            planned: &|service| self.services.contains_key(service) && self.has_plan,
            is_removed: &|_, _| self.has_synced,
            local: &self.local,
            elsewhere: &self.elsewhere,
            restarts: &self.restarts,
            hold_downs: &self.hold_downs,
            yields: &self.yields,
            has_data_of: &|_| self.has_data,
            outranks_me: &|_, other| *other == node(3),
            is_confirmed: &|_, _| self.is_confirmed,
        })
    }

    fn stops(&self) -> bool {
        self.decide()
            .actions
            .iter()
            .any(|action| matches!(action, Action::Stop { .. }))
    }

    fn starts(&self) -> bool {
        self.decide()
            .actions
            .iter()
            .any(|action| matches!(action, Action::Start { .. }))
    }
}

#[test]
fn an_owner_starts_a_slot_at_once_if_no_node_runs_it() {
    assert!(World::owned_by(Some(node(1))).starts());
    assert!(!World::owned_by(Some(node(2))).starts());
    assert!(!World::owned_by(None).starts());
}

#[test]
fn a_paused_node_keeps_its_tasks_and_starts_none() {
    // The plan still gives the slot to this node, because it had a task there before.
    let mut world = World::owned_by(Some(node(1)));
    world.is_paused = true;
    assert_eq!(world.decide(), Decision::default());
    let mut world = world.with_local(TEMPLATE, TaskState::Running);
    assert!(!world.stops());
    world.is_paused = false;
    assert!(!world.starts());
}

#[test]
fn an_owner_leaves_its_running_task_alone() {
    let world = World::owned_by(Some(node(1))).with_local(TEMPLATE, TaskState::Running);
    assert_eq!(world.decide(), Decision::default());
}

#[test]
fn a_slot_on_another_node_is_taken_over_after_the_hold_down() {
    let mut world = World::owned_by(Some(node(1))).with_other(2, true);
    assert_eq!(world.decide().actions, vec![Action::Hold { slot: SLOT }]);
    world.hold_downs.begin(SLOT, world.now);
    assert_eq!(world.decide().look_again_at, Some(seconds(110)));
    world.now = seconds(110);
    assert!(world.starts());
    world.hold_downs.taken_over(SLOT, world.now);
    world.hold_downs.begin(SLOT, seconds(111));
    assert_eq!(
        world.hold_downs.over_at(&SLOT),
        Some(seconds(131)),
        "a slot that was taken over recently waits longer"
    );
}

#[test]
fn a_node_takes_over_only_a_few_slots_at_a_time() {
    let mut world = World::owned_by(Some(node(1))).with_other(2, true);
    let wanted = world.services.get_mut(&SERVICE).unwrap();
    Arc::make_mut(&mut wanted.spec).mode = Mode::replicas(5);
    let others = world.elsewhere[&SLOT].clone();
    for number in 1..=5 {
        let slot = (SERVICE, Slot::Number(number));
        world.slots.insert(slot, Some(node(1)));
        world.elsewhere.insert(slot, others.clone());
        world.hold_downs.begin(slot, seconds(90));
    }
    let starts = |world: &World| {
        let actions = world.decide().actions.into_iter();
        let starts = actions.filter(|action| matches!(action, Action::Start { .. }));
        starts.count()
    };
    assert_eq!(starts(&world), 3);
    let world = world.with_local(TEMPLATE, TaskState::Running);
    assert_eq!(starts(&world), 2, "the other node still runs the first one");
}

/// A user has ordered this: `shoal volume adopt --force`.
#[test]
fn a_slot_whose_data_is_here_is_taken_over_at_once() {
    let mut world = World::owned_by(Some(node(1))).with_other(2, true);
    world.has_data = true;
    assert!(world.starts());
}

#[test]
fn a_slot_on_a_drained_node_is_taken_over_at_once() {
    let mut world = World::owned_by(Some(node(1))).with_other(2, true);
    world.elsewhere.get_mut(&SLOT).unwrap()[0].must_move = true;
    assert!(world.starts());
}

#[test]
fn a_task_stays_until_its_new_owner_has_settled() {
    let world = World::owned_by(Some(node(2))).with_local(TEMPLATE, TaskState::Running);
    assert!(!world.stops(), "no other node runs the slot");
    let world = world.with_other(2, false);
    assert!(!world.stops(), "the owner's task has only just started");
    let world = World::owned_by(Some(node(2))).with_local(TEMPLATE, TaskState::Running);
    assert!(world.with_other(2, true).stops());
}

#[test]
fn if_several_nodes_keep_a_slot_the_best_ranked_one_stays() {
    let keeper = || World::owned_by(Some(node(2))).with_local(TEMPLATE, TaskState::Running);
    assert!(keeper().with_other(3, true).stops());
    assert!(!keeper().with_other(4, true).stops());
}

#[test]
fn tasks_of_removed_slots_and_services_stop_at_once() {
    let mut world = World::owned_by(Some(node(1))).with_local(TEMPLATE, TaskState::Running);
    world.slots.clear();
    assert!(world.stops(), "the service was scaled down");
    world.services.clear();
    assert!(world.stops(), "the service was removed");
}

/// Seen by a user: a task ran well all the time, and was replaced when the engine answered again.
#[test]
fn the_task_of_a_global_service_stays_while_the_engine_of_its_node_does_not_answer() {
    let mut world = World::owned_by(Some(node(1)));
    let slot = Slot::Node(node(1));
    world.local.insert(LocalTask {
        report: TaskReport::running(TaskId(1), SERVICE, slot),
        starts_at: None,
        held: Held::No,
        running_since: None,
    });
    let spec = &mut world.services.get_mut(&SERVICE).unwrap().spec;
    Arc::make_mut(spec).task_template.container_spec.image = "web:1".into();
    assert!(world.stops(), "the node no longer qualifies");
    world.lacks_engine = true;
    assert!(!world.stops());
}

#[test]
fn tasks_continue_while_their_slot_or_service_is_not_known_yet() {
    let mut world = World::owned_by(Some(node(1))).with_local(TEMPLATE, TaskState::Running);
    world.slots.clear();
    world.has_plan = false;
    assert!(!world.stops(), "the plan is older than the service");
    world.services.clear();
    world.has_synced = false;
    assert!(!world.stops(), "the registry is being fetched again");
}

#[test]
fn until_a_limit_a_drained_node_keeps_a_task_that_no_other_node_can_run() {
    let mut world = World::owned_by(None).with_local(TEMPLATE, TaskState::Running);
    assert!(!world.stops());
    world.drained_since = Some(seconds(99));
    assert!(!world.stops());
    world.now = seconds(99) + DRAIN_LIMIT;
    assert!(world.stops());
}

#[test]
fn a_leaving_node_starts_no_tasks_and_stops_all_at_its_deadline() {
    let mut world = World::owned_by(Some(node(1)));
    world.leaves_at = Some(seconds(105));
    assert!(!world.starts());
    world = world.with_local(TEMPLATE, TaskState::Running);
    assert!(!world.stops());
    world.now = seconds(105);
    assert!(world.stops());
}

#[test]
fn a_leaving_node_stops_a_task_that_no_other_can_run() {
    let mut world = World::owned_by(None).with_local(TEMPLATE, TaskState::Running);
    assert!(!world.stops());
    world.leaves_at = Some(seconds(190));
    assert!(world.stops());
}

#[test]
fn the_next_owner_does_not_restart_a_finished_task() {
    let mut world = World::owned_by(Some(node(1))).with_other(2, false);
    let spec = Arc::make_mut(&mut world.services.get_mut(&SERVICE).unwrap().spec);
    spec.task_template.restart_policy = RestartPolicy {
        condition: crate::spec::RestartCondition::None,
        ..Default::default()
    };
    world.elsewhere.get_mut(&SLOT).unwrap()[0].state = TaskState::Complete;
    assert!(!world.starts());
}

#[test]
fn a_refused_slot_is_not_started_until_the_refusal_ends() {
    let mut world = World::owned_by(Some(node(1)));
    world.restarts.refused(SLOT, TEMPLATE, world.now);
    let decision = world.decide();
    assert_eq!(decision.actions, []);
    assert_eq!(decision.look_again_at, Some(seconds(110)));
    world.now = seconds(110);
    assert_eq!(world.decide().actions.len(), 1, "the node tries again");
}

#[test]
fn a_task_stops_once_the_reason_to_yield_its_slot_has_lasted() {
    for (owner, patience) in [(3, 2_500), (2, 5_000)] {
        let mut world = World::owned_by(Some(node(owner)))
            .with_local(TEMPLATE, TaskState::Running)
            .with_other(owner, true);
        world.yields = Yields::new(seconds(10));
        let decision = world.decide();
        let over = world.now + Duration::from_millis(patience);
        assert_eq!(
            (&decision.actions[..], decision.look_again_at),
            (&[][..], Some(over))
        );
        world.yields.note(&decision.yielding, world.now);
        world.now = over;
        assert!(
            world.stops(),
            "the owner is node {owner}, and only node 3 ranks above this node"
        );
        world.yields.note(&[], world.now);
        assert!(
            !world.stops(),
            "the reason had ended, so the wait starts again"
        );
        world.drained_since = Some(seconds(99));
        assert!(world.stops(), "a drained node need not wait");
    }
}

#[test]
fn only_an_outdated_task_yields_to_an_outdated_task_of_the_owner() {
    for (own, stops) in [(TEMPLATE, true), (TEMPLATE + 1, false)] {
        let mut world = World::owned_by(Some(node(2)))
            .with_local(own, TaskState::Running)
            .with_other(2, true);
        world.services.get_mut(&SERVICE).unwrap().template = TEMPLATE + 1;
        assert_eq!(world.stops(), stops);
    }
}
