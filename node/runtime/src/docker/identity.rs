//! Tells whether a path still leads to the data that a task last got there. All of this blocks.
//!
//! A note beside the volume's data names the disks that the data spans, and the folder itself by its inode and its time of
//! birth. Nothing is put into the folder, because databases refuse to set themselves up beside other files.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::SystemTime,
};

use serde::{Deserialize, Serialize};
use shoal_host::{mount_table::MountTable, replace::replace};

use super::{anchor::Anchor, cover, inner_disks::disks_inside};

const NOTE: &str = "shoal-identity.json";
/// The note of earlier versions. It exists if the folder itself was a mount point.
const WAS_MOUNTED: &str = "shoal-mounted";
/// With this file in a folder, a user says that it is no longer meant to be on a disk of its own.
const NO_DISK: &str = ".shoal-no-disk";
/// These file systems keep the numbers of inodes from one mount to the next.
const WITH_LASTING_INODES: [&str; 7] = ["btrfs", "ext2", "ext3", "ext4", "f2fs", "xfs", "zfs"];

/// Why a path does not lead to its data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Mismatch {
    /// The data is on the disk with this mount point, wholly or in part.
    #[error("the disk at {} is not mounted", .0.display())]
    Unmounted(PathBuf),
    /// Nothing is there.
    #[error("folder {} is missing", .0.display())]
    Missing(PathBuf),
    /// Another folder is there, which has no files.
    #[error("an empty folder has replaced {}", .0.display())]
    Empty(PathBuf),
    /// Another folder is there, with files.
    #[error("another folder has replaced {}", .0.display())]
    Exchanged(PathBuf),
    /// A disk was mounted there after the tasks had started. They still write to the folder below it.
    #[error("a disk was mounted at {}, which the app sees only after a restart", .0.display())]
    Covered(PathBuf),
}

impl Mismatch {
    /// The cause and the way out, for users. `volume`: the name of the volume or the anchor.
    #[must_use]
    pub fn advice(&self, volume: &str) -> String {
        format!("{self} (if that is on purpose: shoal volume accept {volume})")
    }
}

/// A folder keeps this when it is renamed, and no copy of it has the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Inode {
    number: u64,
    born_at: Option<SystemTime>,
}

impl Inode {
    /// `None` also for a file, which editors replace when they save it.
    fn of(path: &Path) -> Option<Self> {
        let found = path.metadata().ok().filter(fs::Metadata::is_dir)?;
        Some(Self {
            number: found.ino(),
            born_at: found.created().ok(),
        })
    }
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Identity {
    /// The mount point of the disk with the folder, unless the note is on that disk, too.
    disk: Option<PathBuf>,
    /// The mount points in the folder, relative to it. This and the rest is noted only for protected data.
    inner_disks: BTreeSet<PathBuf>,
    folder: Option<Inode>,
    /// That of the volume's own folder. If it differs, too, the whole system was copied file by file.
    volume: Option<Inode>,
    /// Set if the file system may renumber its inodes: whether the folder had files.
    had_files: Option<bool>,
}

impl Anchor<'_> {
    fn identity(&self, path: &Path) -> Option<Identity> {
        let noted = fs::read(self.0.with_file_name(NOTE))
            .ok()
            .and_then(|json| serde_json::from_slice(&json).ok());
        let earlier = || Identity {
            disk: Some(real(path)),
            ..Identity::default()
        };
        noted.or_else(|| self.0.with_file_name(WAS_MOUNTED).exists().then(earlier))
    }

    pub(super) fn is_protected(&self, path: &Path) -> bool {
        self.identity(path)
            .is_some_and(|noted| noted.volume.is_some())
    }

    /// `None`: the data is at this path, or nothing is known about it.
    pub(super) fn mismatch(&self, path: &Path) -> Option<Mismatch> {
        // Only a folder without a mismatch gets a cover, which then holds it in place.
        let noted = self.identity(path).filter(|_| !cover::has(path))?;
        // These looks also wake an automount.
        for inner in &noted.inner_disks {
            Anchor(&path.join(inner)).has_data();
        }
        let has_files = Anchor(path).has_data();
        self.compare(&noted, &real(path), has_files, &MountTable::read().ok()?)
    }

    fn compare(
        &self,
        noted: &Identity,
        path: &Path,
        has_files: bool,
        mounts: &MountTable,
    ) -> Option<Mismatch> {
        let folder = noted
            .folder
            .filter(|_| noted.volume == self.0.parent().and_then(Inode::of));
        let is_same = folder.is_some() && folder == Inode::of(path);
        let inner = noted.inner_disks.iter().map(|inner| path.join(inner));
        let mut disks = noted
            .disk
            .clone()
            .filter(|_| !is_same || folder.is_some_and(|one| one.born_at.is_none()))
            .into_iter()
            .chain(inner);
        if let Some(point) = disks.find(|point| !mounts.has(point)) {
            return (!path.join(NO_DISK).exists()).then_some(Mismatch::Unmounted(point));
        }
        let kind = match (folder.is_some() && !is_same, has_files) {
            // Data that has arrived is about to take the place.
            _ if self.has_arrived(path) => return None,
            _ if !path.exists() => Mismatch::Missing,
            (true, true) if noted.had_files.is_none() => Mismatch::Exchanged,
            (true, false) if noted.had_files != Some(false) => Mismatch::Empty,
            _ => {
                let is_new = |point: &&Path| {
                    noted.volume.is_some()
                        && !noted
                            .inner_disks
                            .iter()
                            .any(|inner| path.join(inner) == *point)
                };
                return disks_inside(mounts, path)
                    .find(is_new)
                    .map(|point| Mismatch::Covered(point.to_owned()));
            }
        };
        Some(kind(path.to_owned()))
    }

    /// Notes what is at this path as the data. `is_protected`: whether its copies would be replaced with whatever is there.
    /// Other folders may be exchanged at will, as with Compose.
    pub(super) fn remember(&self, path: &Path, is_protected: bool) -> io::Result<()> {
        let (path, mounts) = (&path.canonicalize()?, MountTable::read()?);
        let (disk, kind) = mounts.around(path).unzip();
        let mut found = Identity {
            disk: disk
                .filter(|disk| !self.0.with_file_name(NOTE).starts_with(disk))
                .map(Path::to_owned),
            ..Identity::default()
        };
        if is_protected {
            let inner =
                disks_inside(&mounts, path).filter_map(|point| point.strip_prefix(path).ok());
            found.inner_disks = inner.map(Path::to_owned).collect();
            found.folder = Inode::of(path);
            let is_lasting = kind.is_some_and(|kind| WITH_LASTING_INODES.contains(&kind));
            found.volume = self.0.parent().and_then(Inode::of);
            found.had_files = (!is_lasting).then(|| Anchor(path).has_data());
        }
        if self.identity(path).unwrap_or_default() != found {
            replace(&self.0.with_file_name(NOTE), &serde_json::to_vec(&found)?)
                .map_err(io::Error::other)?;
            // It must not hide the absence of a later disk. Most folders have no such file.
            let _ = fs::remove_file(path.join(NO_DISK));
        }
        Ok(())
    }

    /// From now on, whatever is at the path counts as the data.
    pub(super) fn forget_identity(&self) -> io::Result<()> {
        let notes = [WAS_MOUNTED, NOTE].map(|name| self.0.with_file_name(name));
        notes
            .iter()
            .filter(|note| note.exists())
            .try_for_each(fs::remove_file)
    }
}

fn real(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_folder_with_all_its_disks_is_the_data() {
        let top = tempfile::tempdir().unwrap();
        let [volume, usb, data, away] =
            ["volume/_data", "usb", "usb/db", "away"].map(|name| top.path().join(name));
        for folder in [&volume, &data] {
            fs::create_dir_all(folder).unwrap();
        }
        let noted = Identity {
            disk: Some(usb.clone()),
            inner_disks: ["photos".into()].into(),
            folder: Inode::of(&data),
            volume: Inode::of(volume.parent().unwrap()),
            had_files: None,
        };
        let found = |points: &[&PathBuf]| {
            let lines = String::from_iter(
                points
                    .iter()
                    .map(|point| format!("disk {} ext4\n", point.display())),
            );
            Anchor(&volume).compare(
                &noted,
                &data,
                Anchor(&data).has_data(),
                &MountTable::parse(lines.as_bytes()),
            )
        };
        let photos = data.join("photos");
        let all = [&usb, &photos];
        assert_eq!(found(&all), None);
        assert_eq!(found(&[&usb]), Some(Mismatch::Unmounted(photos.clone())));
        let late = data.join("late");
        assert_eq!(
            found(&[&usb, &photos, &late]),
            Some(Mismatch::Covered(late))
        );
        fs::rename(&data, &away).unwrap();
        assert_eq!(found(&all), Some(Mismatch::Missing(data.clone())));
        fs::create_dir(&data).unwrap();
        assert_eq!(found(&[]), Some(Mismatch::Unmounted(usb.clone())));
        assert_eq!(found(&all), Some(Mismatch::Empty(data.clone())));
        fs::write(data.join("row"), "").unwrap();
        assert_eq!(found(&all), Some(Mismatch::Exchanged(data.clone())));
        fs::remove_dir_all(&data).unwrap();
        fs::rename(&away, &data).unwrap();
        assert_eq!(found(&all), None);
    }

    #[test]
    fn the_note_of_an_earlier_version_still_counts() {
        let top = tempfile::tempdir().unwrap();
        let anchor = Anchor(&top.path().join("_data"));
        fs::write(top.path().join(WAS_MOUNTED), "").unwrap();
        assert_eq!(
            anchor.mismatch(top.path()),
            Some(Mismatch::Unmounted(real(top.path())))
        );
        fs::write(top.path().join(NO_DISK), "").unwrap();
        assert_eq!(anchor.mismatch(top.path()), None);
    }
}
