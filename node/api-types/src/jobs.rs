//! The work that users ask a node to do with its volumes, snapshots and backups.

use serde::{Deserialize, Serialize};
use shoal_scheduler::{
    recovery::{Drill, DrillSource},
    spec::{ClusterSpec, FileSpec},
    task::ServiceId,
    volume::{MovedVolume, SavedVolume},
};

use super::repository::Repository;

/// Work for one node.  It has no `Debug`, because of the passwords.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub enum Job {
    /// List the snapshots on the node. Answer: a list of `FoundSnapshot`, and a list of warnings.
    ListSnapshots { service: Option<String> },
    /// Delete a snapshot on the node.
    RemoveSnapshot { snapshot: String },
    /// Tell the passwords of the repositories for copies, by the ids of their keys.
    Passwords,
    /// Restore a snapshot of the node with the id `keeper` into a partial copy.
    FetchCopy {
        keeper: String,
        snapshot: String,
        volumes: Vec<SavedVolume>,
    },
    /// Restore a snapshot of a backup into a partial copy.
    FetchBackup {
        repository: Repository,
        snapshot: String,
        volumes: Vec<SavedVolume>,
    },
    /// Give the volumes that were fetched from the snapshot with this id their real names. Answer: the snapshot with the
    /// data that they replace, if any.
    Place {
        slot: String,
        id: String,
        volumes: Vec<SavedVolume>,
    },
    /// Delete a volume.
    RemoveVolume { volume: String },
    /// Create a repository, unless it exists.
    CreateRepository { repository: Repository },
    /// Make a backup. Answer: a `Summary`.
    CreateBackup { repository: Repository },
    /// Answer: a list of `Summary`.
    ListBackups { repository: Repository },
    /// Answer: the `Contents` of a backup.
    ReadBackup { repository: Repository, id: String },
    /// Answer: the node's `LastBackup`.
    LastBackup,

    /// Read the copies on the node in full. Answer: the name of each slot, with what is wrong.
    VerifyCopies { service: Option<String> },
    /// Read all of a repository, which must have these snapshots.
    VerifyBackup {
        repository: Repository,
        snapshots: Vec<String>,
    },
    /// Answer: the id of a repository, if it exists.
    Identify { repository: Repository },
    /// Answer: the whole `Schedule`, and whether its repository is new.
    PrepareSchedule { schedule: Schedule },
    /// Load the image in a snapshot of a backup.
    FetchImage {
        repository: Repository,
        image: String,
        snapshot: String,
    },
    /// Give the cluster those of these settings that it has not changed.
    RestoreSettings { settings: ClusterSpec },
    /// Create a secret that machines have made for websites. `data` is base64.
    RestoreSiteSecret { spec: FileSpec, data: String },
    /// Keep the engine from pruning the volumes that services need.
    PinVolumes,
    /// The same for images.
    PinImages,
}

/// The label of the schedule's secret with the most bytes per second that a backup sends through each uplink.
pub const RATE_LABEL: &str = "shoal.backup-rate";

/// The value of the schedule's secret.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Schedule {
    pub repository: Repository,
    /// In seconds.
    pub every: u64,
    /// How many complete backups are kept.
    pub keep: usize,
    /// The id of the repository. Empty if an older version has set the schedule.
    #[serde(default)]
    pub repository_id: String,
    /// For a locked cluster: the public key to which secrets are sealed. See `node/storage/src/backups/secrets.rs`.
    #[serde(default)]
    pub sealing_key: Option<[u8; 32]>,
}

/// A [`Schedule`] with further options. Its JSON is also that of a `Schedule`, and the other way round.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[doc(hidden)]
pub struct FullSchedule {
    #[serde(flatten)]
    pub base: Schedule,
    /// The local time of day at which backups begin, in seconds since midnight.
    #[serde(default)]
    pub at: Option<u32>,
    /// If this is set, `keep` is so large that an older version deletes nothing.
    #[serde(default)]
    pub retention: Option<Retention>,
    /// Another repository that gets a backup each time, and its id.
    #[serde(default)]
    pub second: Option<(Repository, String)>,
}

/// How many complete backups are kept: the last ones, and the last one of so many days, weeks and months that have one.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[doc(hidden)]
pub struct Retention {
    pub last: usize,
    pub daily: usize,
    pub weekly: usize,
    pub monthly: usize,
}

impl std::ops::Deref for FullSchedule {
    type Target = Schedule;

    fn deref(&self) -> &Schedule {
        &self.base
    }
}

impl FullSchedule {
    pub fn retention(&self) -> Retention {
        self.retention.unwrap_or(Retention {
            last: self.keep,
            ..Retention::default()
        })
    }

    /// Each with its id.
    pub fn repositories(&self) -> impl Iterator<Item = (&Repository, &str)> {
        let second = self.second.iter().map(|(one, id)| (one, id.as_str()));
        [(&self.repository, self.repository_id.as_str())]
            .into_iter()
            .chain(second)
    }
}

/// A snapshot on a machine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FoundSnapshot {
    /// Its repository and its id.
    pub name: String,
    /// The name of its slot, such as `db.1`.
    pub slot: String,
    /// In the format of RFC 3339.
    pub taken_at: String,
    pub volumes: Vec<String>,
    /// Whether it has data that a restore has replaced.
    pub is_set_aside: bool,
    /// Whether its repository is known to be damaged.
    pub is_damaged: bool,
}

/// Further work for one node. Unlike [`Job`], this type may get more variants.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
#[non_exhaustive]
pub enum DataJob {
    /// Check that the cluster could mirror these volumes of the node. Each comes with its folder. The answer is empty.
    CheckMirror {
        volumes: Vec<(String, Option<String>)>,
    },
    /// Check that the node has room to copy such volumes out of their mirror. The answer is empty.
    CheckLeavingMirror {
        volumes: Vec<(String, Option<String>)>,
    },
    /// Answer: whether the node's replica of an image still has one of these volumes.
    IsLeavingMirror { image: String, volumes: Vec<String> },
    /// Make snapshots of all data of the services with these names, from one moment. Answer: a list of `MadeSnapshot`.
    CreateSnapshots {
        services: Vec<String>,
        purpose: Purpose,
        /// Only the data that this zone has of services for each zone. `None`: all data except that of other zones.
        #[serde(default)]
        zone: Option<String>,
    },
    /// Like [`Job::CreateBackup`].
    CreateFleetBackup {
        repository: Repository,
        /// Only the volumes in these zones. Empty: all.
        zones: Vec<String>,
        /// See [`RATE_LABEL`].
        rate: Option<u64>,
    },
    /// Answer: for the id of each backup, the zones of which it has all data. For that of each part, its zone.
    ListZones { repository: Repository },
    /// Answer: the id of the last backup with data of a removed machine of this zone, if there is one.
    LastBeforeRemoval {
        repository: Repository,
        zone: String,
    },
    /// Bring a snapshot of a backup to the node with this id, without giving it the password. Answer: the repository and
    /// the snapshot for its [`Job::FetchBackup`].
    StageBackup {
        repository: Repository,
        snapshot: String,
        node: String,
        /// The first of its volumes.
        volume: String,
        rate: Option<u64>,
    },
    /// Answer: how many bytes of data the node could keep a copy of, and also restore.
    Room,
    /// Answer: the names of the node's volumes that are on the same disk as this repository.
    OnSameDisk { repository: Repository },
    /// Answer: whether a folder's data is in the folder itself, so that its anchor holds none.
    IsInFolder { anchor: String },
    /// Answer: whether a user has sent the data of a volume to this node.
    IsChosenHome { volume: String },
    /// Answer: nothing, once the node's tasks have the files of the edit with this id.
    AwaitEdit { secret: String },
    /// Let whatever is in the place of a volume or its folder count as its data. The answer is empty.
    Accept { volume: String },
    /// Answer: the id of the snapshot that is ready for a [`Job::Place`] of these volumes, if there is one.
    Fetched { volumes: Vec<SavedVolume> },
    /// Fetch what differs between these volumes and a keeper's snapshot. With the name of the slot, rewrite that, too. Answer: [`Reverted`].
    Revert {
        keeper: String,
        snapshot: String,
        volumes: Vec<SavedVolume>,
        slot: Option<String>,
    },
    /// Answer: a [`DiskUse`].
    DiskUse,
    /// Get an image that a service is about to use.
    FetchImage { service: ServiceId, image: String },
    /// Let the name of an image stand for the version with which an app would go on. Docker Compose knows only that name.
    NameImage {
        app: String,
        /// The service whose credentials the registry gets.
        service: Option<ServiceId>,
        image: String,
    },
    /// Make room for the volumes of a leaving app that the node with this id has. Answer: a list of `MovedVolume` for its
    /// [`DataJob::SendVolumes`], and notes for users.
    ExpectVolumes {
        from: String,
        volumes: Vec<MovedVolume>,
    },
    /// Copy volumes of a leaving app to the node with this id. Only the last copy is exact, and gets their names.
    SendVolumes {
        to: String,
        volumes: Vec<MovedVolume>,
        is_last: bool,
    },
    /// Leave an app that the cluster no longer runs to Docker Compose, and forget its volumes. Answer: notes for users.
    GiveBack {
        app: String,
        services: Vec<LeavingService>,
        /// Those that the node has, each with the folder for which it stands.
        volumes: Vec<(String, Option<String>)>,
    },
    /// Do most of the work for the snapshots of the node's data of these services. Answer: why they would fail, or nothing.
    PrepareSnapshots { services: Vec<String> },
    /// Begin to count the traffic between these networks of an app and others. Without networks, end that. Answer: 0.
    CountTraffic {
        app: String,
        networks: Vec<shoal_scheduler::task::NetworkId>,
    },
    /// Answer: the number of packets since then.
    CountedTraffic {
        app: String,
        networks: Vec<shoal_scheduler::task::NetworkId>,
    },
    /// Start an app from a throwaway copy, on the node that would take it over. Answer: a [`DrillReport`].
    Drill {
        app: String,
        source: DrillSource,
        /// Whether another node has chosen this one.
        #[serde(default)]
        is_here: bool,
    },
    /// Answer: the [`FoundShare`] with this path, if there is one.
    FindShare { path: String },
}

/// A folder of a server that a node has mounted, or has had.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct FoundShare {
    /// The server and its path.
    pub source: String,
    /// The mount point.
    pub point: String,
    /// A digest of the names in it, and of its time. `None`: it is not mounted now, or does not answer.
    pub contents: Option<String>,
}

/// What Docker Compose must know of a service to go on with its data.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct LeavingService {
    /// Its name in the file.
    pub name: String,
    pub image: String,
    /// For each replica: the name of its container, and the path and the volume of each mount that has no name in the file.
    pub containers: Vec<(String, Vec<(String, String)>)>,
}

/// What a [`DataJob::Drill`] has found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct DrillReport {
    pub drill: Drill,
    /// What the drill does not prove, for users.
    pub notes: Vec<String>,
    /// The end of the output of the service that has failed.
    pub last_lines: Vec<String>,
}

/// What a [`DataJob::Revert`] has done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reverted {
    /// Nothing: the snapshot has to be restored as a whole.
    NeedsWhole,
    Fetched,
    /// With the snapshot that has the replaced data.
    Placed(Option<String>),
}

/// The bytes that a machine spends on protecting data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct DiskUse {
    pub standbys: u64,
    pub snapshots: u64,
    pub replicas: u64,
}

/// Why a snapshot was made outside of the regular copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Purpose {
    /// It stays until a user deletes it.
    Manual,
    /// Those of an app's versions stay, and the last ones: twice as many as [`UNDO_STEPS`].
    Update,
    /// It has data that a restore replaces. Lists show that as [`FoundSnapshot::is_set_aside`].
    SetAside,
}

/// How many updates of an app can be undone.
pub const UNDO_STEPS: usize = 3;

/// The same data in the snapshots of one or several nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MadeSnapshot {
    /// The name of its slot, such as `db.1`.
    pub slot: String,
    pub ids: Vec<String>,
    /// Whether it is only on the machine with the data.
    pub is_at_home: bool,
}

/// An item of the answer to [`Job::ListSnapshots`]. It can also be read as a [`FoundSnapshot`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ListedSnapshot {
    #[serde(flatten)]
    pub found: FoundSnapshot,
    pub purpose: Option<Purpose>,
}

/// The same item in full. Unlike [`ListedSnapshot`], this type may get more fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct KeptCopy {
    #[serde(flatten)]
    pub found: FoundSnapshot,
    pub purpose: Option<Purpose>,
    /// Whether it is the present round of a standby, whose id restic does not know.
    pub is_standby: bool,
}

impl KeptCopy {
    /// A snapshot.
    pub const fn new(found: FoundSnapshot, purpose: Option<Purpose>) -> Self {
        Self {
            found,
            purpose,
            is_standby: false,
        }
    }
}

/// The body of `POST /shoal/v1/snapshots/file`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FileRequest {
    pub source: FileSource,
    pub volume: String,
    /// The path within the volume.
    pub path: String,
}

/// A snapshot with files.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub enum FileSource {
    /// As in [`Job::FetchCopy`].
    Copy { keeper: String, snapshot: String },
    /// As in [`Job::FetchBackup`].
    Backup {
        repository: Repository,
        snapshot: String,
    },
}

/// The ending of each [`partial_name`].
pub const PARTIAL_ENDING: &str = ".restoring";

/// The name of the volume in which a restore collects the files of all its volumes.
pub fn partial_name(volumes: &[SavedVolume]) -> String {
    let first = volumes.first().map_or("", |one| one.volume.name.as_str());
    format!("{first}{PARTIAL_ENDING}")
}
