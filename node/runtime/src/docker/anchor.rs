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
    sync::{Mutex, PoisonError},
};

use nix::sys::statvfs::{FsFlags, statvfs};
use shoal_host::{file_system, flush, mount_table::MountTable};

use super::{
    cover,
    inner_disks::{disks_inside, is_remote},
};

/// If an anchor stands for a single file, the file has this name in the volume and in snapshots.
pub const SINGLE_FILE: &str = ".shoal-file";
/// The beginning of the names of the folders in a mount point with files that returning data has replaced.
const REPLACED: &str = ".shoal-replaced-";

/// The only file of an empty folder that has arrived in an anchor. It is removed before a task starts.
pub(super) const EMPTY: &str = ".shoal-empty";

/// The start of a task, the end of a mirror, `leave` and the care of folders all settle data. Two at once could delete it.
static REPLACING: Mutex<()> = Mutex::new(());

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
            .unwrap_or_else(|| cover::below(folder))
    }

    /// The folder or the single file in the volume itself.
    pub(super) fn own_data(&self) -> PathBuf {
        single_file(self.0).unwrap_or_else(|| self.0.to_owned())
    }

    /// Whether data has returned that is not in the folder's place yet.
    pub(super) fn has_arrived(&self, folder: &Path) -> bool {
        folder != self.0 && (self.has_data() || Anchor(&beside(folder, ARRIVED)).has_data())
    }

    /// Removes the cover of its folder, if that has one.
    pub(super) fn uncover(&self) -> io::Result<()> {
        self.folder()
            .map_or(Ok(()), |folder| cover::remove(&folder))
    }

    /// Fails if its folder could not take these files. Otherwise its app would find that out only here, and stay down.
    pub(super) fn check_fit(&self, files: &Path) -> io::Result<()> {
        let is_limited = |folder: &PathBuf| {
            let own_files = cover::below(folder.clone());
            own_files.is_dir() && file_system::is_of_windows(&own_files)
        };
        let Some(folder) = self.folder().filter(is_limited) else {
            return Ok(());
        };
        cover::remove(&folder)?;
        // A probe in the folder would count as an edit.
        let place = match MountTable::read()?.has(&folder) {
            true => &folder,
            false => folder.parent().unwrap_or(&folder),
        };
        file_system::first_misfit(files, place)?.map_or(Ok(()), |path| {
            Err(io::Error::other(format!(
                "the disk with {} can't keep {path:?}: rename or delete that in the app's container",
                folder.display()
            )))
        })
    }

    /// Lets the anchor stand for nothing, so that snapshots don't read its folder.
    pub(super) fn unlink(&self) -> io::Result<()> {
        remove(&self.link())
    }

    /// Like [`Self::settle`], for a folder that can't be renamed.
    fn settle_inside(&self, folder: &Path, fixed: &Fixed<'_>) -> io::Result<Option<PathBuf>> {
        let replaced = fixed.clear(folder, self.0, replaced_beside(folder)?)?;
        copy(self.0, folder)?;
        for disk in disks_inside(&fixed.mounts, folder) {
            flush::tree(disk)?;
        }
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

    /// Puts data that has returned into the folder's place. Returns the new path of what it replaces, if that is kept. After a crash, the
    /// next call finishes the work. `in_use`: the paths that running containers have mounted.
    pub(super) fn settle(&self, folder: &Path, in_use: &[PathBuf]) -> io::Result<Option<PathBuf>> {
        let _alone = REPLACING.lock().unwrap_or_else(PoisonError::into_inner);
        cover::remove(folder)?;
        let (arrived, spent) = (beside(folder, ARRIVED), beside(self.0, "spent"));
        let fixed = Fixed {
            mounts: MountTable::read()?,
            in_use,
        };
        // Copies leave out the files of servers, and a disk may have been mounted over others.
        let is_superseded =
            self.take_superseded(folder) && fixed.mounts.inside(folder).next().is_none();
        if self.has_data() && fixed.has(folder) {
            return Ok(self
                .settle_inside(folder, &fixed)?
                .filter(|replaced| !is_superseded || remove(replaced).is_err()));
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
        let beside = replaced_beside(folder)?;
        let replaced = folder.exists().then_some(beside);
        if let Some(replaced) = &replaced {
            rename(folder, replaced)?;
        }
        rename(&Anchor(&arrived).own_data(), folder)?;
        remove(&arrived)?;
        Ok(replaced.filter(|replaced| {
            !is_superseded
                || remove(replaced)
                    .or_else(|_| fs::remove_file(replaced))
                    .is_err()
        }))
    }
}

/// The ending of the name of data that is about to replace a folder. It is complete once the volume is empty.
const ARRIVED: &str = "shoal-arrived";

fn single_file(folder: &Path) -> Option<PathBuf> {
    let file = folder.join(SINGLE_FILE);
    (file.symlink_metadata().ok()?.is_file() && fs::read_dir(folder).ok()?.count() == 1)
        .then_some(file)
}

fn unused(name: impl Fn(u32) -> PathBuf, is_taken: impl Fn(&Path) -> bool) -> io::Result<PathBuf> {
    Ok((1..u32::MAX)
        .map(name)
        .find(|name| !is_taken(name))
        .ok_or(io::ErrorKind::AlreadyExists)?)
}

fn replaced_beside(folder: &Path) -> io::Result<PathBuf> {
    unused(
        |number| beside(folder, &format!("replaced-{number}")),
        Path::exists,
    )
}

/// The folders that must not be renamed. A disk or another app's container would go along with the outdated files.
struct Fixed<'a> {
    mounts: MountTable,
    in_use: &'a [PathBuf],
}

impl Fixed<'_> {
    fn has(&self, folder: &Path) -> bool {
        folder.symlink_metadata().is_ok_and(|found| found.is_dir())
            && (self.is_disk(folder)
                || self.mounts.inside(folder).next().is_some()
                || self.in_use.iter().any(|path| path.starts_with(folder)))
    }

    /// Whether a mount is a server's or read-only. It stays as it is, and the files that have arrived for it are set aside.
    fn is_foreign(&self, point: &Path) -> bool {
        self.mounts.has(point)
            && (is_remote(&self.mounts, point)
                || statvfs(point).is_ok_and(|disk| disk.flags().contains(FsFlags::ST_RDONLY)))
    }

    /// A subvolume of btrfs is no mount point, but has a device of its own.
    fn is_disk(&self, folder: &Path) -> bool {
        let [own, above] =
            [folder, &folder.join("..")].map(|path| path.metadata().map(|found| found.dev()).ok());
        own != above || self.mounts.has(folder)
    }

    /// Moves all that is not fixed from a folder to `aside`, or for a disk into a new folder on it. Returns where it is.
    /// `new`: the files that will follow.
    fn clear(&self, folder: &Path, new: &Path, mut aside: PathBuf) -> io::Result<PathBuf> {
        if self.is_disk(folder) {
            let is_taken = |name: &Path| {
                [folder, new]
                    .iter()
                    .any(|top| top.join(name).symlink_metadata().is_ok())
            };
            aside = folder.join(unused(
                |number| format!("{REPLACED}{number}").into(),
                is_taken,
            )?);
        }
        let names = fs::read_dir(folder)?
            .map(|entry| Ok(entry?.file_name()))
            .collect::<io::Result<Vec<_>>>()?;
        fs::create_dir(&aside)?;
        for name in names {
            let (path, target) = (folder.join(&name), aside.join(&name));
            match self.has(&path) {
                true if self.is_foreign(&path) => {
                    let arrived = new.join(&name);
                    if arrived.exists() {
                        copy(&arrived, &target)?;
                        remove(&arrived)?;
                    }
                }
                true => drop(self.clear(&path, &new.join(&name), target)?),
                false => fs::rename(path, target)?,
            }
        }
        Ok(aside)
    }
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
    let mut cp = Command::new("cp");
    cp.arg("-aT");
    let mut folders = to.ancestors().filter(|one| one.is_dir());
    if folders.next().is_some_and(file_system::lacks_owners) {
        tracing::warn!(path = %to.display(), "this disk keeps no owners, modes, attributes and hard links, so the files arrive without them");
        cp.arg("--no-preserve=mode,ownership,links,xattr");
    }
    let output = cp.args([from, to]).output()?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(
            said.lines().next().unwrap_or("cp has failed"),
        ));
    }
    flush::tree(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returned_data_reaches_the_folder_that_another_container_has_mounted() {
        let top = tempfile::tempdir().unwrap();
        let at = |path: &str| top.path().join(path);
        for (folder, name) in [("_data/inbox", "new"), ("data/inbox", "old")] {
            fs::create_dir_all(at(folder)).unwrap();
            fs::write(at(folder).join(name), "").unwrap();
        }
        let inode = || at("data/inbox").metadata().unwrap().ino();
        let before = inode();
        Anchor(&at("_data"))
            .settle(&at("data"), &[at("data/inbox")])
            .unwrap();
        assert_eq!(inode(), before);
        assert_eq!(
            [
                "data/inbox/new",
                "data/inbox/old",
                "data.replaced-1/inbox/old"
            ]
            .map(|path| at(path).exists()),
            [true, false, true]
        );
    }

    #[test]
    fn returned_data_stays_whole_if_several_threads_put_it_into_its_folder() {
        // On another file system, the data is copied, which takes a while.
        for place in [std::env::temp_dir(), "/dev/shm".into()] {
            for _ in 0..10 {
                let (engine, home) = (tempfile::tempdir_in(&place), tempfile::tempdir());
                let (engine, home) = (engine.unwrap(), home.unwrap());
                let (data, folder) = (engine.path().join("_data"), home.path().join("data"));
                for (path, text) in [(&data, "new"), (&folder, "old")] {
                    fs::create_dir(path).unwrap();
                    fs::write(path.join("file"), text).unwrap();
                }
                std::thread::scope(|scope| {
                    for _ in 0..3 {
                        scope.spawn(|| Anchor(&data).settle(&folder, &[]).unwrap());
                    }
                });
                assert_eq!(fs::read_to_string(folder.join("file")).unwrap(), "new");
                assert_eq!(fs::read_dir(&data).unwrap().count(), 0);
            }
        }
    }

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
            anchor.settle(&at("data"), &[]).unwrap();
            assert_eq!(
                [read(at("data")), read(at("data.replaced-1"))],
                ["new", "old"]
            );
            assert_eq!(anchor.contents(), at("data"));
        }
    }
}
