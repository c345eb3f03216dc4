//! Marks a volume whose data is only a copy: the slot's home is another node.
//!
//! A move may replace such a copy with newer data, but never any other volume. The mark ends when a task may write to
//! the volume. An engine can't change the labels of a volume, so the mark is a file beside the volume's data. The engine
//! removes it with the volume.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use serde::{Deserialize, Serialize};
use shoal_scheduler::recovery::{FileState, Holding};

/// Says whose data a volume has a copy of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CopyMark {
    /// The name of the service.
    pub service: String,
    /// Identifies the data: see [`MovedVolume`](shoal_scheduler::volume::MovedVolume).
    pub first_used_at: u64,
    /// The id of the node that has sent the copy. The sender may record this node as the slot's home at any moment,
    /// so only the sender may replace the copy. `None`: the data has moved away from this node.
    pub sent_by: Option<String>,
    /// Whether a snapshot has the same data.
    pub is_saved: bool,
}

const SET_ASIDE: &str = "shoal-set-aside";
/// The fingerprint of the files that were marked.
pub(super) const FINGERPRINT: &str = "shoal-copy-files";

fn path_beside(data: &Path) -> PathBuf {
    data.with_file_name("shoal-copy.json")
}

pub(super) fn read_fingerprint(file: &Path) -> Option<u64> {
    Some(u64::from_le_bytes(fs::read(file).ok()?.try_into().ok()?))
}

impl CopyMark {
    /// The mark of the volume whose data is in this folder.
    pub fn of(data: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(path_beside(data)).ok()?).ok()
    }

    /// What the files of the volume whose data is in this folder are. A person may have written to a copy, for example to restore a
    /// backup. `files`: where they are. This blocks.
    pub fn holding(data: &Path, files: &Path) -> io::Result<Holding> {
        let Some(mark) = Self::of(data) else {
            return Ok(Holding::Own);
        };
        let marked_as = match mark {
            Self { is_saved: true, .. } => Holding::Saved,
            Self { sent_by: None, .. } => Holding::Left,
            _ => Holding::Sent,
        };
        let marked_at = Self::time_of(data).and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let marked = FileState {
            fingerprint: read_fingerprint(&data.with_file_name(FINGERPRINT)),
            at: marked_at.unwrap_or_default().as_secs(),
        };
        Ok(Holding::of(
            Some((marked_as, marked)),
            Self::state_of(files)?,
        ))
    }

    /// The state of a folder or a single file. This blocks.
    pub fn state_of(files: &Path) -> io::Result<FileState> {
        let (mut sum, mut at, mut open) = (0_u64, 0, vec![PathBuf::new()]);
        while let Some(inside) = open.pop() {
            let is_top = inside.as_os_str().is_empty();
            let found = match is_top {
                true => files.metadata()?,
                false => files.join(&inside).symlink_metadata()?,
            };
            let mut hash = blake3::Hasher::new();
            for number in [found.mode(), found.uid(), found.gid()] {
                hash.update(&number.to_le_bytes());
            }
            // A rename changes the times of the folder itself. Inodes don't count, because FAT renumbers them.
            if !(is_top && found.is_dir()) {
                hash.update(&found.size().to_le_bytes());
                for time in [
                    found.ctime(),
                    found.ctime_nsec(),
                    found.mtime(),
                    found.mtime_nsec(),
                ] {
                    hash.update(&time.to_le_bytes());
                }
                at = at.max(found.ctime().try_into().unwrap_or(0));
            }
            let hash = hash.update(inside.as_os_str().as_bytes()).finalize();
            let first = hash.as_bytes().first_chunk().copied().unwrap_or_default();
            sum = sum.wrapping_add(u64::from_le_bytes(first));
            if found.is_dir() {
                for item in fs::read_dir(files.join(&inside))? {
                    open.push(inside.join(item?.file_name()));
                }
            }
        }
        Ok(FileState {
            fingerprint: Some(sum),
            at,
        })
    }

    /// Adds the state of the files to this mark, unless another one has replaced it. From then on, no clock decides whether they were edited.
    pub fn add_state(&self, data: &Path, state: FileState) -> io::Result<()> {
        let Some(fingerprint) = state
            .fingerprint
            .filter(|_| Self::of(data).as_ref() == Some(self))
        else {
            return Ok(());
        };
        let mut file = File::create(data.with_file_name(FINGERPRINT))?;
        file.write_all(&fingerprint.to_le_bytes())?;
        file.sync_all()
    }

    /// Whether the volume whose data is in this folder was marked after a time, in seconds since 1970.
    pub fn is_newer_than(data: &Path, changed_at: u64) -> bool {
        let marked_at = Self::time_of(data).and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        marked_at.is_some_and(|at| changed_at <= at.as_secs())
    }

    pub(super) fn time_of(data: &Path) -> Option<std::time::SystemTime> {
        fs::metadata(path_beside(data)).ok()?.modified().ok()
    }

    /// Marks the volume whose data is in this folder. A mark that a power cut has damaged counts as none.
    pub fn put(&self, data: &Path) -> io::Result<()> {
        // Most marks have none.
        let _ = fs::remove_file(data.with_file_name(FINGERPRINT));
        let mut file = File::create(path_beside(data))?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_all()
    }

    /// The same, as of a time since 1970. Later changes of the files are not in the snapshot.
    pub fn put_as_of(&self, data: &Path, at: std::time::Duration) -> io::Result<()> {
        self.put(data)?;
        let file = File::open(path_beside(data))?;
        file.set_modified(UNIX_EPOCH + at)?;
        file.sync_all()
    }

    /// Notes the snapshot in which the volume's own data was set aside, if there is one. The note ends with the mark.
    pub fn note_snapshot(data: &Path, snapshot: Option<&str>) -> io::Result<()> {
        let mut file = File::create(data.with_file_name(SET_ASIDE))?;
        file.write_all(snapshot.unwrap_or_default().as_bytes())?;
        file.sync_all()
    }

    /// What [`Self::note_snapshot`] has noted.
    pub fn snapshot_of(data: &Path) -> Option<String> {
        fs::read_to_string(data.with_file_name(SET_ASIDE))
            .ok()
            .filter(|name| !name.is_empty())
    }

    /// Removes the mark, if there is one. It stays removed after a power cut.
    pub(super) fn remove(data: &Path) -> io::Result<()> {
        // Most volumes have no such note.
        let _ = fs::remove_file(data.with_file_name(SET_ASIDE));
        let path = path_beside(data);
        match data.parent().filter(|_| path.exists()) {
            Some(folder) => fs::remove_file(path).and_then(|()| File::open(folder)?.sync_all()),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn files_that_were_marked_with_a_wrong_clock_are_a_copy_until_they_change() {
        let year = Duration::from_secs(366 * 86_400);
        let now = shoal_host::wall_time::now();
        for (marked_at, edit) in [(now - year, "echo new >sub/row"), (now + year, "rm top")] {
            let top = tempfile::tempdir().unwrap();
            let data = top.path().join("_data");
            fs::create_dir_all(data.join("sub")).unwrap();
            for name in ["top", "sub/row"] {
                fs::write(data.join(name), "old").unwrap();
            }
            let mark = CopyMark::default();
            mark.put_as_of(&data, marked_at).unwrap();
            mark.add_state(&data, CopyMark::state_of(&data).unwrap())
                .unwrap();
            assert_eq!(CopyMark::holding(&data, &data).unwrap(), Holding::Left);
            let mut shell = std::process::Command::new("sh");
            shell
                .args(["-c", edit])
                .current_dir(&data)
                .status()
                .unwrap();
            assert_eq!(CopyMark::holding(&data, &data).unwrap(), Holding::Own);
        }
    }
}
