//! Makes sure that the first data of a slot is created on one node only.
//!
//! No home binds the slot yet, and for a moment two nodes may each believe that it is theirs. So a node reports its task before it
//! starts it. It waits until a manager confirms the slot, and while another node reports a task. When their plans agree, one of
//! them gives up.

use std::time::Duration;

use shoal_membership::NodeId;

use super::{Running, missing::Missing};
use crate::{
    marks::mark,
    peer::{Knowledge, Outbox},
    placement,
    reconcile::{LocalTask, SlotKey},
    spec::ServiceSpec,
    task::{Slot, TaskId, TaskReport, TaskState},
    volume::home_of,
};

/// How long a task waits at most for a plan that is due.
const PLAN_WAIT_MAX: Duration = Duration::from_secs(5);

impl Running {
    /// Checks that no other node is about to create the volumes of this task, for the same slot or one that shares them.
    pub(super) fn check_first_start(
        &self,
        known: &Knowledge,
        id: TaskId,
        spec: &ServiceSpec,
    ) -> Result<(), Missing> {
        if spec.is_per_zone()
            && known.desired.entered_zone_at.is_some()
            && known.desired.catalog.is_fleet()
        {
            return Err(Missing::anywhere(
                "preparing; waits until the nodes agree what this node's new zone runs".to_owned(),
            ));
        }
        let slot = known.tasks.own.get(&id).map(LocalTask::slot_key);
        let catalog = &known.desired.catalog;
        let Some(slot) = slot.filter(|slot| home_of(slot.1, spec, known.me(), 0).is_some()) else {
            return Ok(());
        };
        let preparing = || Err(Missing::anywhere("preparing".to_owned()));
        let home = catalog.home(&slot).and_then(|home| home.node.parse().ok());
        let home = home.filter(|node| catalog.member(node).is_some());
        if home == Some(known.me()) {
            return Ok(());
        }
        if !is_planned_here(known, &slot, home) {
            mark!("first-task-outdated", home.is_some());
            return preparing();
        }
        if home.is_some() {
            return Ok(());
        }
        let is_near = |node: &NodeId| {
            *node != known.me() && !(spec.is_per_zone() && known.desired.is_distant(node))
        };
        let sharers = own_sharers(known, &slot);
        let waited = self.waiting.get(&id).map_or(Duration::ZERO, |since| {
            known.clock.now.monotonic.saturating_sub(*since)
        });
        let awaits_plan = known.placing.in_flight.is_some() || known.placing.plan_at.is_some();
        let is_unsure =
            waited < known.config.timing.wait_for_news() || (awaits_plan && waited < PLAN_WAIT_MAX);
        // A manager that lies or is stuck may delay a start, but not prevent it.
        let is_patient = waited < known.config.timing.hold_down;
        // All plans give the slot to its first home.
        let may_differ = spec.first_home() != Some(known.me());
        for node in known.nodes.living_members().filter(is_near) {
            if is_unsure && may_differ {
                return preparing();
            }
            // The home of a task that runs already may be on its way.
            let is_rival = |live: &SlotKey| sharers.contains(live) || (is_patient && *live == slot);
            if is_starting(known, &node, &slot) || known.live_slots_of(&node).iter().any(is_rival) {
                mark!("first-data-contested", catalog.home(&slot).is_none());
                mark!("lost-data-contested", catalog.home(&slot).is_some());
                return Err(Missing::anywhere(
                    "preparing; waits until the nodes agree where its volumes belong".to_owned(),
                ));
            }
        }
        if is_patient && may_differ && known.awaits_confirmation(&slot) {
            mark!("first-data-unconfirmed");
            return preparing();
        }
        Ok(())
    }

    /// Stops tasks that would create the first data of a slot which the plan has given to another node meanwhile, as during
    /// a long pull. The slot would stay here, apart from the services that share its volumes.
    pub(super) fn stop_misplaced_first_tasks(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let is_misplaced = |task: &&LocalTask| {
            let (id, slot) = (task.report.id, task.slot_key());
            // If no node can run the slot, a task that the runtime has got may as well go on.
            let is_elsewhere = |owner: &Option<NodeId>| {
                owner.map_or(task.starts_at.is_some(), |owner| owner != known.me())
            };
            task.report.state < TaskState::Running
                && !self.housed.contains(&id)
                && known.placing.slots.get(&slot).is_some_and(is_elsewhere)
                && known
                    .desired
                    .catalog
                    .home(&slot)
                    .is_none_or(|home| home.node != known.me().to_string())
                && self
                    .specs
                    .get(&id)
                    .is_some_and(|spec| home_of(slot.1, spec, known.me(), 0).is_some())
        };
        let misplaced = known.tasks.own.live().filter(is_misplaced);
        for (id, slot) in Vec::from_iter(misplaced.map(|task| (task.report.id, task.slot_key()))) {
            let has_place = known.placing.slots.get(&slot) != Some(&None);
            mark!("first-task-misplaced", has_place);
            mark!("first-task-has-no-place", !has_place);
            self.stop_task(known, out, id, "its data belongs on another node");
        }
    }
}

/// Whether the plan gives a slot to this node, and was made with its present home, if that is a member.
fn is_planned_here(known: &Knowledge, slot: &SlotKey, home: Option<NodeId>) -> bool {
    let placing = &known.placing;
    let planned = placing.input.homes.get(slot).map(|home| home.node);
    placing.slots.get(slot) == Some(&Some(known.me()))
        && (home.is_none() || (planned == home && placing.in_flight.is_none()))
}

/// The other slots that write to the volumes of this one, as far as the plan gives them to this node.
fn own_sharers(known: &Knowledge, slot: &SlotKey) -> Vec<SlotKey> {
    let (placing, me) = (&known.placing, known.me());
    let group = placement::groups_of(&placing.input)
        .into_iter()
        .find(|group| group.contains(&slot.0));
    let slots = group.into_iter().flatten().map(|id| (id, Slot::Number(1)));
    slots
        .filter(|other| other.0 != slot.0 && placing.slots.get(other) == Some(&Some(me)))
        .filter(|other| home_of(other.1, &placing.input.services[&other.0], me, 0).is_some())
        .collect()
}

/// Whether a node reports a task of this slot that is about to run.
fn is_starting(known: &Knowledge, node: &NodeId, slot: &SlotKey) -> bool {
    let starts = |task: &TaskReport| {
        (task.service, task.slot) == *slot
            && task.state < TaskState::Running
            && task.desired == TaskState::Running
    };
    let reports = known.tasks.reports.get(node);
    reports.is_some_and(|reports| {
        known.holds(node, reports) && reports.tasks.iter().any(|task| starts(task))
    })
}
