//! Marks a volume whose data is only a copy: the slot's home is another node.
//!
//! A move may replace such a copy with newer data, but never any other volume. The mark ends when a task may write to
//! the volume. An engine can't change the labels of a volume, so the mark is a file beside the volume's data. The engine
//! removes it with the volume.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use serde::{Deserialize, Serialize};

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

fn path_beside(data: &Path) -> PathBuf {
    data.with_file_name("shoal-copy.json")
}

impl CopyMark {
    /// The mark of the volume whose data is in this folder.
    pub fn of(data: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(path_beside(data)).ok()?).ok()
    }

    /// Whether the volume whose data is in this folder was marked after its last change. A person may have written to the
    /// copy, for example to restore a backup. `changed_at`: in seconds since 1970.
    pub fn is_newer_than(data: &Path, changed_at: u64) -> bool {
        let marked_at = Self::time_of(data).and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        marked_at.is_some_and(|at| changed_at <= at.as_secs())
    }

    pub(super) fn time_of(data: &Path) -> Option<std::time::SystemTime> {
        fs::metadata(path_beside(data)).ok()?.modified().ok()
    }

    /// Marks the volume whose data is in this folder. A mark that a power cut has damaged counts as none.
    pub fn put(&self, data: &Path) -> io::Result<()> {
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
