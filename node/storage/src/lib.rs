//! The data in volumes: moves it to other nodes, keeps copies and backups of it, and shares it between machines.
//! This crate also has the data directory (`store`), secrets (`vault`), the exchange of images (`images`), and upgrades of the machine (`maintenance`).
//!
//! Copies (`copies/`) are standbys (`standbys/`). rsync moves volumes that have none on their target (`moving/`),
//! restic makes snapshots (`snapshots/`, `backups/`), and sshfs shares volumes (`sharing.rs`). The
//! agents only carry their bytes, over the cluster's own connections. This crate decides nothing: the peer says what to
//! copy, and when the tasks stop (`scheduler/src/peer/running/moves.rs`, `copying/`).
//!
//! `machine/` has what all parts use. The others are listed in `Parts`, each after those that it uses.

mod app_jobs;
mod backups;
mod budget;
pub mod calls;
mod care;
mod carrier;
mod checkpoint;
mod copies;
mod disks;
mod doing_jobs;
mod drills;
mod edits;
mod examining;
mod excluding;
mod files;
mod folders;
pub mod images;
mod leaving;
mod machine;
mod maintenance;
mod measuring;
mod mirrored;
mod mirrors;
mod moving;
mod other_disk;
mod peer_jobs;
mod pinning;
mod repository;
mod requested_snapshots;
mod rsync;
mod schedule;
mod serving;
mod shares;
mod sharing;
mod snapshots;
mod standbys;
mod stop_order;
pub mod store;
mod survey;
mod tickets;
mod upkeep;
pub mod vault;
mod watching;
mod wire;
mod write_probe;
mod zones;

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

pub use app_jobs::AppJobs;
pub use edits::EditedFiles;
pub use folders::departures::apps_returning_to;
pub use machine::inquiries::Inquiry;
pub use maintenance::{PackageError, week_time};
pub use other_disk::keep_copies_in;
pub(crate) use shoal_api_types::jobs::Job;
use shoal_api_types::{
    jobs::DataJob,
    protection::{DataState, Report},
};
use shoal_membership::NodeId;
use shoal_runtime::docker::{EngineClient, PauseGuard};
use shoal_scheduler::{
    app::Apps,
    order::Order,
    recovery::{DataOverview, Finding},
    view::{ClusterView, FileView},
    volume::CopyFailure,
};
pub use survey::{Estimate, FoundVolume};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use crate::{
    calls::Calls, copies::Copying, drills::Drills, edits::Edits, images::ImageServer,
    machine::Machine, mirrors::Mirrors, moving::Moving, snapshots::Snapshots, standbys::Standbys,
    vault::Vault, watching::Watching, wire::Request,
};

/// The maximum number of findings that wait for the peer.
const FINDINGS_MAX: usize = 64;

/// Runs `shoal __carry`, `shoal __resume` or `shoal __mirror`. Returns `None` for all other command lines.
pub fn dispatch(
    arguments: impl IntoIterator<Item = std::ffi::OsString>,
) -> Option<std::process::ExitCode> {
    let mut arguments = arguments.into_iter().skip(1);
    match arguments.next()?.to_str()? {
        carrier::SUBCOMMAND => carrier::run(arguments),
        PauseGuard::SUBCOMMAND => {
            shoal_runtime::process::leave_agent();
            PauseGuard::run(arguments)
        }
        mirrored::supervising::SUBCOMMAND => mirrored::supervising::become_helper(arguments),
        _ => None,
    }
}

/// What the storage needs from the agent.
pub struct StorageSettings {
    /// This machine's engine.
    pub engine: EngineClient,
    /// Streams to other agents.
    pub calls: Calls,
    /// The cluster as this node sees it.
    pub view: watch::Receiver<Arc<ClusterView>>,
    /// The agent's data directory.
    pub data_dir: PathBuf,
    /// Opens the passwords of repositories.
    pub vault: Vault,
    /// Finds the images that copies include.
    pub images: ImageServer,
    /// Gives an order to the agent. The view shows whether it was carried out.
    pub order: Box<dyn Fn(Order) + Send + Sync>,
}

/// Does this node's work with the data in volumes. Cheap to clone.
#[derive(Clone)]
pub struct Storage(Arc<Parts>);

/// Each part owns its state, and holds the parts that it uses. Only what dispatches requests and jobs gets all of them.
struct Parts {
    machine: Arc<Machine>,
    mirrors: Arc<Mirrors>,
    snapshots: Arc<Snapshots>,
    standbys: Arc<Standbys>,
    watching: Arc<Watching>,
    copying: Arc<Copying>,
    moving: Arc<Moving>,
    drills: Arc<Drills>,
    edits: Arc<Edits>,
    served: serving::Permits,
    /// The peer's end of the findings, until the agent takes it.
    unread_findings: Mutex<Option<mpsc::Receiver<Finding>>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Storage {
    /// Must be called within the Tokio runtime that is to do the work. The work ends when `stop` is cancelled.
    pub fn start(settings: StorageSettings, stop: CancellationToken) -> Self {
        shoal_runtime::process::end_background();
        let (findings, unread_findings) = mpsc::channel(FINDINGS_MAX);
        let machine = Arc::new(Machine::new(settings, findings, stop));
        let mirrors = Arc::new(Mirrors::new(&machine));
        let snapshots = Arc::new(Snapshots::new(&mirrors));
        let standbys = Arc::new(Standbys::new(&snapshots));
        let watching = Arc::new(Watching::new(&machine));
        let copying = Arc::new(Copying::new(&standbys, &watching));
        machine.spawn(snapshots::pausing::resume_tasks(machine.clone()));
        machine.spawn(sharing::run(machine.clone()));
        Self(Arc::new(Parts {
            moving: Arc::new(Moving::new(&standbys)),
            drills: Arc::new(Drills::new(&standbys)),
            edits: Arc::new(Edits::new(&machine)),
            served: Default::default(),
            unread_findings: Mutex::new(Some(unread_findings)),
            machine,
            mirrors,
            snapshots,
            standbys,
            watching,
            copying,
        }))
    }

    /// Starts the regular work, with this node's report from before its restart. Returns that report as it changes.
    pub fn resume(&self, data: DataState) -> watch::Receiver<Report> {
        let parts = self.0.clone();
        let own = data.reports.get(&parts.machine.me()).cloned();
        parts.machine.report.send_replace(own.unwrap_or_default());
        self.set_data(data);
        let (report, storage) = (parts.machine.report.subscribe(), self.clone());
        let work = async move {
            tokio::join!(
                backups::scheduled::run(&parts.copying),
                upkeep::run(&parts.standbys),
                edits::publishing::run(&storage),
                folders::run(&storage),
                standbys::upkeep::tell_rounds(&parts.standbys),
                watching::run(&parts.watching),
                measuring::run(&parts.drills),
                maintenance::run(&parts.machine),
                drills::scheduled::run(&parts.drills),
                zones::create_keys(&parts.snapshots)
            )
        };
        self.0.machine.spawn(work);
        report
    }

    /// The value of a secret, from any manager that can open it.
    pub async fn open_secret(&self, secret: &FileView) -> Result<Zeroizing<Vec<u8>>, CopyFailure> {
        backups::secrets::open_anywhere(&self.0.machine, secret).await
    }

    /// Takes what the cluster reports about its data.
    pub fn set_data(&self, data: DataState) {
        self.0.machine.data.send_replace(Arc::new(data));
    }

    /// Follows what was last set.
    pub fn data(&self) -> watch::Receiver<Arc<DataState>> {
        self.0.machine.data.subscribe()
    }

    /// What the peer should hear about the data on this machine. Only the first caller gets the findings.
    pub fn findings(&self) -> mpsc::Receiver<Finding> {
        locked(&self.0.unread_findings)
            .take()
            .unwrap_or_else(|| mpsc::channel(1).1)
    }

    /// Passes a finding on to the peer.
    pub async fn tell(&self, finding: Finding) {
        self.0.machine.tell(finding).await;
    }

    /// Takes what the peer does with the data of the cluster.
    pub fn set_overview(&self, overview: DataOverview) {
        self.0.machine.overview.send_replace(overview);
    }

    /// Follows what was last set.
    pub fn overview(&self) -> watch::Receiver<DataOverview> {
        self.0.machine.overview.subscribe()
    }

    /// Takes the records of all apps.
    pub fn set_apps(&self, apps: Arc<Apps>) {
        self.0.machine.images.apps.send_replace(apps);
    }

    /// Follows what was last set. The view is at least as new.
    pub fn apps(&self) -> watch::Receiver<Arc<Apps>> {
        self.0.machine.images.apps.subscribe()
    }

    /// The images of the cluster.
    pub fn images(&self) -> &ImageServer {
        &self.0.machine.images
    }

    /// Lets a node do some work for a user, and returns its answer.
    pub async fn run_on(&self, node: NodeId, job: Job) -> Result<serde_json::Value, CopyFailure> {
        match node == self.0.machine.me() {
            true => doing_jobs::run(job, &self.0).await,
            false => wire::ask(&self.0.machine, node, &Request::Job(job)).await,
        }
    }

    /// Like [`Self::run_on`].
    pub async fn run_data_job(
        &self,
        node: NodeId,
        job: DataJob,
    ) -> Result<serde_json::Value, CopyFailure> {
        match node == self.0.machine.me() {
            true => doing_jobs::run_data_job(job, &self.0).await,
            false => wire::ask(&self.0.machine, node, &Request::DataJob(job)).await,
        }
    }
}

/// Why a locked cluster refuses a request.
const LOCKED: &str = "this cluster is locked, so its machines make only scheduled backups, and don't restore or remove data for each \
    other. To remove a volume, connect to its machine. For the rest, an admin must unlock the cluster";
