//! Remembers the moves that have failed or were interrupted, and when they may be tried again.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::wishes::Wish;
use crate::{
    observed::{MoveReport, MoveStage},
    reconcile::SlotKey,
    volume::CopyFailure,
};

/// The pause after the first attempt. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The longest pause after an attempt that has not stopped any task.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// Multiplies the pause after a failed attempt that has stopped the tasks, so that the tasks run most of the time.
const FACTOR_AFTER_STOP: u32 = 15;
/// For this time, users can see why their order has failed.
const SHOWN_FOR: Duration = Duration::from_secs(600);

#[derive(Debug)]
struct Setback {
    /// The id of the user's order, or 0.
    order: u32,
    failure: CopyFailure,
    attempts: u32,
    /// When it happened (monotonic).
    at: Duration,
    /// When the next attempt may begin, or when an order that has failed is forgotten (monotonic).
    until: Duration,
}

impl Setback {
    /// Whether no further attempt follows. The user hears of the failure, and may give the order again.
    fn is_final(&self) -> bool {
        self.order != 0 && !self.failure.is_interruption
    }
}

/// The last setback for each slot and each node that was to get its data.
#[derive(Debug, Default)]
pub(super) struct Setbacks(BTreeMap<(SlotKey, NodeId), Setback>);

impl Setbacks {
    /// Adds a setback. `has_stopped`: whether the attempt has stopped the tasks.
    pub(super) fn add(
        &mut self,
        wish: &Wish,
        to: NodeId,
        failure: CopyFailure,
        has_stopped: bool,
        now: Duration,
    ) {
        let last = self
            .0
            .get(&(wish.slot, to))
            .filter(|last| last.order == wish.order);
        let attempts = last.map_or(0, |last| last.attempts);
        if last.is_none_or(|last| last.failure != failure) {
            tracing::warn!(service = %wish.slot.0, slot = %wish.slot.1, %to, reason = %failure.reason, "the data of a slot has not moved to another node, and stays on this node for now");
        }
        let pause = PAUSE_MIN
            .saturating_mul(2u32.saturating_pow(attempts))
            .min(PAUSE_MAX);
        let mut setback = Setback {
            order: wish.order,
            failure,
            attempts: attempts.saturating_add(1),
            at: now,
            until: now.saturating_add(if has_stopped {
                pause * FACTOR_AFTER_STOP
            } else {
                pause
            }),
        };
        if setback.is_final() {
            setback.until = now.saturating_add(SHOWN_FOR);
        }
        self.0.insert((wish.slot, to), setback);
    }

    /// Whether the order with this id has failed for good.
    pub(super) fn has_failed(&self, order: u32) -> bool {
        self.0
            .values()
            .any(|one| one.order == order && one.is_final())
    }

    /// Whether it is too early for another attempt.
    pub(super) fn is_too_early(&self, wish: &Wish, to: NodeId, now: Duration) -> bool {
        let last = self.0.get(&(wish.slot, to));
        last.is_some_and(|last| last.order == wish.order && now < last.until)
    }

    /// Forgets the setbacks that no longer matter.
    pub(super) fn tidy(
        &mut self,
        wishes: &[Wish],
        is_here: impl Fn(&SlotKey) -> bool,
        now: Duration,
    ) {
        self.0.retain(|(slot, _), one| match one.is_final() {
            true => now < one.until && is_here(slot),
            false => wishes
                .iter()
                .any(|wish| (wish.slot, wish.order) == (*slot, one.order)),
        });
    }

    /// When the next pause ends (monotonic).
    pub(super) fn next_end(&self, now: Duration) -> Option<Duration> {
        let ends = self.0.values().map(|one| one.until);
        ends.filter(|until| *until > now).min()
    }

    /// The reports about these setbacks, the latest first.
    pub(super) fn reports(&self) -> Vec<MoveReport> {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|(_, one)| std::cmp::Reverse(one.at));
        let reports = all.into_iter().map(|((slot, to), one)| MoveReport {
            stage: match one.failure.is_interruption {
                true => MoveStage::Waiting,
                false => MoveStage::Failed,
            },
            ..MoveReport::waiting(*slot, *to, one.order, &one.failure.reason)
        });
        reports.collect()
    }
}
