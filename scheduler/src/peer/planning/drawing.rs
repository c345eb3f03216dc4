//! Decides when this node draws its share of the slots that other nodes run: see `placement/drawing.rs`.
//!
//! It does so if all its tasks have ended, are stopping or wait for others to stop, and it can start more tasks than
//! before: it has just started or returned, it is active again, or a container engine has come up. It stops drawing
//! when no other node runs a slot that the plan gives to this node. If no other node runs anything at the beginning,
//! there is nothing to draw: the first tasks of a cluster stay where they start.
//!
//! A node that was cut off from all others has taken them for dead, and has started copies of their tasks. The others
//! keep these slots, so the node first stops its copies. Then it draws, unless it still runs tasks that newcomers could
//! draw. The same holds for a node whose container engine did not answer for a while.
//!
//! If its machine has booted twice within an hour, it waits until the machine has been up for a while.

use std::time::Duration;

use crate::{
    peer::{
        Knowledge, Outbox,
        knowledge::{Placing, Tasks},
    },
    placement,
    reconcile::LocalTask,
    spec::Availability,
};

/// A node stops drawing after this time, even if other nodes still run its slots.
pub(super) const DRAWS_AT_MOST: Duration = Duration::from_secs(600);

/// Starts or stops to draw slots, and tells the other nodes.
pub(super) fn poll_drawing(known: &mut Knowledge, out: &mut Outbox) {
    let (now, before) = (known.clock.now.monotonic, known.placing.draws_since);
    let is_over = |since: &Duration| now >= since.saturating_add(DRAWS_AT_MOST);
    let is_waiting = |since: &Duration| *since > now;
    let begins = begins(known);
    let since = match begins {
        true => Some(now.max(known.life.steady_at)),
        false => before.filter(|at| {
            is_waiting(at) || !(is_over(at) || has_drawn(&known.tasks, &known.placing))
        }),
    };
    if let Some(at) = since.filter(|at| begins && is_waiting(at)) {
        let seconds = at.saturating_sub(now).as_secs();
        tracing::info!(
            seconds,
            "this machine has booted twice within an hour: it takes over running tasks of other nodes only if it stays up for this long"
        );
    }
    known.placing.draws_since = since;
    let is_drawing = since.is_some_and(|since| !is_waiting(&since));
    if std::mem::replace(&mut known.placing.is_drawing, is_drawing) != is_drawing || since != before
    {
        out.publisher.status_changed();
        known.revisions.nodes += 1;
    }
}

/// Whether this node begins to draw slots now.
fn begins(known: &mut Knowledge) -> bool {
    let runtimes = open_runtimes(known);
    let can_start_more = runtimes > std::mem::replace(&mut known.placing.open_runtimes, runtimes);
    let has_returned = std::mem::take(&mut known.placing.has_returned);
    if runtimes == 0 || !(can_start_more || has_returned) {
        return false;
    }
    let seen = &*known;
    let live = || seen.tasks.own.live().filter(|task| !task.is_held());
    if live().any(|task| is_copy(seen, task)) {
        // Look again when the copies have ended.
        known.placing.has_returned = true;
        return false;
    }
    let mut others = seen.tasks.reports.values();
    let has_ended =
        |task: &LocalTask| task.is_stopping() || has_returned && never_moves(seen, task);
    others.any(|one| !one.slots.is_empty()) && live().all(has_ended)
}

/// Whether another node also runs the slot of this task, and will probably keep it: the plan gives the slot to that
/// node, or the slot had moved less often when that node started it.
///
/// A machine that boots without a network doesn't know how often a slot has moved. So only the plan tells which of its
/// tasks are copies.
fn is_copy(known: &Knowledge, task: &LocalTask) -> bool {
    let (me, slot) = (known.me(), task.slot_key());
    let owner = known.placing.slots.get(&slot).copied().flatten();
    let mut others = known.tasks.reports.iter();
    others.any(|(node, reports)| {
        let moves = known.tasks.moves_of(&slot, node);
        let keeps_it = |moves: u64| moves < task.report.moves || owner == Some(*node);
        *node != me && moves.is_some_and(keeps_it) && known.holds(node, reports)
    })
}

/// Whether no newcomer would ever draw this task.
fn never_moves(known: &Knowledge, task: &LocalTask) -> bool {
    let service = known.desired.catalog.services().get(&task.report.service);
    service.is_some_and(|service| !placement::may_be_drawn(&service.spec))
}

/// The number of runtimes with which this node can start tasks now, plus one. 0: it takes no tasks now.
pub(crate) fn open_runtimes(known: &Knowledge) -> usize {
    let own = known.desired.catalog.roster().get(&known.me());
    let is_active = own.is_some_and(|node| node.spec.availability == Availability::Active);
    match is_active && known.life.is_settled {
        true => known.config.facts.runtimes.len() + 1,
        false => 0,
    }
}

/// Whether this node got its share in the current plan, and no other node runs any of its slots now. Slots without
/// a confirmation count as well: after a power cut of all nodes, the confirmations come after the first plan.
fn has_drawn(tasks: &Tasks, placing: &Placing) -> bool {
    let (me, input, plan) = (tasks.me(), &placing.input, &placing.plan);
    let others = tasks.reports.iter();
    let others = others.filter(|(node, _)| input.nodes.contains_key(*node));
    let mut slots = others.flat_map(|(_, reports)| reports.slots.iter());
    input.newcomers.contains(&me)
        && !slots.any(|running| plan.owner(running.service, running.slot) == Some(me))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        peer::{
            knowledge::{plan::Placing, tasks::reports::Reports},
            samples::{at, knowledge, meet, put, ran_since, web},
        },
        placement::{Input, Owners, Plan, RunningSlot, RunningSlots},
        registry::{Key, kind},
        task::{ServiceId, Slot, TaskId, TaskState},
    };

    fn slots() -> RunningSlots {
        Arc::new(vec![RunningSlot {
            service: ServiceId(1),
            slot: Slot::Number(1),
            moves: 0,
        }])
    }

    /// A node that has just met another one, which runs a task.
    fn newcomer() -> (Knowledge, Outbox) {
        let (mut known, out) = knowledge(1, &[1, 2], at(0, 0));
        let other = meet(&mut known, 2);
        let reports = Reports {
            incarnation: 1,
            slots: slots(),
            ..Reports::default()
        };
        known.tasks.set_reports(other, reports);
        known.life.is_settled = true;
        (known, out)
    }

    fn draws(known: &mut Knowledge, out: &mut Outbox) -> bool {
        poll_drawing(known, out);
        known.placing.draws_since.is_some()
    }

    #[test]
    fn a_node_draws_until_no_other_node_runs_its_slots() {
        let (mut known, mut out) = newcomer();
        assert!(draws(&mut known, &mut out));
        let (me, other) = (known.me(), *known.tasks.reports.keys().next().unwrap());
        let mut plan_while_running = |known: &mut Knowledge, runs: bool| {
            let owners = Owners {
                replicas: vec![Some(me)],
                ..Owners::default()
            };
            let plan = Plan {
                services: [(ServiceId(1), owners)].into(),
                ..Plan::default()
            };
            let reports = Reports {
                slots: runs.then(slots).unwrap_or_default(),
                ..Reports::default()
            };
            known.tasks.set_reports(other, reports);
            let input = Input {
                nodes: [me, other]
                    .map(|node| (node, Arc::default()))
                    .into_iter()
                    .collect(),
                newcomers: [me].into(),
                ..Input::default()
            };
            known.placing = Placing {
                draws_since: known.placing.draws_since,
                open_runtimes: known.placing.open_runtimes,
                ..Placing::with(input, Arc::new(plan))
            };
            draws(known, &mut out)
        };
        assert!(plan_while_running(&mut known, true));
        assert!(!plan_while_running(&mut known, false));
    }

    #[test]
    fn a_node_whose_slots_others_keep_running_stops_drawing_after_some_minutes() {
        let (mut known, mut out) = newcomer();
        assert!(draws(&mut known, &mut out));
        known.clock.now = at(599, 0);
        assert!(draws(&mut known, &mut out));
        known.clock.now = at(600, 0);
        assert!(!draws(&mut known, &mut out));
    }

    /// Seen by a user: a machine was unplugged and started copies of the others' tasks. After its return it stopped
    /// them, and got nothing until another machine failed.
    #[test]
    fn a_node_draws_when_its_copies_of_other_nodes_tasks_have_ended() {
        for (moves, is_others, is_copy) in [(0, false, false), (1, false, true), (0, true, true)] {
            let (mut known, mut out) = newcomer();
            let mut task = ran_since(1, 0);
            task.report.moves = moves;
            let owner = match is_others {
                true => *known.tasks.reports.keys().next().unwrap(),
                false => known.me(),
            };
            Arc::make_mut(&mut known.placing.slots).insert(task.slot_key(), Some(owner));
            known.tasks.own.insert(task);
            assert!(!draws(&mut known, &mut out), "its task runs");
            let task = known.tasks.own.get_mut(&TaskId(1)).unwrap();
            task.report.state = TaskState::Shutdown;
            let draws = draws(&mut known, &mut out);
            assert_eq!(draws, is_copy, "{moves} moves, owner: {owner}");
        }
    }

    #[test]
    fn a_node_that_was_cut_off_draws_if_it_has_kept_only_tasks_that_never_move() {
        let bind = r#","Mounts":[{"Type":"bind","Source":"/a","Target":"/a"}]"#;
        for (mounts, never_moves) in [("", false), (bind, true)] {
            let (mut known, mut out) = newcomer();
            let mut task = ran_since(1, 0);
            task.report.service = web(&mut known, mounts);
            task.report.slot = Slot::Number(2);
            known.tasks.own.insert(task);
            assert!(!draws(&mut known, &mut out), "only its agent has started");
            known.placing.has_returned = true;
            assert_eq!(draws(&mut known, &mut out), never_moves, "{mounts}");
        }
    }

    #[test]
    fn a_node_draws_again_when_it_is_active_again_and_runs_nothing() {
        let (mut known, mut out) = newcomer();
        let spec = Key::of(kind::NODE, known.me().to_string());
        let mut set = |known: &mut Knowledge, availability: &str| {
            let json = format!(r#"{{"Availability":"{availability}"}}"#);
            put(known, spec.clone(), Some(json.into()));
            draws(known, &mut out)
        };
        for (availability, draws) in [("drain", false), ("active", true), ("pause", false)] {
            known.placing.draws_since = None;
            assert_eq!(set(&mut known, availability), draws, "{availability}");
        }
        let mut task = ran_since(1, 0);
        known.tasks.own.insert(task.clone());
        assert!(!set(&mut known, "active"), "it has a task");
        set(&mut known, "drain");
        task.report.desired = TaskState::Shutdown;
        known.tasks.own.insert(task);
        assert!(set(&mut known, "active"), "its task is being stopped");
    }
}
