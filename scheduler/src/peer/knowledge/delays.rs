//! Slots that have an owner, but no task for a while, because their service wants that. Either their last node looks
//! dead but may return, or this node has been alone for too long.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use super::{Clock, Desired, Knowledge, Tasks};
use crate::{
    observed::Phase,
    reconcile::{Held, Outcome, SlotKey},
    task::{ServiceId, TaskReport, TaskState},
    view::{NodeStatus, PendingSlot, utc},
};

/// After a node has returned, all nodes make the same plan again within this time.
const PLANS_AGREE: Duration = Duration::from_secs(2);

impl Knowledge {
    /// Slots whose last node looks dead but may return, or has just returned. For each, this says which node the others
    /// wait for, and until when (monotonic). They also wait for a moment after its return. Otherwise, two of them could
    /// start the slot by different plans.
    pub(crate) fn awaited(&self) -> BTreeMap<SlotKey, (Duration, NodeId)> {
        let services = self.desired.catalog.services().iter();
        let patient = self.services_that_wait_out_breaks();
        let waits = services.map(|(id, service)| (*id, service.spec.replace_after()));
        let waits: BTreeMap<ServiceId, Duration> = waits
            .filter(|(id, wait)| !wait.is_zero() || patient.contains(id))
            .collect();
        let mut awaited = BTreeMap::new();
        if waits.is_empty() {
            return awaited;
        }
        for (node, reports) in &self.tasks.reports {
            let up_since = self.nodes.presence.up_since(node);
            let down_since = self
                .nodes
                .presence
                .down_since(node)
                .unwrap_or(self.clock.started_at_monotonic);
            let may_return = up_since.is_none() && self.may_return(node);
            for task in reports.tasks.iter() {
                let Some(wait) = waits.get(&task.service) else {
                    continue;
                };
                let (since, wait) = match up_since {
                    Some(since) => (since, PLANS_AGREE),
                    None if may_return && may_run(task) && wait.is_zero() => {
                        let is_of_zone = self.desired.catalog.per_zone().contains(&task.service);
                        (down_since, self.possible_break(is_of_zone, down_since))
                    }
                    None if may_return && (may_run(task) || is_last(&self.desired, task)) => {
                        (down_since, *wait)
                    }
                    None => continue,
                };
                let until = since.saturating_add(wait);
                let slot = (task.service, task.slot);
                if until > self.clock.now.monotonic
                    && !has_run_since(&self.tasks, &self.clock, &slot, since, task.moves)
                {
                    let latest = awaited.entry(slot).or_insert((until, *node));
                    *latest = (*latest).max((until, *node));
                }
            }
        }
        awaited
    }

    /// Whether a node looks dead, but has not announced that it stops its tasks.
    fn may_return(&self, node: &NodeId) -> bool {
        self.desired.catalog.roster().contains_key(node)
            && self.nodes.status_of(&self.clock, node) == NodeStatus::Down
            && self.nodes.phase_of(&self.clock, node) != Phase::Leaving
    }

    /// The slots that wait because of [`Self::awaited`], and those of this node that wait until it meets another node.
    pub(crate) fn delayed_slots(&self) -> Vec<PendingSlot> {
        let mut delayed: BTreeMap<SlotKey, String> = BTreeMap::new();
        let awaited = self.awaited().into_iter();
        for (slot, (until, node)) in awaited.filter(|(_, (_, node))| self.may_return(node)) {
            let wait = until.saturating_sub(self.clock.now.monotonic);
            let until = utc(self.clock.now.wall.saturating_add(wait));
            let name = self.desired.name_for_people(&node);
            let service = self.desired.catalog.services().get(&slot.0);
            let reason = match service.is_some_and(|one| one.spec.replace_after().is_zero()) {
                true => format!(
                    "waits at most until {until} for node {name}, because the network may be down"
                ),
                false => format!(
                    "waits until {until} for node {name}, which looks dead but may return (shoal.replace_after). If it will \
                     not return, remove it (shoal node rm {name}), or shorten that time"
                ),
            };
            delayed.insert(slot, reason);
        }
        delayed.extend(self.stopped_alone());
        if delayed.is_empty() {
            return Vec::new();
        }
        let slots: BTreeSet<SlotKey> = delayed.keys().copied().collect();
        let elsewhere = self.elsewhere(&slots);
        let runs_elsewhere = |slot: &SlotKey| {
            let mut others = elsewhere.get(slot).into_iter().flatten();
            others.any(|other| !other.state.is_terminal())
        };
        let runs_here = |slot: &SlotKey| self.tasks.own.live().any(|task| task.slot_key() == *slot);
        // A slot without an owner has a reason of its own.
        let has_owner = |slot: &SlotKey| matches!(self.placing.slots.get(slot), Some(Some(_)));
        delayed.retain(|slot, _| has_owner(slot) && !runs_here(slot) && !runs_elsewhere(slot));
        let slots = delayed.into_iter();
        slots
            .map(|((service, slot), reason)| PendingSlot {
                service,
                slot,
                reason,
            })
            .collect()
    }

    /// The slots of this node that it does not run because it has been alone for too long, with the reason.
    fn stopped_alone(&self) -> BTreeMap<SlotKey, String> {
        let Some(alone) = self.contact.alone else {
            return BTreeMap::new();
        };
        let has_stopped = |slot: &SlotKey| {
            let service = self.desired.catalog.services().get(&slot.0);
            let stop_after = service.and_then(|service| service.spec.stop_after());
            let at = stop_after.and_then(|stop_after| alone.stops_at(stop_after));
            at.is_some_and(|at| at <= self.clock.now.monotonic)
        };
        let since = utc(self.clock.wall_at(alone.since));
        let reason = format!(
            "stopped, because this node has met no other node since {since} (shoal.stop_after). The task starts again \
             when the node meets another one: check its network"
        );
        let own = self.placing.slots.iter();
        let own = own.filter(|(_, owner)| **owner == Some(self.me()));
        own.filter(|(slot, _)| has_stopped(slot))
            .map(|(slot, _)| (*slot, reason.clone()))
            .collect()
    }
}

/// Whether a task has ended by itself, and its slot gets no other one. The task's node remembers that.
fn is_last(desired: &Desired, task: &TaskReport) -> bool {
    let service = desired.catalog.services().get(&task.service);
    let service = service.filter(|service| service.template == task.template);
    let ended = service.zip(Outcome::of(task.state));
    ended.is_some_and(|(service, outcome)| {
        !outcome.is_followed(service.spec.restart_policy().condition)
    })
}

/// Whether a task of this node in the slot has changed its state since this time (monotonic). Then this node has
/// already taken the slot over from another node, whose task has this number of `moves`.
fn has_run_since(
    tasks: &Tasks,
    clock: &Clock,
    slot: &SlotKey,
    since: Duration,
    moves: u64,
) -> bool {
    let since = clock.wall_at(since);
    let mut tasks = tasks.own.all().filter(|task| task.slot_key() == *slot);
    tasks.any(|task| match task.held {
        // This task is new, but only keeps the slot after a reboot. The slot's last task on this node had the same
        // number of moves.
        Held::Returning => task.report.moves > moves,
        _ => task.report.state_at >= since,
    })
}

/// Whether a task ran when its node was last heard, and was not told to stop.
fn may_run(task: &TaskReport) -> bool {
    let has_started = matches!(task.state, TaskState::Starting | TaskState::Running);
    has_started && task.desired < TaskState::Shutdown
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        peer::{
            knowledge::tasks::reports::Reports,
            samples::{at, knowledge, meet, web_of},
        },
        task::{Slot, TaskId},
    };

    /// Otherwise, another node would run a finished task again while its machine reboots.
    #[test]
    fn a_slot_whose_task_runs_or_has_finished_waits_for_its_dead_node() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let service = web_of(
            &mut known,
            r#""Labels":{"shoal.replace_after":"60s"},"TaskTemplate":{"ContainerSpec":{"Image":"web:1"},
            "RestartPolicy":{"Condition":"on-failure"}}"#,
        );
        let template = known.desired.catalog.services()[&service].template;
        let other = meet(&mut known, 2);
        known.nodes.presence.down(other, known.clock.now.monotonic);
        let mut is_awaited = |state: TaskState| {
            let task = TaskReport {
                template,
                state,
                ..TaskReport::running(TaskId(1), service, Slot::Number(1))
            };
            let reports = Reports {
                incarnation: 1,
                tasks: vec![Arc::new(task)].into(),
                ..Reports::default()
            };
            known.tasks.set_reports(other, reports);
            !known.awaited().is_empty()
        };
        assert!(is_awaited(TaskState::Running));
        assert!(is_awaited(TaskState::Complete));
        assert!(!is_awaited(TaskState::Failed));
    }
}
