//! A hash of the names, sizes, owners, modes and times of a volume's files. An exact copy has the same.

use std::{
    fs::Metadata,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
    os::unix::fs::MetadataExt,
    path::Path,
};

/// The entries of a folder are in one part, so that a comparison can leave a folder out.
const PARTS: u16 = 1_024;

/// The sum of the entries' hashes in each part. `None`: the part is left out.
#[derive(Clone, Debug)]
pub(crate) struct Digest(Vec<Option<u64>>);

impl Digest {
    pub(crate) fn new() -> Self {
        Self(vec![Some(0); PARTS.into()])
    }

    /// Adds an entry, whose path is relative to the volume.
    pub(crate) fn add(&mut self, path: &Path, found: &Metadata) {
        let size = if found.is_dir() { 0 } else { found.size() };
        if let Some(sum) = self.part(path.parent().unwrap_or(path)) {
            *sum = sum.wrapping_add(hash((
                path.as_os_str(),
                size,
                [found.mode(), found.uid(), found.gid()],
                [found.mtime(), found.mtime_nsec()],
            )));
        }
    }

    /// Leaves out the entries of this folder, but not those of its subfolders.
    pub(crate) fn leave_out(&mut self, folder: &Path) {
        *self.part(folder) = None;
    }

    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        let mut parts = self.0.iter().zip(&other.0);
        parts.all(|(one, other)| one.zip(*other).is_none_or(|(one, other)| one == other))
    }

    fn part(&mut self, folder: &Path) -> &mut Option<u64> {
        &mut self.0[usize::from(hash(folder.as_os_str()) as u16 % PARTS)]
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}
