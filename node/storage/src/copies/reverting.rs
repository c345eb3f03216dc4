//! An undo that fetches and rewrites only the files that differ, in their place.
//!
//! Unlike a whole restore, this is not atomic. The operation keeps the app stopped, and repeats the step until it has ended. A
//! file that was half written then counts as different again.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fs::{self, File},
    io::{self, BufReader, Seek, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_api_types::jobs::{Purpose, Reverted, partial_name};
use shoal_host::{flush, mount_table::MountTable};
use shoal_membership::NodeId;
use shoal_runtime::docker::LocalVolume;
use shoal_scheduler::volume::{CopyFailure, SavedVolume, SnapshotResult};
use shoal_standby::Volume;

use super::{
    Copying,
    differences::Differences,
    restoring::{self, FETCHED},
    taking,
};
use crate::{
    excluding::literal,
    files::{self, SPARE_BYTES},
    machine::{Machine, reservation::Reservation},
    mirrors::Mirrors,
    repository, rsync,
    snapshots::restic::{Restic, Run},
    standbys::{Standbys, origin, replacing},
    survey::PARTIAL_LABEL,
};

/// If less is unchanged, a whole restore costs about the same.
const UNCHANGED_BYTES_MIN: u64 = 8 << 20;
/// The file in the partial copy that names an operation and its snapshot of the replaced data. A second attempt must not save
/// half-written files in its place.
const SAVED: &str = ".saved";
const WAIT_MAX: Duration = Duration::from_secs(600);

/// Fetches the differences. With the name of the slot, it also puts them in place.
pub(crate) async fn revert(
    copying: &Copying,
    (keeper, snapshot): (NodeId, &str),
    volumes: &[SavedVolume],
    slot: Option<&str>,
) -> Result<Reverted, CopyFailure> {
    let machine = &*copying.machine;
    let (name, id) = repository::split(snapshot)?;
    let repository = machine.copies_on(keeper, name)?;
    let restic = Restic(machine, &repository);
    let _alone = Reservation::of(machine, &[partial_name(volumes)], WAIT_MAX).await?;
    let Some(folders) = plain_folders(&copying.mirrors, volumes)
        .await
        // Data without copies has its snapshots at its home.
        .filter(|_| machine.home_of(name).unwrap_or(keeper) == machine.me())
    else {
        return Ok(Reverted::NeedsWhole);
    };
    for name in folders.keys().filter(|_| slot.is_some()) {
        replacing::check_unused(machine, name, true).await?;
    }
    let Some(found) = compare(restic, id, folders.clone())
        .await?
        .filter(|found| found.unchanged_bytes >= UNCHANGED_BYTES_MIN || found.has_left_out)
    else {
        return Ok(Reverted::NeedsWhole);
    };
    let Some(partial) = fetch(&copying.standbys, restic, id, volumes, &found).await? else {
        return Ok(Reverted::NeedsWhole);
    };
    let Some(slot) = slot else {
        return Ok(Reverted::Fetched);
    };
    let note = partial.data.join(SAVED);
    let aside = match fs::read_to_string(&note)
        .ok()
        .and_then(|text| serde_json::from_str(&text).ok())
    {
        Some((of, aside)) if Some(of) == operation_on(machine, slot) => aside,
        _ => set_aside(copying, name, slot, volumes).await?,
    };
    fs::write(
        &note,
        serde_json::json!((operation_on(machine, slot), &aside)).to_string(),
    )
    .and_then(|()| File::open(&note)?.sync_all())
    .map_err(|error| machine.file_failure(slot, &error))?;
    let _still =
        Reservation::of(machine, &Vec::from_iter(folders.keys().cloned()), WAIT_MAX).await?;
    origin::note(machine, slot, None).map_err(|error| machine.file_failure(slot, &error))?;
    rewrite(&partial.data, folders, found)
        .await
        .map_err(|error| machine.file_failure(slot, &error))?;
    // If it stays, `volume ls` shows it.
    let _ = machine.engine.remove_volume(&partial.name).await;
    Ok(Reverted::Placed(aside))
}

/// The id of the operation that replaces the data of a slot.
fn operation_on(machine: &Machine, slot: &str) -> Option<u32> {
    machine
        .apps()
        .values()
        .flat_map(|app| &app.operation)
        .find(|one| one.parts.iter().any(|part| part.slot() == slot))
        .map(|one| one.id)
}

/// `None`: a volume is missing, mirrored or a single file, or has a mount in it.
async fn plain_folders(
    mirrors: &Mirrors,
    volumes: &[SavedVolume],
) -> Option<BTreeMap<String, PathBuf>> {
    let (mounts, mut all) = (MountTable::read().ok()?, BTreeMap::new());
    for name in volumes.iter().map(|one| &one.volume.name) {
        let found = mirrors
            .machine
            .existing(name)
            .await
            .ok()
            .filter(|one| !one.is_mirrored() && !mirrors.has_replica_of(name))?;
        all.insert(
            name.clone(),
            found
                .contents()
                .canonicalize()
                .ok()
                .filter(|path| path.is_dir() && mounts.inside(path).next().is_none())?,
        );
    }
    Some(all)
}

async fn compare(
    restic: Restic<'_>,
    id: &str,
    folders: BTreeMap<String, PathBuf>,
) -> Result<Option<Differences>, CopyFailure> {
    let ((pieces, mut received), scratch) = (
        tokio::sync::mpsc::channel::<Result<Vec<u8>, _>>(4),
        restic.0.scratch_folder(),
    );
    let listing = async move {
        restic
            .run(Run {
                output: Some(&pieces),
                ..Run::of(["ls", "--json", "--no-lock", id])
            })
            .await
    };
    let exclusions = (restic.0.excluding).of(&restic.0.view.borrow(), folders.keys());
    let comparing = files::blocking(move || {
        let mut list = tempfile::tempfile_in(scratch?)?;
        while let Some(Ok(piece)) = received.blocking_recv() {
            list.write_all(&piece)?;
        }
        list.rewind()?;
        let mut left_out = BTreeSet::new();
        for (name, exclusions) in exclusions {
            let top = &folders[&name];
            let volume = Volume::new(name, top.clone(), BTreeSet::new()).without(exclusions);
            let paths = volume.left_out().map_err(io::Error::other)?;
            left_out.extend(paths.into_iter().map(|path| top.join(path)));
        }
        Ok(Differences::of(BufReader::new(list), &folders, &left_out))
    });
    let (listed, found) = tokio::join!(listing, comparing);
    listed.map(|_| found.ok().flatten())
}

fn pattern_of(path: &Path) -> String {
    format!("--include=/{}", literal(path))
}

/// Restores the changed paths into a partial copy, apart from the files that an earlier call has left there.
async fn fetch(
    standbys: &Standbys,
    restic: Restic<'_>,
    id: &str,
    volumes: &[SavedVolume],
    found: &Differences,
) -> Result<Option<LocalVolume>, CopyFailure> {
    let machine = &*standbys.machine;
    let (name, label) = (partial_name(volumes), format!("differences of {id}"));
    let is_continued = restoring::fetched(standbys, volumes).await? == Some(label.clone());
    if !is_continued {
        // This fails if no earlier attempt has left files.
        let _ = machine.engine.remove_volume(&name).await;
    }
    let labels = HashMap::from_iter(
        volumes
            .first()
            .map(|one| (PARTIAL_LABEL.to_owned(), one.volume.service.clone())),
    );
    let partial = machine
        .engine
        .create_volume(&name, labels)
        .await
        .map_err(|refusal| machine.engine_failure(refusal))?;
    let (failure, note, top) = (
        |error| machine.file_failure(&name, &error),
        partial.data.join(FETCHED),
        partial.data.clone(),
    );
    if !is_continued
        && (!files::is_empty(&top).map_err(failure)?
            || files::free_bytes(&top).map_err(failure)? < found.changed_bytes + SPARE_BYTES)
    {
        return Ok(None);
    }
    let missing = BTreeSet::from_iter(found.changed.iter().filter(|path| {
        !top.join(path)
            .symlink_metadata()
            .is_ok_and(|own| !own.is_dir())
    }));
    fs::write(&note, "")
        .and_then(|()| File::open(&note)?.sync_all())
        .map_err(failure)?;
    if !missing.is_empty() {
        let mut run = Run::of([
            "restore",
            "--verify",
            "--no-lock",
            "--quiet",
            "--target",
            &top.display().to_string(),
            id,
        ]);
        run.arguments
            .extend(missing.iter().map(|path| pattern_of(path)));
        let _turn = machine.budget.urgent().await;
        restic.run(run).await?;
    }
    if missing
        .iter()
        .any(|path| top.join(path).symlink_metadata().is_err())
    {
        return Ok(None);
    }
    files::blocking(move || flush::tree(&top).and_then(|()| fs::write(note, label)))
        .await
        .map_err(failure)?;
    Ok(Some(partial))
}

/// In the keepers' history, the present data costs only what has changed since their last snapshot.
async fn set_aside(
    copying: &Copying,
    repository: &str,
    slot: &str,
    volumes: &[SavedVolume],
) -> SnapshotResult {
    if copying.machine.uses_standbys() {
        let copies = taking::next_copies(
            copying,
            crate::standbys::slot_of(repository),
            Some(Purpose::SetAside),
            None,
        )
        .await;
        if let Some(snapshot) = copies
            .into_iter()
            .flatten()
            .find_map(|(_, result)| result.ok()?)
        {
            return Ok(Some(snapshot));
        }
    }
    replacing::set_aside(&copying.snapshots, slot, volumes, true).await
}

async fn rewrite(
    fetched: &Path,
    folders: BTreeMap<String, PathBuf>,
    Differences { surplus, times, .. }: Differences,
) -> io::Result<()> {
    // An interrupted attempt may have left unflushed changes, too.
    let since = flush::settled_until();
    let mut restored = BTreeMap::from_iter(times);
    let restored = files::blocking(move || {
        for path in surplus {
            let above = path.with_file_name("");
            restored
                .entry(above.clone())
                .or_insert(above.metadata()?.modified()?);
            if path.symlink_metadata()?.is_dir() {
                fs::remove_dir_all(path)
            } else {
                fs::remove_file(path)
            }?;
        }
        restored
            .into_iter()
            .try_for_each(|(folder, time)| File::open(folder)?.set_modified(time))
    });
    restored.await?;
    for (name, folder) in folders {
        if fetched.join(&name).exists() {
            rsync::overwrite(&fetched.join(name), &folder).await?;
        }
        files::blocking(move || flush::changes(&folder, since)).await?;
    }
    Ok(())
}
