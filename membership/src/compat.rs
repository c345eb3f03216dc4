//! Adapters for programs that were written against an earlier release.
#![allow(deprecated, reason = "the adapters use each other")]

use crate::bugs::PlantedBug;

macro_rules! released_bugs {
    ($($name:ident),*) => {
        /// Some of the bugs that tests put back.
        #[deprecated(note = "use `PlantedBug`")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug {
            $(#[doc = concat!("See [`PlantedBug::", stringify!($name), "`].")] $name),*
        }

        impl Bug {
            /// The same bug as the present type.
            #[must_use]
            pub const fn planted(self) -> PlantedBug {
                match self {
                    $(Self::$name => PlantedBug::$name),*
                }
            }

            /// `None`: this type lacks the bug.
            #[must_use]
            pub const fn of(bug: PlantedBug) -> Option<Self> {
                match bug {
                    $(PlantedBug::$name => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

released_bugs!(
    IncarnationNotPersisted,
    DotsReused,
    TombstoneDroppedEarly,
    RefutedSuspectToldDead,
    AckBeforeFsync,
    BreakBeforeMake,
    StartsBesideTheOld,
    CapFromLiveAverage,
    DigestWithoutTombstones,
    RemovalBeatsConcurrentUpdate,
    RumourWithoutAntiEntropy,
    EqualComparedForEver,
    SyncsWithoutLimit,
    SuspectAskedDirectlyOnly,
    OldDiskBelieved,
    UnsignedReportsBelieved,
    LeasesForgotten,
    VotersSettledAtOnce,
    LeaseOutlived
);

/// Puts this bug back on this thread.
#[cfg(feature = "bugs")]
#[deprecated(note = "use `plant`")]
pub fn inject(bug: Option<Bug>) {
    crate::bugs::plant(bug.map(Bug::planted));
}

/// Whether this bug was put back on this thread.
#[cfg(feature = "bugs")]
#[deprecated(note = "use `is_planted`")]
#[must_use]
pub fn is(bug: Bug) -> bool {
    crate::bugs::is_planted(bug.planted())
}

/// Always false without the feature `bugs`.
#[cfg(not(feature = "bugs"))]
#[deprecated(note = "use `is_planted`")]
#[must_use]
pub const fn is(bug: Bug) -> bool {
    crate::bugs::is_planted(bug.planted())
}

/// The earlier name of `Snapshot`.
#[deprecated(note = "use `Snapshot`")]
pub type Image = crate::Snapshot;

impl crate::Membership {
    /// The earlier name of `snapshot`.
    #[deprecated(note = "use `snapshot`")]
    #[must_use]
    pub fn image(&self) -> Image {
        self.snapshot()
    }
}

impl crate::NodeId {
    /// The earlier name of `PublicKey::node_id`.
    #[deprecated(note = "use `PublicKey::node_id`")]
    #[must_use]
    pub fn of(key: &crate::PublicKey) -> Self {
        key.node_id()
    }
}
