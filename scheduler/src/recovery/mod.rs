//! The one rule for data with copies whose machine, its home, fails. In this order, the data:
//!
//! 1. stays at a healthy home;
//! 2. goes on from a current replica if it is [mirrored](crate::mirror), and otherwise waits for one or for a user;
//! 3. leaves a sick home in a last copy, which is made after its tasks have stopped and so has all writes;
//! 4. is replaced by the newest copy, if it can't be read, or if most voters have missed the home for the whole wait.
//!
//! The home, the standby nodes and all that users see evaluate the same function. It only says what should happen.
//! Leases keep two nodes from writing, even if they see different situations.

mod by_hand;
mod drill;
mod findings;
mod holding;
mod overview;
mod remedy;
#[cfg(test)]
mod tests;
mod words;

use std::time::Duration;

#[doc(hidden)]
pub use by_hand::{Recovery, Refusal};
pub use drill::{Drill, DrillSource};
#[doc(hidden)]
pub use findings::{Departure, KeptRound, LEFT_BEHIND, RoundCost};
pub use findings::{DiskFault, Finding, OtherWriter};
#[doc(hidden)]
pub use holding::{FileState, Holding};
pub use overview::{CopiedData, DataOverview, MirrorState, PlannedWork};
#[doc(hidden)]
pub use remedy::Remedy;
use serde::{Deserialize, Serialize};

use crate::observed::Persistence;

/// The least time that a home gets if it is probably booting. That includes a check of its file systems.
pub const BOOT_TIME: Duration = Duration::from_secs(300);

/// The time that the home of mirrored data gets after a blackout. A takeover loses nothing, but costs a resync.
const MIRROR_BOOT_TIME: Duration = Duration::from_secs(10);

/// All that the rule and its words depend on.
#[derive(Clone, Debug)]
pub(crate) struct Situation {
    /// The name for `shoal recover`: that of the project, or of the service.
    pub(crate) subject: String,
    pub(crate) home_name: String,
    pub(crate) home: Home,
    /// Whether a silent home still answers, because its shutdown has not ended.
    pub(crate) is_shutting_down: bool,
    /// `None`: only users restore copies.
    pub(crate) restore_after: Option<Duration>,
    /// Whether this node reaches most voters.
    pub(crate) has_majority: bool,
    /// The newest copy on a node that is up.
    pub(crate) copy: Option<NewestCopy>,
    /// The names of the nodes that have a copy, but are down.
    pub(crate) absent_keepers: Vec<String>,
    pub(crate) standby: Standby,
    /// `None`: the data is not mirrored.
    pub(crate) replicas: Option<Replicas>,
}

/// The current replicas on other nodes than the home.
#[derive(Clone, Debug)]
pub(crate) struct Replicas {
    pub(crate) is_one_up: bool,
    /// The names of the nodes that had one when they went down.
    pub(crate) absent: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Home {
    Healthy,
    /// Its agent answers, but its container engine or a disk has failed.
    Sick {
        why: String,
        persistence: Persistence,
        is_readable: bool,
        /// Why its attempt to make a last copy has failed.
        failure: Option<String>,
    },
    Silent {
        /// For how long most voters have missed it without a break.
        missed_for: Duration,
        cause: Silence,
    },
    /// A user has removed it from the cluster.
    Removed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Silence {
    /// It vanished while most voters were in contact.
    Sudden,
    /// It was missing when most voters met, as after a blackout or an outage of the network.
    Unwitnessed,
    Shutdown,
    Reboot,
}

#[derive(Clone, Debug)]
pub(crate) struct NewestCopy {
    /// Its id for users.
    pub(crate) id: String,
    /// Wall time since 1970.
    pub(crate) taken_at: Duration,
    /// Whether it was made after the tasks had stopped.
    pub(crate) is_last: bool,
}

/// The best node that could take the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Standby {
    Steady,
    /// It was sick a short while ago.
    Unsteady,
    /// It has tried, and has failed for this reason.
    Failed(String),
    /// There is none, for this reason.
    Missing(String),
}

/// What happens to the data now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Step {
    /// It stays at its healthy home.
    Stay,
    /// The same, but its tasks can't run: the home can't tell the other voters' death from a partition.
    Alone,
    /// The sick home gets time to recover.
    AwaitHealth,
    /// The silent home gets time to return.
    AwaitReturn,
    /// The home stops the tasks, and makes a last copy.
    LastCopy,
    /// A standby node restores the newest copy.
    Restore,
    /// Nothing happens until this changes.
    Blocked(Obstacle),
    /// A standby node goes on with its current replica.
    TakeOver,
}

/// Why data does not leave a home that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Obstacle {
    /// No node that is up has a copy.
    NoCopy,
    /// No node can take the data.
    NoStandby,
    /// Only users restore its copies.
    Manual,
    /// Most voters are missing.
    NoMajority,
    /// The home can read the data, but could not copy it.
    NoLastCopy,
    /// The data is mirrored, but no other node that is up has all writes.
    NoReplica,
}

impl Situation {
    pub(crate) fn step(&self) -> Step {
        if self.home == Home::Healthy {
            let can_run = self.has_majority || self.restore_after.is_none();
            return if can_run { Step::Stay } else { Step::Alone };
        }
        if let Some(obstacle) = self.obstacle() {
            return Step::Blocked(obstacle);
        }
        // Data would not stay long on a machine that is sick every few minutes.
        let enough = match self.standby {
            // But the app is down, and a takeover loses nothing.
            _ if self.replicas.is_some() && !self.is_readable() => Persistence::Lasting,
            Standby::Unsteady => Persistence::Chronic,
            _ => Persistence::Lasting,
        };
        match self.home {
            Home::Sick { persistence, .. } if persistence < enough => Step::AwaitHealth,
            Home::Silent { missed_for, .. } if missed_for < self.wait() => Step::AwaitReturn,
            _ if self.replicas.is_some() => Step::TakeOver,
            _ if self.is_readable() && !self.has_last_copy() => Step::LastCopy,
            _ => Step::Restore,
        }
    }

    fn obstacle(&self) -> Option<Obstacle> {
        if let Some(replicas) = &self.replicas {
            return match self.standby {
                _ if !replicas.is_one_up => Some(Obstacle::NoReplica),
                Standby::Missing(_) | Standby::Failed(_) => Some(Obstacle::NoStandby),
                _ => (!self.has_majority).then_some(Obstacle::NoMajority),
            };
        }
        Some(match (&self.home, &self.standby) {
            _ if self.copy.is_none() && !self.is_readable() => Obstacle::NoCopy,
            (_, Standby::Missing(_)) => Obstacle::NoStandby,
            // On a full disk, an app may still answer. Without its data, it loses nothing by further attempts.
            (_, Standby::Failed(_)) if self.is_readable() => Obstacle::NoStandby,
            _ if self.restore_after.is_none() => Obstacle::Manual,
            _ if !self.has_majority => Obstacle::NoMajority,
            (
                Home::Sick {
                    failure: Some(_), ..
                },
                _,
            ) if self.is_readable() => Obstacle::NoLastCopy,
            _ => return None,
        })
    }

    /// Whether the present data is within reach. Then no older copy may replace it.
    pub(crate) const fn is_readable(&self) -> bool {
        matches!(
            self.home,
            Home::Healthy
                | Home::Sick {
                    is_readable: true,
                    ..
                }
        )
    }

    /// Whether the tasks may still run on a silent home, because they need no lease.
    pub(crate) fn may_still_run(&self) -> bool {
        matches!(
            self.home,
            Home::Silent {
                cause: Silence::Sudden | Silence::Unwitnessed,
                ..
            }
        ) && self.restore_after.is_none()
    }

    /// Whether its tasks can't run until most voters are back, or replaced.
    pub(crate) const fn lacks_voters(&self) -> bool {
        !self.has_majority && self.restore_after.is_some()
    }

    /// The copy that a user could restore now.
    pub(crate) fn restorable(&self) -> Option<&NewestCopy> {
        let copy = self.copy.as_ref();
        copy.filter(|copy| !self.has_all_writes() && (copy.is_last || !self.is_shutting_down))
    }

    /// How long it takes from now until a restore begins by itself, if the home stays away.
    pub(crate) fn restores_in(&self) -> Option<Duration> {
        match self.home {
            Home::Silent { missed_for, .. } if self.step() == Step::AwaitReturn => {
                self.wait().checked_sub(missed_for)
            }
            _ => None,
        }
    }

    /// Whether a restore would drop writes that a node within reach has.
    pub(crate) fn has_all_writes(&self) -> bool {
        self.is_readable() || self.replicas.as_ref().is_some_and(|all| all.is_one_up)
    }

    /// Whether the home and all nodes with copies were removed. Only a user can go on then.
    pub(crate) fn has_lost_all(&self) -> bool {
        self.home == Home::Removed
            && self.copy.is_none()
            && self.absent_keepers.is_empty()
            && (self.replicas.as_ref()).is_none_or(|all| !all.is_one_up && all.absent.is_empty())
    }

    fn has_last_copy(&self) -> bool {
        self.copy.as_ref().is_some_and(|copy| copy.is_last)
    }

    /// How long most voters must miss a silent home.
    pub(crate) fn wait(&self) -> Duration {
        let usual = self.restore_after.unwrap_or_default();
        match self.home {
            Home::Silent {
                cause: Silence::Unwitnessed,
                ..
            } if self.replicas.is_some() => MIRROR_BOOT_TIME,
            _ if self.replicas.is_some() => Duration::ZERO,
            Home::Silent {
                cause: Silence::Sudden,
                ..
            } => usual,
            Home::Silent {
                cause: Silence::Shutdown,
                ..
            } if self.has_last_copy() => usual,
            _ => usual.max(BOOT_TIME),
        }
    }
}
