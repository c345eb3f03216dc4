//! Examines a volume with copies: whether its data is there, and whether its disks work. All of this blocks.
//!
//! While the app is meant to run, its disks are held open. `umount` would otherwise succeed, although the containers go on
//! writing to the disk, and no last copy could read those writes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    os::{
        fd::AsRawFd,
        unix::fs::{MetadataExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
};

use nix::libc;
use shoal_host::mount_table::MountTable;
use shoal_runtime::docker::{LocalVolume, Mismatch, disks_inside};
use shoal_scheduler::recovery::DiskFault;

use crate::{
    disks::{self, Defect},
    write_probe::WriteProbes,
};

/// What services do with a volume.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// Whether one writes to it, and gets copies.
    pub(crate) is_protected: bool,
    /// Whether one mounts it as a plain volume, which is no anchor.
    pub(crate) must_exist: bool,
    /// Whether a task with it runs on this machine.
    pub(crate) is_running: bool,
}

#[derive(Default)]
pub(crate) struct Examiner {
    probes: WriteProbes,
    /// The volumes whose last fault was that another folder has taken their place.
    pub(crate) exchanged: BTreeSet<String>,
    /// For each volume: its folder and the disks in that, as they last matched. Empty after a fault.
    held: BTreeMap<String, Vec<(PathBuf, File)>>,
}

pub(crate) fn fault(volume: Option<String>, path: &Path, defect: Defect) -> DiskFault {
    DiskFault {
        volume,
        words: format!("the disk with {} {defect}", path.display()),
        is_readable: defect != Defect::Unreadable,
    }
}

impl Examiner {
    /// Lets go of the disks of all other volumes.
    pub(crate) fn retain(&mut self, is_watched: impl Fn(&str) -> bool) {
        self.held.retain(|name, _| is_watched(name));
        self.exchanged.retain(|name| is_watched(name));
    }

    /// The folders that are held open.
    pub(crate) fn folders(&self) -> BTreeSet<PathBuf> {
        self.held
            .values()
            .flatten()
            .map(|(path, _)| path.clone())
            .collect()
    }

    pub(crate) fn volume(&mut self, volume: &LocalVolume, usage: Usage) -> Option<DiskFault> {
        let (name, path) = (&volume.name, volume.contents());
        let before = self.held.insert(name.clone(), Vec::new());
        self.exchanged.remove(name);
        let sickness = |words, is_readable| {
            Some(DiskFault {
                volume: Some(name.clone()),
                words,
                is_readable,
            })
        };
        if usage.must_exist && volume.data.try_exists().is_ok_and(|exists| !exists) {
            return sickness(format!("volume {name} is missing"), false);
        }
        if let Some(mismatch) = volume
            .mismatch()
            .filter(|one| usage.is_protected && !matches!(one, Mismatch::Covered(_)))
        {
            // A running task keeps a folder that was renamed or detached. Only its copies fail.
            let is_kept = before.as_ref().is_none_or(|all| {
                !all.is_empty() && all.iter().all(|(_, folder)| is_intact(folder))
            });
            if usage.is_running && is_kept {
                match before {
                    Some(all) => self.held.insert(name.clone(), all),
                    None => self.held.remove(name),
                };
                return None;
            }
            // Files that a person has put there may be the newest data, which no copy may replace.
            let is_exchanged = matches!(mismatch, Mismatch::Exchanged(_));
            self.exchanged.extend(is_exchanged.then(|| name.clone()));
            return sickness(mismatch.advice(name), is_exchanged);
        }
        if usage.is_protected && usage.is_running {
            // If the disk is full, the next look tries again.
            let _ = volume.remember();
        }
        let mounts = MountTable::read().ok()?;
        let folders = Vec::from_iter(
            [path.as_path()]
                .into_iter()
                .chain(disks_inside(&mounts, &path)),
        );
        for folder in &folders {
            // A disk inside may be read-only or full on purpose.
            let is_inner = *folder != path;
            let defect = if is_inner {
                disks::defect_at(folder).filter(|one| *one == Defect::Unreadable)
            } else {
                self.disk(folder)
            };
            if let Some(defect) = defect {
                return Some(fault(Some(name.clone()), folder, defect));
            }
        }
        let open = |folder: &Path| {
            Some((
                folder.to_owned(),
                File::options()
                    .read(true)
                    .custom_flags(libc::O_PATH)
                    .open(folder)
                    .ok()?,
            ))
        };
        self.held
            .insert(name.clone(), folders.into_iter().filter_map(open).collect());
        None
    }

    /// Examines the disk with a folder.
    pub(crate) fn disk(&mut self, folder: &Path) -> Option<Defect> {
        disks::defect_at(folder).or_else(|| self.probes.defect_at(folder))
    }
}

fn is_intact(folder: &File) -> bool {
    let path = format!("/proc/self/fd/{}", folder.as_raw_fd());
    folder.metadata().is_ok_and(|found| found.nlink() > 0)
        && disks::defect_at(path.as_ref()) != Some(Defect::Unreadable)
}
