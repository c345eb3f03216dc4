//! The ext4 in an image: creates, mounts, flushes and enlarges it, with the programs of e2fsprogs and util-linux.

use std::{
    ffi::OsStr,
    fs, io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use rustix::mount::{UnmountFlags, unmount};

use crate::{
    Error, Place,
    device::Disk,
    image::{self, Image, REGION},
};

const SIZE_MIN: u64 = 2 << 30;
/// An image grows when this share of its blocks or inodes is used.
const FULL_PERCENT: u64 = 70;
/// `s_state` in the superblock, and its flag `EXT4_ERROR_FS`.
const STATE_OFFSET: u64 = 1_024 + 0x3a;
const HAS_ERRORS: u8 = 2;
/// A link that is made and removed, to see whether ext4 takes writes. It needs no free block.
const PROBE: &str = "probe";

/// A commit waits for the dirty pages of other files. So a large upload may have only so many bytes of them.
const DIRTY_MAX: &str = "2097152";
/// The file that names the loop device with that limit, which would outlast the mount.
const LIMITED: &str = "limited";

/// Linux before 6.2 lacks these settings, and a container may not change them.
fn limit_dirty_pages(device: &str, is_limited: bool) {
    let settings = if is_limited {
        [("strict_limit", "1"), ("max_bytes", DIRTY_MAX)]
    } else {
        [("strict_limit", "0"), ("max_ratio", "100")]
    };
    for (name, value) in settings {
        let _ = fs::write(settings_of(device).join("bdi").join(name), value);
    }
}

fn settings_of(device: &str) -> PathBuf {
    Path::new("/sys/block").join(device.trim_start_matches("/dev/"))
}

/// The size of a new image for data of so many bytes.
#[must_use]
pub fn size_for(data: u64) -> u64 {
    (data.saturating_mul(2) / REGION * REGION).max(SIZE_MIN)
}

fn run(program: &str, options: &[&str], paths: &[&dyn AsRef<OsStr>]) -> Result<String, Error> {
    let output = Command::new(program)
        .args(options)
        .args(paths)
        .stdin(Stdio::null())
        .output();
    let said = match output {
        Ok(output) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
        }
        Ok(output) => Vec::from_iter(
            String::from_utf8_lossy(&output.stderr)
                .split_whitespace()
                .take(40),
        )
        .join(" "),
        Err(error) => error.to_string(),
    };
    Err(Error::Program {
        program: program.to_owned(),
        said,
    })
}

pub(crate) fn format(image: &Image, size: u64) -> Result<(), Error> {
    image.reserve(size)?;
    // A new file has only zeros.
    let lazy = "nodiscard,lazy_itable_init=1,lazy_journal_init=1";
    run(
        "mke2fs",
        &[
            "-qF", "-t", "ext4", "-T", "default", "-b", "4096", "-m", "0", "-E", lazy,
        ],
        &[&image.folder.join(image::FILE)],
    )?;
    // mke2fs may have punched holes.
    image.reserve(size)
}

pub(crate) fn device_file(place: &Place) -> PathBuf {
    place.run.join("device")
}

/// Removes the mounts of a helper that has ended.
pub(crate) fn clean_up(place: &Place) {
    for path in [place.mount_point(), device_file(place)] {
        while unmount(&path, UnmountFlags::DETACH).is_ok() {}
    }
    // If the device is in use, it may be that of another mirror by now.
    if let Ok(device) = fs::read_to_string(place.run.join(LIMITED))
        && !settings_of(&device).join("loop").exists()
    {
        limit_dirty_pages(&device, false);
    }
    // So nothing can write there by mistake. This fails if it was never mounted.
    let _ = fs::remove_dir(place.mount_point());
}

pub(crate) fn flush(point: &Path) -> Result<(), Error> {
    run("sync", &["-f"], &[&point]).map(drop)
}

/// Mounts the device file of a place read-only.
pub(crate) fn mount_snapshot(place: &Place) -> Result<(), Error> {
    let (point, file) = (place.mount_point(), device_file(place));
    refresh_size(&file)?;
    // With `ro`, the loop device would refuse the replay of the journal.
    run(
        "mount",
        &["-t", "ext4", "-o", "loop,noatime,noinit_itable"],
        &[&file, &point],
    )?;
    run("mount", &["-o", "remount,ro"], &[&point]).map(drop)
}

/// Removes the folder of such a place, however far its mounts have come.
pub(crate) fn unmount_snapshot(folder: &Path) {
    let place = Place::new(PathBuf::new(), folder.to_owned());
    let (point, file) = (place.mount_point(), device_file(&place));
    for path in [&point, &file] {
        let _ = run("umount", &["--lazy", "--no-canonicalize"], &[path]);
    }
    let _ = (
        fs::remove_dir(point),
        fs::remove_file(file),
        fs::remove_dir(folder),
    );
}

/// A mounted image.
pub(crate) struct Mount {
    point: PathBuf,
    file: PathBuf,
    /// The loop device. It ends with the mount.
    device: String,
    /// The number of errors of ext4 at the last write that has succeeded.
    errors: Option<String>,
}

impl Mount {
    pub(crate) fn new(place: &Place, disk: &dyn Disk) -> Result<Self, Error> {
        let (point, file) = (place.mount_point(), device_file(place));
        fs::create_dir_all(&point)?;
        refresh_size(&file)?;
        let mut state = [0];
        disk.read(STATE_OFFSET, &mut state)?;
        if state[0] & HAS_ERRORS != 0 {
            // It also fails when it has repaired something. The kernel decides whether the result can be mounted.
            let _ = run("e2fsck", &["-p"], &[&file]);
        }
        run(
            "mount",
            &[
                "-t",
                "ext4",
                "-o",
                "loop,noatime,noinit_itable,errors=remount-ro",
            ],
            &[&file, &point],
        )?;
        let device = run("findmnt", &["-fno", "SOURCE", "--mountpoint"], &[&point])?;
        // Without this, older kernels send each page by itself, which is only slower.
        let _ = run("losetup", &["--direct-io=on"], &[&device]);
        fs::write(place.run.join(LIMITED), &device)?;
        limit_dirty_pages(&device, true);
        Ok(Self {
            point,
            file,
            device,
            errors: Some("0\n".to_owned()),
        })
    }

    /// Fails if ext4 has given up after an error.
    pub(crate) fn flush(&mut self) -> Result<(), Error> {
        if rustix::fs::statvfs(&self.point)
            .is_ok_and(|usage| usage.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY))
        {
            return Err(Error::ReadOnly);
        }
        // Linux 6.12 keeps such a mount writable, and lets flushes succeed. Only a write tells.
        let name = self.device.trim_start_matches("/dev/");
        let errors = fs::read_to_string(format!("/sys/fs/ext4/{name}/errors_count")).ok();
        if errors != self.errors {
            let probe = self.point.join(PROBE);
            run("sh", &["-c", r#"ln -sfn . "$0" && rm "$0""#], &[&probe])
                .map_err(|_| Error::ReadOnly)?;
            self.errors = errors;
        }
        flush(&self.point)
    }

    /// The size that the image needs, if the file system must grow. `size`: the present one.
    pub(crate) fn needed_size(&self, size: u64, least: u64) -> Result<Option<u64>, Error> {
        let usage = rustix::fs::statvfs(&self.point).map_err(io::Error::from)?;
        let is_full = [
            (usage.f_bavail, usage.f_blocks),
            (usage.f_ffree, usage.f_files),
        ]
        .iter()
        .any(|(free, all)| free * 100 < all * (100 - FULL_PERCENT));
        // The last growth was interrupted.
        let is_behind = usage.f_blocks * usage.f_frsize < size / 4 * 3;
        Ok(match least > size || (is_full && !is_behind) {
            true => Some(least.max(size + size / 2).next_multiple_of(REGION)),
            false => is_behind.then_some(size),
        })
    }

    /// Lets the file system fill the image.
    pub(crate) fn grow(&self) -> Result<(), Error> {
        refresh_size(&self.file)?;
        run("losetup", &["--set-capacity"], &[&self.device])?;
        run("resize2fs", &[], &[&self.device]).map(drop)
    }

    pub(crate) fn end(mut self) -> Result<(), Error> {
        self.flush()?;
        limit_dirty_pages(&self.device, false);
        run("umount", &["--lazy"], &[&self.point, &self.file]).map(drop)
    }
}

/// Linux 6.12 gives a loop device the size that it last saw of its file, which is 0 at first.
fn refresh_size(file: &Path) -> Result<(), Error> {
    run("stat", &["-c", "%s"], &[&file]).map(drop)
}
