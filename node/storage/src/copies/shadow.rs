//! A standby on the volumes' own machine, for snapshots that restic has to make there.
//!
//! restic spends about 50 µs on each file, even if it has not changed. With a shadow, the tasks are paused only for a round.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_scheduler::volume::CopyFailure;
use shoal_standby::Standby;

use crate::{files::Fingerprint, snapshots::pausing::ReservedVolumes, standbys::session::Session};

/// With fewer files and folders, restic is fast enough.
const ENTRIES_MIN: u64 = 20_000;
/// A new shadow must leave a fifth of its disk free, or this many bytes.
const RESERVE_BYTES_MAX: u64 = 20 << 30;
const RESERVE_INODES: u64 = 100_000;

/// Whether the disk with this folder has room for a new shadow of this size. With zeros: whether the shadows may stay,
/// for which half of the reserve is enough.
pub(crate) fn has_room(folder: &Path, bytes: u64, entries: u64) -> bool {
    nix::sys::statvfs::statvfs(folder).is_ok_and(|disk| {
        let [free, size] = [disk.blocks_available(), disk.blocks()]
            .map(|blocks| u128::from(blocks) * u128::from(disk.fragment_size()));
        let share = if entries == 0 { 2 } else { 1 };
        // Some file systems have no fixed number of inodes.
        let has_inodes = disk.files() == 0
            || u128::from(disk.files_available())
                > u128::from(entries) + u128::from(RESERVE_INODES) / share;
        has_inodes && free > u128::from(bytes) + (size / 5).min(RESERVE_BYTES_MAX.into()) / share
    })
}

impl ReservedVolumes<'_> {
    /// Makes a round for the shadow, and returns its folders. `None`: the volumes do without one.
    pub(crate) async fn shadowed(
        &self,
        now: &Fingerprint,
        limit: Duration,
    ) -> Result<Option<Vec<(String, PathBuf)>>, CopyFailure> {
        let Some((first, _)) = self
            .volumes
            .first()
            .filter(|_| now.entries >= ENTRIES_MIN && !limit.is_zero())
        else {
            return Ok(None);
        };
        let shadow = Standby::at(self.snapshots.machine.shadows_folder().join(first));
        let (bytes, entries) = shadow.round().map_or((now.bytes, now.entries), |round| {
            (now.bytes.saturating_sub(round.bytes), 0)
        });
        if !has_room(&self.snapshots.machine.data_dir, bytes, entries) {
            return Ok(None);
        }
        let name = format!("shadow/{first}");
        let lock = self.snapshots.lock_shadow(first).await;
        let mut session = Session::new(
            &self.snapshots.machine,
            &name,
            self.volumes.clone(),
            Default::default(),
        );
        session.connect_here(shadow.clone(), lock).await?;
        session.catch_up().await?;
        self.complete(&mut session, limit).await?;
        let round = session.new_round(0);
        session.finish_one(Some(round)).await?;
        Ok(Some(
            self.volumes
                .iter()
                .map(|(name, _)| (name.clone(), shadow.files().join(name)))
                .collect(),
        ))
    }
}
