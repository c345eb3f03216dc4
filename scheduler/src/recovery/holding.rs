//! The rule for the files in a volume that is not the home of its data: whether they may be replaced, or must be saved first.
//!
//! The agent and the simulator only describe what they find. Whether a copy was edited follows from the fingerprint of its files,
//! because a machine without a battery boots with a wrong clock.

use shoal_membership::bugs::{self, PlantedBug};

/// What the files in a volume are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Holding {
    /// They may exist nowhere else: a task or a person has written to them.
    Own,
    /// A move has sent them. The sender may have handed the data over.
    Sent,
    /// The data has moved away, and goes on from these files.
    Left,
    /// A snapshot has the same files.
    Saved,
}

/// The files of a volume at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileState {
    /// Changes whenever a file does. Marks of earlier versions, and those of files that have just arrived, have none.
    pub fingerprint: Option<u64>,
    /// In seconds since 1970: the time of a mark, or that of the last change.
    pub at: u64,
}

impl FileState {
    /// Whether the files that were marked in this state have not changed since.
    #[must_use]
    pub fn still_describes(self, present: Self) -> bool {
        match self.fingerprint {
            Some(marked) if !bugs::is_planted(PlantedBug::MarkJudgedByClock) => {
                present.fingerprint == Some(marked)
            }
            _ => present.at <= self.at,
        }
    }
}

impl Holding {
    /// `mark`: what the files were when they were marked as a copy, and their state at that time.
    #[must_use]
    pub fn of(mark: Option<(Self, FileState)>, present: FileState) -> Self {
        mark.filter(|(_, marked)| marked.still_describes(present))
            .map_or(Self::Own, |(holding, _)| holding)
    }

    /// Whether they must go into a snapshot, because another version has become the data. `will_replace`: that happens in this volume.
    #[must_use]
    pub const fn must_be_saved(self, will_replace: bool) -> bool {
        match self {
            Self::Own | Self::Sent => true,
            // The restored copy may be from before the move.
            Self::Left => will_replace,
            Self::Saved => false,
        }
    }

    /// Whether a move may replace them. `is_same_data`: they are an earlier state of the data that arrives.
    #[must_use]
    pub const fn yields_to_move(self, is_same_data: bool) -> bool {
        match self {
            Self::Own => false,
            Self::Sent | Self::Left => is_same_data,
            // A user's restore changes the age of the data.
            Self::Saved => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mark_without_a_fingerprint_depends_on_the_clock() {
        let state = |fingerprint, at| FileState { fingerprint, at };
        for (marked, present, expected) in [
            (state(Some(1), 5), state(Some(1), 900), Holding::Saved),
            (state(Some(1), 900), state(Some(2), 5), Holding::Own),
            (state(None, 9), state(Some(2), 9), Holding::Saved),
            (state(None, 9), state(Some(2), 10), Holding::Own),
        ] {
            let found = Holding::of(Some((Holding::Saved, marked)), present);
            assert_eq!(found, expected, "{marked:?} {present:?}");
        }
    }
}
