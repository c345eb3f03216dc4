//! Restores snapshots on this machine, and saves the data that a restore replaces.
//!
//! The files are first restored into a volume with a temporary name, and verified. Then they get the real name.

use std::{collections::HashMap, fs, io, path::Path, time::Duration};

use shoal_api_types::{
    jobs::{PARTIAL_ENDING, partial_name},
    repository::Repository,
};
use shoal_runtime::docker::{CopyMark, LocalVolume, Mismatch};
use shoal_scheduler::volume::{CopyFailure, SERVICE_LABEL, SavedVolume, SnapshotResult};

use super::{
    origin,
    pausing::ReservedVolumes,
    raw_links,
    restic::{Restic, Run},
};
use crate::{
    Shared, care::Care, files, files::SPARE_BYTES, receiving::swap, repository, repository::ASIDE,
    reservation::Reservation, survey::PARTIAL_LABEL,
};

/// The file in a partial copy with the id of its snapshot, once that is complete and verified.
const FETCHED: &str = ".fetched";
/// The file beside the data of a volume that has had copies.
const COPIED: &str = "shoal-copied";
/// How long a restore waits for other work with the same volumes.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// How long a complete partial copy waits for a user's restore, which may be fetching further volumes.
const FETCHED_KEPT_FOR: Duration = Duration::from_secs(24 * 3_600);

/// When this is dropped, a partial copy that is still there counts as abandoned.
pub(super) struct Needed<'a>(&'a Shared, String);

impl<'a> Needed<'a> {
    pub(super) fn by_peer(shared: &'a Shared, volumes: &[SavedVolume]) -> Self {
        Self(shared, partial_name(volumes))
    }
}

impl Drop for Needed<'_> {
    fn drop(&mut self) {
        if let Some(partial) = self.0.expected_volume(&self.1) {
            // This fails after a restore that has ended well.
            let _ = fs::remove_file(partial.data.join(FETCHED));
        }
    }
}

/// Removes the partial copies of restores that were interrupted.
pub(crate) async fn remove_abandoned(shared: &Shared) {
    let all = shared
        .engine
        .volumes(Some(("label", PARTIAL_LABEL)))
        .await
        .unwrap_or_default();
    for partial in all.iter().filter(|one| one.name.ends_with(PARTIAL_ENDING)) {
        let Ok(_alone) =
            Reservation::of(shared, std::slice::from_ref(&partial.name), Duration::ZERO).await
        else {
            continue;
        };
        let fetched_at =
            fs::metadata(partial.data.join(FETCHED)).and_then(|found| found.modified());
        if !fetched_at.is_ok_and(|at| at.elapsed().unwrap_or_default() < FETCHED_KEPT_FOR) {
            // If this fails, the next call tries again.
            let _ = shared.engine.remove_volume(&partial.name).await;
        }
    }
}

/// Notes that a volume has the data of a slot with copies. If Shoal has not created the volume, no label says so.
pub(super) fn note_copied(data: &Path) {
    let note = data.with_file_name(COPIED);
    if !note.exists() {
        // If the disk is full, the next snapshot tries again.
        let _ = fs::write(note, "");
    }
}

pub(crate) fn mark_of(saved: &SavedVolume) -> CopyMark {
    CopyMark {
        service: saved.volume.service.clone(),
        first_used_at: saved.volume.first_used_at,
        sent_by: None,
        is_saved: true,
    }
}

/// Restores a snapshot into a partial copy. No other volume changes.
pub(crate) async fn fetch(
    shared: &Shared,
    repository: &Repository,
    id: &str,
    volumes: &[SavedVolume],
) -> Result<(), CopyFailure> {
    let (name, restic) = (partial_name(volumes), Restic(shared, repository));
    if !id.chars().all(|one| one.is_ascii_hexdigit()) {
        return Err(CopyFailure::lasting(
            "the id of the snapshot is not valid".to_owned(),
        ));
    }
    let _alone = Reservation::of(shared, std::slice::from_ref(&name), WAIT_MAX).await?;
    // This fails if no earlier attempt has left files.
    let _ = shared.engine.remove_volume(&name).await;
    let size = restic
        .run(Run::of([
            "stats",
            "--json",
            "--no-lock",
            "--mode",
            "restore-size",
            id,
        ]))
        .await?;
    let size: serde_json::Value = serde_json::from_slice(&size).unwrap_or_default();
    let needed = size["total_size"]
        .as_u64()
        .unwrap_or(0)
        .saturating_add(SPARE_BYTES);
    let service = volumes.first().map(|one| one.volume.service.clone());
    let labels = HashMap::from([(PARTIAL_LABEL.to_owned(), service.unwrap_or_default())]);
    let partial = shared.engine.create_volume(&name, labels).await;
    let partial = partial.map_err(|refusal| shared.engine_failure(refusal))?;
    let restored = async {
        let failure = |error| shared.file_failure(&name, &error);
        let free = files::free_bytes(&partial.data).map_err(failure)?;
        if free < needed {
            let (me, free, needed) = (shared.own_name(), free >> 20, needed.div_ceil(1 << 20));
            return Err(CopyFailure::lasting(format!(
                "{me} has {free} MiB free on its disk for volumes, but needs {needed} MiB"
            )));
        }
        let target = partial.data.display().to_string();
        restic
            .run(Run::of([
                "restore",
                "--verify",
                "--no-lock",
                "--quiet",
                "--target",
                &target,
                id,
            ]))
            .await?;
        let is_there = |one: &&SavedVolume| {
            partial
                .data
                .join(&one.volume.name)
                .symlink_metadata()
                .is_ok_and(|found| found.is_dir())
        };
        if let Some(missing) = volumes.iter().find(|one| !one.is_former && !is_there(one)) {
            return Err(CopyFailure::lasting(format!(
                "snapshot {id} has no volume {}",
                missing.volume.name
            )));
        }
        let folder = partial.data.clone();
        files::blocking(move || raw_links::correct(&folder))
            .await
            .map_err(failure)?;
        fs::write(partial.data.join(FETCHED), id).map_err(failure)?;
        let folder = partial.data.clone();
        files::blocking(move || files::flush(&folder))
            .await
            .map_err(failure)
    };
    let restored = restored.await;
    if restored.is_err() {
        let _ = shared.engine.remove_volume(&name).await;
    }
    restored
}

/// The id of the snapshot that a complete partial copy of these volumes has.
pub(crate) async fn fetched(
    shared: &Shared,
    volumes: &[SavedVolume],
) -> Result<Option<String>, CopyFailure> {
    let partial = shared
        .engine
        .volume(&partial_name(volumes))
        .await
        .map_err(|refusal| shared.engine_failure(refusal))?;
    Ok(partial.and_then(|partial| fs::read_to_string(partial.data.join(FETCHED)).ok()))
}

/// Gives the volumes that were fetched from the snapshot with this id their real names. Returns the snapshot with the data
/// that they replace, if there is any. `origin`: see `origin.rs`.
pub(crate) async fn place(
    shared: &Shared,
    slot: &str,
    (id, origin): (&str, Option<u64>),
    volumes: &[SavedVolume],
) -> SnapshotResult {
    let _alone = Reservation::of(shared, &[partial_name(volumes)], WAIT_MAX).await?;
    let partial = shared.existing(&partial_name(volumes)).await?;
    if fs::read_to_string(partial.data.join(FETCHED))
        .ok()
        .as_deref()
        != Some(id)
    {
        return Err(CopyFailure::interruption(
            "another restore of the same volumes has come in between".to_owned(),
        ));
    }
    let is_there = |one: &&SavedVolume| {
        !one.is_former
            || partial
                .data
                .join(&one.volume.name)
                .symlink_metadata()
                .is_ok_and(|found| found.is_dir())
    };
    let volumes: &Vec<SavedVolume> = &volumes.iter().filter(is_there).cloned().collect();
    for name in volumes.iter().map(|one| &one.volume.name) {
        // Even a container that only reads would keep the replaced folder.
        check_unused(shared, name, true).await?;
    }
    let aside = set_aside(shared, slot, volumes, true).await?;
    // After an interruption, a second attempt must not swap the folders back.
    origin::note(shared, slot, origin)
        .and_then(|()| fs::remove_file(partial.data.join(FETCHED)))
        .and_then(|()| fs::File::open(&partial.data)?.sync_all())
        .map_err(|error| shared.file_failure(&partial.name, &error))?;
    for saved in volumes {
        let name = &saved.volume.name;
        let real = shared
            .engine
            .create_volume(name, saved.labels.clone().into_iter().collect())
            .await;
        let real = real.map_err(|refusal| shared.engine_failure(refusal))?;
        crate::returning::note_arrival(shared, name, false).await;
        let (copy, mark) = (partial.data.join(name), mark_of(saved));
        let is_mirrored = shared.has_replica_of(name);
        let _alone = Reservation::of(
            shared,
            &Vec::from_iter(is_mirrored.then(|| name.clone())),
            WAIT_MAX,
        )
        .await?;
        shared.note_detached(name);
        let placed = files::blocking(move || {
            real.prepare_arrival(&copy)?;
            swap(&copy, &real.data, true)?;
            mark.put(&real.data)?;
            if is_mirrored {
                real.note_restore()?;
            }
            files::flush(&real.data)
        });
        placed
            .await
            .map_err(|error| shared.file_failure(name, &error))?;
    }
    // It now has what the real volumes had before. If it stays, `volume ls` shows it.
    let _ = shared.engine.remove_volume(&partial.name).await;
    Ok(aside)
}

pub(crate) async fn check_unused(
    shared: &Shared,
    name: &str,
    counts_readers: bool,
) -> Result<(), CopyFailure> {
    let users = shared.engine.users_of(name).await;
    let users = users.map_err(|refusal| shared.engine_failure(refusal))?;
    match users.iter().find(|user| user.may_write || counts_readers) {
        Some(user) => Err(CopyFailure::interruption(format!(
            "container {} on {} uses volume {name}",
            user.name,
            shared.own_name()
        ))),
        None => Ok(()),
    }
}

/// Whether a volume has files that may exist nowhere else. A copy that a move has sent counts, because the sender may have
/// handed the data over. An outdated copy on a move's source counts only if a restore will replace it.
async fn has_own_data(volume: &LocalVolume, will_replace: bool) -> io::Result<bool> {
    let contents = volume.contents();
    if (volume.is_mirrored() && !will_replace) || !contents.exists() {
        return Ok(false);
    }
    let changed_at = files::usage(&contents, Duration::MAX).await?.changed_at;
    let mark = CopyMark::of(&volume.data);
    let is_copy = mark
        .is_some_and(|mark| mark.is_saved || (mark.sent_by.is_none() && !will_replace))
        && CopyMark::is_newer_than(&volume.data, changed_at);
    Ok(!is_copy && (contents.is_file() || !files::is_empty(&contents)?))
}

/// Stores a snapshot of those volumes on this machine that have data of their own, and marks them as copies. Returns that
/// snapshot. `will_replace`: also count volumes that Shoal has created for another service or not
/// at all.
pub(crate) async fn set_aside(
    shared: &Shared,
    slot: &str,
    volumes: &[SavedVolume],
    will_replace: bool,
) -> SnapshotResult {
    let (mut own, mut folders) = (Vec::new(), Vec::new());
    for saved in volumes.iter().filter(|_| shared.engine.mounts().is_some()) {
        let name = &saved.volume.name;
        let found = shared
            .engine
            .volume(name)
            .await
            .map_err(|refusal| shared.engine_failure(refusal))?;
        match found.as_ref().and_then(LocalVolume::mismatch) {
            // The newest writes may be on that disk.
            Some(mismatch @ Mismatch::Unmounted(_)) => {
                return Err(CopyFailure::interruption(format!(
                    "on {}, {mismatch}",
                    shared.own_name()
                )));
            }
            // If data arrives, this folder is kept under another name.
            Some(_) => continue,
            None => {}
        }
        folders.extend(found.as_ref().map(LocalVolume::contents));
        let found = found.filter(|found| {
            will_replace
                || found.labels.contains_key(SERVICE_LABEL)
                || found.data.with_file_name(COPIED).exists()
                || CopyMark::of(&found.data).is_some()
        });
        if let Some(found) = found
            && has_own_data(&found, will_replace)
                .await
                .map_err(|error| shared.file_failure(name, &error))?
        {
            check_unused(shared, name, false).await?;
            own.push((found, mark_of(saved)));
        }
    }
    if own.is_empty() {
        return Ok(None);
    }
    let mut aside = None;
    if will_replace || !origin::is_continued(shared, slot, folders).await {
        let name = format!("{}/{slot}{ASIDE}", shared.current_key(slot).await?);
        let names: Vec<String> = own.iter().map(|(found, _)| found.name.clone()).collect();
        let subject = ReservedVolumes::reserve(shared, &names, WAIT_MAX).await?;
        let id = subject
            .capture_at_home(&name, &Care::of(None, Duration::ZERO), &[])
            .await?;
        aside = Some(format!("{name}/{id}"));
    }
    for (found, mark) in own {
        CopyMark::note_snapshot(&found.data, aside.as_deref())
            .and_then(|()| mark.put(&found.data))
            .map_err(|error| shared.file_failure(&found.name, &error))?;
    }
    Ok(aside)
}

/// The snapshot in which the data of these volumes was set aside, unless a task has used them since, or a user has deleted it.
pub(super) async fn still_aside(shared: &Shared, volumes: &[SavedVolume]) -> Option<String> {
    let mut found = Vec::new();
    for one in volumes {
        found.extend(shared.volume(&one.volume.name).await.ok().flatten());
    }
    found
        .iter()
        .filter_map(|one| CopyMark::snapshot_of(&one.data))
        .find(|snapshot| {
            repository::split(snapshot).is_ok_and(|(name, id)| {
                repository::ids_in(&shared.copies_folder().join(name))
                    .iter()
                    .any(|kept| kept == id)
            })
        })
}
