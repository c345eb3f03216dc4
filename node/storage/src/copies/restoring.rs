//! Restores snapshots on this machine.
//!
//! The files are first restored into a volume with a temporary name, and verified. Then they get the real name.

use std::{collections::HashMap, fs, time::Duration};

use shoal_api_types::{
    jobs::{PARTIAL_ENDING, partial_name},
    repository::Repository,
};
use shoal_host::flush;
use shoal_scheduler::volume::{CopyFailure, SavedVolume, SnapshotResult, short_id};

use crate::{
    files::{self, SPARE_BYTES},
    machine::{Machine, reservation::Reservation},
    moving::receiving::swap,
    snapshots::{
        raw_links,
        restic::{Restic, Run},
        restic_errors::ResticError,
    },
    standbys::{
        Standbys, origin,
        promoting::Promotion,
        replacing::{check_unused, mark_of, set_aside},
    },
    survey::PARTIAL_LABEL,
};

/// The file in a partial copy with the id of its snapshot, once that is complete and verified.
pub(super) const FETCHED: &str = ".fetched";
/// How long a restore waits for other work with the same volumes.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// How long a complete partial copy waits for a user's restore, which may be fetching further volumes.
const FETCHED_KEPT_FOR: Duration = Duration::from_secs(24 * 3_600);

/// When this is dropped, a partial copy that is still there counts as abandoned.
pub(super) struct Needed<'a>(&'a Machine, String);

impl<'a> Needed<'a> {
    pub(super) fn by_peer(machine: &'a Machine, volumes: &[SavedVolume]) -> Self {
        Self(machine, partial_name(volumes))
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
pub(crate) async fn remove_abandoned(machine: &Machine) {
    let all = machine
        .engine
        .volumes(Some(("label", PARTIAL_LABEL)))
        .await
        .unwrap_or_default();
    for partial in all.iter().filter(|one| one.name.ends_with(PARTIAL_ENDING)) {
        let Ok(_alone) =
            Reservation::of(machine, std::slice::from_ref(&partial.name), Duration::ZERO).await
        else {
            continue;
        };
        let fetched_at =
            fs::metadata(partial.data.join(FETCHED)).and_then(|found| found.modified());
        if !fetched_at.is_ok_and(|at| at.elapsed().unwrap_or_default() < FETCHED_KEPT_FOR) {
            // If this fails, the next call tries again.
            let _ = machine.engine.remove_volume(&partial.name).await;
        }
    }
}

/// Restores a snapshot into a partial copy. No other volume changes. `label`: the id by which the restore knows it.
pub(crate) async fn fetch(
    standbys: &Standbys,
    repository: &Repository,
    (id, label): (&str, &str),
    volumes: &[SavedVolume],
) -> Result<(), ResticError> {
    let machine = &*standbys.machine;
    let (name, restic) = (partial_name(volumes), Restic(machine, repository));
    if !id.chars().all(|one| one.is_ascii_hexdigit()) {
        return Err(CopyFailure::lasting("the id of the snapshot is not valid".to_owned()).into());
    }
    let _alone = Reservation::of(machine, std::slice::from_ref(&name), WAIT_MAX).await?;
    let _turn = machine.budget.urgent().await;
    crate::locked(&standbys.chosen).remove(&name);
    // This fails if no earlier attempt has left files.
    let _ = machine.engine.remove_volume(&name).await;
    let size = restic
        .diagnose(Run::of([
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
    let partial = machine.engine.create_volume(&name, labels).await;
    let partial = partial.map_err(|refusal| machine.engine_failure(refusal))?;
    let restored = async {
        let failure = |error| machine.file_failure(&name, &error);
        let free = files::free_bytes(&partial.data).map_err(failure)?;
        if free < needed {
            let (me, free, needed) = (machine.own_name(), free >> 20, needed.div_ceil(1 << 20));
            return Err(CopyFailure::lasting(format!(
                "{me} has {free} MiB free on its disk for volumes, but needs {needed} MiB"
            ))
            .into());
        }
        let target = partial.data.display().to_string();
        restic
            .diagnose(Run::of([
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
            ))
            .into());
        }
        let folder = partial.data.clone();
        files::blocking(move || raw_links::correct(&folder))
            .await
            .map_err(failure)?;
        let (folder, label) = (partial.data.clone(), label.to_owned());
        Ok(files::blocking(move || {
            flush::tree(&folder)?;
            fs::write(folder.join(FETCHED), label)?;
            flush::tree(&folder.join(FETCHED))
        })
        .await
        .map_err(failure)?)
    };
    let restored = restored.await;
    if restored.is_err() {
        let _ = machine.engine.remove_volume(&name).await;
    }
    restored
}

/// The id of the snapshot that a complete partial copy of these volumes has.
pub(crate) async fn fetched(
    standbys: &Standbys,
    volumes: &[SavedVolume],
) -> Result<Option<String>, CopyFailure> {
    if let Some(copy) = crate::locked(&standbys.chosen).get(&partial_name(volumes)) {
        return Ok(Some(short_id(copy)));
    }
    let partial = standbys
        .machine
        .engine
        .volume(&partial_name(volumes))
        .await
        .map_err(|refusal| standbys.machine.engine_failure(refusal))?;
    Ok(partial.and_then(|partial| fs::read_to_string(partial.data.join(FETCHED)).ok()))
}

/// Gives the volumes that were fetched from the snapshot with this id their real names. Returns the snapshot with the data
/// that they replace, if there is any. `origin`: see `origin.rs`.
pub(crate) async fn place(
    standbys: &Standbys,
    slot: &str,
    (id, origin): (&str, Option<u64>),
    volumes: &[SavedVolume],
) -> SnapshotResult {
    let machine = &*standbys.machine;
    let _alone = Reservation::of(machine, &[partial_name(volumes)], WAIT_MAX).await?;
    let chosen = crate::locked(&standbys.chosen).remove(&partial_name(volumes));
    if let Some(copy) = chosen.filter(|copy| short_id(copy) == id) {
        return Promotion::begin(standbys, &copy)
            .await?
            .restore(slot, volumes)
            .await;
    }
    let partial = machine.existing(&partial_name(volumes)).await?;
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
        check_unused(machine, name, true).await?;
    }
    let aside = set_aside(&standbys.snapshots, slot, volumes, true).await?;
    // After an interruption, a second attempt must not swap the folders back.
    origin::note(machine, slot, origin)
        .and_then(|()| fs::remove_file(partial.data.join(FETCHED)))
        .and_then(|()| fs::File::open(&partial.data)?.sync_all())
        .map_err(|error| machine.file_failure(&partial.name, &error))?;
    for saved in volumes {
        let name = &saved.volume.name;
        let real = machine
            .engine
            .create_volume(name, saved.labels.clone().into_iter().collect())
            .await;
        let real = real.map_err(|refusal| machine.engine_failure(refusal))?;
        crate::folders::departures::note_arrival(machine, name, false).await;
        let (copy, mark) = (partial.data.join(name), mark_of(saved));
        let is_mirrored = standbys.mirrors.has_replica_of(name);
        let _alone = Reservation::of(
            machine,
            &Vec::from_iter(is_mirrored.then(|| name.clone())),
            WAIT_MAX,
        )
        .await?;
        standbys.mirrors.note_detached(name);
        let placed = files::blocking(move || {
            real.prepare_arrival(&copy)?;
            swap(&copy, &real.data, true)?;
            mark.put(&real.data)?;
            if is_mirrored {
                real.note_restore()?;
            }
            flush::surroundings(&real.data)
        });
        placed
            .await
            .map_err(|error| machine.file_failure(name, &error))?;
    }
    // It now has what the real volumes had before. If it stays, `volume ls` shows it.
    let _ = machine.engine.remove_volume(&partial.name).await;
    Ok(aside)
}
