//! Snapshots of btrfs. With one of these, restic reads consistent files while the tasks go on.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use nix::sys::statfs::{BTRFS_SUPER_MAGIC, statfs};

/// The number of the inode at the top of each subvolume.
const TOP: u64 = 256;

/// A read-only snapshot of the subvolume that has some volumes. Dropping it deletes it.
pub(super) struct Frozen {
    snapshot: PathBuf,
    /// The volumes, each with the folder of its files in the snapshot.
    pub(super) volumes: Vec<(String, PathBuf)>,
}

fn btrfs(arguments: &[&Path]) -> bool {
    let mut command = Command::new("btrfs");
    command.arg("subvolume").args(arguments);
    let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

impl Frozen {
    /// Takes a snapshot. This blocks. `None`: the volumes are not in one subvolume of btrfs, or the program `btrfs` is
    /// missing.
    pub(super) fn take(volumes: &[(String, PathBuf)]) -> Option<Self> {
        let (name, first) = volumes.first()?;
        let device = first.metadata().ok()?.dev();
        let is_here = |path: &Path| path.metadata().is_ok_and(|found| found.dev() == device);
        let mut folders = first.ancestors().take_while(|path| is_here(path));
        let top = folders.find(|path| path.metadata().is_ok_and(|found| found.ino() == TOP))?;
        // A snapshot at the top of the volume itself would be among the volume's files.
        if statfs(top).ok()?.filesystem_type() != BTRFS_SUPER_MAGIC || top == first {
            return None;
        }
        let snapshot = top.join(format!(".shoal-snapshot-{name}"));
        let volumes = volumes.iter().map(|(name, path)| {
            let inside = path.strip_prefix(top).ok().filter(|_| is_here(path))?;
            Some((name.clone(), snapshot.join(inside)))
        });
        let volumes = volumes.collect::<Option<_>>()?;
        // An agent that was killed leaves its snapshot.
        if snapshot.exists() && !btrfs(&["delete".as_ref(), &snapshot]) {
            return None;
        }
        btrfs(&["snapshot".as_ref(), "-r".as_ref(), top, &snapshot])
            .then(|| Self { snapshot, volumes })
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        if !btrfs(&["delete".as_ref(), &self.snapshot]) {
            tracing::warn!(snapshot = %self.snapshot.display(), "can't delete a snapshot of btrfs: remove it with btrfs subvolume delete");
        }
    }
}
