//! Tasks with a [lease of data](crate::lease::DataLease). When it ends, the task's fence freezes it.
//!
//! | this node | the task |
//! |---|---|
//! | resumes the same lease, so nobody else has had it | thaws at once |
//! | gets a new lease, and is still the home once it has the voters' registry | thaws then |
//! | hears that the data was restored | is stopped, which kills it if it is frozen |

use std::time::Duration;

use shoal_membership::bugs::{self, PlantedBug};

use super::catching_up::LeaseGap;
use crate::{peer::Knowledge, reconcile::SlotKey, spec::ServiceSpec};

/// Whether a task may go on after its lease has ended.
#[derive(Clone, Debug, Default)]
pub(super) struct Freezing {
    /// The numbers of the leases under which it may thaw. Empty: this run of the agent has not confirmed any.
    numbers: Vec<u64>,
    /// The generation of its data when those were last held.
    generation: Option<u64>,
    gap: LeaseGap,
    pub(super) may_thaw: bool,
}

/// What happens to a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Runs,
    /// It runs as long as its fence lets it, and is then frozen.
    Waits,
    /// Other data has taken the place of its own.
    Replaced,
}

impl Freezing {
    /// For a task that starts with the leases of these numbers.
    pub(super) fn starting(numbers: Vec<u64>) -> Self {
        Self {
            numbers,
            may_thaw: true,
            ..Self::default()
        }
    }

    /// `numbers`: those of the task's leases, if this node has them all.
    pub(super) fn fate(
        &mut self,
        known: &Knowledge,
        (slot, spec): (SlotKey, &ServiceSpec),
        numbers: Option<Vec<u64>>,
    ) -> Fate {
        let home = known.desired.catalog.home(&slot);
        let generation = home.map(|home| home.generation());
        if self.may_thaw && numbers.as_ref() == Some(&self.numbers) {
            self.generation = generation;
            return Fate::Runs;
        }
        self.may_thaw = false;
        let is_elsewhere =
            home.is_some_and(|home| home.restore.is_some() && home.node != known.me().to_string());
        if is_elsewhere
            || self.generation.is_some_and(|own| Some(own) < generation)
            || known.desired.was_removed
        {
            return Fate::Replaced;
        }
        let Some(numbers) = numbers else {
            self.gap.extend(known, true);
            return Fate::Waits;
        };
        if numbers != self.numbers && self.gap.needs_sync(known, spec) {
            return Fate::Waits;
        }
        *self = Self {
            generation,
            ..Self::starting(numbers)
        };
        Fate::Runs
    }

    /// With the planted bug: until when a frozen task may run, although it has no lease.
    pub(super) fn thawed_too_early(&mut self, known: &Knowledge) -> Option<Duration> {
        let thaws =
            bugs::is_planted(PlantedBug::ThawsTooEarly) && known.majority_since(false).is_some();
        self.may_thaw |= thaws;
        thaws.then(|| known.clock.now.boot + Duration::from_secs(1))
    }
}
