//! Works out the progress of a service's update: which slots may replace a task that runs well, whether the update
//! is over, and whether too many tasks have failed.
//!
//! This is a pure function of what all nodes report. Each node computes it for itself and acts only on its own slots.
//!
//! Slots are updated in batches of `Parallelism`, in their order. A batch may start when every slot of the earlier
//! batches has run the new spec for `Monitor`, or for `Delay` if that is longer. A node that knows less than others
//! waits longer, so nodes need not ask each other. No batch starts too early, and an update never stops more slots
//! at the same time than one batch has. Slots that an earlier, replaced update has stopped count for the batch, too.
//! A slot without a running task gets the new spec at once, as on Swarm, since it has nothing to lose.
//!
//! Swarm's own updater works differently (`manager/orchestrator/update/updater.go`). One manager hands the slots to
//! `Parallelism` workers. It waits for `Monitor` only once, after the last slot.

mod stage;
pub(crate) mod zones;

use std::{collections::BTreeSet, time::Duration};

pub use stage::{Finding, Stage, UpdateKind};

use crate::task::{TaskReport, TaskState};
use crate::{
    spec::{FailureAction, UpdateConfig},
    task::{Slot, TaskId},
};

/// If an update replaces another one that was not over, it waits for this time. Meanwhile, all nodes hear which slots
/// the earlier update has stopped.
const AFTER_ANOTHER: Duration = Duration::from_secs(2);

/// What this node knows of a slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotSeen {
    /// Whether a node can run the slot with the new spec. False if the slot's owner is paused and keeps the old task.
    pub has_owner: bool,
    /// Whether a task of the slot runs and is healthy.
    pub runs: bool,
    /// Since when a task with the new spec runs in the slot, as far as this node has seen (monotonic).
    pub updated_since: Option<Duration>,
    /// Whether this update has created a task in the slot.
    pub is_touched: bool,
    /// Whether a task that this update created has started. It has not if, for example, its image can't be pulled.
    pub has_started: bool,
    /// Whether a task with the previous spec has started in the slot.
    pub ran_before: bool,
    /// Whether the newest task of a numbered slot doesn't have the new spec. The task may still run. Always false for
    /// the slots of global services.
    pub is_between: bool,
    /// A task that this update created and that failed early enough to count.
    pub failed: Option<TaskId>,
}

impl SlotSeen {
    /// Whether only an outdated task runs in the slot.
    fn must_stop(&self) -> bool {
        self.runs && self.updated_since.is_none()
    }

    /// Whether the update skips this slot, because no node can run it or its paused owner keeps the old task. False if
    /// the old task has stopped, since another node may start its successor.
    fn fits_nowhere(&self) -> bool {
        !self.has_owner && (self.runs || !self.is_between)
    }

    /// Whether the slot keeps the previous spec, or returns to it, when the update stops. It returns only if the new
    /// spec could not start there, and the previous one could.
    fn is_behind(&self) -> bool {
        let can_return = self.ran_before && !self.has_started;
        self.updated_since.is_none() && (!self.is_touched || can_return)
    }

    /// Whether the slot's newest task has the new spec, and one such task has failed.
    fn has_failed_since(&self) -> bool {
        self.failed.is_some() && !self.is_between
    }
}

/// An update, as this node sees it.
#[derive(Clone, Debug)]
pub struct Rollout<'a> {
    /// How the update replaces tasks.
    pub config: &'a UpdateConfig,
    /// False if the update was paused. True while it is in progress, and when it is complete.
    pub goes_on: bool,
    /// When this node heard of the update (monotonic), if the update replaced one that was not over.
    pub after_another: Option<Duration>,
    /// All slots that should exist, in their order.
    pub slots: &'a [(Slot, SlotSeen)],
}

/// The progress of an update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Slots that may replace an outdated task that runs well, or have done so.
    pub open: BTreeSet<Slot>,
    /// Slots that the update had not reached when it stopped, or in which the new spec could not start. Empty while it
    /// continues.
    pub behind: BTreeSet<Slot>,
    /// Whether every slot runs the new spec, or its failure is tolerated. Nodes that can't run a global service don't
    /// count.
    pub is_finished: bool,
    /// A failed task, if too many tasks have failed and the failure action is not `Continue`.
    pub failed: Option<TaskId>,
    /// When to check again if nothing else happens (monotonic).
    pub look_again_at: Option<Duration>,
}

impl Progress {
    /// If the update has gone back to an earlier slot, as to one that it had skipped: until when it must wait. Another node
    /// may have just stopped the task of a slot that was open until now.
    pub(crate) fn wait_after(
        &self,
        former: &Self,
        slots: &[(Slot, SlotSeen)],
        now: Duration,
    ) -> Option<Duration> {
        let has_closed = |(slot, seen): &(Slot, SlotSeen)| {
            seen.must_stop() && former.open.contains(slot) && !self.open.contains(slot)
        };
        slots
            .iter()
            .any(has_closed)
            .then(|| now.saturating_add(AFTER_ANOTHER))
    }

    /// Lets no further task stop before this time.
    pub(crate) fn hold_until(&mut self, at: Duration, slots: &[(Slot, SlotSeen)]) {
        for (slot, _) in slots.iter().filter(|(_, seen)| seen.must_stop()) {
            self.open.remove(slot);
        }
        self.look_again_at = self.look_again_at.into_iter().chain([at]).min();
    }
}

impl Rollout<'_> {
    /// Works out the progress from the state of all slots.
    #[must_use]
    pub fn look(&self, now: Duration) -> Progress {
        let failures = self.slots.iter().filter_map(|(_, seen)| seen.failed);
        let tolerated = self.config.max_failure_ratio * self.slots.len() as f64;
        let is_too_many = failures.clone().count() as f64 > tolerated;
        let stops = is_too_many && self.config.failure_action != FailureAction::Continue;
        let mut progress = Progress {
            failed: failures.min().filter(|_| stops),
            ..Progress::default()
        };
        let open = match self.goes_on && !stops {
            true => self.open(now, &mut progress),
            false => 0,
        };
        let is_open = |(at, (_, seen)): &(usize, &(Slot, SlotSeen))| {
            *at < open || seen.updated_since.is_some()
        };
        let opened = self.slots.iter().enumerate().filter(is_open);
        progress.open = opened.map(|(_, (slot, _))| *slot).collect();
        let behind = self.slots.iter();
        let behind = behind.filter(|(_, seen)| !self.goes_on && seen.is_behind());
        progress.behind = behind.map(|(slot, _)| *slot).collect();
        progress
    }

    /// The number of slots, counted from the first, that may be updated now.
    fn open(&self, now: Duration, progress: &mut Progress) -> usize {
        let size = match usize::try_from(self.config.parallelism).unwrap_or(usize::MAX) {
            0 => self.slots.len().max(1),
            size => size,
        };
        let monitor = self.config.monitor();
        let between = self.config.delay.unwrap_or_default().max(monitor);
        let is_over = |seen: &SlotSeen, wait: Duration, progress: &mut Progress| {
            if seen.fits_nowhere() || seen.has_failed_since() {
                return true;
            }
            let at = seen.updated_since.map(|since| since.saturating_add(wait));
            match at {
                Some(at) if at > now => {
                    let again = progress.look_again_at.map_or(at, |other| other.min(at));
                    progress.look_again_at = Some(again);
                    false
                }
                Some(_) => true,
                None => false,
            }
        };
        let mut open = 0;
        for batch in self.slots.chunks(size) {
            if !self.has_room_for(batch, size, now, progress) {
                return open;
            }
            open += batch.len();
            let wait = if open == self.slots.len() {
                monitor
            } else {
                between
            };
            // This checks all slots of the batch, because the earliest of their times decides when to check again.
            let over = batch
                .iter()
                .filter(|(_, seen)| is_over(seen, wait, progress));
            if over.count() < batch.len() {
                return open;
            }
        }
        // A slot that no node can run doesn't hold up the others. But the update is not finished then, since it is not
        // known whether the new spec works in that slot.
        let fits =
            |(slot, seen): &(Slot, SlotSeen)| seen.has_owner || matches!(slot, Slot::Node(_));
        progress.is_finished = self.slots.iter().all(fits);
        open
    }

    /// Whether the tasks of this batch may be stopped now: together with the other slots that are down, the batch has
    /// at most `size` slots. Also true if no task has to stop.
    fn has_room_for(
        &self,
        batch: &[(Slot, SlotSeen)],
        size: usize,
        now: Duration,
        progress: &mut Progress,
    ) -> bool {
        let to_stop = batch.iter().filter(|(_, seen)| seen.must_stop()).count();
        if to_stop == 0 {
            return true;
        }
        let begins = self
            .after_another
            .map(|at| at.saturating_add(AFTER_ANOTHER));
        if let Some(begins) = begins.filter(|begins| *begins > now) {
            progress.look_again_at = Some(begins);
            return false;
        }
        let is_down =
            |seen: &SlotSeen| !seen.fits_nowhere() && !seen.runs && !seen.has_failed_since();
        let down = self.slots.iter().filter(|(_, seen)| is_down(seen)).count();
        let down_here = batch.iter().filter(|(_, seen)| is_down(seen)).count();
        (down - down_here).saturating_add(batch.len()) <= size
    }
}

#[cfg(test)]
mod tests;

/// Whether a task ended by itself before it was running, or within the monitor time after it began to run. A task that
/// could not start because its container engine was lost (`Orphaned`) says nothing about the update.
pub(crate) fn has_failed(report: &TaskReport, monitor: Duration) -> bool {
    let has_ended = matches!(
        report.state,
        TaskState::Failed | TaskState::Rejected | TaskState::Complete
    );
    let ran_for = report.ran_at.map(|at| report.state_at.saturating_sub(at));
    has_ended && ran_for.is_none_or(|ran_for| ran_for < monitor)
}
