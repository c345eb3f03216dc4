//! The last pass of a round for a large mirrored app reads a snapshot of its image.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use shoal_mirror::Snapshot;
use shoal_scheduler::volume::CopyFailure;
use shoal_standby::{Outcome, Pass};

use super::session::Session;
use crate::{
    files, locked,
    snapshots::pausing::{ReservedVolumes, restarted},
};

/// With fewer bytes in changing files and fewer files, a pause for the whole pass is short, and costs less than a mount.
const BYTES_MIN: u64 = 64 << 20;
const ENTRIES_MIN: u64 = 20_000;

pub(super) struct MirrorSnapshot<'a> {
    subject: &'a ReservedVolumes<'a>,
    snapshot: Arc<Snapshot>,
    /// Each volume with its path in the image.
    volumes: Vec<(String, PathBuf)>,
}

impl<'a> MirrorSnapshot<'a> {
    /// `None`: the volumes are not all in one image whose helper makes snapshots, or need none.
    pub(super) fn prepare(subject: &'a ReservedVolumes<'a>, found: &Outcome) -> Option<Self> {
        (found.bytes_changed >= BYTES_MIN || found.entries >= ENTRIES_MIN).then_some(())?;
        subject
            .snapshots
            .mirrors
            .places_of_mirrors()
            .iter()
            .find_map(|place| {
                let volumes = subject.volumes.iter().map(|(name, path)| {
                    Some((
                        name.clone(),
                        path.strip_prefix(place.mount_point()).ok()?.to_owned(),
                    ))
                });
                Some(Self {
                    subject,
                    volumes: volumes.collect::<Option<_>>()?,
                    snapshot: Snapshot::prepare(place).ok()?.into(),
                })
            })
    }

    async fn step<T: Send + 'static>(
        &self,
        step: impl FnOnce(&Snapshot) -> io::Result<T> + Send + 'static,
    ) -> Result<T, CopyFailure> {
        let snapshot = self.snapshot.clone();
        files::blocking(move || step(&snapshot))
            .await
            .map_err(|error| {
                CopyFailure::lasting(format!(
                    "the snapshot of the mirror on {} has failed: {error}",
                    self.subject.snapshots.machine.own_name()
                ))
            })
    }

    /// Returns the folder with the snapshot. `limit`: that of the pause.
    pub(super) async fn take(&self, limit: Duration) -> Result<PathBuf, CopyFailure> {
        let taking = self.step(move |snapshot| snapshot.take(limit));
        self.subject
            .while_paused(limit, taking)
            .await?
            .ok_or_else(restarted)??;
        self.step(Snapshot::mount).await
    }

    pub(super) async fn send(
        self,
        top: &Path,
        session: &mut Session<'_>,
    ) -> Result<(), CopyFailure> {
        let began = Instant::now();
        let volumes = self
            .volumes
            .iter()
            .map(|(name, path)| (name.clone(), top.join(path)));
        let passed = session
            .pass_through(volumes.collect(), Pass::Uncertain)
            .await;
        *locked(&self.subject.read_for) += began.elapsed();
        self.step(Snapshot::check).await.and(passed).map(drop)
    }
}
