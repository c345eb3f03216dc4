//! Records which task holds a container that was not created for it, because labels never change.
//!
//! The folder `container-tasks` in the data directory has a file for each such container, with the task's [`Assignment`].

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use crate::Assignment;

pub(super) struct Holders(PathBuf);

impl Holders {
    pub(super) fn open(data_dir: &Path) -> Self {
        Self(data_dir.join("container-tasks"))
    }

    /// `None`: the container's labels name its task.
    pub(super) fn read(&self, container: &str) -> Option<Assignment> {
        Assignment::from_json(&fs::read_to_string(self.0.join(container)).ok()?).ok()
    }

    /// The file is not flushed. A power cut ends the container, and the next task takes it from any predecessor.
    pub(super) fn write(&self, container: &str, task: &Assignment) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let mut file = tempfile::NamedTempFile::new_in(&self.0)?;
        file.write_all(&serde_json::to_vec(task)?)?;
        file.persist(self.0.join(container))?;
        Ok(())
    }

    pub(super) fn forget(&self, container: &str) {
        // Most containers have no file.
        let _ = fs::remove_file(self.0.join(container));
    }

    /// Deletes the files of containers that are gone.
    pub(super) fn retain(&self, exists: impl Fn(&str) -> bool) {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let names = files.filter_map(|file| file.file_name().into_string().ok());
        names
            .filter(|name| !exists(name))
            .for_each(|name| self.forget(&name));
    }
}
