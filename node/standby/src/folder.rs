//! Reaches files below an open folder without following a link. Otherwise a container could replace a folder with a link, and so
//! get any file of the home into its copy, or overwrite any file of the keeper.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io,
    os::{fd::AsRawFd, unix::ffi::OsStrExt},
    path::{Path, PathBuf},
};

use rustix::{
    fs::{Mode, OFlags, ResolveFlags},
    io::Errno,
};

use crate::entry::split;

pub(crate) struct Folder(pub(crate) File);

/// A name in an open folder.
pub(crate) struct Place {
    _folder: Folder,
    /// Valid while this exists. Only its last part can be a link.
    pub(crate) path: PathBuf,
}

fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// `None`: the file is gone, or something else has taken its place.
pub(crate) fn if_there<T>(result: Result<T, impl Into<io::Error>>) -> io::Result<Option<T>> {
    match result.map_err(Into::into) {
        Err(error)
            if matches!(
                Errno::from_io_error(&error),
                Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
            ) =>
        {
            Ok(None)
        }
        other => other.map(Some),
    }
}

impl Folder {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(
            rustix::fs::open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?.into(),
        ))
    }

    fn reach(&self, path: &[u8], flags: OFlags) -> io::Result<Option<File>> {
        let path = if path.is_empty() { b"." } else { path };
        let opened = rustix::fs::openat2(
            &self.0,
            path,
            // Without `NOFOLLOW`, another user's link in a sticky folder gives "permission denied" (`fs.protected_symlinks`).
            flags | OFlags::CLOEXEC | OFlags::NOFOLLOW,
            Mode::empty(),
            ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS,
        );
        Ok(if_there(opened)?.map(File::from))
    }

    pub(crate) fn folder(&self, path: &[u8]) -> io::Result<Option<Self>> {
        Ok(self.reach(path, OFlags::DIRECTORY)?.map(Self))
    }

    /// Opens a regular file for reading. Opening a device or a pipe could have effects.
    pub(crate) fn file(&self, path: &[u8]) -> io::Result<Option<File>> {
        let found = self.reach(path, OFlags::PATH)?;
        match &found {
            Some(found) if found.metadata()?.is_file() => {
                // Only the owner and root may leave the time of access alone.
                let open = |flags| {
                    rustix::fs::open(path_of(found), OFlags::CLOEXEC | flags, Mode::empty())
                };
                Ok(Some(
                    open(OFlags::NOATIME)
                        .or_else(|_| open(OFlags::empty()))?
                        .into(),
                ))
            }
            _ => Ok(None),
        }
    }

    /// Whether a file keeps the number of its inode. FAT and exFAT give it a new one when it leaves the kernel's cache, and so may FUSE.
    pub(crate) fn has_lasting_inodes(&self) -> bool {
        const FAT_EXFAT_AND_FUSE: [i128; 3] = [0x4d44, 0x2011_bab0, 0x6573_5546];
        !rustix::fs::fstatfs(&self.0)
            .is_ok_and(|disk| FAT_EXFAT_AND_FUSE.contains(&disk.f_type.into()))
    }

    pub(crate) fn join(&self, name: &[u8]) -> PathBuf {
        path_of(&self.0).join(OsStr::from_bytes(name))
    }

    /// `None`: its folder is missing.
    pub(crate) fn place(&self, path: &[u8]) -> io::Result<Option<Place>> {
        let (above, name) = split(path);
        Ok(self.folder(above)?.map(|folder| Place {
            path: folder.join(name),
            _folder: folder,
        }))
    }

    pub(crate) fn metadata(&self, path: &[u8]) -> io::Result<Option<fs::Metadata>> {
        self.reach(path, OFlags::PATH)?
            .map(|found| found.metadata())
            .transpose()
    }
}

/// Removes whatever is there.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match if_there(path.symlink_metadata())? {
        Some(found) if found.is_dir() => fs::remove_dir_all(path),
        Some(_) => fs::remove_file(path),
        None => Ok(()),
    }
}

/// Flushes the folder in which a name was made or removed.
pub(crate) fn flush_name(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name(""))?.sync_all()
}

/// The extended attributes of a file, or of a link itself.
pub(crate) fn attributes(path: &Path) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    const BYTES_MAX: usize = 64 << 10;
    if matches!(
        rustix::fs::llistxattr_query(path),
        Ok(0) | Err(Errno::NOTSUP)
    ) {
        return Ok(Vec::new());
    }
    let (mut names, mut value, mut all) =
        (vec![0_u8; BYTES_MAX], vec![0_u8; BYTES_MAX], Vec::new());
    let length = rustix::fs::llistxattr(path, &mut names[..])?;
    // All others belong to one machine's policy or file system, such as `btrfs.compression`, or `$LXUID` on NTFS.
    let is_portable = |name: &&[u8]| {
        let spaces: [&[u8]; 4] = [b"user.", b"trusted.", b"security.", b"system.posix_acl_"];
        *name != b"security.selinux" && spaces.iter().any(|space| name.starts_with(space))
    };
    for name in names[..length].split(|byte| *byte == 0).filter(is_portable) {
        match rustix::fs::lgetxattr(path, name, &mut value[..]) {
            Err(Errno::NODATA) => {}
            length => all.push((name.to_vec(), value[..length?].to_vec())),
        }
    }
    Ok(all)
}
