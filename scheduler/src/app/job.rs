//! The work that a peer gives its driver for the steps of operations. Each job can be repeated.

use super::{DataSnapshot, Part};
use crate::volume::CopyFailure;

/// Work for the driver: see [`Peer::app_jobs`](crate::peer::Peer::app_jobs).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AppJob {
    /// Stop the containers that Docker Compose runs on this machine, for good.
    TakeOver {
        /// Their project.
        project: String,
        /// Its networks whose subnets the app needs.
        networks: Vec<String>,
    },
    /// Make snapshots of all data of the services with these names, from one moment.
    Snapshot(Vec<String>),
    /// Unpack a snapshot on the part's node, beside the present data.
    Fetch(Part),
    /// Set the present data aside, and put the snapshot in its place. Fetch it first if necessary.
    Place(Part),
}

/// What a job has achieved.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobOutput {
    /// Nothing that the record needs.
    Done,
    /// These snapshots exist.
    Snapshots(Vec<DataSnapshot>),
    /// The part, with its copies, and with only the volumes that the snapshot has.
    Fetched(Box<Part>),
    /// The data is in place. This snapshot has the data that it has replaced.
    Placed(Option<String>),
}

/// The result of an [`AppJob`].
pub type JobResult = Result<JobOutput, CopyFailure>;
