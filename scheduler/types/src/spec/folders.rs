//! Folders of a machine that have a home, as volumes do.
//!
//! Each such folder has a named volume, its anchor, which the service mounts below [`Folder::ANCHORS`]. The scheduler
//! sees only this volume, so homes and moves need no rules for folders. On the folder's own machine, the anchor is empty
//! and stands for the folder. On any other machine, the anchor holds the data.

use std::path::{Component, Path};

use serde::{Deserialize, Serialize};

use super::{Mount, MountType, ServiceSpec};

/// These paths, and those below them, are parts of every machine.
const SYSTEM_TREES: [&str; 26] = [
    "/bin",
    "/boot",
    "/dev",
    "/etc/group",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/resolv.conf",
    "/etc/timezone",
    "/lib",
    "/proc",
    "/run",
    "/sbin",
    "/sys",
    "/tmp/.X11-unix",
    "/usr/bin",
    "/usr/lib",
    "/usr/sbin",
    "/usr/share/zoneinfo",
    "/var/lib/dbus",
    "/var/lib/docker/containers",
    "/var/log/journal",
    "/var/run",
];
/// These paths are parts of every machine, but people keep data below them.
const SYSTEM_ROOTS: [&str; 10] = [
    "/",
    "/etc",
    "/etc/ssl/certs",
    "/tmp",
    "/usr",
    "/usr/src",
    "/var",
    "/var/lib/docker",
    "/var/lib/docker/volumes",
    "/var/log",
];

const COMMON_ROOTS: [&str; 11] = [
    "/home",
    "/media",
    "/mnt",
    "/opt",
    "/root",
    "/srv",
    "/usr/local",
    "/usr/share",
    "/var/cache",
    "/var/lib",
    "/var/tmp",
];

/// A folder or file with a home. Bind mounts of this path, or of a path below it, use the data at that home.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct Folder {
    /// The absolute path.
    pub path: String,
    /// The id of the node that has the data at this path. Empty: no node has, so the data is always in the anchor.
    pub node: String,
    /// The target of the anchor's mount.
    pub anchor: String,
    /// Whether the data may move to other machines.
    pub moves: bool,
}

impl Folder {
    /// The beginning of the targets of anchors.
    pub const ANCHORS: &'static str = "/.shoal/";
    /// The ending of the name of an anchor whose folder could not move when it was first used.
    pub const FIXED: &'static str = "-fixed";
    /// The label of an anchor that names the path of its folder.
    pub const PATH_LABEL: &'static str = "com.docker.stack.folder";

    /// Whether a path is a part of every machine, and holds no data of an app.
    #[must_use]
    pub fn is_of_system(path: &str) -> bool {
        let path = Path::new(path);
        // Desktops mount disks there.
        !path.starts_with("/run/media")
            && (SYSTEM_TREES.iter().any(|tree| path.starts_with(tree))
                || SYSTEM_ROOTS.iter().any(|root| path == Path::new(root)))
    }

    /// Whether a path belongs to the machine as a whole, although apps may have their data below it.
    #[must_use]
    pub fn is_common_root(path: &Path) -> bool {
        Self::is_of_system(&path.to_string_lossy())
            || COMMON_ROOTS.iter().any(|root| path == Path::new(root))
            || path.parent() == Some(Path::new("/home"))
    }

    /// Whether a bind mount of another app shares the folder at `path`. A view from above, as of a backup program, does not.
    #[must_use]
    pub fn is_shared_by(path: &Path, mount: &Mount) -> bool {
        let source = Path::new(&mount.source);
        mount.kind == MountType::Bind
            && (source.starts_with(path)
                || (path.starts_with(source) && !mount.read_only && !Self::is_common_root(source)))
    }

    pub(super) fn is_valid(&self) -> bool {
        self.path.starts_with('/')
            && Path::new(&self.path)
                .components()
                .all(|part| part != Component::ParentDir)
            && !Self::is_of_system(&self.path)
            && self.anchor.starts_with(Self::ANCHORS)
    }
}

impl ServiceSpec {
    /// The label that asks for homes for folders and for volumes without a name. Its value is `all`, or their paths with
    /// commas in between. The API adds the mounts that this needs.
    pub const KEEP_LABEL: &'static str = "shoal.keep";

    /// Whether its tasks write to one of its folders, and that has copies.
    #[must_use]
    pub fn protects(&self, folder: &Folder) -> bool {
        let is_written = self
            .binds()
            .any(|mount| !mount.read_only && Path::new(&mount.source).starts_with(&folder.path));
        folder.moves && is_written && self.copies().is_some()
    }

    fn binds(&self) -> impl Iterator<Item = &Mount> {
        self.container()
            .mounts
            .iter()
            .filter(|mount| mount.kind == MountType::Bind)
    }

    /// Whether its tasks use the files in another app's folder.
    #[must_use]
    #[doc(hidden)]
    pub fn shares(&self, folder: &Folder) -> bool {
        let is_elsewhere = |path: &Path| {
            self.extras()
                .folders
                .iter()
                .any(|own| path.starts_with(&own.path) && own.node != folder.node)
        };
        self.binds().any(|mount| {
            Folder::is_shared_by(folder.path.as_ref(), mount)
                && !is_elsewhere(mount.source.as_ref())
        })
    }

    /// Whether [`Self::KEEP_LABEL`] covers a path. It may also name the target at which the path is mounted.
    #[must_use]
    pub fn keeps(&self, path: &Path) -> bool {
        let mut kept = self
            .labels
            .get(Self::KEEP_LABEL)
            .into_iter()
            .flat_map(|all| all.split(','));
        let is_target = |one: &str| {
            self.container().mounts.iter().any(|mount| {
                Path::new(&mount.source) == path && Path::new(&mount.target) == Path::new(one)
            })
        };
        kept.any(|one| {
            one == "all" || is_target(one) || (one.starts_with('/') && path.starts_with(one))
        })
    }
}
