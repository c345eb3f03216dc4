//! Finds damage in the copies that this machine keeps, and repairs it.
//!
//! 1. A check or a restore finds the damage, and the copy is marked.
//! 2. Only when the next snapshot is about to be made, the damaged files are deleted.
//! 3. restic reads all files again, and stores what the repository lacks.
//! 4. If an older snapshot still lacks data, the older ones are deleted, except complete ones that a user has asked for.
//!    Then the mark ends.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use sha2::{Digest, Sha256};
use shoal_scheduler::volume::CopyFailure;

use super::{
    checking::Extent,
    keeping::{self, Kept, kept},
    restic::{Restic, Run},
    restic_errors::{Cause, ResticError},
    salvage,
};
use crate::{files, machine::Machine, repository};

impl Machine {
    pub(crate) fn is_damaged(&self, name: &str) -> bool {
        self.report
            .borrow()
            .copies
            .get(name)
            .is_some_and(|check| check.is_damaged)
    }

    /// Marks a repository of this machine.
    pub(crate) fn mark_damaged(&self, name: &str) {
        if keeping::names(self).iter().any(|known| known == name) {
            tracing::error!(repository = %name, "a copy of volumes is damaged: check this machine's disk");
            self.update_report(|report| {
                let check = report.copies.entry(name.to_owned()).or_default();
                (check.is_damaged, check.verified_at) = (true, None);
            });
        }
    }
}

/// Reads a repository of this machine back.
pub(crate) async fn verify(
    machine: &Machine,
    name: &str,
    extent: Extent,
) -> Result<(), ResticError> {
    let repository = machine.copies_on(machine.me(), name)?;
    let _alone = keeping::reserve(machine, name).await?;
    let mut check = machine
        .report
        .borrow()
        .copies
        .get(name)
        .cloned()
        .unwrap_or_default();
    let read = Restic(machine, &repository)
        .read_back(&mut check, extent)
        .await;
    // A restore may have found damage in another part meanwhile.
    check.is_damaged |= matches!(extent, Extent::NextPart(_)) && machine.is_damaged(name);
    machine.update_report(|report| {
        report.copies.insert(name.to_owned(), check);
    });
    if read.as_ref().is_err_and(ResticError::is_of_damaged_copy) {
        machine.mark_damaged(name);
    }
    read
}

/// Gets a repository ready for the next snapshot, and tells what it has.
///
/// Only this machine or the slot's home writes to the repository, and it asks this between two runs of restic. So a lock is left from a run
/// that was interrupted. What that run has stored is added to the index, so that it need not cross the link again.
pub(crate) async fn get_ready(machine: &Machine, name: &str) -> Result<Kept, CopyFailure> {
    let (mut known, path) = (kept(machine, name)?, machine.copies_folder().join(name));
    if known.is_damaged || !known.exists {
        let (copies, own) = (machine.copies_folder(), name.to_owned());
        files::blocking(move || salvage::keep(&copies, &own))
            .await
            .map_err(|error| machine.file_failure(name, &error))?;
    }
    if !known.exists && !known.ids.is_empty() {
        // Without its `config`, restic can neither read the repository nor create it again.
        let removed = files::blocking(move || fs::remove_dir_all(path)).await;
        removed.map_err(|error| machine.file_failure(name, &error))?;
        known.ids.clear();
    } else if known.exists && known.is_damaged {
        let _alone = keeping::reserve(machine, name).await?;
        drop_damaged_files(machine, name).await?;
        // Without ids, the home makes a snapshot even if its files have not changed.
        known = Kept {
            ids: Vec::new(),
            ..kept(machine, name)?
        };
    } else if known.exists && !repository::entries(&path.join("locks")).is_empty() {
        let _alone = (
            keeping::reserve_writing(machine, name).await?,
            keeping::reserve(machine, name).await?,
        );
        let repository = machine.copies_on(machine.me(), name)?;
        let restic = Restic(machine, &repository);
        for command in [["unlock", "--remove-all"], ["rebuild-index", "--quiet"]] {
            restic
                .diagnose(Run::of(command))
                .await
                .inspect_err(|error| {
                    if error.is_of_damaged_copy() {
                        machine.mark_damaged(name)
                    }
                })?;
        }
    }
    Ok(known)
}

/// restic names each file after the hash of its contents.
fn is_intact(path: &Path) -> io::Result<bool> {
    let (mut file, mut hasher, mut buffer) = (File::open(path)?, Sha256::new(), vec![0; 1 << 17]);
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok(path.ends_with(hex::encode(hasher.finalize()))),
            Ok(length) => hasher.update(&buffer[..length]),
            Err(_) => return Ok(false),
        }
    }
}

/// Deletes the damaged files of a repository, or all of it if it can't be opened.
async fn drop_damaged_files(machine: &Machine, name: &str) -> Result<(), CopyFailure> {
    let (repository, top) = (
        machine.copies_on(machine.me(), name)?,
        machine.copies_folder().join(name),
    );
    let (restic, folder) = (Restic(machine, &repository), top.clone());
    let failure = |error| {
        CopyFailure::lasting(format!(
            "{} can't repair its copy: {error}",
            machine.own_name()
        ))
    };
    let deleting = files::blocking(move || {
        files::walk(&folder, |path, metadata, _| {
            if metadata.is_file()
                && path != Path::new("config")
                && (path.starts_with("locks") || !is_intact(&folder.join(path))?)
            {
                fs::remove_file(folder.join(path))?;
            }
            Ok(false)
        })
    });
    deleting.await.map_err(failure)?;
    match restic
        .diagnose(Run::of(["rebuild-index", "--quiet", "--no-cache"]))
        .await
    {
        Err(found)
            if matches!(found.cause, Cause::Damage | Cause::WrongPassword)
                || top
                    .join("config")
                    .metadata()
                    .is_ok_and(|config| config.len() < CONFIG_BYTES_MIN) =>
        {
            files::blocking(move || fs::remove_dir_all(top))
                .await
                .map_err(failure)
        }
        rebuilt => Ok(rebuilt.map(drop)?),
    }
}

/// A shorter file lacks even the nonce and the tag of its encryption.
const CONFIG_BYTES_MIN: u64 = 32;

/// Whether all files of a snapshot can be read.
async fn is_complete(restic: Restic<'_>, id: &str) -> Result<bool, CopyFailure> {
    let (pieces, mut received) = tokio::sync::mpsc::channel(4);
    tokio::spawn(async move { while received.recv().await.is_some() {} });
    let run = Run {
        output: Some(&pieces),
        ..Run::of(["dump", "--no-lock", "--no-cache", "--quiet", id, "/"])
    };
    match restic.run(run).await {
        Err(failure) if failure.is_interruption => Err(failure),
        read => Ok(read.is_ok()),
    }
}

/// Ends a repair. `new`: the id of the snapshot for which the home has read all its files.
pub(crate) async fn finish(machine: &Machine, name: &str, new: &str) -> Result<(), CopyFailure> {
    let repository = machine.copies_on(machine.me(), name)?;
    let restic = Restic(machine, &repository);
    let _alone = keeping::reserve(machine, name).await?;
    match restic.check(&[]).await {
        Err(error) if error.cause == Cause::Damage => {
            let mut older = Vec::new();
            for one in restic.list().await? {
                let stays = one.short_id == new
                    || (keeping::purpose_of(&one).is_some()
                        && is_complete(restic, &one.short_id).await?);
                older.extend((!stays).then_some(one.short_id));
            }
            tracing::warn!(repository = %name, snapshots = ?older, "deleting the older snapshots of a damaged copy, because they can't be repaired");
            restic.forget(&older).await?;
            restic.check(&[]).await?;
        }
        checked => checked?,
    }
    let (copies, own) = (machine.copies_folder(), name.to_owned());
    files::blocking(move || salvage::release(&copies, &own))
        .await
        .map_err(|error| machine.file_failure(name, &error))?;
    tracing::info!(repository = %name, "a damaged copy of volumes is repaired");
    machine.update_report(|report| {
        report.copies.remove(name);
    });
    Ok(())
}
