//! Mounts a volume's folder in a mirror over the volume's own files, or over the folder for which the volume stands.
//!
//! A link beside the volume's data names the folder in the mirror. As long as it exists, the own files are outdated: snapshots
//! read through the link, and no task starts without the mount. All of this blocks.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::{MetadataExt, symlink},
    path::{Path, PathBuf},
};

use rustix::mount::{UnmountFlags, mount_bind, unmount};

use super::{
    LocalVolume,
    anchor::{self, Anchor, EMPTY, SINGLE_FILE},
    copy_mark::CopyMark,
};

/// The file beside the data of a volume whose own files come from a restore, and have not gone into the mirror yet.
const RESTORED: &str = "shoal-restored";

/// Copies a folder, or a single file into a folder, and flushes the copy. It replaces what is at `to`.
///
/// # Errors
/// If a file can't be read or written.
pub fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    anchor::remove(to)?;
    if from.is_file() {
        fs::create_dir(to)?;
        return anchor::copy(from, &to.join(SINGLE_FILE));
    }
    anchor::copy(from, to)
}

impl Anchor<'_> {
    /// The place of the mount.
    fn mount_point(&self) -> PathBuf {
        self.folder().unwrap_or_else(|| self.0.to_owned())
    }

    /// Where tasks find the files in the mirror. `None`: the volume is not mirrored.
    pub(super) fn mounted_mirror(&self) -> Option<io::Result<PathBuf>> {
        let (source, files) = (
            Anchor(&self.mirror()?).own_data(),
            self.folder().unwrap_or_else(|| self.own_data()),
        );
        let [wanted, found] =
            [&source, &files].map(|path| path.metadata().map(|one| (one.dev(), one.ino())).ok());
        Some(match wanted.is_some() && wanted == found {
            true => Ok(files),
            false => Err(io::Error::other(
                "its data has gone into a mirror that is not mounted here, so the files on this machine are outdated",
            )),
        })
    }
}

impl LocalVolume {
    /// The folder of this machine for which the volume stands.
    pub fn folder(&self) -> Option<PathBuf> {
        Anchor(&self.data).folder()
    }

    /// Whether its own files are outdated, because its data has gone into a mirror.
    pub fn is_mirrored(&self) -> bool {
        Anchor(&self.data).mirror().is_some()
    }

    /// Since when, in seconds since 1970.
    pub fn mirrored_at(&self) -> Option<u64> {
        Anchor(&self.data)
            .mirror_link()
            .symlink_metadata()
            .ok()?
            .mtime()
            .try_into()
            .ok()
    }

    /// Whether tasks would find that data.
    pub fn has_mirror_mounted(&self) -> bool {
        matches!(Anchor(&self.data).mounted_mirror(), Some(Ok(_)))
    }

    /// Whether [`Self::note_restore`] was called since its own files last went into a mirror.
    pub fn is_restored(&self) -> bool {
        self.data.with_file_name(RESTORED).exists()
    }

    /// Notes that a restore has replaced its own files.
    pub fn note_restore(&self) -> io::Result<()> {
        File::create(self.data.with_file_name(RESTORED)).map(drop)
    }

    /// Mounts `source`. `folder`: the folder of this machine for which the volume must stand.
    pub fn mount_mirror(&self, source: &Path, folder: Option<&Path>) -> io::Result<()> {
        let anchor = Anchor(&self.data);
        anchor.uncover()?;
        self.unmount_mirror()?;
        source.metadata()?;
        if let Some(folder) = folder {
            anchor.point_to(&folder.canonicalize().unwrap_or_else(|_| folder.to_owned()))?;
        }
        if anchor.mirror().as_deref() != Some(source) {
            anchor::remove(&anchor.mirror_link())?;
            symlink(source, anchor.mirror_link())?;
            File::open(self.data.with_file_name(""))?.sync_all()?;
        }
        let (point, source) = (
            anchor.mount_point(),
            if anchor.folder().is_some() {
                Anchor(source).own_data()
            } else {
                source.to_owned()
            },
        );
        match (point.exists(), source.is_file()) {
            (true, _) => {}
            (false, true) => drop(File::create(&point)?),
            (false, false) => fs::create_dir_all(&point)?,
        }
        Ok(mount_bind(source, point)?)
    }

    /// Removes that mount, also if its mirror has failed. A disk that is mounted at the same place stays.
    pub fn unmount_mirror(&self) -> io::Result<()> {
        let point = Anchor(&self.data).mount_point();
        let real = point
            .parent()
            .and_then(|above| above.canonicalize().ok())
            .zip(point.file_name());
        let Some(point) = real
            .map(|(above, name)| above.join(name))
            .filter(|_| self.is_mirrored())
        else {
            return Ok(());
        };
        let escaped = point
            .to_string_lossy()
            .replace('\\', r"\134")
            .replace(' ', r"\040")
            .replace('\t', r"\011")
            .replace('\n', r"\012");
        let (mounts, own) = (
            fs::read("/proc/self/mountinfo")?,
            Path::new("/volumes").join(&self.name),
        );
        let mounts = String::from_utf8_lossy(&mounts);
        let roots = mounts
            .lines()
            .rev()
            .filter(|line| line.split(' ').nth(4) == Some(&escaped))
            .filter_map(|line| line.split(' ').nth(3));
        if roots
            .into_iter()
            .any(|root| Path::new(root).starts_with(&own))
        {
            unmount(&point, UnmountFlags::DETACH)?;
        }
        Ok(())
    }

    /// Lets its own files count again.
    pub fn forget_mirror(&self) -> io::Result<()> {
        self.unmount_mirror()?;
        anchor::remove(&Anchor(&self.data).mirror_link())
    }

    /// Brings its own files into their place, so that they can go into a mirror. Returns that place.
    /// `may_create`: whether a missing folder is new.
    pub fn uncover(&self, folder: Option<&Path>, may_create: bool) -> io::Result<PathBuf> {
        let anchor = Anchor(&self.data);
        if let Some(mismatch) = self.mismatch().filter(|_| !may_create) {
            return Err(io::Error::other(mismatch.advice(&self.name)));
        }
        self.forget_mirror()?;
        if let Some(folder) = folder {
            if may_create && !folder.exists() {
                fs::create_dir_all(folder)?;
            }
            anchor.point_to(&folder.canonicalize().unwrap_or_else(|_| folder.to_owned()))?;
        }
        self.settle()?;
        Ok(anchor.contents())
    }

    /// The image has got its own files.
    pub fn note_copied_into_mirror(&self, mark: &CopyMark) -> io::Result<()> {
        fs::write(self.data.with_file_name(super::superseded::IN_MIRROR), "\n")?;
        self.forget_restore()?;
        mark.put(&self.data)
    }

    fn forget_restore(&self) -> io::Result<()> {
        if self.is_restored() {
            fs::remove_file(self.data.with_file_name(RESTORED))
        } else {
            Ok(())
        }
    }

    /// The volume has got the files from its mirror. They replace its folder now, because no task may follow.
    pub fn leave_mirror(&self) -> io::Result<()> {
        self.forget_restore()?;
        CopyMark::remove(&self.data)?;
        self.settle()
    }

    fn settle(&self) -> io::Result<()> {
        if let Some(folder) = self.folder() {
            Anchor(&self.data).forget_identity()?;
            // Both fail unless the folder is empty.
            let _ = Anchor(&self.data).settle(&folder, &[])?.map(fs::remove_dir);
            let _ = fs::remove_file(folder.join(EMPTY));
        }
        Ok(())
    }
}
