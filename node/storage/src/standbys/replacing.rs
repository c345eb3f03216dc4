//! Saves the data of this machine that a failover or a restore replaces.

use std::{fs, io, path::Path, time::Duration};

use shoal_api_types::jobs::Purpose;
use shoal_runtime::docker::{CopyMark, LocalVolume, Mismatch};
use shoal_scheduler::{
    recovery::Holding,
    volume::{CopyFailure, SERVICE_LABEL, SavedVolume, SnapshotResult},
};

use super::origin;
use crate::{
    care::Care,
    files,
    machine::Machine,
    repository,
    snapshots::{Snapshots, keeping, pausing::ReservedVolumes, salvage},
};

/// The file beside the data of a volume that has had copies.
const COPIED: &str = "shoal-copied";
/// How long to wait for other work with the same volumes.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Notes that a volume has the data of a slot with copies. If Shoal has not created the volume, no label says so.
pub(crate) fn note_copied(data: &Path) {
    let note = data.with_file_name(COPIED);
    if !note.exists() {
        // If the disk is full, the next snapshot tries again.
        let _ = fs::write(note, "");
    }
}

pub(super) fn was_copied(data: &Path) -> bool {
    data.with_file_name(COPIED).exists()
}

pub(crate) fn mark_of(saved: &SavedVolume) -> CopyMark {
    CopyMark {
        service: saved.volume.service.clone(),
        first_used_at: saved.volume.first_used_at,
        sent_by: None,
        is_saved: true,
    }
}

pub(crate) async fn check_unused(
    machine: &Machine,
    name: &str,
    counts_readers: bool,
) -> Result<(), CopyFailure> {
    let users = machine.engine.users_of(name).await;
    let users = users.map_err(|refusal| machine.engine_failure(refusal))?;
    match users.iter().find(|user| user.may_write || counts_readers) {
        Some(user) => Err(CopyFailure::interruption(format!(
            "container {} on {} uses volume {name}",
            user.name,
            machine.own_name()
        ))),
        None => Ok(()),
    }
}

/// What the files of a volume are.
pub(crate) async fn holding(volume: &LocalVolume) -> io::Result<Holding> {
    let volume = volume.clone();
    files::blocking(move || CopyMark::holding(&volume.data, &volume.contents())).await
}

/// Marks a volume whose data has moved away. This blocks.
pub(crate) fn mark_as_left(volume: &LocalVolume, mark: &CopyMark) -> io::Result<()> {
    // The peer soon asks whether there is data to set aside, and a look at all files may take longer.
    mark.put(&volume.data)?;
    if volume.is_mirrored() {
        return Ok(());
    }
    mark.add_state(&volume.data, CopyMark::state_of(&volume.contents())?)
}

/// Checks that these volumes are as a move has left them, so that the app can go on with them.
pub(crate) async fn check_left_behind(
    machine: &Machine,
    volumes: &[SavedVolume],
) -> SnapshotResult {
    for saved in volumes {
        let name = &saved.volume.name;
        let found = machine.existing(name).await?;
        let holding = holding(&found)
            .await
            .map_err(|error| machine.file_failure(name, &error))?;
        let mark = CopyMark::of(&found.data).unwrap_or_default();
        if holding != Holding::Left
            || found.is_mirrored()
            || mark.first_used_at != saved.volume.first_used_at
        {
            return Err(CopyFailure::lasting(format!(
                "volume {name} is no longer as its move has left it"
            )));
        }
        crate::folders::departures::note_arrival(machine, name, false).await;
    }
    Ok(None)
}

/// Whether a volume has files that must go into a snapshot.
async fn has_own_data(volume: &LocalVolume, will_replace: bool) -> io::Result<bool> {
    let contents = volume.contents();
    if (volume.is_mirrored() && !will_replace) || !contents.exists() {
        return Ok(false);
    }
    Ok(holding(volume).await?.must_be_saved(will_replace)
        && (contents.is_file() || !files::is_empty(&contents)?))
}

/// Stores a snapshot of those volumes on this machine that have data of their own, and marks them as copies. Returns that
/// snapshot. `will_replace`: also count volumes that Shoal has created for another service or not
/// at all.
pub(crate) async fn set_aside(
    snapshots: &Snapshots,
    slot: &str,
    volumes: &[SavedVolume],
    will_replace: bool,
) -> SnapshotResult {
    let machine = &*snapshots.machine;
    let (mut own, mut folders) = (Vec::new(), Vec::new());
    for saved in volumes.iter().filter(|_| machine.engine.mounts().is_some()) {
        let name = &saved.volume.name;
        let found = machine
            .engine
            .volume(name)
            .await
            .map_err(|refusal| machine.engine_failure(refusal))?;
        match found.as_ref().and_then(LocalVolume::mismatch) {
            // The newest writes may be on that disk.
            Some(mismatch @ Mismatch::Unmounted(_)) => {
                return Err(CopyFailure::interruption(format!(
                    "on {}, {mismatch}",
                    machine.own_name()
                )));
            }
            // If data arrives, this folder is kept under another name.
            Some(_) => continue,
            None => {}
        }
        folders.extend(found.as_ref().map(|one| (name.clone(), one.contents())));
        let found = found.filter(|found| {
            will_replace
                || found.labels.contains_key(SERVICE_LABEL)
                || was_copied(&found.data)
                || CopyMark::of(&found.data).is_some()
        });
        if let Some(found) = found
            && has_own_data(&found, will_replace)
                .await
                .map_err(|error| machine.file_failure(name, &error))?
        {
            check_unused(machine, name, false).await?;
            let files = found.contents();
            let state = files::blocking(move || CopyMark::state_of(&files)).await;
            own.push((found, mark_of(saved), state.ok()));
        }
    }
    if own.is_empty() {
        return Ok(None);
    }
    let (mut aside, began) = (None, shoal_host::wall_time::now());
    if will_replace || !origin::is_continued(machine, slot, folders).await {
        let name = format!("{}/{slot}", snapshots.current_key(slot).await?);
        let names: Vec<String> = own.iter().map(|(found, ..)| found.name.clone()).collect();
        // In the repository with the slot's history, the data costs only its differences.
        let (_turn, tags) = (
            machine.budget.urgent().await,
            [keeping::tag_of(Purpose::SetAside)],
        );
        let subject = ReservedVolumes::reserve(snapshots, &names, WAIT_MAX).await?;
        let id = subject
            .capture_at_home(&name, &Care::of(None, Duration::ZERO), &tags)
            .await?;
        salvage::note(&machine.copies_folder(), &id)
            .map_err(|error| machine.file_failure(slot, &error))?;
        aside = Some(format!("{name}/{id}"));
    }
    for (found, mark, state) in own {
        CopyMark::note_snapshot(&found.data, aside.as_deref())
            .and_then(|()| mark.put_as_of(&found.data, began))
            .and_then(|()| state.map_or(Ok(()), |state| mark.add_state(&found.data, state)))
            .map_err(|error| machine.file_failure(&found.name, &error))?;
    }
    Ok(aside)
}

/// The snapshot in which the data of these volumes was set aside, unless a task has used them since, or a user has deleted it.
pub(crate) async fn still_aside(machine: &Machine, volumes: &[SavedVolume]) -> Option<String> {
    let mut found = Vec::new();
    for one in volumes {
        found.extend(machine.volume(&one.volume.name).await.ok().flatten());
    }
    found
        .iter()
        .filter_map(|one| CopyMark::snapshot_of(&one.data))
        .find(|snapshot| {
            repository::split(snapshot).is_ok_and(|(name, id)| {
                repository::ids_in(&machine.copies_folder().join(name))
                    .iter()
                    .any(|kept| kept == id)
            })
        })
}
