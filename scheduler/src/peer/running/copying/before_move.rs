//! Makes a round between the stop of a move's tasks and its last transfer.
//!
//! If either machine of the move dies, a copy is restored. Without this round, that would lack writes that the other one has.

use std::time::Duration;

use super::{Jobs, round::Round};
use crate::{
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
pub(super) struct BeforeMove(Option<(Group, Step)>);

/// Times are monotonic.
#[derive(Debug)]
enum Step {
    Copying {
        round: Round,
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
        match &self.0 {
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
        if let Some((_, step)) = self.0.take_if(|(group, _)| Some(&*group) != stopped) {
            step.cancel(out, jobs);
        }
        let Some(group) = stopped.filter(|group| !self.is_done(known, group)) else {
            return;
        };
        let (now, before) = (known.clock.now.monotonic, self.0.take());
        let step = match (copied, before) {
            (Some(copied), Some((_, step))) => step.advance(known, out, jobs, copied),
            (Some(copied), None) => Step::Copying {
                round: Round::new(known, &copied.0, group),
                until: now + TIME_MAX,
            }
            .advance(known, out, jobs, copied),
            (None, Some((_, step))) => step.cancel(out, jobs),
            (None, None) => Step::Done,
        };
        if matches!(step, Step::Done) {
            // The move has been polled already.
            jobs.is_due(now + Duration::from_millis(1), now);
        }
        self.0 = Some((group.clone(), step));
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
