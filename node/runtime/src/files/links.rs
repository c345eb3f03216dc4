//! Links through which a container mounts the files of its present task.
//!
//! A container's mounts never change, but each task has its own secrets and its own lease file. The engine follows the links at
//! each start. They dangle when the task has ended, so the container can't start without a task.

use std::{fs, io, os::unix::fs::symlink, path::PathBuf};

use shoal_scheduler::task::TaskId;

use super::{PlacedFile, TaskFilesFolder, private_folder};

impl TaskFilesFolder {
    pub(super) fn links(&self) -> PathBuf {
        self.folder.join("links")
    }

    /// Points a link to a file, and returns the link's path. `first`: the task for which the container was created.
    pub(crate) fn link(&self, first: TaskId, file: &PlacedFile) -> io::Result<PathBuf> {
        let folder = self.links().join(first.to_string());
        self.make_levels()?;
        private_folder::make(&self.links(), 0o700)?;
        fs::create_dir_all(&folder)?;
        let link = folder.join(&blake3::hash(file.target.as_bytes()).to_hex()[..32]);
        // If an old link stays, the next step fails.
        let _ = fs::remove_file(&link);
        symlink(&file.source, &link).map(|()| link)
    }

    /// Removes the links of a container.
    pub(crate) fn unlink(&self, first: TaskId) {
        if self.is_own() {
            // Most containers have none.
            let _ = fs::remove_dir_all(self.links().join(first.to_string()));
        }
    }
}
