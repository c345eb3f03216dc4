//! Makes a consistent snapshot of volumes to which tasks may be writing.
//!
//! On btrfs, restic reads a snapshot of the file system. Elsewhere, it first stores a draft while the tasks run. Then the
//! tasks are paused while restic stores what has changed since.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use shoal_scheduler::{view::harmless, volume::CopyFailure};
use tokio::time::timeout;

use super::{
    btrfs::Frozen,
    restic::{Restic, Run},
};
use crate::{
    runtime::docker::Paused,
    storage::care::Care,
    storage::{
        Shared,
        files::{self, Fingerprint},
        locked,
    },
};

/// The tag of a snapshot that may be inconsistent. It only shortens the pause for the next one.
pub(in crate::storage) const DRAFT: &str = "draft";
/// Time limit for the command before a snapshot.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(600);

/// Volumes of this machine that are reserved for a snapshot. Two snapshots at a time would end each other's pauses.
pub(in crate::storage) struct Subject<'a> {
    shared: &'a Shared,
    /// Each volume's name, and the folder with its files.
    volumes: Vec<(String, PathBuf)>,
}

impl Drop for Subject<'_> {
    fn drop(&mut self) {
        let mut reserved = locked(&self.shared.reserved);
        reserved.retain(|name| self.volumes.iter().all(|(own, _)| own != name));
    }
}

impl<'a> Subject<'a> {
    /// Waits until no other snapshot of these volumes is under way.
    pub(in crate::storage) async fn reserve(
        shared: &'a Shared,
        names: &[String],
    ) -> Result<Self, CopyFailure> {
        let mut volumes = Vec::new();
        for name in names {
            volumes.push((name.clone(), shared.existing(name).await?.data));
        }
        let reserve = || {
            let mut reserved = locked(&shared.reserved);
            let is_free = !names.iter().any(|name| reserved.contains(name));
            reserved.extend(names.iter().filter(|_| is_free).cloned());
            is_free
        };
        while !reserve() {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(Self { shared, volumes })
    }

    pub(super) async fn fingerprint(&self) -> Result<Fingerprint, CopyFailure> {
        let folders: Vec<PathBuf> = self.volumes.iter().map(|(_, path)| path.clone()).collect();
        let names: Vec<&str> = self.volumes.iter().map(|(name, _)| name.as_str()).collect();
        let taken = files::blocking(move || Fingerprint::of(&folders)).await;
        taken.map_err(|error| self.shared.file_failure(&names.join(", "), &error))
    }

    /// The containers of the tasks that write to the volumes.
    async fn writers(&self) -> Result<BTreeSet<String>, CopyFailure> {
        let mut writers = BTreeSet::new();
        for (name, _) in &self.volumes {
            let users = self.shared.engine.users_of(name).await;
            let users = users
                .map_err(|refusal| self.shared.engine_failure(refusal))?
                .into_iter();
            writers.extend(
                users
                    .filter(|user| user.is_task && user.may_write)
                    .map(|user| user.name),
            );
        }
        Ok(writers)
    }

    async fn run_command(&self, command: &str) -> Result<(), CopyFailure> {
        for container in self.writers().await? {
            let what = "the command before the snapshot";
            let late = |_| {
                CopyFailure::lasting(format!(
                    "{what} has not ended within {} minutes",
                    COMMAND_TIME_MAX.as_secs() / 60
                ))
            };
            let ran = timeout(
                COMMAND_TIME_MAX,
                self.shared.engine.run_in(&container, command),
            )
            .await;
            let (status, output) = ran
                .map_err(late)?
                .map_err(|refusal| self.shared.engine_failure(refusal))?;
            if status != 0 {
                return Err(CopyFailure::lasting(format!(
                    "{what} has failed with status {status}: {}",
                    harmless(&output)
                )));
            }
        }
        Ok(())
    }

    async fn pause(&self, writers: BTreeSet<String>) -> Result<Vec<Option<Paused>>, CopyFailure> {
        let notes = self.shared.paused_folder();
        let socket = self.shared.engine.socket().unwrap_or(&notes).to_owned();
        let paused = files::blocking(move || {
            writers
                .iter()
                .map(|one| Paused::new(&socket, &notes, one))
                .collect()
        });
        paused.await.map_err(|error| {
            CopyFailure::interruption(format!("can't pause the task for the snapshot: {error}"))
        })
    }

    /// Stores a snapshot with these tags. Returns its id, and a fingerprint of files that it has for certain.
    pub(in crate::storage) async fn capture(
        &self,
        restic: Restic<'_>,
        care: &Care,
        tags: &[String],
    ) -> Result<(String, Fingerprint), CopyFailure> {
        if let Some(command) = &care.before {
            self.run_command(command).await?;
        }
        let before = self.fingerprint().await?;
        let mut run = Run {
            volumes: &self.volumes,
            has_writers: true,
            ..Run::of(tags.iter().flat_map(|tag| ["--tag", tag]))
        };
        let mut limited = run.clone();
        if care.rate_max > 0 {
            limited
                .arguments
                .push(format!("--limit-upload={}", care.rate_max.div_ceil(1_024)));
        }
        let volumes = self.volumes.clone();
        let is_one_piece = before.is_on_one_device;
        let frozen =
            tokio::task::spawn_blocking(move || is_one_piece.then(|| Frozen::take(&volumes)));
        if let Some(frozen) = frozen.await.ok().flatten().flatten() {
            let run = Run {
                volumes: &frozen.volumes,
                has_writers: false,
                ..limited
            };
            return Ok((restic.back_up(run).await?, before));
        }
        if care.pause_max.is_zero() || self.writers().await?.is_empty() {
            return Ok((restic.back_up(limited).await?, before));
        }
        limited
            .arguments
            .extend(["--tag", DRAFT].map(str::to_owned));
        restic.back_up(limited).await?;
        run.has_writers = false;
        for _ in 0..2 {
            // This also makes the next write through a memory map visible to restic.
            let before = self.fingerprint().await?;
            if let Some(id) = self
                .back_up_paused(restic, run.clone(), care.pause_max)
                .await?
            {
                return Ok((id, before));
            }
        }
        Err(CopyFailure::interruption(
            "the task keeps restarting during the snapshot".to_owned(),
        ))
    }

    /// Stores a snapshot while the tasks are paused. `None`: a new task has started meanwhile, so it may be inconsistent.
    async fn back_up_paused(
        &self,
        restic: Restic<'_>,
        run: Run<'_>,
        limit: Duration,
    ) -> Result<Option<String>, CopyFailure> {
        let writers = self.writers().await?;
        let paused = self.pause(writers.clone()).await?;
        let stored = timeout(limit, restic.back_up(run)).await;
        let _ = tokio::task::spawn_blocking(move || drop(paused)).await;
        let stored = stored.map_err(|_| {
            CopyFailure::lasting(format!(
                "the snapshot needs a longer pause of the task than {} s. Raise the volume's setting `pause`, or dump \
                 the data with `before`",
                limit.as_secs()
            ))
        })?;
        match self.writers().await?.is_subset(&writers) {
            true => stored.map(Some),
            false => Ok(None),
        }
    }
}
