//! All that a copy keeps of a file, apart from its contents.

use std::{fs::Metadata, os::unix::fs::MetadataExt};

use bincode::{Decode, Encode};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The version of a file that may change without getting other times. It equals no version, not even itself.
pub(crate) const UNCERTAIN: u64 = 0;

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Kind {
    #[default]
    Folder,
    File,
    /// With its target.
    Symlink(Vec<u8>),
    /// A pipe, a socket, or a device with this number.
    Special(u64),
    /// A further name of the file at this path.
    HardLink(Vec<u8>),
}

#[derive(Clone, Debug, Default, Encode, Decode)]
pub(crate) struct Entry {
    /// It begins with the name of the volume.
    pub(crate) path: Vec<u8>,
    pub(crate) kind: Kind,
    /// With the bits of the type.
    pub(crate) mode: u32,
    pub(crate) owner: (u32, u32),
    pub(crate) size: u64,
    /// Seconds since 1970, and nanoseconds.
    pub(crate) modified: (i64, i64),
    /// Extended attributes, which include ACLs.
    pub(crate) attributes: Vec<(Vec<u8>, Vec<u8>)>,
    /// Changes whenever the file does. It includes the kernel's time of the last change, which no program can set.
    pub(crate) version: u64,
    /// The low bits of its number on the home, as a hint at renames.
    pub(crate) inode: u32,
}

impl Entry {
    /// Without attributes, and without the target of a symbolic link.
    pub(crate) fn of(path: Vec<u8>, found: &Metadata, has_lasting_inode: bool) -> Self {
        let inode = if has_lasting_inode { found.ino() } else { 0 };
        let times = [
            found.ctime(),
            found.ctime_nsec(),
            found.mtime(),
            found.mtime_nsec(),
        ];
        Self {
            path,
            kind: match found.file_type() {
                kind if kind.is_dir() => Kind::Folder,
                kind if kind.is_file() => Kind::File,
                kind if kind.is_symlink() => Kind::Symlink(Vec::new()),
                _ => Kind::Special(found.rdev()),
            },
            mode: found.mode(),
            owner: (found.uid(), found.gid()),
            size: if found.is_file() { found.len() } else { 0 },
            modified: (found.mtime(), found.mtime_nsec()),
            attributes: Vec::new(),
            version: mix(mix(0, [inode, found.len()]), times.map(|time| time as u64)),
            inode: found.ino() as u32,
        }
    }

    pub(crate) fn key(&self) -> u64 {
        key_of(&self.path)
    }

    /// A hash of what a look at a copy must show on any file system. An edit changes it.
    pub(crate) fn outline(&self) -> u64 {
        let modified = if self.kind == Kind::Folder {
            0
        } else {
            self.modified.0.clamp(0, i32::MAX.into())
        };
        mix(
            self.key(),
            [
                self.mode.into(),
                self.owner.0.into(),
                self.owner.1.into(),
                self.size,
                modified as u64,
            ],
        )
    }
}

pub(crate) fn mix<const N: usize>(seed: u64, numbers: [u64; N]) -> u64 {
    xxh3_64_with_seed(numbers.map(u64::to_le_bytes).as_flattened(), seed)
}

/// Stands for a path in the home's memory.
pub(crate) fn key_of(path: &[u8]) -> u64 {
    xxh3_64(path)
}

/// The folder, which is empty for a volume itself, and the name.
pub(crate) fn split(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|byte| *byte == b'/') {
        Some(at) => (&path[..at], &path[at + 1..]),
        None => (&[], path),
    }
}

pub(crate) fn is_valid(path: &[u8]) -> bool {
    path.len() < 8_192
        && !path.contains(&0)
        && path
            .split(|byte| *byte == b'/')
            .all(|name| !matches!(name, b"" | b"." | b".."))
}
