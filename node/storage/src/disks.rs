//! Examines the disk with a path, without writing to it. All of this blocks.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use nix::{
    libc,
    sys::{
        stat::{major, minor},
        statvfs::{FsFlags, statvfs},
    },
};

use crate::files;

/// A disk with less room is full. PostgreSQL stops if it can't get 16 MiB at once.
const ROOM_MIN: u128 = 32 << 20;
/// How many entries of a folder are searched for a file to open.
const ENTRIES_MAX: usize = 32;

/// Why programs can't write to a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Defect {
    #[error("is full")]
    Full,
    #[error("is read-only")]
    ReadOnly,
    #[error("can't be read")]
    Unreadable,
}

pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(libc::EIO | libc::EUCLEAN | libc::EBADMSG)
    )
}

/// A container may have replaced the file with a link or a pipe.
fn open(file: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(file)
}

/// `None` also if the path does not exist.
pub(crate) fn defect_at(path: &Path) -> Option<Defect> {
    // A file system that was shut down still lists its folders from memory, but opens no file.
    let mut entries = 0..ENTRIES_MAX;
    let opened = files::walk(path, |entry, found, _| {
        match (found.is_file(), entries.next()) {
            (false, Some(_)) => Ok(false),
            (false, None) => Err(io::ErrorKind::Interrupted.into()),
            (true, _) => {
                open(&files::below(path, entry)).and(Err(io::ErrorKind::Interrupted.into()))
            }
        }
    });
    if opened.is_err_and(|error| is_damage(&error)) {
        return Some(Defect::Unreadable);
    }
    let disk = statvfs(path).ok()?;
    let [free, size] = [disk.blocks_available(), disk.blocks()]
        .map(|blocks| u128::from(blocks) * u128::from(disk.fragment_size()));
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    if disk.flags().contains(FsFlags::ST_RDONLY) || has_given_up(&mounts, &device_of(path)?) {
        return Some(Defect::ReadOnly);
    }
    let lacks_inodes = disk.files() > 0 && disk.files_available() == 0;
    (free < ROOM_MIN.min(size / 20) || lacks_inodes).then_some(Defect::Full)
}

/// After an error, newer kernels refuse writes to ext4 without marking it as read-only.
fn has_given_up(mounts: &str, device: &str) -> bool {
    let own = mounts
        .lines()
        .filter(|line| line.split(' ').nth(2) == Some(device));
    own.filter_map(|line| line.rsplit(' ').next())
        .flat_map(|options| options.split(','))
        .any(|option| matches!(option, "emergency_ro" | "shutdown"))
}

/// Reads everything below a path. Returns the first file that the disk fails to read, or the path itself.
pub(crate) fn bad_file(path: &Path) -> Option<PathBuf> {
    let mut bad = path.to_owned();
    let walked = files::walk(path, |entry, found, _| {
        let file = files::below(path, entry);
        let read = found
            .is_file()
            .then(|| io::copy(&mut open(&file)?, &mut io::sink()));
        match read {
            Some(Err(error)) if is_damage(&error) => {
                bad = file;
                Err(error)
            }
            _ => Ok(false),
        }
    });
    walked.is_err_and(|error| is_damage(&error)).then_some(bad)
}

pub(crate) fn device_of(path: &Path) -> Option<String> {
    let device = path.metadata().ok()?.dev();
    Some(format!("{}:{}", major(device), minor(device)))
}

/// Whether two paths would be lost with the same disk, also if they are on different partitions, logical volumes, subvolumes or datasets.
pub(crate) fn share_a_disk(one: &Path, other: &Path) -> bool {
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let [one, other] = [one, other].map(|path| {
        let real = path.canonicalize().unwrap_or_default();
        let pooled = pool_of(Path::new("/sys"), &mounts, &real);
        let own = device_of(path).map(|device| Path::new("/sys/dev/block").join(device));
        Vec::from_iter(pooled.iter().chain(&own).flat_map(|one| disks_below(one)))
    });
    one.iter().any(|disk| other.contains(disk))
}

/// The devices of the btrfs with a path, or a name for its pool of ZFS. Each of their subvolumes and datasets has a device number
/// that names no disk.
fn pool_of(sys: &Path, mounts: &str, path: &Path) -> Vec<PathBuf> {
    let around = mounts.lines().filter_map(|line| {
        let (fields, system) = line.split_once(" - ")?;
        let folder = fields.split(' ').nth(4)?.replace("\\040", " ");
        let mut system = system.split(' ');
        let found = (folder.len(), system.next()?, system.next()?);
        path.starts_with(folder).then_some(found)
    });
    // Of two mounts on one folder, the later one covers the other.
    match around.max_by_key(|(depth, ..)| *depth) {
        Some((_, "zfs", dataset)) => Vec::from_iter(dataset.split('/').next().map(PathBuf::from)),
        Some((_, "btrfs", source)) => {
            let source = Path::new(source);
            let source = source.canonicalize().unwrap_or_else(|_| source.to_owned());
            let name = source.file_name().unwrap_or_default();
            let systems = fs::read_dir(sys.join("fs/btrfs"))
                .into_iter()
                .flatten()
                .flatten();
            let mut lists = systems.map(|system| system.path().join("devices"));
            let list = lists.find(|list| list.join(name).exists());
            let devices = list.into_iter().flat_map(fs::read_dir).flatten().flatten();
            let named = sys.join("class/block").join(name);
            devices.map(|one| one.path()).chain([named]).collect()
        }
        _ => Vec::new(),
    }
}

/// `device`: the folder of a block device in `/sys`. If there is no such folder, it stands for itself.
fn disks_below(device: &Path) -> Vec<PathBuf> {
    let mut device = device.canonicalize().unwrap_or_else(|_| device.to_owned());
    if device.join("partition").exists() {
        device.pop();
    }
    let parts = fs::read_dir(device.join("slaves"))
        .into_iter()
        .flatten()
        .flatten();
    parts
        .flat_map(|part| disks_below(&part.path()))
        .chain([device])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_options_of_the_own_file_system_count() {
        let mounts = "1 0 7:0 / /srv rw - ext4 /dev/loop0 rw,emergency_ro\n2 0 7:1 / /shutdown rw - ext4 /dev/loop1 rw,errors=remount-ro";
        assert_eq!(
            ["7:0", "7:1"].map(|device| has_given_up(mounts, device)),
            [true, false]
        );
    }

    #[test]
    fn subvolumes_and_datasets_are_on_the_disks_of_their_pools() {
        let sys = tempfile::tempdir().unwrap();
        let devices = sys.path().join("fs/btrfs/id/devices");
        for name in ["one", "two"] {
            fs::create_dir_all(devices.join(name)).unwrap();
        }
        let mounts = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 0:40 /@ /my\\040disk rw shared:1 - btrfs /none/one rw\n\
            3 1 0:41 / /tank/a rw - zfs tank/a rw\n4 1 0:42 / /tank/b rw - zfs tank/b rw\n5 3 8:2 / /tank/a/usb rw - ext4 /dev/sdb1 rw";
        let pool = |path| pool_of(sys.path(), mounts, Path::new(path));
        assert!(pool("/my disk/apps").contains(&devices.join("two")));
        assert_eq!(
            [pool("/tank/a/x"), pool("/tank/b")],
            [[Path::new("tank")]; 2]
        );
        assert!(pool("/tank/a/usb/x").is_empty() && pool("/tank/another").is_empty());
    }

    #[test]
    fn a_logical_volume_on_a_partition_is_on_that_disk() {
        let sys = tempfile::tempdir().unwrap();
        let sys = sys.path().canonicalize().unwrap();
        for folder in ["sda/sda2/partition", "dm-0/slaves"] {
            fs::create_dir_all(sys.join(folder)).unwrap();
        }
        std::os::unix::fs::symlink(sys.join("sda/sda2"), sys.join("dm-0/slaves/sda2")).unwrap();
        assert_eq!(
            disks_below(&sys.join("dm-0")),
            [sys.join("sda"), sys.join("dm-0")]
        );
    }
}
