//! Decides when to start tasks in slots that this node owns.

use std::collections::BTreeMap;

use shoal_membership::bugs::{self, PlantedBug};

use super::{
    Action, Decision, Elsewhere, LocalTask, Outcome, Situation, SlotKey, Wanted, replacing,
    scheduled,
};
use crate::task::Slot;

/// The maximum number of slots that this node takes over from living nodes at the same time.
const TAKEOVERS_MAX: usize = 3;

pub(super) fn decide(situation: &Situation<'_>, decision: &mut Decision) {
    let mut live: BTreeMap<SlotKey, Vec<&LocalTask>> = BTreeMap::new();
    for task in situation.local.live() {
        live.entry(task.slot_key()).or_default().push(task);
    }
    let mut takeovers = takeovers_under_way(situation);
    for (slot, owner) in situation.slots {
        if owner.is_some_and(|owner| owner != situation.me) {
            continue;
        }
        let Some(wanted) = situation.services.get(&slot.0) else {
            continue;
        };
        if owner.is_none() {
            let tasks = live.get(slot).map_or(&[][..], Vec::as_slice);
            replacing::finish_update(situation, slot, wanted, tasks, decision);
            continue;
        }
        // The plan may be older than an order that made the service smaller. Slots that are about
        // to be removed are not started.
        if matches!(slot.1, Slot::Number(number) if number > wanted.spec.mode.slots()) {
            continue;
        }
        let stops_at = situation.stops_alone_at(&slot.0);
        if stops_at.is_some_and(|at| at <= situation.now) {
            continue;
        }
        let mut tasks = live.get(slot);
        if let (Some(due), Some(all)) = (&wanted.due, tasks) {
            if !scheduled::make_room(situation, slot, (wanted, due), all, decision) {
                continue;
            }
            tasks = None;
        }
        match tasks {
            Some(tasks) => replacing::decide(situation, slot, wanted, tasks, decision),
            // The plan may be from a time when this node still had a task in the slot.
            None if situation.is_paused => {}
            None => match situation.starts_from {
                Some(at) => decision.look_again(at),
                None => start(situation, slot, wanted, &mut takeovers, decision),
            },
        }
    }
}

fn start(
    situation: &Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    takeovers: &mut usize,
    decision: &mut Decision,
) {
    let others = situation.elsewhere.get(slot).map_or(&[][..], Vec::as_slice);
    let (spec, template) = wanted.target(slot);
    if wanted.is_done(slot) || has_finished(situation, slot, wanted, others) {
        return;
    }
    // The node that ran the slot looks dead, but its task may still run.
    let awaited = situation.awaited.get(slot);
    if let Some((until, _)) = awaited.filter(|(until, _)| *until > situation.now)
        && !others.iter().any(Elsewhere::is_live)
    {
        decision.look_again(*until);
        return;
    }
    // This node refused the slot, but still owns it by an older plan. The next plan chooses another node.
    // That node would mistake a task that waits here for a running one.
    let refused_until = situation
        .restarts
        .refused_until(slot, template, situation.now);
    if let Some(at) = refused_until {
        decision.look_again(at);
        return;
    }
    let at = situation
        .restarts
        .next_start(slot, template)
        .max(situation.now);
    let runs_elsewhere = others.iter().any(Elsewhere::is_live);
    let may_stay = others
        .iter()
        .any(|other| other.is_live() && !other.must_move);
    // A run of a job is never taken over: it ends where it started.
    if may_stay && wanted.job.is_some() {
        return;
    }
    // If an update has not reached the slot, the slot's task stays where it is. If the update has reached the slot, it
    // doesn't wait for a hold-down.
    let is_current = |other: &Elsewhere| other.is_live() && other.template == template;
    let replaces = may_stay && !wanted.is_closed(slot) && !others.iter().any(is_current);
    if may_stay && wanted.is_closed(slot) && !wanted.behind.contains(&slot.1) {
        return;
    }
    // If the slot's data is here, no other node can keep the slot.
    let must_wait = may_stay && !replaces && !(situation.has_data_of)(slot);
    if must_wait && !hold_is_over(situation, slot, decision) {
        return;
    }
    if may_stay && !replaces {
        if *takeovers >= TAKEOVERS_MAX {
            return;
        }
        *takeovers += 1;
    }
    decision.actions.push(Action::Start {
        slot: *slot,
        at,
        takes_over: runs_elsewhere && !replaces,
        // A task that was told to stop may still run for a while.
        is_held: spec.moves_stop_first()
            && others.iter().any(Elsewhere::may_run)
            && !bugs::is_planted(PlantedBug::StartsBesideTheOld),
    });
}

/// Whether the last task of the slot, here or on another node, ended in a way after which the restart
/// policy starts no other.
fn has_finished(
    situation: &Situation<'_>,
    slot: &SlotKey,
    wanted: &Wanted,
    others: &[Elsewhere],
) -> bool {
    let (spec, template) = wanted.target(slot);
    let condition = spec.restart_policy().condition;
    let completed_elsewhere = others.iter().any(|other| {
        let outcome = Outcome::of(other.state);
        other.template == template && outcome.is_some_and(|outcome| !outcome.is_followed(condition))
    });
    completed_elsewhere || situation.restarts.has_finished(slot, template)
}

/// Whether the hold-down of the slot is over. Begins the hold-down if necessary.
fn hold_is_over(situation: &Situation<'_>, slot: &SlotKey, decision: &mut Decision) -> bool {
    match situation.hold_downs.over_at(slot) {
        Some(at) if situation.now >= at => true,
        Some(at) => {
            decision.look_again(at);
            false
        }
        None => {
            decision.actions.push(Action::Hold { slot: *slot });
            false
        }
    }
}

/// The number of slots that this node is taking over: it has a task there, but another node still runs one, too.
fn takeovers_under_way(situation: &Situation<'_>) -> usize {
    let is_contested = |task: &&LocalTask| {
        let others = situation.elsewhere.get(&task.slot_key());
        others.is_some_and(|others| others.iter().any(Elsewhere::is_live))
    };
    situation
        .local
        .live()
        .filter(|task| situation.slots.get(&task.slot_key()) == Some(&Some(situation.me)))
        .filter(is_contested)
        .count()
}
