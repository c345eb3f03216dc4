//! Finds out what may have changed in a volume since a pass of rsync began.
//!
//! rsync skips a file if its size and its time of modification are those of the copy. That can miss a change: a program
//! may set the time, write twice within one tick of the clock, or write through a memory map. But the kernel's own time
//! of the last change (ctime) can't be set. So each file that has changed since the last copy began is compared in full.
//! A folder's ctime changes with each name in it, so rsync need not look into the other folders.

use std::{
    collections::HashSet,
    fs::{self, Metadata},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    io,
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::Path,
    time::{Duration, Instant},
};

use nix::sys::statfs::{BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, statfs};
use shoal_host::{flush, wall_time};

use crate::files::{ROUNDING, changed_at, walk};

/// The maximum size of a list of changes, in bytes.
const LIST_BYTES_MAX: usize = 8 << 20;

/// The state of a folder just before a copy.
#[derive(Debug)]
pub(super) struct Checkpoint {
    /// The time since 1970.
    wall: Duration,
    at: Instant,
    /// A hash of the path and the inode of each folder. It detects a folder that was renamed to replace another one.
    /// The times of the files don't show that, because a rename leaves them unchanged.
    folders: HashSet<u64>,
    /// The device and the inode of the folder itself. A restore replaces it.
    top: (u64, u64),
}

/// What may have changed between two checkpoints. Each path ends with a zero byte.
#[derive(Debug)]
pub(super) struct Changes {
    pub(super) files: Vec<u8>,
    /// The folders whose names or attributes may have changed. `None`: any may have.
    pub(super) folders: Option<Vec<u8>>,
}

/// rsync takes a line that begins with `#` or `;` for a comment. `ending`: a slash makes it look into a folder.
fn list(all: &mut Option<Vec<u8>>, path: &Path, ending: &[u8]) {
    if let Some(all) = all {
        all.extend([b"./", path.as_os_str().as_bytes(), ending].concat());
    }
    all.take_if(|all| all.len() > LIST_BYTES_MAX);
}

/// FAT's top folder has no times at all, and those of FUSE are anybody's guess.
fn keeps_times_of_folders(folder: &Path) -> bool {
    statfs(folder).is_ok_and(|disk| {
        [EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC].contains(&disk.filesystem_type())
    })
}

/// A new entry changes a folder's ctime and mtime. Renaming the folder changes only its ctime.
fn may_be_renamed(folder: &Metadata) -> bool {
    (folder.ctime(), folder.ctime_nsec()) != (folder.mtime(), folder.mtime_nsec())
}

impl Checkpoint {
    /// Takes a checkpoint of a folder. Also lists the changes since an earlier one. `None`: any file may have changed.
    pub(super) fn take(
        folder: &Path,
        earlier: Option<&Self>,
        has_writers: bool,
    ) -> io::Result<(Self, Option<Changes>)> {
        let (wall, at) = (wall_time::now(), Instant::now());
        if has_writers {
            flush::dirty_pages(folder, flush::settled_until())?;
        }
        let root = fs::metadata(folder)?;
        let mut own = Self {
            wall,
            at,
            folders: HashSet::new(),
            top: (root.dev(), root.ino()),
        };
        let earlier = earlier.filter(|earlier| {
            earlier.top == own.top
                && (earlier.wall + (at - earlier.at)).abs_diff(wall) < ROUNDING / 2
        });
        let since = earlier.map_or(0, |earlier| earlier.wall.saturating_sub(ROUNDING).as_secs());
        let mut files = earlier.map(|_| Vec::new());
        let mut folders = (root.is_dir() && keeps_times_of_folders(folder)).then(Vec::new);
        if changed_at(&root) >= since {
            list(&mut folders, Path::new(""), b"\0");
        }
        walk(folder, |path, metadata, is_in_new_folder| {
            let is_recent = changed_at(metadata) >= since;
            // rsync must see all names of a file at once.
            folders.take_if(|_| {
                metadata.dev() != root.dev() || (!metadata.is_dir() && metadata.nlink() > 1)
            });
            if !metadata.is_dir() {
                if is_recent || is_in_new_folder {
                    let all = if metadata.is_file() {
                        &mut files
                    } else {
                        &mut folders
                    };
                    list(all, path, b"\0");
                }
                return Ok(false);
            }
            let hash =
                BuildHasherDefault::<DefaultHasher>::default().hash_one((path, metadata.ino()));
            own.folders.insert(hash);
            let is_known = earlier.is_some_and(|earlier| earlier.folders.contains(&hash));
            let is_new = is_in_new_folder || !is_known || (is_recent && may_be_renamed(metadata));
            if is_recent || is_new {
                list(&mut folders, path, b"/\0");
            }
            Ok(is_new)
        })?;
        Ok((own, files.map(|files| Changes { files, folders })))
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::Write,
        process::{Command, Stdio},
    };

    use super::*;
    use crate::rsync::{Compare, EXACT};

    /// The files that are listed as changed after `change` has run and the clock was set back by `set_back`.
    fn changed_after(folder: &Path, set_back: Duration, change: impl FnOnce()) -> Option<Vec<u8>> {
        let (mut earlier, all) = Checkpoint::take(folder, None, false).unwrap();
        assert!(all.is_none());
        earlier.wall += set_back;
        change();
        let (_, changes) = Checkpoint::take(folder, Some(&earlier), false).unwrap();
        changes.map(|changes| changes.files)
    }

    #[test]
    fn a_file_has_changed_even_if_its_size_and_time_are_as_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("#rows");
        fs::write(&path, "old").unwrap();
        let modified = fs::metadata(&path).unwrap().modified().unwrap();
        let changed = changed_after(folder.path(), Duration::ZERO, || {
            fs::write(&path, "new").unwrap();
            fs::File::open(&path)
                .unwrap()
                .set_modified(modified)
                .unwrap();
        });
        assert_eq!(changed.unwrap(), b"./#rows\0");
    }

    #[test]
    fn after_the_clock_was_set_back_any_file_may_have_changed() {
        let folder = tempfile::tempdir().unwrap();
        let hour = Duration::from_secs(3_600);
        assert_eq!(changed_after(folder.path(), hour, || ()), None);
    }

    fn sh(folder: &Path, script: &str) -> String {
        let mut shell = Command::new("sh");
        let said = shell
            .args(["-ec", script])
            .current_dir(folder)
            .output()
            .unwrap();
        assert!(said.status.success(), "{script}: {said:?}");
        String::from_utf8(said.stdout).unwrap()
    }

    fn rsync(from: &Path, to: &Path, compare: Compare<'_>) {
        let mut command = Command::new("rsync");
        command
            .args(EXACT)
            .args(compare.options(false))
            .arg("--inplace");
        let mut rsync = command
            .args([from.join(""), to.join("")])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        rsync
            .stdin
            .take()
            .unwrap()
            .write_all(compare.list())
            .unwrap();
        assert!(rsync.wait().unwrap().success());
    }

    #[test]
    fn the_listed_changes_make_a_copy_exact() {
        const FILL: &str =
            "mkdir -p a/b/c a/d e/f quiet/deep; ln -s nowhere a/d/link; mkfifo e/pipe
            for at in . a a/b a/b/c e/f quiet/deep; do echo $at >$at/one; echo $at >$at/two; done";
        const LISTING: &str = "find . -printf '%p %y %m %n %T@ %l\\n' | sort; find . -type f | sort | xargs grep -H .";
        const EDITS: [&str; 14] = [
            "echo new >a/b/one",
            "rm one a/b/c/two",
            "rm -r a/b",
            "rm -r e; echo file >e",
            "rm a/one; mkdir -p a/one/empty",
            "mv a/b e/f/b",
            "mv a x; mv e a; mv x e",
            "mv a/one a/b/c/one",
            "ln -sfn elsewhere a/d/link",
            "touch -hd @1 a/d/link e/pipe a/b",
            "chmod 700 . a/b/c; chmod 600 a/two",
            "ln a/one e/f/other",
            "mkdir -p 'a/#x/[y]*'; ln -s .. 'a/#x/up'",
            "rm -r a/b; ln -s ../quiet a/b",
        ];
        if Command::new("rsync").arg("--version").output().is_err() {
            return println!("skipped: rsync is missing");
        }
        let top = tempfile::tempdir().unwrap();
        let pairs = Vec::from_iter((0..EDITS.len()).map(|at| {
            let [from, to] = ["from", "to"].map(|side| top.path().join(format!("{side}{at}")));
            fs::create_dir(&from).unwrap();
            sh(&from, FILL);
            rsync(&from, &to, Compare::SizeAndTime);
            (from, to)
        }));
        std::thread::sleep(ROUNDING + Duration::from_secs(1));
        for ((from, to), edit) in pairs.iter().zip(EDITS) {
            let (earlier, _) = Checkpoint::take(from, None, false).unwrap();
            sh(from, edit);
            let (_, changes) = Checkpoint::take(from, Some(&earlier), false).unwrap();
            let runs = Compare::of(changes.as_ref());
            runs.iter().for_each(|compare| rsync(from, to, *compare));
            assert_eq!(sh(to, LISTING), sh(from, LISTING), "{edit}");
            let lists =
                String::from_utf8(runs.iter().flat_map(|one| one.list()).copied().collect());
            assert!(!lists.unwrap().contains("deep"), "{edit}");
        }
    }
}
