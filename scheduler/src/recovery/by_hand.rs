//! What `shoal recover` does with the data of one app. The command, the simulated person and the advice all go by this.

use super::{CopiedData, Obstacle, Step};

/// The steps of a recovery that a person orders.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recovery {
    /// The id of each copy to restore, and that of the node that gets it.
    pub restores: Vec<(String, Option<String>)>,
    /// Whether the ordering node then becomes the only voter.
    pub starts_voters: bool,
}

/// Why nothing is recovered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// The missing machines may run, and nobody has said that they are off.
    NeedsForce,
    /// The home is shutting down, and its last copy will have all writes.
    AwaitsLastCopy,
    /// With the name of the data, and its state.
    Blocked(String),
}

impl Recovery {
    /// `all`: the data of the app. `force`: whether the person vouches that the missing machines are off.
    pub fn of(all: &[CopiedData], force: bool) -> Result<Self, Refusal> {
        if !force && all.iter().any(CopiedData::needs_force) {
            return Err(Refusal::NeedsForce);
        }
        for data in all.iter().filter(|one| one.wanted_restore().is_none()) {
            match data.step {
                Step::Stay | Step::Alone | Step::Blocked(Obstacle::NoMajority) => {}
                Step::AwaitReturn | Step::TakeOver if data.mirror.is_some() => {}
                Step::AwaitReturn => return Err(Refusal::AwaitsLastCopy),
                Step::AwaitHealth | Step::LastCopy | Step::Restore if data.standby.is_some() => {}
                _ => return Err(Refusal::Blocked(format!("{}: {}", data.name, data.words))),
            }
        }
        Ok(Self {
            restores: all.iter().filter_map(CopiedData::wanted_restore).collect(),
            starts_voters: all.iter().any(|one| one.lacks_voters),
        })
    }

    pub(crate) const fn changes_nothing(&self) -> bool {
        self.restores.is_empty() && !self.starts_voters
    }
}

impl CopiedData {
    pub(crate) const fn needs_force(&self) -> bool {
        self.lacks_voters || self.may_still_run
    }

    /// The id of the copy that a person's recovery restores, and that of the node that gets it.
    #[doc(hidden)]
    #[must_use]
    pub fn wanted_restore(&self) -> Option<(String, Option<String>)> {
        let waits = matches!(
            self.step,
            Step::AwaitReturn
                | Step::AwaitHealth
                | Step::Blocked(Obstacle::Manual | Obstacle::NoMajority | Obstacle::NoReplica)
        );
        waits.then_some((self.restorable.clone()?, self.standby.clone()))
    }
}
