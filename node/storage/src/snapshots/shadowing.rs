//! Decides whether a snapshot reads shadows, and pauses the tasks for their last changes.

use std::{
    io,
    os::unix::fs::MetadataExt,
    path::PathBuf,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use shoal_scheduler::volume::CopyFailure;
use tokio::time::timeout;

use super::{
    pausing::{ReservedVolumes, long_pause, restarted},
    shadow::{self, Shadow},
};
use crate::{files::Fingerprint, locked};

/// After a shadow has failed twice in a row, its volumes do without one for this long.
const SHADOW_AGAIN_AFTER: Duration = Duration::from_secs(6 * 3_600);

/// Larger volumes get a shadow only if they have many files. It would save a second of each pause, and cost much space.
const PREFERRED_BYTES_MAX: u64 = 10 << 30;

/// The shadows of the volumes in one snapshot.
#[derive(Clone, Default)]
pub(crate) struct Shadows {
    shadows: Vec<Shadow>,
    /// Their size, if this run of the agent has used them.
    bytes: Option<u64>,
    failures: u32,
    failed_at: Option<Instant>,
}

impl ReservedVolumes<'_> {
    /// Makes the shadows of the volumes exact, and returns their folders. `None`: the volumes do without shadows.
    pub(super) async fn shadowed(
        &self,
        now: &Fingerprint,
        limit: Duration,
    ) -> Result<Option<Vec<(String, PathBuf)>>, CopyFailure> {
        let (shared, names) = (
            self.shared,
            Vec::from_iter(self.volumes.iter().map(|(name, _)| name.clone())),
        );
        let folders = Vec::from_iter(names.iter().map(|name| shared.shadows_folder().join(name)));
        let mut known = locked(&shared.shadows)
            .get(&names)
            .cloned()
            .unwrap_or_default();
        let is_resting = known.failures > 1
            && known
                .failed_at
                .is_some_and(|at| at.elapsed() < SHADOW_AGAIN_AFTER);
        let is_useful = match limit.is_zero() {
            // If a last copy read the volumes in place of their shadows, all files would look new to restic.
            true => {
                known.bytes.is_some()
                    && self.writers().await?.is_empty()
                    && crate::disks::defect_at(&shared.data_dir).is_none()
            }
            false => {
                now.entries >= shadow::ENTRIES_MIN
                    || (self.prefers_shadow && now.bytes <= PREFERRED_BYTES_MAX)
            }
        };
        if !is_useful || !now.is_on_one_device || is_resting {
            return Ok(None);
        }
        let limit = if limit.is_zero() {
            Duration::MAX
        } else {
            limit
        };
        let mut missing = (now.bytes, now.entries);
        if folders.iter().all(|folder| folder.exists()) {
            missing = (
                now.bytes.saturating_sub(known.bytes.unwrap_or(now.bytes)),
                0,
            );
        }
        if !shadow::has_room(&shared.data_dir, missing.0, missing.1) {
            return Ok(None);
        }
        let sources = self.volumes.iter().map(|(_, source)| source);
        if missing.1 > 0
            || !sources
                .clone()
                .eq(known.shadows.iter().map(|one| &one.source))
        {
            known.shadows = sources
                .cloned()
                .zip(folders.clone())
                .map(|(source, folder)| Shadow::new(source, folder))
                .collect();
        }
        let inodes = self.inodes();
        let updated = self.update(&mut known.shadows, limit).await;
        // A restore that moves the files is no fault of the shadows.
        if updated.is_err()
            && (inodes.contains(&None)
                || inodes != self.inodes()
                || matches!(self.are_in_place().await, Ok(false)))
        {
            locked(&shared.shadows).remove(&names);
            return Err(restarted());
        }
        known = match &updated {
            Ok(_) => Shadows {
                bytes: Some(now.bytes),
                failures: 0,
                ..known
            },
            Err(error) => {
                tracing::warn!(volumes = ?names, %error, "can't use the shadow of a volume: its tasks are paused for longer");
                Shadows {
                    failures: known.failures + 1,
                    failed_at: Some(Instant::now()),
                    ..Shadows::default()
                }
            }
        };
        locked(&shared.shadows).insert(names.clone(), known);
        Ok(updated
            .ok()
            .transpose()?
            .map(|()| names.into_iter().zip(folders).collect()))
    }

    /// The inode of each volume's folder, if that exists.
    fn inodes(&self) -> Vec<Option<u64>> {
        let folders = self.volumes.iter();
        folders
            .map(|(_, folder)| Some(folder.metadata().ok()?.ino()))
            .collect()
    }

    /// The outer error is a fault of the shadows. The inner one would also happen without them.
    async fn update(
        &self,
        shadows: &mut [Shadow],
        limit: Duration,
    ) -> io::Result<Result<(), CopyFailure>> {
        for shadow in shadows.iter_mut() {
            shadow.catch_up().await?;
        }
        let finishing =
            async { timeout(limit, join_all(shadows.iter().map(Shadow::finish))).await };
        let digests = match self.while_paused(limit, finishing).await {
            Ok(Some(Ok(digests))) => digests,
            Ok(Some(Err(_))) => return Ok(Err(long_pause(limit))),
            Ok(None) => return Ok(Err(restarted())),
            Err(failure) => return Ok(Err(failure)),
        };
        for (shadow, digest) in shadows.iter().zip(digests) {
            shadow.verify(digest?).await?;
        }
        Ok(Ok(()))
    }
}
