//! Flushes the files of one app. A flush of the whole file system would also wait for the writes of all others.

use std::{
    collections::BTreeSet,
    fs::{self, File, Metadata},
    io,
    os::{fd::AsRawFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use rustix::fs::{Advice, Mode, OFlags};

use crate::{mount_table::MountTable, wall_time};

/// Flushes that come at the same time share their commits.
const THREADS: usize = 16;
const BATCH: usize = 8_192;
/// File systems round times by up to this much.
const ROUNDING: Duration = Duration::from_secs(2);
/// A file that has not changed for this long has no dirty pages.
const SETTLED_AFTER: Duration = Duration::from_secs(3_600);

/// Flushes a file, or a folder with all in it except other mounts, and its name.
///
/// # Errors
/// If the disk fails, as for all functions here.
pub fn tree(top: &Path) -> io::Result<()> {
    changes(top, Duration::ZERO)
}

/// The same for those files and folders that have changed since this time after 1970.
pub fn changes(top: &Path, since: Duration) -> io::Result<()> {
    let top = top.canonicalize()?;
    in_batches(
        &top,
        |found| has_changed(found, since),
        |paths| {
            // This starts the writing of all files, so that few flushes need a commit of their own.
            for path in paths.iter().filter(|_| paths.len() > THREADS) {
                let _ =
                    open(path)?.map(|file| rustix::fs::fadvise(file, 0, None, Advice::DontNeed));
            }
            each(paths)
        },
    )?;
    each(&Vec::from_iter(top.parent().map(Path::to_owned)))
}

/// The time since 1970 before which all changes have reached their disks.
#[must_use]
pub fn settled_until() -> Duration {
    wall_time::now().saturating_sub(SETTLED_AFTER)
}

/// Flushes the changed files of a running app. The next write through a memory map then changes a file's times again.
pub fn dirty_pages(top: &Path, since: Duration) -> io::Result<()> {
    in_batches(
        &top.canonicalize()?,
        |found| found.is_file() && found.len() > 0 && has_changed(found, since),
        each,
    )
}

/// Flushes the name of a folder that was renamed, what is directly beside it, and the name of the folder above.
pub fn surroundings(folder: &Path) -> io::Result<()> {
    let above = folder.with_file_name("").canonicalize()?;
    let beside = fs::read_dir(&above)?.map(|entry| Ok(entry?.path()));
    let all = beside.chain(above.ancestors().take(2).map(|path| Ok(path.to_owned())));
    each(&all.collect::<io::Result<Vec<_>>>()?)
}

fn has_changed(found: &Metadata, since: Duration) -> bool {
    u64::try_from(found.ctime()).unwrap_or(0) >= since.saturating_sub(ROUNDING).as_secs()
}

/// A running app may remove files, or replace a folder with a file.
fn if_there<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            Ok(None)
        }
        other => other.map(Some),
    }
}

fn in_batches(
    top: &Path,
    is_wanted: impl Fn(&Metadata) -> bool,
    mut work: impl FnMut(&[PathBuf]) -> io::Result<()>,
) -> io::Result<()> {
    let mounts = MountTable::read()?;
    let mounts = BTreeSet::from_iter(mounts.inside(top));
    let (mut waiting, mut batch) = (vec![top.to_owned()], Vec::new());
    while let Some(path) = waiting.pop() {
        let Some(found) = if_there(path.symlink_metadata())? else {
            continue;
        };
        if found.is_dir() {
            for entry in if_there(fs::read_dir(&path))?.into_iter().flatten() {
                waiting.extend(
                    if_there(entry)?
                        .map(|entry| entry.path())
                        .filter(|path| !mounts.contains(path.as_path())),
                );
            }
        }
        batch.extend(is_wanted(&found).then_some(path));
        if batch.len() == BATCH {
            work(&std::mem::take(&mut batch))?;
        }
    }
    work(&batch)
}

/// Opens only files and folders. Links and devices reach the disk with their folder.
fn open(path: &Path) -> io::Result<Option<File>> {
    let found = rustix::fs::open(
        path,
        OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    );
    let Some(found) = if_there(found.map_err(Into::into))?.map(File::from) else {
        return Ok(None);
    };
    let kind = found.metadata()?.file_type();
    (kind.is_file() || kind.is_dir())
        .then(|| File::open(format!("/proc/self/fd/{}", found.as_raw_fd())))
        .transpose()
}

fn each(paths: &[PathBuf]) -> io::Result<()> {
    let flush = |path: &PathBuf| match open(path)?.iter().try_for_each(File::sync_all) {
        // Some file systems have no flushes, or none for folders.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        flushed => flushed,
    };
    thread::scope(|scope| {
        let parts = paths.chunks(paths.len().div_ceil(THREADS).max(1));
        let threads = Vec::from_iter(parts.map(|part| {
            thread::Builder::new().spawn_scoped(scope, || part.iter().try_for_each(flush))
        }));
        threads.into_iter().try_for_each(|thread| {
            thread?
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn all_files_and_folders_are_flushed_but_no_pipe_and_nothing_behind_a_link() {
        let top = std::env::temp_dir().join(format!("shoal-flush-{}", std::process::id()));
        let script = format!(
            "mkdir -p $0/a/b; cd $0; mkfifo pipe; ln -s /etc link; cd a/b; touch $(seq {BATCH})"
        );
        assert!(
            Command::new("sh")
                .args(["-ec", &script])
                .arg(&top)
                .status()
                .unwrap()
                .success()
        );
        let mut opened = 0;
        let walked = in_batches(
            &top,
            |_| true,
            |paths| {
                opened += paths.iter().filter_map(|path| open(path).unwrap()).count();
                Ok(())
            },
        );
        fs::remove_dir_all(&top).unwrap();
        assert_eq!((walked.ok(), opened), (Some(()), BATCH + 3));
    }
}
