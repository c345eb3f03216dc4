//! Walks through the files of a volume: how much space they take, and whether any has changed.

use std::{
    fs::{self, Metadata},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use nix::{
    fcntl::AT_FDCWD,
    libc,
    sys::{
        stat::{UtimensatFlags, utimensat},
        time::TimeSpec,
    },
};
use shoal_host::{flush, wall_time};
use shoal_runtime::docker::SINGLE_FILE;

/// This much space must stay free after a copy, in bytes. The agent and the engine need it.
pub(super) const SPARE_BYTES: u64 = 64 << 20;
/// Times of files may be this much earlier than the clock, because file systems round them.
pub(super) const ROUNDING: Duration = Duration::from_secs(2);

/// Does slow work with files on a thread that may wait.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Visits everything below a folder, without following links. `visit` gets each entry's relative path, its metadata,
/// and the flag that `visit` returned for the entry's parent folder. A file in place of the folder is its only entry.
pub(super) fn walk(
    root: &Path,
    mut visit: impl FnMut(&Path, &Metadata, bool) -> io::Result<bool>,
) -> io::Result<()> {
    // A running task may remove files, or replace a folder with a file.
    let is_gone = |error: &io::Error| {
        matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
        )
    };
    let top = fs::metadata(root)?;
    if top.is_file() {
        return visit(Path::new(SINGLE_FILE), &top, false).map(drop);
    }
    let mut folders = vec![(PathBuf::new(), false)];
    while let Some((folder, inherited)) = folders.pop() {
        let entries = match fs::read_dir(root.join(&folder)) {
            Err(error) if is_gone(&error) => continue,
            entries => entries?,
        };
        for entry in entries {
            let (name, metadata) =
                match entry.and_then(|entry| Ok((entry.file_name(), entry.metadata()?))) {
                    Err(error) if is_gone(&error) => continue,
                    found => found?,
                };
            let path = folder.join(name);
            let passed_on = visit(&path, &metadata, inherited)?;
            if metadata.is_dir() {
                folders.push((path, passed_on));
            }
        }
    }
    Ok(())
}

/// The path of an entry that [`walk`] has visited.
pub(super) fn below(root: &Path, entry: &Path) -> PathBuf {
    if root.is_file() {
        root.to_owned()
    } else {
        root.join(entry)
    }
}

/// When a file was last changed, in seconds since 1970.
pub(super) fn changed_at(metadata: &Metadata) -> u64 {
    metadata.ctime().try_into().unwrap_or(0)
}

/// A summary of the files in a folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    /// The space that they take on the disk, in bytes.
    pub(super) bytes: u64,
    /// Whether a file has several names.
    pub(super) has_hard_links: bool,
    /// When the last file was changed, in seconds since 1970.
    pub(super) changed_at: u64,
}

/// Adds up the files in a folder. Gives up after the time `limit`.
pub(super) async fn usage(folder: &Path, limit: Duration) -> io::Result<Usage> {
    let (folder, started) = (folder.to_owned(), Instant::now());
    blocking(move || {
        let mut usage = Usage::default();
        walk(&folder, |_, metadata, _| {
            let names = if metadata.is_dir() {
                1
            } else {
                metadata.nlink().max(1)
            };
            usage.bytes = usage
                .bytes
                .saturating_add(metadata.blocks().saturating_mul(512) / names);
            usage.has_hard_links |= names > 1;
            usage.changed_at = usage.changed_at.max(changed_at(metadata));
            match started.elapsed() > limit {
                true => Err(io::ErrorKind::TimedOut.into()),
                false => Ok(false),
            }
        })?;
        Ok(usage)
    })
    .await
}

/// The free space on the disk with this folder, in bytes.
pub(super) fn free_bytes(folder: &Path) -> io::Result<u64> {
    let disk = nix::sys::statvfs::statvfs(folder)?;
    let free = u128::from(disk.blocks_available()) * u128::from(disk.fragment_size());
    Ok(u64::try_from(free).unwrap_or(u64::MAX))
}

pub(super) fn is_empty(folder: &Path) -> io::Result<bool> {
    Ok(fs::read_dir(folder)?.next().is_none())
}

/// Tells whether any file in some folders has changed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fingerprint {
    /// `None`: a file has just changed, so its next change may get the same time.
    pub(super) hash: Option<u64>,
    /// The space that the files take on the disk, in bytes.
    pub(super) bytes: u64,
    /// Whether no folder has another file system or subvolume in it.
    pub(super) is_on_one_device: bool,
    /// The number of files and folders.
    pub(super) entries: u64,
    /// Whether the target of a symbolic link is not UTF-8.
    pub(super) has_raw_links: bool,
}

impl Fingerprint {
    pub(super) fn of(folders: &[PathBuf]) -> io::Result<Self> {
        for folder in folders {
            match flush::dirty_pages(folder, flush::settled_until()) {
                // Reads still find what such a disk has not taken.
                Err(error)
                    if matches!(
                        error.raw_os_error(),
                        Some(libc::EROFS | libc::ENOSPC | libc::EIO)
                    ) => {}
                flushed => flushed?,
            }
        }
        Self::of_unused(folders)
    }

    /// The same for files to which no task writes.
    pub(super) fn of_unused(folders: &[PathBuf]) -> io::Result<Self> {
        let recent = wall_time::now().saturating_sub(ROUNDING).as_secs()
            ..=wall_time::now().saturating_add(ROUNDING).as_secs();
        let mut all = Self {
            hash: Some(0),
            bytes: 0,
            is_on_one_device: true,
            entries: 0,
            has_raw_links: false,
        };
        for folder in folders {
            let top = fs::metadata(folder)?;
            let mut add = |path: &Path, metadata: &Metadata, _| {
                let state = (
                    path,
                    metadata.ino(),
                    metadata.size(),
                    metadata.ctime(),
                    metadata.ctime_nsec(),
                );
                let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(state);
                let sum = all.hash.filter(|_| !recent.contains(&changed_at(metadata)));
                all.hash = sum.map(|sum| sum.wrapping_add(hash));
                all.bytes = all
                    .bytes
                    .saturating_add(metadata.blocks().saturating_mul(512));
                all.is_on_one_device &= metadata.dev() == top.dev();
                all.entries += 1;
                all.has_raw_links |=
                    metadata.is_symlink() && raw_target(&folder.join(path)).is_some();
                Ok(false)
            };
            add(folder, &top, false)?;
            walk(folder, add)?;
        }
        Ok(all)
    }

    /// Whether nothing has changed for certain.
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        self.hash.is_some() && self.hash == other.hash
    }
}

/// The target of a symbolic link, if it is not UTF-8.
pub(super) fn raw_target(link: &Path) -> Option<PathBuf> {
    fs::read_link(link)
        .ok()
        .filter(|target| target.to_str().is_none())
}

/// Gives a new ctime to each file that has changed since a time, so that restic reads the file again. A write through a
/// memory map changes no time if its page is dirty already. So restic may have read such a file between two writes.
pub(super) fn renew_changed(folder: &Path, since: Duration) -> io::Result<()> {
    flush::dirty_pages(folder, since)?;
    walk(folder, |path, metadata, _| {
        if metadata.is_file() && changed_at(metadata) >= since.saturating_sub(ROUNDING).as_secs() {
            let (now, keep) = (&TimeSpec::UTIME_NOW, &TimeSpec::UTIME_OMIT);
            // This sets only the time of the last access. It fails if the file is gone.
            let _ = utimensat(
                AT_FDCWD,
                &below(folder, path),
                now,
                keep,
                UtimensatFlags::NoFollowSymlink,
            );
        }
        Ok(false)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn holes_and_further_names_of_a_file_take_no_space() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        fs::write(path("a"), vec![1; 1 << 20]).unwrap();
        fs::hard_link(path("a"), path("b")).unwrap();
        fs::File::create(path("c"))
            .unwrap()
            .set_len(1 << 30)
            .unwrap();
        std::os::unix::fs::symlink("/", path("d")).unwrap();
        let usage = usage(folder.path(), Duration::MAX).await.unwrap();
        assert!(usage.has_hard_links && usage.bytes < 3 << 19, "{usage:?}");
    }
}
