//! A second set of a volume's files on its own machine, which restic reads while the tasks run.
//!
//! restic spends about 50 µs on each file, even if it has not changed. With a shadow, the tasks are paused only for one
//! `stat` of each file, and while rsync copies the changed ones. The shadow is then compared with what that walk has seen.

use std::{
    ffi::OsStr,
    fs::{self, DirBuilder},
    io,
    ops::Range,
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, MetadataExt},
    },
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use shoal_host::wall_time;
use shoal_runtime::docker::SINGLE_FILE;
use tokio::{io::AsyncWriteExt, process::Command};

use crate::{
    digest::Digest,
    files,
    files::Checkpoint,
    rsync::{CONFINE, CONFINED, EXACT, PARTIAL, Process, VANISHED, first_errors},
};

/// With fewer files and folders, restic is fast enough.
pub(super) const ENTRIES_MIN: u64 = 20_000;
/// A new shadow must leave a fifth of its disk free, or this many bytes.
const RESERVE_BYTES_MAX: u64 = 20 << 30;
const RESERVE_INODES: u64 = 100_000;
/// After a pass that copied for less than this time, the one in the pause will be short, too.
const SHORT: Duration = Duration::from_secs(2);
/// The time that the kernel gives a file may be this much behind the clock.
const KERNEL_TICK_MAX: Duration = Duration::from_millis(10);
const PASSES_MAX: usize = 4;
const LISTED: [&str; 4] = [
    "--from0",
    "--files-from=-",
    "--ignore-missing-args",
    "--force",
];

/// Whether the disk with this folder has room for a new shadow of this size. With zeros: whether the shadows may stay,
/// for which half of the reserve is enough.
pub(crate) fn has_room(folder: &Path, bytes: u64, entries: u64) -> bool {
    nix::sys::statvfs::statvfs(folder).is_ok_and(|disk| {
        let [free, size] = [disk.blocks_available(), disk.blocks()]
            .map(|blocks| u128::from(blocks) * u128::from(disk.fragment_size()));
        let share = if entries == 0 { 2 } else { 1 };
        // Some file systems have no fixed number of inodes.
        let has_inodes = disk.files() == 0
            || u128::from(disk.files_available())
                > u128::from(entries) + u128::from(RESERVE_INODES) / share;
        has_inodes && free > u128::from(bytes) + (size / 5).min(RESERVE_BYTES_MAX.into()) / share
    })
}

/// What a volume had while its tasks were paused.
#[derive(Clone)]
pub(super) struct Expected {
    digest: Digest,
    pause: Range<SystemTime>,
}

/// The shadow of one volume.
#[derive(Clone)]
pub(crate) struct Shadow {
    pub(super) source: PathBuf,
    pub(super) folder: PathBuf,
    /// The shadow has all changes from before this. `None`: its contents must be compared, as after a power cut.
    checkpoint: Option<Arc<Checkpoint>>,
}

impl Shadow {
    pub(super) const fn new(source: PathBuf, folder: PathBuf) -> Self {
        Self {
            source,
            folder,
            checkpoint: None,
        }
    }

    /// Copies most changes, while the tasks run.
    pub(super) async fn catch_up(&mut self) -> io::Result<()> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.folder)?;
        for _ in 0..PASSES_MAX {
            let (checkpoint, changed) = self.changes(true).await?;
            let started = Instant::now();
            match self.copy(&checkpoint, changed).await {
                Ok(()) => self.checkpoint = Some(Arc::new(checkpoint)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            }
            if started.elapsed() < SHORT {
                break;
            }
        }
        self.checkpoint
            .as_ref()
            .map(drop)
            .ok_or_else(|| io::Error::other("rsync can't copy some files"))
    }

    /// Makes the shadow exact, while the tasks are paused. The earlier checkpoint stays, because only a checkpoint with a
    /// flush notices later writes through a memory map.
    pub(super) async fn finish(&self) -> io::Result<Expected> {
        let began = UNIX_EPOCH + wall_time::now();
        tokio::time::sleep(KERNEL_TICK_MAX).await;
        let (checkpoint, changed) = self.changes(false).await?;
        self.copy(&checkpoint, changed).await?;
        Ok(Expected {
            digest: checkpoint.digest,
            pause: began..UNIX_EPOCH + wall_time::now(),
        })
    }

    /// Compares the shadow with what the volume had. A pause holds only the tasks still, so this leaves out the folders in
    /// which another program has written during the pause. No other kind of pause could copy them exactly.
    pub(super) async fn verify(&self, expected: Expected) -> io::Result<()> {
        let (folder, mut digest) = (self.folder.clone(), Digest::new());
        files::blocking(move || {
            let is_new = |found: &fs::Metadata| {
                found
                    .modified()
                    .is_ok_and(|at| expected.pause.contains(&at))
            };
            if is_new(&fs::metadata(&folder)?) {
                digest.leave_out(Path::new(""));
            }
            files::walk(&folder, |path, found, _| {
                digest.add(path, found);
                if is_new(found) {
                    let folders = path
                        .parent()
                        .into_iter()
                        .chain(found.is_dir().then_some(path));
                    folders.for_each(|folder| digest.leave_out(folder));
                }
                Ok(false)
            })?;
            match digest.agrees_with(&expected.digest) {
                true => Ok(()),
                false => Err(io::Error::other("the shadow differs from the volume")),
            }
        })
        .await
    }

    async fn changes(&self, has_writers: bool) -> io::Result<(Checkpoint, Option<Vec<u8>>)> {
        let (source, earlier) = (self.source.clone(), self.checkpoint.clone());
        files::blocking(move || Checkpoint::take(&source, earlier.as_deref(), has_writers)).await
    }

    async fn copy(&self, checkpoint: &Checkpoint, changed: Option<Vec<u8>>) -> io::Result<()> {
        let Some(changed) = changed.filter(|_| !self.source.is_file()) else {
            let compare = if files::is_empty(&self.folder)? {
                "--ignore-times"
            } else {
                "--checksum"
            };
            return self.rsync(&["--delete", compare], None).await;
        };
        let (shadow, listed) = (self.clone(), changed.clone());
        if files::blocking(move || Ok(shadow.has_hard_links(&listed))).await? {
            // Only a run through all files finds the other names.
            self.rsync(&["--ignore-times"], Some(&changed)).await?;
            return self.rsync(&["--delete"], None).await;
        }
        // This writes only the changed blocks.
        self.rsync(
            &["--ignore-times", "--inplace", "--no-whole-file"],
            Some(&changed),
        )
        .await?;
        self.rsync(&["--delete"], Some(&checkpoint.other_changes))
            .await
    }

    fn has_hard_links(&self, listed: &[u8]) -> bool {
        let mut paths = listed.split(|byte| *byte == 0).flat_map(|path| {
            [&self.source, &self.folder].map(|top| top.join(OsStr::from_bytes(path)))
        });
        paths.any(|path| {
            fs::symlink_metadata(path).is_ok_and(|found| found.is_file() && found.nlink() > 1)
        })
    }

    /// Copies everything, or the listed paths. rsync follows no link in the volume or in the shadow.
    async fn rsync(&self, options: &[&str], list: Option<&[u8]>) -> io::Result<()> {
        if list.is_some_and(<[u8]>::is_empty) {
            return Ok(());
        }
        let script = format!(
            r#"{CONFINE}; mount --no-mtab --bind -o nodev,nosymfollow "$1" "$1" && shift && {CONFINED}"#
        );
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", &script])
            .args([&self.source, &self.folder]);
        command
            .arg("rsync")
            .args(EXACT)
            .args(options)
            .args(list.into_iter().flat_map(|_| LISTED));
        command.args(match self.source.is_file() {
            true => [self.source.clone(), self.folder.join(SINGLE_FILE)],
            false => [self.source.join(""), self.folder.join("")],
        });
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut rsync = Process::start(&mut command, "this node")
            .map_err(|failure| io::Error::other(failure.reason))?;
        let (input, errors) = (rsync.0.stdin.take(), rsync.0.stderr.take());
        // If rsync ends early, its status says so.
        let listing = async { input?.write_all(list?).await.ok() };
        let (_, errors, status) = tokio::join!(listing, first_errors(errors), rsync.0.wait());
        match status?.code() {
            Some(0 | VANISHED) => Ok(()),
            Some(PARTIAL) => Err(io::Error::new(io::ErrorKind::Interrupted, errors)),
            _ => Err(io::Error::other(errors)),
        }
    }
}

#[cfg(test)]
mod tests;
