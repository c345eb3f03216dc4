//! Finds out by a real write whether a file system works. After an error, ext4 on Linux 6.12 still looks writable.
//!
//! An idle disk must be able to sleep. So a probe is made only after something has changed on it.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    path::Path,
    time::{Duration, Instant},
};

use nix::{libc, sys::statvfs::statvfs};
use rustix::fs::{Advice, fadvise};

use crate::disks::{self, Defect};

/// The time between two probes of a busy disk without errors.
const EVERY: Duration = Duration::from_secs(60);

/// The last good probe of each device.
#[derive(Default)]
pub(crate) struct WriteProbes(BTreeMap<u64, (Instant, Signs)>);

/// What shows, without touching the disk, that it was used or has failed.
#[derive(PartialEq, Eq)]
struct Signs {
    free: u128,
    errors: Option<String>,
}

impl Signs {
    fn of(folder: &Path) -> Option<Self> {
        let errors = || {
            let device =
                fs::read_link(Path::new("/sys/dev/block").join(disks::device_of(folder)?)).ok()?;
            fs::read_to_string(
                Path::new("/sys/fs/ext4")
                    .join(device.file_name()?)
                    .join("errors_count"),
            )
            .ok()
        };
        Some(Self {
            free: statvfs(folder).ok()?.blocks_free().into(),
            errors: errors(),
        })
    }
}

impl WriteProbes {
    /// Probes the disk with a folder, if that is due. This blocks.
    pub(crate) fn defect_at(&mut self, folder: &Path) -> Option<Defect> {
        let (device, signs) = (
            folder.metadata().ok().filter(fs::Metadata::is_dir)?.dev(),
            Signs::of(folder)?,
        );
        // The first look at a disk without errors only notes its signs.
        let is_clean = signs
            .errors
            .as_ref()
            .is_none_or(|count| count.trim() == "0");
        let is_due = match self.0.get(&device) {
            Some((at, then))
                if then.errors == signs.errors && (*then == signs || at.elapsed() < EVERY) =>
            {
                return None;
            }
            last => last.is_some() || !is_clean,
        };
        // Other errors say nothing about the disk. For example, FAT has no files without names.
        if is_due
            && probe(folder).is_err_and(|error| {
                disks::is_damage(&error) || error.raw_os_error() == Some(libc::EROFS)
            })
        {
            return Some(Defect::ReadOnly);
        }
        self.0.insert(device, (Instant::now(), signs));
        None
    }
}

/// Writes a file without a name, so that the folder does not change, and reads it back from the disk.
fn probe(folder: &Path) -> io::Result<()> {
    let mut file = File::options()
        .read(true)
        .write(true)
        .custom_flags(libc::O_TMPFILE)
        .open(folder)?;
    file.write_all(&[1])?;
    file.sync_data()?;
    fadvise(&file, 0, None, Advice::DontNeed)?;
    file.read_exact_at(&mut [0], 0)
}
