//! Adapters for programs that were written against an earlier release.
#![allow(deprecated, reason = "the adapters use each other")]

pub use shoal_membership::bugs::Bug;
use shoal_membership::{Addresses, NodeId};

use crate::bugs::{CATALOG, with_planted};

/// A bug that can be put back.
#[deprecated(note = "use `Entry`")]
#[derive(Clone, Copy, Debug)]
pub struct Known {
    /// The bug.
    pub bug: Bug,
    /// The name on the command line.
    pub name: &'static str,
    /// What goes wrong, in a few words.
    pub what: &'static str,
    /// The rule that usually catches the bug.
    pub rule: &'static str,
}

const fn known(place: usize) -> Known {
    let entry = CATALOG[place];
    Known {
        bug: Bug::of(entry.bug).expect("the catalog grows at its end"),
        name: entry.name,
        what: entry.what,
        rule: entry.rule,
    }
}

/// The first bugs of the catalog.
#[deprecated(note = "use `CATALOG`")]
pub const ALL: [Known; 17] = {
    let (mut all, mut place) = ([known(0); 17], 0);
    while place < all.len() {
        all[place] = known(place);
        place += 1;
    }
    all
};

/// Finds a bug by its name on the command line.
#[deprecated(note = "use `named`")]
#[must_use]
pub fn find(name: &str) -> Option<&'static Known> {
    ALL.iter().find(|known| known.name == name)
}

/// Calls `work` with this bug put back on this thread.
#[deprecated(note = "use `with_planted`")]
pub fn with<T>(bug: Option<Bug>, work: impl FnOnce() -> T) -> T {
    with_planted(bug.map(Bug::planted), work)
}

/// The earlier name of `plan::PowerChange`.
#[deprecated(note = "use `plan::PowerChange`")]
#[cfg(feature = "experiments")]
pub type Turn = crate::plan::PowerChange;

/// The earlier name of `results::StoredPlan`.
#[deprecated(note = "use `results::StoredPlan`")]
#[cfg(feature = "experiments")]
pub type Plan = crate::results::StoredPlan;

impl crate::Disk {
    /// The earlier name of `keep_addresses`.
    #[deprecated(note = "use `keep_addresses`")]
    pub fn locate(&mut self, node: NodeId, addresses: Addresses) {
        self.keep_addresses(node, addresses)
    }
}

#[cfg(feature = "experiments")]
impl crate::results::Manifest {
    /// The earlier name of `check_continues`.
    ///
    /// # Errors
    /// As there.
    #[deprecated(note = "use `check_continues`")]
    pub fn goes_on_with(
        &self,
        there: &Self,
        folder: &std::path::Path,
    ) -> Result<(), crate::results::ResultsError> {
        self.check_continues(there, folder)
    }
}

impl crate::Links {
    /// The earlier name of `reset`.
    #[deprecated(note = "use `reset`")]
    pub fn heal(&mut self) {
        self.reset()
    }
}

/// The earlier name of `are_built_in`.
#[deprecated(note = "use `are_built_in`")]
#[must_use]
pub const fn are_in() -> bool {
    crate::bugs::are_built_in()
}
