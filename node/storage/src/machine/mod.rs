//! What all parts of the storage get: this machine's engine and folders, its way to the agent, and the turns for its disks.

pub(crate) mod inquiries;
pub(crate) mod locating;
pub(crate) mod reservation;

use std::{path::PathBuf, sync::Arc};

use shoal_api_types::protection::{DataState, Report};
use shoal_membership::NodeId;
use shoal_runtime::docker::{EngineClient, EngineRefusal};
use shoal_scheduler::{
    app::Apps,
    order::Order,
    recovery::{DataOverview, Finding},
    view::ClusterView,
    volume::CopyFailure,
};
use tokio::{
    runtime::Handle,
    sync::{mpsc, watch},
};
use tokio_util::sync::CancellationToken;

use self::{inquiries::Inquiries, locating::VolumesFolder, reservation::Reserved};
use crate::{
    StorageSettings, budget::Budget, calls::Calls, excluding::Excluding, images::ImageServer,
    store, vault::Vault,
};

const SCRATCH: &str = "snapshot-scratch";

pub(crate) struct Machine {
    pub(crate) engine: EngineClient,
    pub(crate) calls: Calls,
    pub(crate) data_dir: PathBuf,
    pub(crate) vault: Vault,
    pub(crate) images: ImageServer,
    pub(crate) threads: Handle,
    /// Cancelled when the agent stops.
    pub(crate) stop: CancellationToken,

    // What the agent says.
    pub(crate) view: watch::Receiver<Arc<ClusterView>>,
    pub(crate) data: watch::Sender<Arc<DataState>>,
    pub(crate) overview: watch::Sender<DataOverview>,

    // What the agent hears.
    pub(crate) order: Box<dyn Fn(Order) + Send + Sync>,
    /// What this node tells the others about its copies and backups.
    pub(crate) report: watch::Sender<Report>,
    findings: mpsc::Sender<Finding>,
    pub(crate) inquiries: Inquiries,

    // Where the volumes are, what copies leave out of them, and who may work with them now.
    pub(crate) volumes_folder: VolumesFolder,
    pub(crate) excluding: Excluding,
    pub(crate) reserved: Reserved,
    pub(crate) budget: Budget,
}

impl Machine {
    pub(crate) fn new(
        settings: StorageSettings,
        findings: mpsc::Sender<Finding>,
        stop: CancellationToken,
    ) -> Self {
        // This fails if the folder does not exist.
        let _ = std::fs::remove_dir_all(settings.data_dir.join(SCRATCH));
        Self {
            volumes_folder: VolumesFolder::load(&settings.data_dir),
            engine: settings.engine,
            calls: settings.calls,
            // restic runs in other folders.
            data_dir: std::path::absolute(&settings.data_dir).unwrap_or(settings.data_dir),
            vault: settings.vault,
            images: settings.images,
            threads: Handle::current(),
            stop,
            view: settings.view,
            data: Default::default(),
            overview: Default::default(),
            order: settings.order,
            report: Default::default(),
            findings,
            inquiries: Default::default(),
            excluding: Default::default(),
            reserved: Default::default(),
            budget: Default::default(),
        }
    }

    /// Does some work in the background, until it ends or the agent stops.
    pub(crate) fn spawn<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) {
        (self.threads).spawn(self.stop.clone().run_until_cancelled_owned(work));
    }

    pub(crate) fn apps(&self) -> Arc<Apps> {
        self.images.apps.borrow().clone()
    }

    pub(crate) fn me(&self) -> NodeId {
        self.view.borrow().this_node
    }

    /// The folder with the repositories for the copies that this node keeps.
    pub(crate) fn copies_folder(&self) -> PathBuf {
        self.data_dir.join("copies")
    }

    /// The folder with one file for each container that is paused for a snapshot.
    pub(crate) fn paused_folder(&self) -> PathBuf {
        self.data_dir.join("paused")
    }

    /// The folder with a shadow for each volume that has one.
    pub(crate) fn shadows_folder(&self) -> PathBuf {
        self.data_dir.join("shadows")
    }

    /// The folder with the replicas of mirrored volumes.
    pub(crate) fn mirrored_folder(&self) -> PathBuf {
        self.data_dir.join(store::REPLICAS)
    }

    /// The folder for temporary files. The agent empties it when it starts.
    pub(crate) fn scratch_folder(&self) -> std::io::Result<PathBuf> {
        let folder = self.data_dir.join(SCRATCH);
        std::fs::create_dir_all(&folder).map(|()| folder)
    }

    pub(crate) async fn tell(&self, finding: Finding) {
        // This fails if the agent is stopping.
        let _ = self.findings.send(finding).await;
    }

    pub(crate) fn update_report(&self, change: impl FnOnce(&mut Report)) {
        self.report.send_if_modified(|report| {
            let before = report.clone();
            change(report);
            *report != before
        });
    }

    pub(crate) fn name_of(&self, node: NodeId) -> String {
        self.calls.name_of(node)
    }

    pub(crate) fn own_name(&self) -> String {
        self.name_of(self.me())
    }

    pub(crate) fn is_locked(&self) -> bool {
        self.view.borrow().people.grants.is_locked()
    }

    /// Only managers may send requests, except for mounts. They can start any task on this machine anyway.
    pub(crate) fn check_sender(&self, from: NodeId) -> Result<(), CopyFailure> {
        match self.calls.is_manager(from) {
            true => Ok(()),
            false => Err(CopyFailure::lasting(format!(
                "{} accepts requests about volumes only from managers",
                self.own_name()
            ))),
        }
    }

    /// A failure because of this machine's engine.
    pub(crate) fn engine_failure(&self, refusal: EngineRefusal) -> CopyFailure {
        CopyFailure {
            reason: format!("on {}: {}", self.own_name(), refusal.message),
            is_interruption: refusal.status == 503,
        }
    }

    /// A failure because this machine can't read or write the files of a volume.
    pub(crate) fn file_failure(&self, volume: &str, error: &std::io::Error) -> CopyFailure {
        let me = self.own_name();
        CopyFailure::lasting(format!(
            "{me} can't access the files of volume {volume}: {error}"
        ))
    }
}
