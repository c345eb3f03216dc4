//! Makes a round between the stop of a move's tasks and its last transfer.
//!
//! If either machine of the move dies, a copy is restored. Without this round, that would lack writes that the other one has.
//! The round may fail, so this node also tells the others which version it still has, until a copy is newer.

use std::time::Duration;

use shoal_membership::bugs::{self, PlantedBug};

use super::{Jobs, round::Round};
use crate::{
    observed::{GroupReport, LeftBehind},
    peer::{
        Knowledge, Outbox,
        orders::volume::{copies, group::Group},
    },
    reconcile::SlotKey,
    spec::Copies,
};

/// The app is down meanwhile. So the move does not wait longer for a slow or dead keeper.
const TIME_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct BeforeMove {
    current: Option<(Group, Step)>,
    /// The groups whose tasks have stopped for a move, each with its version at that time.
    left: Vec<(Group, LeftBehind)>,
}

/// Times are monotonic.
#[derive(Debug)]
enum Step {
    Copying {
        round: Box<Round>,
        until: Duration,
    },
    /// Nobody restores these snapshots until they are in the registry.
    Recording {
        snapshots: Vec<String>,
        until: Duration,
    },
    Done,
}

impl BeforeMove {
    /// Whether the move of a group, whose tasks have stopped, may go on.
    pub(super) fn is_done(&self, known: &Knowledge, group: &Group) -> bool {
        match &self.current {
            _ if bugs::is_planted(PlantedBug::MoveOutrunsCopies) => true,
            Some((own, step)) if own == group => matches!(step, Step::Done),
            _ => copies::copies_of_group(&known.desired, group).is_empty(),
        }
    }

    /// `stopped`: the group whose move waits for this round. `copied`: the same, if it still gets copies.
    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        stopped: Option<&Group>,
        copied: Option<&(SlotKey, Group, Copies)>,
    ) {
        if let Some((_, step)) = self.current.take_if(|(group, _)| Some(&*group) != stopped) {
            step.cancel(out, jobs);
        }
        let Some(group) = stopped.filter(|group| !self.is_done(known, group)) else {
            return;
        };
        let (now, before) = (known.clock.now.monotonic, self.current.take());
        let step = match (copied, before) {
            (Some(copied), Some((_, step))) => step.advance(known, out, jobs, copied),
            (Some(copied), None) => {
                let round = Box::new(Round::new(known, &copied.0, group));
                let version = LeftBehind {
                    generation: group.generation(&known.desired),
                    number: round.number(),
                    taken_at: copies::millis(known.clock.now.wall),
                };
                self.left.retain(|(other, _)| other.homes != group.homes);
                self.left.push((group.clone(), version));
                let until = now + TIME_MAX;
                Step::Copying { round, until }.advance(known, out, jobs, copied)
            }
            (None, Some((_, step))) => step.cancel(out, jobs),
            (None, None) => Step::Done,
        };
        if matches!(step, Step::Done) {
            // The move has been polled already.
            jobs.is_due(now + Duration::from_millis(1), now);
        }
        self.current = Some((group.clone(), step));
    }

    /// The reports about the data that has moved away, and of which no copy is newer than the files here. `in_use`: the groups to
    /// which this node's tasks may write. `others`: those of other homes.
    pub(super) fn left_behind<'a>(
        &mut self,
        known: &Knowledge,
        in_use: impl Iterator<Item = &'a Group> + Clone,
        others: &[(SlotKey, Group, Copies)],
    ) -> Vec<(String, GroupReport)> {
        let (desired, mut reports) = (&known.desired, Vec::new());
        self.left.retain(|(left, version)| {
            let recorded = copies::copies_of_group(desired, left);
            let mut ages = recorded.iter().map(|(_, copy)| copy.age_key());
            let is_newest = left.generation(desired) == version.generation
                && !recorded.is_empty()
                && ages.all(|age| age <= (version.generation, version.number))
                && in_use.clone().all(|own| own.homes.is_disjoint(&left.homes));
            let moved = others
                .iter()
                .find(|(_, group, _)| group.volumes == left.volumes);
            reports.extend(moved.filter(|_| is_newest).map(|(slot, group, _)| {
                let report = GroupReport {
                    left_behind: Some(*version),
                    ..GroupReport::default()
                };
                (copies::name_of(desired, slot, group), report)
            }));
            is_newest
        });
        reports
    }
}

impl Step {
    fn advance(
        self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        copied @ (slot, group, settings): &(SlotKey, Group, Copies),
    ) -> Self {
        match self {
            Self::Copying { until, .. } | Self::Recording { until, .. }
                if jobs.is_due(until, known.clock.now.monotonic) =>
            {
                tracing::warn!(slot = %copies::name_of(&known.desired, slot, group), "a move goes on before the copies have the last writes");
                self.cancel(out, jobs)
            }
            Self::Copying { mut round, until } => {
                let at_rest = (slot, group, &Round::settings_at_rest(settings));
                if round.advance(known, out, jobs, at_rest) {
                    return Self::Copying { round, until };
                }
                let (made, _) = round.finish(known, out, at_rest);
                let snapshots = made.into_iter().map(|copy| copy.snapshot).collect();
                Self::Recording { snapshots, until }.advance(known, out, jobs, copied)
            }
            Self::Recording {
                mut snapshots,
                until,
            } => {
                let recorded = copies::copies_of_group(&known.desired, group);
                snapshots.retain(|one| recorded.iter().all(|(_, copy)| copy.snapshot != *one));
                match snapshots.is_empty() {
                    true => Self::Done,
                    false => Self::Recording { snapshots, until },
                }
            }
            Self::Done => Self::Done,
        }
    }

    fn cancel(self, out: &mut Outbox, jobs: &mut Jobs) -> Self {
        if let Self::Copying { round, .. } = self {
            round.cancel(out, jobs);
        }
        Self::Done
    }
}
