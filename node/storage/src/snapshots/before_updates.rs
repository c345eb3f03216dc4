//! The limits of the snapshots that data without copies gets on its own machine before an update.
//!
//! Nobody has asked for them. So they leave room on the disk, keep no command waiting for long, and go with their data.

use std::{fs, path::PathBuf, time::Duration};

use shoal_api_types::{jobs::Purpose, repository::Folder};
use shoal_scheduler::{app::OperationKind, volume::CopyFailure};

use super::{keeping, pausing::ReservedVolumes, restic::Restic};
use crate::{files, machine::Machine};

/// A small board stores this in about a minute. `up` and `down` wait for no more.
const QUICK_BYTES_MAX: u64 = 1 << 30;
/// The longest pause of the tasks for the snapshot of an `up` or a `down`.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(10);
/// A snapshot leaves this much of the disk free, or a tenth of a small one.
const RESERVE_BYTES_MAX: u64 = 2 << 30;
/// The file in a repository that names the volumes of such snapshots.
const NOTE: &str = "before-updates.json";

impl Machine {
    /// Whether a service is down until its snapshot is made.
    pub(crate) fn is_stopped_for_snapshot(&self, service: &str) -> bool {
        let apps = self.apps();
        let mut operations = apps.values().flat_map(|app| &app.operation);
        operations.any(|one| one.kind == OperationKind::Deploy && one.stopped.contains(service))
    }
}

fn note_of(machine: &Machine, name: &str) -> Result<PathBuf, CopyFailure> {
    Ok(Folder::Copies(name.to_owned())
        .path(&machine.copies_folder())?
        .join(NOTE))
}

/// Why a snapshot that adds so many bytes is not made, for users. `is_quick`: whether a command waits for it.
fn obstacle(new: u64, [free, size]: [u64; 2], is_quick: bool) -> Option<String> {
    let (needed, mebibytes) = (
        new.saturating_add(RESERVE_BYTES_MAX.min(size / 10)),
        new >> 20,
    );
    if free < needed {
        let (free, needed) = (free >> 20, needed >> 20);
        return Some(format!(
            "the disk has {free} MiB free, but needs {needed} MiB for that and a reserve"
        ));
    }
    (is_quick && new > QUICK_BYTES_MAX).then(|| {
        format!("{mebibytes} MiB of data are in no snapshot yet, which would take long. Next time, type `shoal snapshot create` first")
    })
}

impl ReservedVolumes<'_> {
    /// Checks the limits for a snapshot in this repository. If the disk is too full, old snapshots go first.
    pub(crate) async fn admit(&self, name: &str, is_quick: bool) -> Result<(), CopyFailure> {
        let (snapshots, new) = (self.snapshots, self.new_bytes(name).await?);
        let disk = || {
            let folder = snapshots.machine.copies_folder();
            let found = folder
                .ancestors()
                .find_map(|path| nix::sys::statvfs::statvfs(path).ok());
            let size = found.map_or(0, |one| {
                u128::from(one.blocks()) * u128::from(one.fragment_size())
            });
            [
                keeping::free_bytes(&snapshots.machine),
                size.try_into().unwrap_or(u64::MAX),
            ]
        };
        if keeping::kept(&snapshots.machine, name)?.exists {
            // If this fails, old snapshots stay until the next time.
            let _ =
                keeping::tidy(snapshots, name, &[], obstacle(new, disk(), false).is_some()).await;
        }
        obstacle(new, disk(), is_quick).map_or(Ok(()), |why| {
            Err(CopyFailure::lasting(format!(
                "on {}, {why}",
                snapshots.machine.own_name()
            )))
        })
    }

    /// Lets [`remove_abandoned`] find a repository.
    pub(crate) fn note_update(&self, name: &str) {
        let names = Vec::from_iter(self.volumes.iter().map(|(name, _)| name));
        if let Ok(note) = note_of(&self.snapshots.machine, name) {
            // Without the note, its snapshots stay until a user removes them.
            let _ = fs::write(note, serde_json::json!(names).to_string());
        }
    }
}

/// Keeps the snapshots of volumes whose data goes on elsewhere, or under Docker Compose, until a user removes them.
pub(crate) fn keep(machine: &Machine, volumes: &[&String]) {
    for note in
        (keeping::names(machine).into_iter()).filter_map(|name| note_of(machine, &name).ok())
    {
        let noted: Vec<String> =
            serde_json::from_slice(&fs::read(&note).unwrap_or_default()).unwrap_or_default();
        if noted.iter().any(|one| volumes.contains(&one))
            && let Err(error) = fs::remove_file(&note)
        {
            tracing::warn!(note = %note.display(), %error, "can't keep the snapshots of an app that leaves");
        }
    }
}

/// Removes the snapshots of volumes that a user has removed together with their app's history, as `down -v` does.
pub(crate) async fn remove_abandoned(machine: &Machine) {
    for name in keeping::names(machine) {
        if let Err(failure) = remove_if_abandoned(machine, &name).await {
            tracing::debug!(%name, error = %failure.reason, "can't remove the snapshots of a removed app");
        }
    }
}

async fn remove_if_abandoned(machine: &Machine, name: &str) -> Result<(), CopyFailure> {
    let (note, slot, apps) = (
        note_of(machine, name)?,
        name.rsplit('/').next().unwrap_or(name),
        machine.apps(),
    );
    let Ok(volumes) = serde_json::from_slice::<Vec<String>>(&fs::read(&note).unwrap_or_default())
    else {
        return Ok(());
    };
    let (view, service) = (
        machine.view.borrow().clone(),
        slot.rsplit_once('.').unwrap_or_default().0,
    );
    let mut versions = apps.values().flat_map(|app| &app.versions);
    if view.services.values().any(|one| one.spec.name == service)
        || versions.any(|one| one.snapshots.iter().any(|one| one.slot == slot))
    {
        return Ok(());
    }
    for volume in volumes {
        if !matches!(machine.volume(&volume).await, Ok(None)) {
            return Ok(());
        }
    }
    let (_alone, _unwritten) = (
        keeping::reserve(machine, name).await?,
        keeping::reserve_writing(machine, name).await?,
    );
    let repository = machine.copies_on(machine.me(), name)?;
    let (spent, others): (Vec<_>, Vec<_>) =
        (Restic(machine, &repository).list().await?.into_iter()).partition(|one| {
            keeping::is_draft(one) || keeping::purpose_of(one) == Some(Purpose::Update)
        });
    if !others.is_empty() && !spent.is_empty() {
        let ids = Vec::from_iter(spent.into_iter().map(|one| one.short_id));
        Restic(machine, &repository).forget(&ids).await?;
    }
    let removed = files::blocking(move || match others.is_empty() {
        true => fs::remove_dir_all(note.with_file_name("")),
        false => fs::remove_file(note),
    });
    removed
        .await
        .map_err(|error| machine.file_failure(name, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_leaves_a_reserve_and_keeps_no_command_waiting_for_large_data() {
        let fits = |new: u64, free: u64, size: u64, is_quick| {
            obstacle(new << 20, [free << 20, size << 20], is_quick).is_none()
        };
        assert!(fits(100, 400, 2_000, true) && !fits(100, 250, 2_000, true));
        assert!(fits(100, 3_000, 900_000, true) && !fits(100, 2_000, 900_000, true));
        assert!(fits(50_000, 60_000, 900_000, false) && !fits(50_000, 60_000, 900_000, true));
    }
}
