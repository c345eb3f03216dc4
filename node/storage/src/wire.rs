//! The requests about volumes that nodes send to each other, and their answers.
//!
//! Each request opens its own stream, and is sent as the stream's header. Requests and answers are JSON, so they can
//! gain fields.

use std::collections::HashMap;

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use shoal_api_types::{
    jobs::{DataJob, Job},
    repository::{Folder, Repository},
};
use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream, StreamHeader};
use shoal_scheduler::{
    task::{FileId, ServiceId},
    view::harmless,
    volume::{CopyFailure, MovedVolume},
};

use crate::{calls, care::Care, machine::Machine};

/// First byte of the header of a stream about volumes.
const VOLUMES: u8 = 7;

/// A volume that a node wants to send.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Offered {
    pub(super) volume: MovedVolume,
    pub(super) labels: HashMap<String, String>,
    /// The space that its files take on the disk, in bytes.
    pub(super) bytes: u64,
}

/// How far a snapshot has come: see `snapshots/meeting.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Stage {
    Preparing,
    Ready,
    Paused,
}

/// The place of one snapshot in a meeting.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Seat {
    /// The id of the node that holds the meeting.
    pub(crate) node: String,
    pub(crate) meeting: u64,
    pub(crate) part: usize,
}

/// A snapshot that the home of some data is asked for.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Wanted {
    pub(crate) slot: String,
    pub(crate) purpose: shoal_api_types::jobs::Purpose,
    pub(crate) seat: Option<Seat>,
}

/// Begins a round for a standby.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct RoundOffer {
    pub(crate) name: String,
    /// The room that the volumes take.
    pub(crate) bytes: u64,
    /// See [`shoal_standby::Round::data`].
    pub(crate) data: u64,
    /// The number of another home's round from which the sender's data descends, or 0.
    pub(crate) continues: u64,
    /// Set if the home can wait long, because it holds up no other keeper.
    #[serde(default)]
    pub(crate) is_patient: bool,
    /// Set if an app is down until the round has ended.
    #[serde(default)]
    pub(crate) is_awaited: bool,
}

impl RoundOffer {
    /// A longer preparation goes on for the next round.
    pub(crate) const fn preparation_max(&self) -> std::time::Duration {
        std::time::Duration::from_secs(if self.is_patient { 600 } else { 20 })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Welcome {
    /// With the standby's newest round.
    Ready(Option<shoal_standby::Round>),
    NoRoom,
}

/// It has no `Debug`, because some requests have passwords.
#[derive(Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub(super) enum Request {
    /// Get ready for these volumes, and for the tasks of these services. Answer: the bytes that have arrived earlier.
    Offer {
        volumes: Vec<Offered>,
        services: Vec<ServiceId>,
    },
    /// Run rsync for the copy of a volume. Answer: whether the copy has hard links. The bytes of rsync follow.
    Write { volume: String },
    /// The copies are exact: flush them, and give them their real names. The answer is empty.
    Place { volumes: Vec<Offered> },
    /// List the volumes of services, and those with these names. Answer: a list of `FoundVolume`.
    Survey { names: Vec<String> },
    /// Find out how long these volumes would need to reach the node with this id. Answer: an `Estimate`.
    Estimate { names: Vec<String>, to: String },
    /// Drop all bytes that follow. The answer is empty, and is sent after their end.
    Discard,
    /// Serve a repository by restic's REST protocol. The answer is empty. The bytes of an HTTP connection follow.
    Rest {
        folder: Folder,
        authorization: String,
        /// The most bytes per second that the node sends on this connection.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rate: Option<u64>,
    },
    /// Get one of the repositories for copies ready, and tell what it has. Answer: `Kept`.
    Kept { repository: String },
    /// Create the key for copies, unless there is one. Answer: its id.
    CreateKey,
    /// Delete the old snapshots of such a repository, except those with these ids. The answer is empty.
    Tidy {
        repository: String,
        needed: Vec<String>,
        is_full: bool,
    },
    /// Mark such a repository as damaged. The answer is empty.
    Damaged { repository: String },
    /// A damaged repository has got all data again, in the snapshot with this id. The answer is empty.
    Repaired {
        repository: String,
        snapshot: String,
    },
    /// Store the image of a service for a backup. Answer: the id of the snapshot.
    BackUpImage {
        repository: Repository,
        image: String,
        tag: String,
    },
    /// Encrypt a secret for the backups of a locked cluster. Answer: a `SealedValue`.
    SealSecret { secret: FileId },
    /// Store a snapshot of these volumes for a backup. Answer: its id.
    BackUp {
        repository: Repository,
        volumes: Vec<String>,
        care: Care,
        #[serde(default)]
        seat: Option<Seat>,
        tag: String,
    },
    /// Tell the value of a secret, for a backup. Answer: the value in base64.
    OpenSecret { secret: FileId },
    /// Do some work for a user. The job says what the answer is.
    Job(Job),
    /// The same.
    DataJob(DataJob),
    /// Make a snapshot of a slot's data now. Answer: a `MadeSnapshot`.
    Snapshot(Wanted),
    /// A snapshot has reached this stage. The answer is empty, and is sent when the others of its meeting have, too.
    Meet { seat: Seat, stage: Stage },
    /// Answer: the fingerprint of the files from which the data of this slot was restored, if it is known.
    Origin { slot: String },
    /// Answer: whether the run of restic with this name has ended.
    HasEnded { run: String },
    /// Connect to the server of a shared volume. The answer is empty. The bytes of a session follow.
    Mount { volume: String },
    /// Serve the files of a folder's anchor by SFTP, read-only. The answer is empty. The bytes of a session follow.
    ShowFolder { volume: String },
    /// Connect to the helper with a replica of this image. The answer is empty. The bytes of a session follow.
    Mirror { image: String },
    /// Check that there could be a replica of so many bytes. The answer is empty.
    FitsMirror { size: u64 },
    /// Answer: a [`Welcome`]. The messages of a round follow.
    Round(RoundOffer),
    /// Make copies of this slot now. Answer: each keeper with its result, or nothing if there is no round.
    MakeRound { slot: String },
    /// If this copy is a standby, send it to the one of the asking node. Answer: whether it is.
    PassOn { copy: String },
    /// Answer: the id of a snapshot with the files of this copy.
    Archive {
        copy: String,
        purpose: Option<shoal_api_types::jobs::Purpose>,
    },
    /// Store parts of a standby for a backup, each with its volumes and its tag. Answer: the ids of the snapshots.
    BackUpStandby {
        copy: String,
        repository: Repository,
        parts: Vec<(Vec<String>, String)>,
    },
    /// Answer: the size of the package with this hash. Its bytes from this offset on follow.
    Package { hash: String, offset: u64 },
    /// Like `Offer` for a move that uses a standby, and with the name of its last round like `Place`. The answer is empty.
    Promote {
        copy: Option<String>,
        volumes: Vec<Offered>,
        services: Vec<ServiceId>,
    },
}

pub(super) fn is_about_volumes(header: &StreamHeader) -> bool {
    header.0.first() == Some(&VOLUMES)
}

impl Request {
    /// Whether the request gives secrets away, runs a command of the sender's choice, or replaces or removes data. Only a user
    /// causes such a request, so a locked cluster refuses it, unless its schedule asks for it.
    pub(super) const fn is_about_backups(&self) -> bool {
        match self {
            Self::Job(job) => !matches!(
                job,
                Job::ListSnapshots { .. } | Job::LastBackup | Job::VerifyCopies { .. }
            ),
            Self::DataJob(job) => matches!(
                job,
                DataJob::CreateFleetBackup { .. }
                    | DataJob::Revert { .. }
                    | DataJob::Drill { .. }
                    | DataJob::FetchImage { .. }
                    | DataJob::NameImage { .. }
                    | DataJob::ExpectVolumes { .. }
                    | DataJob::SendVolumes { .. }
                    | DataJob::GiveBack { .. }
                    | DataJob::ListZones { .. }
                    | DataJob::LastBeforeRemoval { .. }
                    | DataJob::StageBackup { .. }
            ),
            Self::OpenSecret { .. }
            | Self::BackUp { .. }
            | Self::BackUpImage { .. }
            | Self::BackUpStandby { .. } => true,
            _ => false,
        }
    }

    /// `None`: this version does not know the request.
    pub(super) fn of(header: &StreamHeader) -> Option<Self> {
        serde_json::from_slice(header.0.get(1..)?).ok()
    }
}

/// A stream to another node, on which a request was sent.
pub(super) struct Call {
    pub(super) send: SendStream,
    pub(super) recv: RecvStream,
    /// The name of the other node.
    pub(super) node: String,
}

impl Call {
    pub(super) async fn open(
        machine: &Machine,
        to: NodeId,
        request: &Request,
    ) -> Result<Self, CopyFailure> {
        let node = machine.name_of(to);
        let mut header = vec![VOLUMES];
        // This can't fail: requests are plain data with string keys.
        header.extend(serde_json::to_vec(request).unwrap_or_default());
        match machine.calls.open(to, StreamHeader(header)).await {
            Ok((mut send, recv)) => {
                // Tasks wait for the bytes of shared and mirrored volumes.
                if !matches!(request, Request::Mount { .. } | Request::Mirror { .. }) {
                    send.yield_to_others();
                }
                Ok(Self { send, recv, node })
            }
            Err(error) => Err(CopyFailure::interruption(format!(
                "can't connect to {node}: {error}"
            ))),
        }
    }

    pub(super) async fn answer<T: DeserializeOwned>(&mut self) -> Result<T, CopyFailure> {
        let broken = || {
            CopyFailure::interruption(format!(
                "{} has not answered: it has gone down or lost its connection, or its version of Shoal is too old",
                self.node
            ))
        };
        let answer: Result<T, CopyFailure> = calls::receive_json(&mut self.recv)
            .await
            .map_err(|_| broken())?;
        answer.map_err(|failure| CopyFailure {
            reason: harmless(&failure.reason.chars().take(500).collect::<String>()),
            ..failure
        })
    }
}

/// Sends a request, and waits for its answer.
pub(super) async fn ask<T: DeserializeOwned>(
    machine: &Machine,
    to: NodeId,
    request: &Request,
) -> Result<T, CopyFailure> {
    Call::open(machine, to, request).await?.answer().await
}

/// Sends an answer. If the other node has gone, nobody needs it.
pub(super) async fn answer(send: &mut SendStream, answer: &Result<impl Serialize, CopyFailure>) {
    let _ = calls::send_json(send, answer).await;
}
