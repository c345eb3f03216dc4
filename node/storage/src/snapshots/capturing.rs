//! Makes a consistent snapshot of volumes to which tasks may be writing.
//!
//! If the file system has snapshots, restic reads one. If the volumes have shadows, it reads those. Otherwise,
//! it first stores a draft while the tasks run. Then the tasks are paused while restic stores what has changed since.
//! Several repositories get their snapshots at the same time, so the tasks are paused only once.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use shoal_api_types::{
    jobs::Purpose,
    repository::{Folder, Repository},
};
use shoal_host::{flush, wall_time};
use shoal_scheduler::volume::CopyFailure;
use tokio::time::timeout;

use super::{
    frozen::Frozen,
    keeping::{self, DRAFT},
    pausing::{ReservedVolumes, long_pause, restarted},
    raw_links,
    restic::{self, Restic, Run},
};
use crate::{
    care::Care,
    excluding, files,
    files::{Fingerprint, SPARE_BYTES},
    machine::reservation::Reservation,
};

/// A repository that gets a snapshot.
pub(crate) struct Target<'a> {
    restic: Restic<'a>,
    /// Whether all files must be read, because the repository has lost data.
    reads_all: bool,
    /// The id of the snapshot. After a failure, the repository gets no further one.
    pub(crate) stored: Result<String, CopyFailure>,
    pub(crate) is_damaged: bool,
}

impl<'a> Target<'a> {
    pub(crate) const fn new(restic: Restic<'a>, reads_all: bool) -> Self {
        Self {
            restic,
            reads_all,
            stored: Ok(String::new()),
            is_damaged: false,
        }
    }
}

/// Stores a snapshot in each repository, within the time `limit`.
async fn store(targets: &mut [Target<'_>], run: &Run<'_>, limit: Duration) {
    let storing = targets
        .iter_mut()
        .filter(|target| target.stored.is_ok())
        .map(|target| async move {
            let mut run = run.clone();
            run.arguments
                .extend(std::mem::take(&mut target.reads_all).then(|| "--force".to_owned()));
            let stored = timeout(limit, target.restic.store(run))
                .await
                .unwrap_or_else(|_| Err(long_pause(limit).into()));
            target.is_damaged = stored
                .as_ref()
                .is_err_and(|error| error.is_of_damaged_copy());
            target.stored = stored.map_err(Into::into);
        });
    join_all(storing).await;
}

/// Deletes snapshots during which a task has started.
async fn discard(targets: &mut [Target<'_>]) -> Result<Fingerprint, CopyFailure> {
    for target in targets {
        if let Ok(id) = std::mem::replace(&mut target.stored, Err(restarted()))
            && !id.is_empty()
        {
            target
                .restic
                .run(Run::of(["forget", "--quiet", &id]))
                .await?;
        }
    }
    Err(restarted())
}

impl ReservedVolumes<'_> {
    /// Stores a snapshot with these tags in one repository. Returns its id.
    pub(crate) async fn capture(
        &self,
        restic: Restic<'_>,
        care: &Care,
        tags: &[String],
    ) -> Result<String, CopyFailure> {
        let mut targets = [Target::new(restic, false)];
        self.capture_all(&mut targets, care, tags).await?;
        let [target] = targets;
        target.stored
    }

    /// The same for this machine's repository with this name.
    pub(crate) async fn capture_at_home(
        &self,
        name: &str,
        care: &Care,
        tags: &[String],
    ) -> Result<String, CopyFailure> {
        let (repository, _alone) = self.open_at_home(name).await?;
        self.capture(Restic(&self.snapshots.machine, &repository), care, tags)
            .await
    }

    /// Stores a draft there while the tasks run, so that the next snapshot has only the changes to read.
    pub(crate) async fn draft_at_home(&self, name: &str) -> Result<(), CopyFailure> {
        let (repository, _alone) = self.open_at_home(name).await?;
        let mut targets = [Target::new(
            Restic(&self.snapshots.machine, &repository),
            false,
        )];
        let run = Run {
            volumes: &self.volumes,
            has_writers: true,
            ..Run::of(self.options_for_exclusions().await)
        };
        // This flushes what was written through memory maps.
        self.fingerprint().await?;
        self.store_draft(&mut targets, run).await?;
        let [target] = targets;
        target.stored.map(drop)
    }

    async fn open_at_home(&self, name: &str) -> Result<(Repository, Reservation<'_>), CopyFailure> {
        let repository = self
            .snapshots
            .machine
            .copies_on(self.snapshots.machine.me(), name)?;
        self.check_room(name).await?;
        let alone = keeping::reserve_writing(&self.snapshots.machine, name).await?;
        if !keeping::kept(&self.snapshots.machine, name)?.exists {
            Restic(&self.snapshots.machine, &repository)
                .run(Run::of(["init"]))
                .await?;
        }
        Ok((repository, alone))
    }

    /// The size of the files that have changed since the last snapshot in one of this machine's repositories.
    pub(crate) async fn new_bytes(&self, name: &str) -> Result<u64, CopyFailure> {
        let repository =
            Folder::Copies(name.to_owned()).path(&self.snapshots.machine.copies_folder())?;
        let snapshots = fs::read_dir(repository.join("snapshots"))
            .into_iter()
            .flatten();
        let since = (snapshots.filter_map(|one| one.ok()?.metadata().ok()))
            .map(|one| (one.mtime(), one.mtime_nsec()))
            .max();
        let mut sum = 0_u64;
        // The snapshot itself tells users of a missing folder.
        for (volume, folder) in self.volumes.iter().filter(|one| one.1.exists()) {
            let folder = folder.clone();
            let counted = files::blocking(move || {
                files::walk(&folder, |_, file, _| {
                    if Some((file.ctime(), file.ctime_nsec())) >= since {
                        sum = sum.saturating_add(file.blocks().saturating_mul(512));
                    }
                    Ok(false)
                })?;
                Ok(sum)
            });
            sum = counted
                .await
                .map_err(|error| self.snapshots.machine.file_failure(volume, &error))?;
        }
        Ok(sum)
    }

    /// Checks that the new files would fit into one of this machine's repositories.
    pub(crate) async fn check_room(&self, name: &str) -> Result<(), CopyFailure> {
        let snapshots = self.snapshots;
        let (free, needed) = (
            keeping::kept(&snapshots.machine, name)?.free_bytes,
            self.new_bytes(name).await?.saturating_add(SPARE_BYTES),
        );
        if free < needed {
            let (me, free, needed) = (
                snapshots.machine.own_name(),
                free >> 20,
                needed.div_ceil(1 << 20),
            );
            let names =
                Vec::from_iter(self.volumes.iter().map(|(name, _)| name.as_str())).join(", ");
            return Err(CopyFailure::lasting(format!(
                "{me} has {free} MiB free on its disk, but needs {needed} MiB to keep the present data of {names}"
            )));
        }
        Ok(())
    }

    /// Stores snapshots with these tags. Returns a fingerprint of the files from just before them.
    pub(crate) async fn capture_all(
        &self,
        targets: &mut [Target<'_>],
        care: &Care,
        tags: &[String],
    ) -> Result<Fingerprint, CopyFailure> {
        let captured = self.store_consistently(targets, care, tags).await;
        // Nothing was paused, so only the files can show that no task has run.
        let may_be_torn = match &captured {
            Ok(before) if self.lacks_engine => !before.is_same_as(&self.fingerprint().await?),
            _ => false,
        };
        match self.are_in_place().await {
            Ok(true) if !may_be_torn => captured,
            // A disk may have gone in the middle.
            found => found.and(discard(targets).await),
        }
    }

    async fn store_consistently(
        &self,
        targets: &mut [Target<'_>],
        care: &Care,
        tags: &[String],
    ) -> Result<Fingerprint, CopyFailure> {
        if let Some(command) = &care.before {
            self.run_command(command).await?;
        }
        let left_out = self.options_for_exclusions().await;
        let before = self.fingerprint().await?;
        let (volumes, scratch) = (
            self.volumes.clone(),
            self.snapshots.machine.scratch_folder(),
        );
        let links = files::blocking(move || {
            before
                .has_raw_links
                .then(|| raw_links::list(&volumes, &scratch?))
                .transpose()
        });
        let links = links
            .await
            .map_err(|error| self.snapshots.machine.file_failure(raw_links::LIST, &error))?;
        let mut frozen = self.frozen(before.is_on_one_device).await;
        if frozen.is_some() && self.seat.is_some() && !care.pause_max.is_zero() {
            let _ = tokio::task::spawn_blocking(move || drop(frozen)).await;
            frozen = Some(
                self.while_paused(care.pause_max, self.frozen(before.is_on_one_device))
                    .await?
                    .flatten()
                    .ok_or_else(restarted)?,
            );
        }
        let still = match &frozen {
            Some(frozen) => Some(frozen.volumes.clone()),
            // Only a pause needs to be short.
            None if !self.lacks_engine && self.writers().await?.is_empty() => None,
            None => self.shadowed(&before, care.pause_max).await?,
        };
        let has_writers = still.is_none();
        let mut volumes = still.unwrap_or_else(|| self.volumes.clone());
        volumes.extend(
            links
                .iter()
                .map(|list| (raw_links::LIST.to_owned(), list.path().to_owned())),
        );
        let mut run = Run {
            volumes: &volumes,
            ..Run::of(tags.iter().flat_map(|tag| ["--tag", tag]))
        };
        if !tags.contains(&keeping::tag_of(Purpose::SetAside)) {
            run.arguments.extend(left_out);
        }
        let mut limited = Run {
            has_writers,
            ..run.clone()
        };
        if care.rate_max > 0 {
            limited.arguments.push(format!(
                "--limit-upload={}",
                care.rate_max.div_ceil(1_024 * targets.len() as u64)
            ));
        }
        if has_writers && !care.pause_max.is_zero() {
            return self
                .store_with_pause(targets, [limited, run], care.pause_max)
                .await;
        }
        store(targets, &limited, Duration::MAX).await;
        let _ = tokio::task::spawn_blocking(move || drop(frozen)).await;
        Ok(before)
    }

    /// If nothing would be left, nothing is left out.
    async fn options_for_exclusions(&self) -> Vec<String> {
        let (snapshots, names) = (self.snapshots, self.volumes.iter().map(|(name, _)| name));
        let all = snapshots
            .machine
            .excluding
            .of(&snapshots.machine.view.borrow(), names.clone());
        if all.is_empty() || !excluding::leave_files(&all, &self.volumes).await {
            return Vec::new();
        }
        excluding::restic_options(
            &all,
            &restic::volumes_folder(&snapshots.machine.data_dir),
            names,
        )
    }

    /// A snapshot of the file system, if it can make one.
    pub(crate) async fn frozen(&self, is_possible: bool) -> Option<Frozen> {
        let (volumes, mounts) = (
            self.volumes.clone(),
            self.snapshots.machine.data_dir.join("frozen"),
        );
        let taking = is_possible
            .then(|| tokio::task::spawn_blocking(move || Frozen::take(&volumes, &mounts)));
        taking?.await.ok()?
    }

    async fn store_draft(
        &self,
        targets: &mut [Target<'_>],
        mut draft: Run<'_>,
    ) -> Result<(), CopyFailure> {
        let started = wall_time::now();
        draft.arguments.extend(["--tag", DRAFT].map(str::to_owned));
        store(targets, &draft, Duration::MAX).await;
        self.for_each_folder(move |folder| files::renew_changed(folder, started))
            .await
    }

    async fn store_with_pause(
        &self,
        targets: &mut [Target<'_>],
        [draft, run]: [Run<'_>; 2],
        limit: Duration,
    ) -> Result<Fingerprint, CopyFailure> {
        let started = wall_time::now();
        // Without tasks there is no pause to shorten. But only a draft keeps to a limit of the rate.
        if draft.arguments != run.arguments || !self.writers().await?.is_empty() {
            self.store_draft(targets, draft).await?;
        }
        let before = self.fingerprint().await?;
        if targets.iter().all(|target| target.stored.is_err()) {
            return Ok(before);
        }
        // If no task runs, the time does not matter.
        let limit = if self.writers().await?.is_empty() {
            Duration::MAX
        } else {
            limit
        };
        let storing = async {
            let began = Instant::now();
            // After a flush, the next write through a memory map changes the file's times, so the next snapshot has it.
            timeout(
                limit,
                self.for_each_folder(move |folder| flush::dirty_pages(folder, started)),
            )
            .await
            .map_err(|_| long_pause(limit))??;
            store(targets, &run, limit.saturating_sub(began.elapsed())).await;
            Ok(before)
        };
        if let Some(stored) = self.while_paused(limit, storing).await? {
            return stored;
        }
        discard(targets).await
    }
}
