//! Makes sure that the first data of a slot is created on one node only.
//!
//! No home binds the slot yet, and for a moment two nodes may each believe that it is theirs. So a node reports its task before it
//! starts it, and waits while another node reports one. When their plans agree, one of them gives up.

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
        let home = slot.and_then(|slot| catalog.member(&catalog.home(&slot)?.node.parse().ok()?));
        let Some(slot) =
            slot.filter(|slot| home_of(slot.1, spec, known.me(), 0).is_some() && home.is_none())
        else {
            return Ok(());
        };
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
        for node in known.nodes.living_members().filter(is_near) {
            if is_unsure && spec.first_home() != Some(known.me()) {
                return Err(Missing::anywhere("preparing".to_owned()));
            }
            if is_starting(known, &node, &slot)
                || known
                    .live_slots_of(&node)
                    .iter()
                    .any(|live| sharers.contains(live))
            {
                mark!("first-data-contested", catalog.home(&slot).is_none());
                mark!("lost-data-contested", catalog.home(&slot).is_some());
                return Err(Missing::anywhere(
                    "preparing; waits until the nodes agree where its volumes belong".to_owned(),
                ));
            }
        }
        Ok(())
    }

    /// Stops tasks that would create the first data of a slot which the plan has given to another node meanwhile, as during
    /// a long pull. The slot would stay here, apart from the services that share its volumes.
    pub(super) fn stop_misplaced_first_tasks(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let is_misplaced = |task: &&LocalTask| {
            let (id, slot) = (task.report.id, task.slot_key());
            let is_elsewhere = || {
                known
                    .placing
                    .slots
                    .get(&slot)
                    .copied()
                    .flatten()
                    .is_some_and(|owner| owner != known.me())
            };
            task.report.state < TaskState::Running
                && !self.housed.contains(&id)
                && is_elsewhere()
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
        for id in Vec::from_iter(
            known
                .tasks
                .own
                .live()
                .filter(is_misplaced)
                .map(|task| task.report.id),
        ) {
            mark!("first-task-misplaced");
            self.stop_task(known, out, id, "its data belongs on another node");
        }
    }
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
