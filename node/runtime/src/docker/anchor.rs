//! The files of an anchor: the volume that stands for a [folder](shoal_scheduler::spec::Folder) with a home.
//!
//! On the folder's own machine, a link beside the volume's data names the folder. Moves and backups read through it.
//! They never write through it: data that returns goes into the volume, and replaces the folder just before a task starts.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
};

/// If an anchor stands for a single file, the file has this name in the volume and in snapshots.
pub const SINGLE_FILE: &str = ".shoal-file";
/// The beginning of the names of the folders in a mount point with files that returning data has replaced.
const REPLACED: &str = ".shoal-replaced-";

/// The only file of an empty folder that has arrived in an anchor. It is removed before a task starts.
pub(super) const EMPTY: &str = ".shoal-empty";

/// With this file, a user says that a folder is no longer meant to be a mount point.
pub(super) const NO_DISK: &str = ".shoal-no-disk";

/// An anchor, by the folder in which the engine keeps the volume's data.
pub(super) struct Anchor<'a>(pub(super) &'a Path);

impl Anchor<'_> {
    fn link(&self) -> PathBuf {
        self.0.with_file_name("shoal-folder")
    }

    /// The folder of this machine for which the anchor stands.
    pub(super) fn folder(&self) -> Option<PathBuf> {
        fs::read_link(self.link()).ok()
    }

    pub(super) fn mirror_link(&self) -> PathBuf {
        self.0.with_file_name("shoal-mirror")
    }

    /// The volume's folder in a mirror: see `mirrored.rs`. Any volume can have one.
    pub(super) fn mirror(&self) -> Option<PathBuf> {
        fs::read_link(self.mirror_link()).ok()
    }

    /// Whether the volume itself has files.
    pub(super) fn has_data(&self) -> bool {
        fs::read_dir(self.0).is_ok_and(|mut entries| entries.next().is_some())
    }

    /// Where the newest data on this machine is.
    pub(super) fn contents(&self) -> PathBuf {
        if let Some(mirror) = self.mirror() {
            return mirror;
        }
        let Some(folder) = self.folder().filter(|_| !self.has_data()) else {
            return self.0.to_owned();
        };
        Some(beside(&folder, ARRIVED))
            .filter(|arrived| Anchor(arrived).has_data())
            .unwrap_or(folder)
    }

    /// The folder or the single file in the volume itself.
    pub(super) fn own_data(&self) -> PathBuf {
        single_file(self.0).unwrap_or_else(|| self.0.to_owned())
    }

    /// This file exists if the folder was a mount point when a task last got it.
    fn mount_note(&self) -> PathBuf {
        self.0.with_file_name("shoal-mounted")
    }

    /// Whether only the mount point of the folder's disk is there. Programs may have written files into it.
    pub(super) fn is_unmounted(&self, folder: &Path) -> bool {
        self.mount_note().exists() && !is_mount_point(folder) && !folder.join(NO_DISK).exists()
    }

    pub(super) fn note_mount(&self, folder: &Path) -> io::Result<()> {
        match (is_mount_point(folder), self.mount_note().exists()) {
            (true, false) => fs::write(self.mount_note(), ""),
            // The file must not hide the absence of a later disk. It is gone if data has replaced the folder.
            (false, true) => fs::remove_file(self.mount_note())
                .map(|()| drop(fs::remove_file(folder.join(NO_DISK)))),
            _ => Ok(()),
        }
    }

    /// Lets the anchor stand for nothing, so that snapshots don't read its folder.
    pub(super) fn unlink(&self) -> io::Result<()> {
        remove(&self.link())
    }

    /// Like [`Self::settle`], for a folder that can't be renamed. What it has now goes into a folder inside of it.
    fn settle_inside(&self, folder: &Path) -> io::Result<Option<PathBuf>> {
        let mut names = (1..u32::MAX).map(|number| format!("{REPLACED}{number}"));
        let replaced = names
            .find(|name| {
                [folder, self.0]
                    .iter()
                    .all(|top| top.join(name).symlink_metadata().is_err())
            })
            .map(|name| folder.join(name))
            .ok_or(io::ErrorKind::AlreadyExists)?;
        let names = fs::read_dir(folder)?
            .map(|entry| Ok(entry?.file_name()))
            .collect::<io::Result<Vec<_>>>()?;
        fs::create_dir(&replaced)?;
        for name in names {
            fs::rename(folder.join(&name), replaced.join(&name))?;
        }
        copy(self.0, folder)?;
        let spent = beside(self.0, "spent");
        remove(&spent)?;
        rename(self.0, &spent)?;
        fs::create_dir(self.0)?;
        remove(&spent).map(|()| Some(replaced))
    }

    /// Lets the anchor stand for a folder.
    pub(super) fn point_to(&self, folder: &Path) -> io::Result<()> {
        if self.folder().as_deref() == Some(folder) {
            return Ok(());
        }
        let new = beside(&self.link(), "new");
        remove(&new)?;
        std::os::unix::fs::symlink(folder, &new)?;
        rename(&new, &self.link())
    }

    /// Puts data that has returned into the folder's place. Returns the new path of what it replaces. After a crash, the
    /// next call finishes the work.
    pub(super) fn settle(&self, folder: &Path) -> io::Result<Option<PathBuf>> {
        let (arrived, spent) = (beside(folder, ARRIVED), beside(self.0, "spent"));
        if self.has_data() && is_mount_point(folder) {
            return self.settle_inside(folder);
        }
        if self.has_data() {
            fs::create_dir_all(folder.parent().unwrap_or(folder))?;
            remove(&arrived)?;
            match rename(self.0, &arrived) {
                Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                    copy(self.0, &arrived).or_else(|error| remove(&arrived).and(Err(error)))?;
                    remove(&spent)?;
                    rename(self.0, &spent)?;
                }
                renamed => renamed?,
            }
        }
        if !Anchor(&arrived).has_data() {
            return Ok(None);
        }
        fs::create_dir_all(self.0)?;
        remove(&spent)?;
        let mut names = (1..u32::MAX).map(|number| beside(folder, &format!("replaced-{number}")));
        let replaced = names
            .find(|name| !name.exists())
            .filter(|_| folder.exists());
        if let Some(replaced) = &replaced {
            rename(folder, replaced)?;
        }
        rename(&Anchor(&arrived).own_data(), folder)?;
        remove(&arrived)?;
        Ok(replaced)
    }
}

/// The ending of the name of data that is about to replace a folder. It is complete once the volume is empty.
const ARRIVED: &str = "shoal-arrived";

fn single_file(folder: &Path) -> Option<PathBuf> {
    let file = folder.join(SINGLE_FILE);
    (file.symlink_metadata().ok()?.is_file() && fs::read_dir(folder).ok()?.count() == 1)
        .then_some(file)
}

fn is_mount_point(folder: &Path) -> bool {
    let [own, above] =
        [folder, &folder.join("..")].map(|path| path.metadata().map(|found| found.dev()).ok());
    own.zip(above).is_some_and(|(own, above)| own != above)
}

fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{ending}"));
    name.into()
}

pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// A rename that survives a power cut.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    File::open(to.parent().unwrap_or(to))?.sync_all()
}

pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let output = Command::new("cp").arg("-aT").args([from, to]).output()?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(
            said.lines().next().unwrap_or("cp has failed"),
        ));
    }
    Ok(nix::unistd::syncfs(File::open(to)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returned_data_replaces_the_folder_whichever_step_a_crash_has_interrupted() {
        let states: [&[(&str, &str)]; 4] = [
            &[("volume/_data", "new"), ("data", "old")],
            &[
                ("volume/_data", "new"),
                ("data", "old"),
                ("data.shoal-arrived", "partial"),
            ],
            &[
                ("volume/_data.spent", "new"),
                ("data", "old"),
                ("data.shoal-arrived", "new"),
            ],
            &[
                ("volume", ""),
                ("data.replaced-1", "old"),
                ("data.shoal-arrived", "new"),
            ],
        ];
        for state in states {
            let top = tempfile::tempdir().unwrap();
            let at = |path: &str| top.path().join(path);
            let read = |folder: PathBuf| fs::read_to_string(folder.join("file")).unwrap();
            for (folder, text) in state {
                fs::create_dir_all(at(folder)).unwrap();
                fs::write(at(folder).join("file"), text).unwrap();
            }
            let anchor = Anchor(&at("volume/_data"));
            anchor.point_to(&at("data")).unwrap();
            assert_eq!(read(anchor.contents()), "new");
            anchor.settle(&at("data")).unwrap();
            assert_eq!(
                [read(at("data")), read(at("data.replaced-1"))],
                ["new", "old"]
            );
            assert_eq!(anchor.contents(), at("data"));
        }
    }
}
