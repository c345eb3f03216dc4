//! Keeps a helper on one disk. If a disk is mounted over the replicas, or detached, paths lead to another replica. Its header
//! must never get the stamps of writes that went into the open image.

use std::{
    env,
    fs::DirBuilder,
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
};

use crate::Place;

/// The path of the folder with the replicas, which is the working directory.
pub(crate) struct Pinned(PathBuf);

impl Pinned {
    /// Also returns the place, with a path that later mounts don't change.
    pub(crate) fn enter(place: &Place) -> io::Result<(Self, Place)> {
        let (disk, run) = (
            std::path::absolute(&place.disk)?,
            std::path::absolute(&place.run)?,
        );
        let (folder, name) = disk
            .parent()
            .zip(disk.file_name())
            .ok_or(io::ErrorKind::InvalidInput)?;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(folder)?;
        env::set_current_dir(folder)?;
        Ok((
            Self(folder.to_owned()),
            Place::new(Path::new(".").join(name), run),
        ))
    }

    /// Fails if the next helper would find other replicas.
    pub(crate) fn check(&self) -> io::Result<()> {
        let [pinned, found] = [Path::new("."), &self.0]
            .map(|path| path.metadata().map(|one| (one.dev(), one.ino())).ok());
        match pinned == found {
            true => Ok(()),
            false => Err(io::Error::other(format!(
                "a disk was mounted or detached at {}",
                self.0.display()
            ))),
        }
    }
}
