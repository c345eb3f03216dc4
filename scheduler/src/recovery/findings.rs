//! What a driver tells its peer about the data on its machine.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The argument of [`Peer::report_finding`](crate::peer::Peer::report_finding).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Finding {
    /// All faults of disks. This replaces the last list.
    DiskFaults(Vec<DiskFault>),
    /// All containers that are no tasks, but may write to the data of tasks. This replaces the last list.
    OtherWriters(Vec<OtherWriter>),
    /// The tasks were paused for this long, for a copy of the data with this [name](super::CopiedData::name).
    Paused(String, Duration),
    /// A user waits for a copy of the data with this name.
    CopyWanted(String),
    /// The state of the image with this name. The driver must report all that exist before the first input.
    Image(String, Box<crate::mirror::ImageStatus>),
    /// The volumes with faults whose paths lead to other folders. Only a user knows which has the right data.
    Exchanged(std::collections::BTreeSet<String>),
    /// The machine is about to reboot.
    Reboots,
    /// What the machine and its tasks use. Without this, apps are placed as if they all fit everywhere.
    Measured(crate::capacity::Sample),
    /// A drill has ended on this machine.
    Drilled(Box<super::Drill>),
    /// This is how far the machine is with its maintenance.
    Maintained(crate::maintenance::Report),
    /// The shops must hear this.
    Gate(crate::maintenance::Gate),
    /// The state of the updates of the app with this name. The default removes it.
    Updates(String, Box<crate::app::Updates>),
    /// A round of the data with this name has reached the standbys of all its keepers, at this cost. Only then may the next one come early.
    #[doc(hidden)]
    Cost(String, RoundCost),
    /// A round of the data with this name has paused its tasks for as long as it may, and has failed.
    #[doc(hidden)]
    PausedTooLong(String),
    /// A mirror has replaced files that existed only on this machine.
    #[doc(hidden)]
    SetAside {
        /// The name of the service that has written them.
        service: String,
        /// The snapshot that has them now.
        snapshot: String,
    },
    /// This machine's standby of the data with this name has this round.
    #[doc(hidden)]
    Kept(String, KeptRound),
    /// All data that has folders on this machine but another home, by its name. This replaces the last list.
    #[doc(hidden)]
    Departures(std::collections::BTreeMap<String, Departure>),
}

/// In place of a snapshot to restore: the files that a move has left on this machine.
pub const LEFT_BEHIND: &str = "left-behind";

/// What a round has cost, apart from its pause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoundCost {
    /// The processor time on the home.
    pub processor: Duration,
    /// The most that a keeper has got.
    pub bytes: u64,
}

/// The newest round of a standby.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptRound {
    /// The driver's name for it.
    pub snapshot: String,
    /// The names of the rounds from which it descends, its parent first.
    pub ancestors: Vec<String>,
    /// Wall time since 1970, for users.
    pub taken_at: Duration,
}

/// How data has left its folders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Departure {
    /// A drain of this machine has sent it to its present home.
    pub was_drained: bool,
    /// A move has taken it from this machine, or a user has chosen its present home.
    pub was_moved: bool,
    /// This machine is filling its standby, or another program uses the folders.
    pub is_busy: bool,
}

/// A disk to which tasks can't write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskFault {
    /// The volume that is affected. `None`: it is the disk of the agent or of the container engine.
    pub volume: Option<String>,
    /// For users, such as `the disk with /srv is full`.
    pub words: String,
    /// Whether the files can still be read.
    pub is_readable: bool,
}

/// A container that is no task, but may write to the data of one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct OtherWriter {
    /// The service whose data it is.
    pub service: crate::task::ServiceId,
    /// The name of the container.
    pub container: String,
}
