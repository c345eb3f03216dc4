//! What a command says while it waits for a machine's job.

use shoal_api_types::jobs::{DataJob, Job};

const ASKING: &str = "Waiting for the answer of a machine";

/// A job for a machine.
pub(crate) trait Work: serde::Serialize {
    fn activity(&self) -> &'static str;
}

impl Work for Job {
    fn activity(&self) -> &'static str {
        match self {
            Self::FetchCopy { .. } => "Fetching the data of the snapshot",
            Self::FetchBackup { .. } => "Fetching the data from the backup",
            Self::FetchImage { .. } => "Fetching an image from the backup",
            Self::Place { .. } => "Putting the data in place",
            Self::CreateBackup { .. } => "Making the backup",
            Self::VerifyCopies { .. } => "Reading all copies",
            Self::VerifyBackup { .. } => "Reading the whole backup",
            Self::CreateRepository { .. }
            | Self::ListBackups { .. }
            | Self::ReadBackup { .. }
            | Self::Identify { .. }
            | Self::PrepareSchedule { .. } => "Opening the repository",
            _ => ASKING,
        }
    }
}

impl Work for DataJob {
    fn activity(&self) -> &'static str {
        match self {
            Self::CreateSnapshots { .. } | Self::PrepareSnapshots { .. } => "Taking the snapshot",
            Self::CreateFleetBackup { .. } => "Making the backup",
            Self::StageBackup { .. } => "Fetching the data from the backup",
            Self::Revert { .. } => "Fetching the data of the snapshot",
            Self::FetchImage { .. } | Self::NameImage { .. } => "Fetching an image",
            Self::IsLeavingMirror { .. } => "Copying the data out of its mirror",
            Self::SendVolumes { .. } => "Copying the data",
            Self::GiveBack { .. } => "Waiting until the app's containers are removed",
            Self::Drill { .. } => "Starting the app from a copy, and waiting until it is ready",
            _ => ASKING,
        }
    }
}
