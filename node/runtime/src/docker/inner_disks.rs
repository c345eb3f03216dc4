//! Tells the disks that are mounted in a folder from network and FUSE mounts.

use std::path::Path;

use shoal_host::mount_table::MountTable;

/// Whether a mount has the files of a server or a program. Copies leave these out.
pub(super) fn is_remote(mounts: &MountTable, point: &Path) -> bool {
    let kind = mounts
        .around(point)
        .and_then(|(_, kind)| kind.split('.').next());
    matches!(
        kind,
        Some("9p" | "afs" | "ceph" | "cifs" | "fuse" | "nfs" | "nfs4" | "smb3")
    )
}

/// The mount points of the disks in a folder.
pub fn disks_inside<'a>(
    mounts: &'a MountTable,
    folder: &'a Path,
) -> impl Iterator<Item = &'a Path> {
    mounts
        .inside(folder)
        .filter(|point| !is_remote(mounts, point))
}
