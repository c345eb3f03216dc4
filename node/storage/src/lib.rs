//! The data in volumes: moves it to other nodes, keeps copies and backups of it, and shares it between machines.
//! This crate also has the data directory (`store`), secrets (`vault`), the exchange of images (`images`), and upgrades of the machine (`maintenance`).
//!
//! Copies (`copies/`) are standbys (`standbys/`). rsync moves volumes that have none on their target,
//! restic makes snapshots (`snapshots/`, `backups/`), and sshfs shares volumes (`sharing.rs`). The
//! agents only carry their bytes, over the cluster's own connections. This crate decides nothing: the peer says what to
//! copy, and when the tasks stop (`scheduler/src/peer/running/moves.rs`, `copying/`).
//!
//! The receiver of a move collects the files in a volume with a temporary name, so no task can start with a partial copy. Only
//! an exact copy gets the real name. A move never replaces data, except for a copy that an earlier move has left.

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
mod inquiries;
mod leaving;
mod locating;
mod maintenance;
mod measuring;
mod mirrored;
mod other_disk;
mod pinning;
mod receiving;
mod repository;
mod requested_snapshots;
mod reservation;
mod rsync;
mod schedule;
mod sending;
mod serving;
mod shares;
mod sharing;
mod snapshots;
mod standbys;
mod stop_order;
pub mod store;
mod survey;
mod tickets;
mod turns;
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
pub use inquiries::Inquiry;
pub use maintenance::{PackageError, week_time};
pub use other_disk::keep_copies_in;
pub(crate) use shoal_api_types::jobs::Job;
use shoal_api_types::{
    jobs::DataJob,
    protection::{DataState, Report},
};
use shoal_membership::NodeId;
use shoal_runtime::docker::{CopyMark, EngineClient, EngineRefusal, PauseGuard};
use shoal_scheduler::{
    app::Apps,
    order::Order,
    peer::{Input, Ticket, VolumeCopy},
    recovery::{DataOverview, Finding},
    view::{ClusterView, FileView},
    volume::{CopyFailure, CopyNews, MovedVolume, SnapshotJob, SnapshotWork},
};
pub use survey::{Estimate, FoundVolume};
use tokio::{
    runtime::Handle,
    sync::{mpsc, watch},
};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use self::{standbys::replacing, turns::Turns, wire::Request};
use crate::{calls::Calls, images::ImageServer, vault::Vault};

/// The maximum number of findings that wait for the peer.
const FINDINGS_MAX: usize = 64;
const SCRATCH: &str = "snapshot-scratch";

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
pub struct Storage(Arc<Shared>);

struct Shared {
    engine: EngineClient,
    calls: Calls,
    view: watch::Receiver<Arc<ClusterView>>,
    data_dir: PathBuf,
    vault: Vault,
    order: Box<dyn Fn(Order) + Send + Sync>,
    images: ImageServer,
    data: watch::Sender<Arc<DataState>>,
    /// What this node tells the others about its copies and backups.
    report: watch::Sender<Report>,
    threads: Handle,
    /// Cancelled when the agent stops.
    stop: CancellationToken,
    overview: watch::Sender<DataOverview>,
    findings: mpsc::Sender<Finding>,
    /// The other end, until the agent takes it.
    unread_findings: Mutex<Option<mpsc::Receiver<Finding>>>,

    // Only the module of each part can see its state.
    applied_edits: edits::Applied,
    bad_files: watching::BadFiles,
    budget: budget::Budget,
    commanded: snapshots::pausing::Commanded,
    copied: sending::LastCopy,
    creating_key: snapshots::keys::Creation,
    drilling: drills::Drilling,
    excluding: excluding::Excluding,
    flushed: receiving::Flushes,
    inquiries: inquiries::Inquiries,
    lasting: snapshots::keeping::Lasting,
    meetings: snapshots::meeting::Meetings,
    mirrored: mirrored::Mirrors,
    reserved: reservation::Reserved,
    served: serving::Permits,
    standbys: standbys::Standbys,
    stored: copies::packed::Stored,
    taking: copies::taking::Taking,
    tickets: tickets::Tickets,
    turns: Turns,
    volumes_folder: locating::VolumesFolder,
    watched_mounts: edits::publishing::WatchedMounts,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Storage {
    /// Must be called within the Tokio runtime that is to do the work. The work ends when `stop` is cancelled.
    pub fn start(settings: StorageSettings, stop: CancellationToken) -> Self {
        shoal_runtime::process::end_background();
        // This fails if the folder does not exist.
        let _ = std::fs::remove_dir_all(settings.data_dir.join(SCRATCH));
        let (findings, unread_findings) = mpsc::channel(FINDINGS_MAX);
        let shared = Arc::new(Shared {
            overview: Default::default(),
            findings,
            unread_findings: Mutex::new(Some(unread_findings)),
            meetings: Default::default(),
            volumes_folder: locating::VolumesFolder::load(&settings.data_dir),
            bad_files: Default::default(),
            watched_mounts: edits::publishing::WatchedMounts::load(&settings.data_dir),
            applied_edits: Default::default(),
            engine: settings.engine,
            calls: settings.calls,
            view: settings.view,
            // restic runs in other folders.
            data_dir: std::path::absolute(&settings.data_dir).unwrap_or(settings.data_dir),
            vault: settings.vault,
            order: settings.order,
            threads: Handle::current(),
            images: settings.images,
            data: Default::default(),
            report: Default::default(),

            stop: stop.clone(),
            tickets: Default::default(),
            copied: Default::default(),
            flushed: Default::default(),
            served: Default::default(),
            budget: Default::default(),
            inquiries: Default::default(),
            drilling: Default::default(),
            standbys: Default::default(),
            taking: Default::default(),
            excluding: Default::default(),
            stored: Default::default(),
            lasting: Default::default(),
            reserved: Default::default(),
            commanded: Default::default(),
            mirrored: Default::default(),
            creating_key: Default::default(),
            turns: Turns::default(),
        });
        tokio::spawn(
            stop.clone()
                .run_until_cancelled_owned(snapshots::pausing::resume_tasks(shared.clone())),
        );
        tokio::spawn(
            stop.clone()
                .run_until_cancelled_owned(sharing::run(shared.clone())),
        );
        Self(shared)
    }

    /// Starts the regular work, with this node's report from before its restart. Returns that report as it changes.
    pub fn resume(&self, data: DataState) -> watch::Receiver<Report> {
        let shared = self.0.clone();
        shared
            .report
            .send_replace(data.reports.get(&shared.me()).cloned().unwrap_or_default());
        self.set_data(data);
        let (report, storage) = (shared.report.subscribe(), self.clone());
        let work = async move {
            tokio::join!(
                backups::scheduled::run(&shared),
                upkeep::run(&shared),
                edits::publishing::run(&storage),
                folders::run(&storage),
                standbys::upkeep::tell_rounds(&shared),
                watching::run(&shared),
                measuring::run(&shared),
                maintenance::run(&shared),
                drills::scheduled::run(&shared),
                zones::create_keys(&shared)
            )
        };
        self.0
            .threads
            .spawn(self.0.stop.clone().run_until_cancelled_owned(work));
        report
    }

    /// The value of a secret, from any manager that can open it.
    pub async fn open_secret(&self, secret: &FileView) -> Result<Zeroizing<Vec<u8>>, CopyFailure> {
        backups::secrets::open_anywhere(&self.0, secret).await
    }

    /// Takes what the cluster reports about its data.
    pub fn set_data(&self, data: DataState) {
        self.0.data.send_replace(Arc::new(data));
    }

    /// Follows what was last set.
    pub fn data(&self) -> watch::Receiver<Arc<DataState>> {
        self.0.data.subscribe()
    }

    /// What the peer should hear about the data on this machine. Only the first caller gets the findings.
    pub fn findings(&self) -> mpsc::Receiver<Finding> {
        locked(&self.0.unread_findings)
            .take()
            .unwrap_or_else(|| mpsc::channel(1).1)
    }

    /// Passes a finding on to the peer.
    pub async fn tell(&self, finding: Finding) {
        self.0.tell(finding).await;
    }

    /// Takes what the peer does with the data of the cluster.
    pub fn set_overview(&self, overview: DataOverview) {
        self.0.overview.send_replace(overview);
    }

    /// Follows what was last set.
    pub fn overview(&self) -> watch::Receiver<DataOverview> {
        self.0.overview.subscribe()
    }

    /// Takes the records of all apps.
    pub fn set_apps(&self, apps: Arc<Apps>) {
        self.0.images.apps.send_replace(apps);
    }

    /// Follows what was last set. The view is at least as new.
    pub fn apps(&self) -> watch::Receiver<Arc<Apps>> {
        self.0.images.apps.subscribe()
    }

    /// The images of the cluster.
    pub fn images(&self) -> &ImageServer {
        &self.0.images
    }

    /// Starts jobs with snapshots. The copies of one slot among them share a pause. `inputs` gets the results.
    pub fn snapshots(&self, all: &[(Ticket, SnapshotJob)], inputs: &mpsc::Sender<Input>) {
        let is_copy = |job: &SnapshotJob| matches!(job.work, SnapshotWork::Take { .. });
        for together in all.chunk_by(|(_, one), (_, other)| {
            one.slot == other.slot && is_copy(one) && is_copy(other)
        }) {
            let (tickets, jobs): (Vec<_>, Vec<_>) = together.iter().cloned().unzip();
            let (shared, cancelled, inputs) =
                (self.0.clone(), self.0.stop.child_token(), inputs.clone());
            shared.tickets.begin(&tickets, &cancelled);
            let work = async move {
                for (ticket, result) in tickets.into_iter().zip(copies::work(&shared, &jobs).await)
                {
                    shared.tickets.end(ticket);
                    // This fails if the agent is stopping.
                    let _ = inputs.send(Input::Snapshot { ticket, result }).await;
                }
            };
            self.0
                .threads
                .spawn(cancelled.run_until_cancelled_owned(work));
        }
    }

    /// Lets a node do some work for a user, and returns its answer.
    pub async fn run_on(&self, node: NodeId, job: Job) -> Result<serde_json::Value, CopyFailure> {
        match node == self.0.me() {
            true => doing_jobs::run(job, &self.0).await,
            false => wire::ask(&self.0, node, &Request::Job(job)).await,
        }
    }

    /// Like [`Self::run_on`].
    pub async fn run_data_job(
        &self,
        node: NodeId,
        job: DataJob,
    ) -> Result<serde_json::Value, CopyFailure> {
        match node == self.0.me() {
            true => doing_jobs::run_data_job(job, &self.0).await,
            false => wire::ask(&self.0, node, &Request::DataJob(job)).await,
        }
    }

    /// Starts a copy. `inputs` gets the news about it.
    pub fn copy(&self, copy: VolumeCopy, inputs: mpsc::Sender<Input>) {
        let (shared, ticket) = (self.0.clone(), copy.ticket);
        let cancelled = shared.stop.child_token();
        shared.tickets.begin(&[ticket], &cancelled);
        let work = async move {
            let tell_progress = |bytes_done, bytes| {
                let news = CopyNews::Progress { bytes_done, bytes };
                // If the queue is full, the next report counts.
                let _ = inputs.try_send(Input::Copy { ticket, news });
            };
            let news = match sending::copy(&shared, &copy, &tell_progress).await {
                Ok(()) => CopyNews::Done,
                Err(failure) => CopyNews::Failed(failure),
            };
            shared.tickets.end(ticket);
            // This fails if the agent is stopping.
            let _ = inputs.send(Input::Copy { ticket, news }).await;
        };
        self.0
            .threads
            .spawn(cancelled.run_until_cancelled_owned(work));
    }

    /// Ends a copy or a job with snapshots, if it is still under way.
    pub fn cancel(&self, ticket: Ticket) {
        if let Some(copy) = self.0.tickets.end(ticket) {
            copy.cancel();
        }
    }

    /// Marks volumes as outdated copies.
    pub fn mark_outdated(&self, volumes: Vec<MovedVolume>) {
        let (shared, engine) = (self.0.clone(), self.0.engine.clone());
        self.0.threads.spawn(async move {
            for volume in volumes {
                standbys::note_departure(&shared, &volume.name).await;
                let mark = CopyMark {
                    service: volume.service,
                    first_used_at: volume.first_used_at,
                    sent_by: None,
                    is_saved: false,
                };
                let marked = match engine.volume(&volume.name).await {
                    Ok(Some(found)) => files::blocking(move || replacing::mark_as_left(&found, &mark)).await.map_err(|error| error.to_string()),
                    Ok(None) => Ok(()),
                    Err(refusal) => Err(refusal.message),
                };
                if let Err(error) = marked {
                    tracing::warn!(volume = %volume.name, %error, "can't mark a volume as an outdated copy: remove it before its data moves back to this node");
                }
            }
        });
    }
}

/// Why a locked cluster refuses a request.
const LOCKED: &str = "this cluster is locked, so its machines make only scheduled backups, and don't restore or remove data for each \
    other. To remove a volume, connect to its machine. For the rest, an admin must unlock the cluster";

impl Shared {
    fn apps(&self) -> Arc<Apps> {
        self.images.apps.borrow().clone()
    }

    fn me(&self) -> NodeId {
        self.view.borrow().this_node
    }

    /// The folder with the repositories for the copies that this node keeps.
    fn copies_folder(&self) -> PathBuf {
        self.data_dir.join("copies")
    }

    /// The folder with one file for each container that is paused for a snapshot.
    fn paused_folder(&self) -> PathBuf {
        self.data_dir.join("paused")
    }

    /// The folder with a shadow for each volume that has one.
    fn shadows_folder(&self) -> PathBuf {
        self.data_dir.join("shadows")
    }

    /// The folder with the replicas of mirrored volumes.
    fn mirrored_folder(&self) -> PathBuf {
        self.data_dir.join(store::REPLICAS)
    }

    /// The folder for temporary files. The agent empties it when it starts.
    fn scratch_folder(&self) -> std::io::Result<PathBuf> {
        let folder = self.data_dir.join(SCRATCH);
        std::fs::create_dir_all(&folder).map(|()| folder)
    }

    async fn tell(&self, finding: Finding) {
        // This fails if the agent is stopping.
        let _ = self.findings.send(finding).await;
    }

    fn update_report(&self, change: impl FnOnce(&mut Report)) {
        self.report.send_if_modified(|report| {
            let before = report.clone();
            change(report);
            *report != before
        });
    }

    fn name_of(&self, node: NodeId) -> String {
        self.calls.name_of(node)
    }

    fn own_name(&self) -> String {
        self.name_of(self.me())
    }

    fn is_locked(&self) -> bool {
        self.view.borrow().people.grants.is_locked()
    }

    /// Only managers may send requests, except for mounts. They can start any task on this machine anyway.
    fn check_sender(&self, from: NodeId) -> Result<(), CopyFailure> {
        match self.calls.is_manager(from) {
            true => Ok(()),
            false => Err(CopyFailure::lasting(format!(
                "{} accepts requests about volumes only from managers",
                self.own_name()
            ))),
        }
    }

    /// A failure because of this machine's engine.
    fn engine_failure(&self, refusal: EngineRefusal) -> CopyFailure {
        CopyFailure {
            reason: format!("on {}: {}", self.own_name(), refusal.message),
            is_interruption: refusal.status == 503,
        }
    }

    /// A failure because this machine can't read or write the files of a volume.
    fn file_failure(&self, volume: &str, error: &std::io::Error) -> CopyFailure {
        let me = self.own_name();
        CopyFailure::lasting(format!(
            "{me} can't access the files of volume {volume}: {error}"
        ))
    }
}
