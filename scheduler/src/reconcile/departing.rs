//! Decides when to stop tasks in slots that this node doesn't own, and all tasks of a node that leaves.

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{DRAIN_LIMIT, Decision, Elsewhere, LocalTask, SETTLED_AFTER, Situation};
use crate::task::TaskState;

pub(super) fn decide(situation: &Situation<'_>, decision: &mut Decision) {
    for task in situation.local.live() {
        if task.is_stopping() {
            continue;
        }
        if let Some(why) = reason_to_stop(situation, task, decision) {
            decision.stop(task.report.id, why);
        }
    }
}

fn reason_to_stop(
    situation: &Situation<'_>,
    task: &LocalTask,
    decision: &mut Decision,
) -> Option<&'static str> {
    let slot = task.slot_key();
    if let Some(at) = situation.leaves_at {
        if situation.now >= at {
            return Some("node leaves");
        }
        decision.look_again(at);
    }
    if !situation.services.contains_key(&slot.0) {
        let is_removed = (situation.is_removed)(&slot.0, &task.report.service_name);
        return is_removed.then_some("service removed");
    }
    if let Some(at) = situation.stops_alone_at(&slot.0) {
        if situation.now >= at {
            return Some("this node has met no other node for too long");
        }
        decision.look_again(at);
    }
    let Some(owner) = situation.slots.get(&slot) else {
        let is_gone = (situation.planned)(&slot.0) && !situation.waits_for_engine(&slot);
        return is_gone.then_some("slot no longer exists");
    };
    let has_not_started = task.is_held() || situation.waits_for_lease(task);
    let may_start = || match owner {
        Some(owner) => *owner == situation.me,
        None => situation.finishes_update(task),
    };
    if has_not_started && (situation.leaves_at.is_some() || !may_start()) {
        return Some("it has not started, and another node gets its slot");
    }
    match owner {
        Some(owner) if *owner == situation.me => None,
        Some(owner) => yields(situation, task, owner, decision),
        None if situation.leaves_at.is_some() => {
            Some("node leaves, and no other node can take the task")
        }
        None => {
            let at = situation.drained_since?.saturating_add(DRAIN_LIMIT);
            if situation.now >= at {
                return Some("node drained, and no other node can take the task");
            }
            decision.look_again(at);
            None
        }
    }
}

/// Why this node stops its task in another node's slot now. `None`: the task stays for the moment.
fn yields(
    situation: &Situation<'_>,
    task: &LocalTask,
    owner: &NodeId,
    decision: &mut Decision,
) -> Option<&'static str> {
    if bugs::is_planted(PlantedBug::BreakBeforeMake) {
        return Some("its owner is another node");
    }
    let slot = task.slot_key();
    let (why, to) = reason_to_yield(situation, task, owner)?;
    // No plan gives the slot back to a node that is drained or leaves, so such a node need not wait.
    let is_final = situation.drained_since.is_some() || situation.leaves_at.is_some();
    if is_final || was_needless(situation, task, to) {
        return Some(why);
    }
    decision.yielding.push(slot);
    let outranks_other = !(situation.outranks_me)(&slot, &to.node);
    let at = situation
        .yields
        .over_at(&slot, situation.now, outranks_other);
    if situation.now >= at {
        return Some(why);
    }
    decision.look_again(at);
    None
}

/// Whether this node has just started a task that must not run twice, although the task before it still runs. This
/// happens if the agent of another node was killed, so that the node looked dead for a moment.
///
/// Then this node stops its task at once. The slot does not stay empty: the other node has confirmed that it runs the
/// task. It ranks higher, so it would wait before it yields the slot to this node.
fn was_needless(situation: &Situation<'_>, task: &LocalTask, other: &Elsewhere) -> bool {
    let slot = task.slot_key();
    let wanted = situation.services.get(&slot.0);
    let must_run_once = wanted.is_some_and(|wanted| wanted.target(&slot).0.moves_stop_first());
    let settles_at = task
        .running_since
        .map(|since| since.saturating_add(SETTLED_AFTER));
    let is_new = settles_at.is_none_or(|at| situation.now < at);
    let still_runs = other.is_fresh && other.state == TaskState::Running;
    must_run_once && is_new && still_runs && (situation.outranks_me)(&slot, &other.node)
}

/// Why this node can yield the slot, and to which task: either the owner's own task has settled, or another node that
/// keeps the slot ranks better. `None`: this node must keep its task.
///
/// If the slot must never run twice, the owner's task waits until this node's task has stopped. Then it is enough that
/// the owner's task is ready.
fn reason_to_yield<'a>(
    situation: &'a Situation<'_>,
    task: &LocalTask,
    owner: &NodeId,
) -> Option<(&'static str, &'a Elsewhere)> {
    let slot = &task.slot_key();
    let wanted = situation.services.get(&slot.0)?;
    let (spec, template) = wanted.target(slot);
    let others = situation.elsewhere.get(slot)?;
    let is_reliable = |other: &Elsewhere, enough: TaskState| {
        let is_far_enough = spec.moves_stop_first() && other.state >= enough;
        other.is_live() && (other.has_settled || is_far_enough)
    };
    let owners_task = others.iter().find(|other| {
        // Of two outdated tasks, one is enough: their successor may wait for ever, as for a lost secret.
        let is_as_good =
            other.template == template || (task.report.template != template && other.has_settled);
        other.node == *owner
            && is_reliable(other, TaskState::Ready)
            && (is_as_good || other.is_kept || wanted.is_closed(slot))
    });
    if let Some(other) = owners_task {
        let why = match other.has_settled {
            true => super::stopped::FOR_OWNER,
            false => super::stopped::FOR_SUCCESSOR,
        };
        return Some((why, other));
    }
    let better = others.iter().find(|other| {
        other.node != *owner
            && is_reliable(other, TaskState::Running)
            && !other.must_move
            && (situation.outranks_me)(slot, &other.node)
    })?;
    Some(("a better-placed node runs it too", better))
}
