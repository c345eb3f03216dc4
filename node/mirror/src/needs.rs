//! What a machine needs for a replica. Any replica may become the primary, so all need the same.

use std::{fs::File, path::Path, process::Command};

use crate::Error;

/// This much of a disk stays free for the agent and the engine, in bytes.
pub(crate) const SPARE_BYTES: u64 = 256 << 20;

/// Checks the kernel and the programs. This blocks.
///
/// # Errors
/// The first part that is missing.
pub fn check_machine() -> Result<(), Error> {
    let has_program = |name| Command::new(name).arg("-V").output().is_ok();
    let parts = [
        (
            rustix::process::geteuid().is_root(),
            "an agent that runs as root",
        ),
        (
            File::open("/dev/fuse").is_ok(),
            "FUSE in its kernel (modprobe fuse)",
        ),
        (
            File::open("/dev/loop-control").is_ok(),
            "loop devices in its kernel (modprobe loop)",
        ),
        (
            has_program("mke2fs") && has_program("resize2fs"),
            "mke2fs and resize2fs (apt install e2fsprogs)",
        ),
        (has_program("losetup"), "losetup (apt install mount)"),
    ];
    parts
        .into_iter()
        .find(|(is_there, _)| !is_there)
        .map_or(Ok(()), |(_, part)| Err(Error::Lacks(part)))
}

/// Checks that the disk with a folder has room for so many more bytes.
///
/// # Errors
/// If it has not.
pub fn check_room(folder: &Path, bytes: u64) -> Result<(), Error> {
    let (free, needed) = (free_bytes(folder), bytes.saturating_add(SPARE_BYTES));
    if bytes == 0 || free >= needed {
        Ok(())
    } else {
        Err(Error::NoRoom { free, needed })
    }
}

pub(crate) fn free_bytes(folder: &Path) -> u64 {
    let disk = folder
        .ancestors()
        .find_map(|path| rustix::fs::statvfs(path).ok());
    disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}
