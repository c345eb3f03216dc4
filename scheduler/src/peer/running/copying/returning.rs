//! Asks for the data of this machine's folders, if a failure or a drain has driven it away. The return is an ordinary move.

use std::{collections::BTreeMap, time::Duration};

use super::Jobs;
use crate::{
    observed::MoveStage,
    peer::{
        Knowledge, Outbox,
        orders::volume::{assessment::Assessment, copies, group::Group, moving},
        outbox::write_requests::WriteRequest,
    },
    reconcile::SlotKey,
    recovery::{Departure, Step},
    spec::{Availability, Copies},
    task::Slot,
};

/// This machine must have been healthy for so long. The time doubles with each attempt, so that data does not commute.
const STEADY_FOR: Duration = Duration::from_secs(60);
/// The time in which a standby that has caught up gets its round, and the cluster hears of that.
const AFTER_CATCHING_UP: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Returning {
    /// What the driver knows of the data that has left its folders on this machine, by its name.
    pub(super) departures: BTreeMap<String, Departure>,
    attempts: BTreeMap<String, Attempts>,
}

/// The attempts to get some data back. Times are monotonic.
#[derive(Debug, Default)]
struct Attempts {
    count: u32,
    possible_since: Option<Duration>,
    is_busy: bool,
    /// When this machine has stopped filling its standby, or setting its old data aside.
    free_since: Option<Duration>,
}

impl Attempts {
    /// When the next attempt is due, if nothing changes.
    fn follow(&mut self, is_possible: bool, is_busy: bool, now: Duration) -> Option<Duration> {
        self.possible_since = is_possible.then(|| self.possible_since.unwrap_or(now));
        if std::mem::replace(&mut self.is_busy, is_busy) {
            self.free_since = Some(now);
        }
        let steady_at = self.possible_since? + STEADY_FOR * (1 << self.count.min(10));
        // A move without the standby would send all the data once more.
        let ready_at = self.free_since.map(|since| since + AFTER_CATCHING_UP);
        (!is_busy).then(|| steady_at.max(ready_at.unwrap_or_default()))
    }

    const fn begin(&mut self, now: Duration) {
        (self.count, self.possible_since) = (self.count + 1, Some(now));
    }
}

impl Returning {
    /// `is_saving`: whether this node may still have to set the data of a slot aside.
    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        others: &[(SlotKey, Group, Copies)],
        is_saving: impl Fn(&SlotKey) -> bool,
    ) {
        let now = known.clock.now.monotonic;
        let mut possible = Vec::new();
        for copied @ (slot, group, _) in others.iter().filter(|_| !self.departures.is_empty()) {
            let name = copies::name_of(&known.desired, slot, group);
            let Some(departure) = self.departures.get(&name) else {
                continue;
            };
            let is_possible = is_displaced(known, copied, departure) && is_calm(known, copied);
            let attempts = self.attempts.entry(name.clone()).or_default();
            let due_at = attempts.follow(is_possible, departure.is_busy || is_saving(slot), now);
            if due_at.is_some_and(|at| jobs.is_due(at, now)) {
                tracing::info!(slot = %name, "this machine is healthy again: asking for the data of its folders");
                attempts.begin(now);
                out.request_write(&known.desired, WriteRequest::Return(*slot));
                jobs.is_due(now + STEADY_FOR, now);
            }
            possible.push(name);
        }
        for (name, attempts) in &mut self.attempts {
            attempts
                .possible_since
                .take_if(|_| !possible.contains(name));
        }
    }
}

/// Whether it is data of an app that is protected as a whole, and no user has chosen its home.
fn is_displaced(
    known: &Knowledge,
    (slot, group, _): &(SlotKey, Group, Copies),
    departure: &Departure,
) -> bool {
    let (catalog, me) = (&known.desired.catalog, known.me().to_string());
    let specs = group
        .slots
        .iter()
        .filter_map(|slot| catalog.services().get(&slot.0));
    let mut specs = specs.map(|one| &one.spec);
    let mut folders = specs.clone().flat_map(|spec| spec.extras().folders);
    let was_restored = catalog
        .home(slot)
        .is_some_and(|home| home.restore.is_some());
    (departure.was_drained || (was_restored && !departure.was_moved))
        && matches!(slot.1, Slot::Number(_))
        && folders.all(|folder| folder.node == me)
        && specs.all(|spec| spec.stays_together() && spec.mirror().is_none())
}

/// Whether both machines and the cluster are fit for a move, and none is under way.
fn is_calm(known: &Knowledge, copied: &(SlotKey, Group, Copies)) -> bool {
    let own = known.desired.catalog.roster().get(&known.me());
    let situation = Assessment::of(known, copied).situation;
    own.is_some_and(|own| {
        own.spec.availability == Availability::Active && own.facts.full_disks.is_empty()
    }) && known.sickness_of(&known.me()).is_none()
        && situation.step() == Step::Stay
        && !situation.lacks_voters()
        && moving::move_of(known, &copied.0).is_none_or(|one| one.report.stage == MoveStage::Failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_returns_only_after_its_machine_has_caught_up() {
        let (mut attempts, free_at) = (Attempts::default(), STEADY_FOR * 5);
        assert_eq!(attempts.follow(true, true, Duration::ZERO), None);
        let due_at = attempts.follow(true, false, free_at);
        assert_eq!(due_at, Some(free_at + AFTER_CATCHING_UP));
    }

    #[test]
    fn a_machine_must_be_steady_for_longer_each_time() {
        let mut attempts = Attempts::default();
        let due = (0..500).filter(|second| {
            let now = Duration::from_secs(*second);
            let due_at = attempts.follow(*second != 50, false, now);
            due_at
                .filter(|at| *at <= now)
                .map(|_| attempts.begin(now))
                .is_some()
        });
        assert_eq!(Vec::from_iter(due), [111, 231, 471]);
    }
}
