//! Decides which of this node's tasks stays in a slot, when an update replaces it, and when its successor starts.
//!
//! If the old task has to stop first, its successor is prepared before that. So the slot is empty only for a moment.
//! If the preparation fails, the old task goes on.

use std::time::Duration;

use super::{Action, Decision, Elsewhere, Held, LocalTask, Situation, SlotKey, Wanted};
use crate::{
    spec::{ServiceSpec, UpdateOrder},
    task::TaskState,
};

/// How much longer than its grace period a task on another node may take to stop. Then its successor starts anyway, as
/// on Swarm (`defaultOldTaskTimeout`).
const STOP_MARGIN: Duration = Duration::from_secs(60);

/// Decides about a slot of this node. `tasks`: this node's tasks in the slot that have not ended.
pub(super) fn decide(
    situation: &Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    tasks: &[&LocalTask],
    decision: &mut Decision,
) {
    let (_, template) = wanted.target(slot);
    let staying = tasks.iter().copied().filter(|task| !task.is_stopping());
    let mut staying: Vec<&LocalTask> = staying.collect();
    let others = situation.elsewhere.get(slot).map_or(&[][..], Vec::as_slice);
    let runs = |other: &Elsewhere| other.is_live() && other.state >= TaskState::Starting;
    if others.iter().any(runs) {
        let gives_up =
            |task: &LocalTask| task.held == Held::Returning || situation.waits_for_lease(task);
        for task in staying.iter().filter(|task| gives_up(task)) {
            decision.stop(task.report.id, "another node runs the service");
        }
        staying.retain(|task| !gives_up(task));
    }
    if let Some(other) = updated_elsewhere(situation, slot, wanted, &staying) {
        let must_run_once = wanted.target(slot).0.moves_stop_first();
        // The other task may still fail, or may have ended in a reboot.
        if other.is_fresh && (other.has_settled || must_run_once) {
            for task in staying {
                decision.stop(task.report.id, "another node already runs the updated task");
            }
        }
        return;
    }
    let choice = choose(situation, slot, wanted, &staying);
    let is_chosen = |task: &&&LocalTask| {
        let mut chosen = choice.tasks.iter();
        chosen.any(|one| one.report.id == task.report.id)
    };
    for task in staying.iter().filter(|task| !is_chosen(task)) {
        let why = match task.report.template == template {
            true => "the slot has another task",
            false => super::stopped::FOR_UPDATE,
        };
        decision.stop(task.report.id, why);
    }
    if choice.lacks_successor {
        start_beside(situation, slot, wanted, decision);
    }
    if let Some(held) = choice.tasks.iter().find(|task| task.is_held()) {
        release(situation, slot, wanted, tasks, held, decision);
    }
}

/// The task of another node that already runs the slot with the current template, if `staying` has only outdated ones.
/// This happens if a service was updated while this node was cut off.
///
/// Then this node doesn't start an updated task, too. That would count as a move of the slot, so the next plan would
/// leave the slot to the other node anyway (`placement/holders.rs`).
fn updated_elsewhere<'a>(
    situation: &'a Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    staying: &[&LocalTask],
) -> Option<&'a Elsewhere> {
    let (_, template) = wanted.target(slot);
    let is_outdated = |task: &&LocalTask| task.report.template != template;
    let is_update = wanted.job.is_none() && !wanted.is_closed(slot);
    if staying.is_empty() || !staying.iter().all(is_outdated) || !is_update {
        return None;
    }
    // If the slot's data is here, no other node can keep the slot.
    if (situation.has_data_of)(slot) {
        return None;
    }
    situation.elsewhere.get(slot)?.iter().find(|other| {
        let runs = other.is_live() && other.state == TaskState::Running;
        let may_stay = !other.must_move && !other.is_kept;
        runs && may_stay
            && other.template == template
            && (situation.is_confirmed)(slot, &other.node)
    })
}

/// Starts the prepared task of an update in a slot that no node can run any more, because this node is drained.
pub(super) fn finish_update(
    situation: &Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    tasks: &[&LocalTask],
    decision: &mut Decision,
) {
    let mut held = tasks.iter().filter(|task| task.is_held());
    if let Some(task) = held.find(|task| situation.finishes_update(task)) {
        release(situation, slot, wanted, tasks, task, decision);
    }
}

/// The tasks that stay in a slot.
struct Choice<'a> {
    tasks: Vec<&'a LocalTask>,
    /// Whether a successor must be started or prepared beside them.
    lacks_successor: bool,
}

/// Chooses the tasks that stay in a slot. If there are several with the current template, the oldest one stays. An
/// outdated task that runs well stays until the update has reached the slot, and its successor runs well or is ready.
fn choose<'a>(
    situation: &Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    staying: &[&'a LocalTask],
) -> Choice<'a> {
    let (_, template) = wanted.target(slot);
    let oldest = |is_it: &dyn Fn(&LocalTask) -> bool| {
        let found = staying.iter().copied().filter(|task| is_it(task));
        found.min_by_key(|task| (task.report.created_at, task.report.id))
    };
    let is_current = |task: &LocalTask| task.report.template == template;
    let current = oldest(&|task| is_current(task) && !task.is_held());
    let well = oldest(&is_well);
    let held = oldest(&|task| is_current(task) && task.is_held());
    let is_closed = wanted.is_closed(slot);
    let starts_first = wanted.order == UpdateOrder::StartFirst;
    // Runs of a job are replaced at once. If the restart policy allows no successor, there is nothing to prepare.
    let can_prepare = wanted.job.is_none() && !situation.restarts.has_finished(slot, template);
    let is_ready = held.is_some_and(|task| matches!(task.held, Held::Ready { .. }));
    let stays = is_closed || starts_first || (can_prepare && !is_ready);
    let (tasks, lacks_successor) = match (current, well) {
        (Some(current), Some(well)) if (is_closed || starts_first) && !is_well(current) => {
            (vec![well, current], false)
        }
        (Some(current), _) => (vec![current], false),
        (None, Some(well)) if stays => {
            let both = [Some(well), held].into_iter().flatten();
            (both.collect(), !is_closed && held.is_none())
        }
        (None, _) => (held.into_iter().collect(), false),
    };
    Choice {
        tasks,
        lacks_successor,
    }
}

fn is_well(task: &LocalTask) -> bool {
    task.report.state == TaskState::Running
}

/// Starts or prepares the successor of a task that stays for now.
fn start_beside(
    situation: &Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    decision: &mut Decision,
) {
    let (_, template) = wanted.target(slot);
    let restarts = situation.restarts;
    if restarts.has_finished(slot, template) {
        return;
    }
    if let Some(at) = situation.starts_from {
        decision.look_again(at);
        return;
    }
    if let Some(at) = restarts.refused_until(slot, template, situation.now) {
        decision.look_again(at);
        return;
    }
    decision.actions.push(Action::Start {
        slot: *slot,
        at: restarts.next_start(slot, template).max(situation.now),
        takes_over: false,
        is_held: wanted.order != UpdateOrder::StartFirst,
    });
}

/// Starts a prepared task when the slot's other tasks have stopped. Prepares a task that has only kept the slot.
fn release(
    situation: &Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    tasks: &[&LocalTask],
    held: &LocalTask,
    decision: &mut Decision,
) {
    let since = match held.held {
        Held::Ready { since } => since,
        Held::Returning => {
            // Another node may have taken the slot over, and look dead only now. Its task may still run.
            let awaited = situation.awaited.get(slot).map(|(until, _)| *until);
            return match awaited.filter(|until| *until > situation.now) {
                Some(until) => decision.look_again(until),
                None => decision.actions.push(Action::Release {
                    task: held.report.id,
                }),
            };
        }
        Held::No | Held::Unready => return,
    };
    // The order may have changed since the task was prepared.
    let starts_first = wanted.order == UpdateOrder::StartFirst && !wanted.is_closed(slot);
    if !starts_first && tasks.iter().any(|task| !task.is_held()) {
        return;
    }
    let (spec, _) = wanted.target(slot);
    let others = situation.elsewhere.get(slot).map_or(&[][..], Vec::as_slice);
    let others = others.iter().filter(|other| other.may_run());
    let others = others.filter(|_| spec.moves_stop_first());
    let waits = others.map(|other| patience_with(situation, spec, other));
    let until = waits.max().map(|wait| since.saturating_add(wait));
    match until.filter(|until| *until > situation.now) {
        Some(until) => decision.look_again(until),
        None => decision.actions.push(Action::Release {
            task: held.report.id,
        }),
    }
}

/// How long a prepared task waits until the task of another node has stopped.
fn patience_with(situation: &Situation<'_>, spec: &ServiceSpec, other: &Elsewhere) -> Duration {
    match other.is_wanted {
        true => situation.yields.patience(),
        // A machine with a dead disk never reports the end. Its task can reach the mirror no more.
        false if spec.mirror().is_some() => Duration::ZERO,
        false => spec.container().stop_grace().saturating_add(STOP_MARGIN),
    }
}
