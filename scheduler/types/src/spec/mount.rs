//! The mounts of a container: volumes, folders of the machine, and tmpfs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::json::null_default;

/// A mount in the container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Mount {
    /// The kind of mount.
    #[serde(rename = "Type", deserialize_with = "null_default")]
    pub kind: MountType,
    /// Volume name or host path. Empty for an anonymous volume and for tmpfs.
    #[serde(deserialize_with = "null_default")]
    pub source: String,
    /// Path in the container.
    #[serde(deserialize_with = "null_default")]
    pub target: String,
    /// Whether the container may not write to it.
    #[serde(deserialize_with = "null_default")]
    pub read_only: bool,
    /// Options of a bind mount.
    pub bind_options: Option<BindOptions>,
    /// Options of a volume.
    pub volume_options: Option<VolumeOptions>,
    /// Options of a tmpfs.
    pub tmpfs_options: Option<TmpfsOptions>,
}

impl Mount {
    /// Whether the mount is a volume whose data exists on one node only: a writable named volume of the local driver
    /// without driver options. (Driver options are used for NFS and similar storage.)
    #[must_use]
    pub fn is_local_data(&self) -> bool {
        self.is_local_volume() && !self.read_only
    }

    /// Whether its content may differ between nodes: a local volume, or a folder or device of the node.
    #[must_use]
    pub fn is_of_node(&self) -> bool {
        self.is_local_volume() || self.kind == MountType::Bind
    }

    /// Whether this is a named volume of which each node has its own copy.
    #[must_use]
    pub fn is_local_volume(&self) -> bool {
        self.is_plain_volume() && !self.is_shared()
    }

    /// Whether this is a named volume of the local driver without driver options.
    pub(super) fn is_plain_volume(&self) -> bool {
        self.kind == MountType::Volume
            && !self.source.is_empty()
            && self
                .volume_options
                .as_ref()
                .and_then(|options| options.driver_config.as_ref())
                .is_none_or(|driver| {
                    matches!(driver.name.as_str(), "" | "local") && driver.options.is_empty()
                })
    }
}

/// Docker's mount types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MountType {
    /// A path of the host.
    Bind,
    /// A volume of a volume driver.
    #[default]
    Volume,
    /// A file system in memory.
    Tmpfs,
    /// A named pipe of Windows.
    Npipe,
    /// A CSI volume.
    Cluster,
    /// A type that this version doesn't know.
    #[serde(other)]
    Unknown,
}

/// Options of a bind mount.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BindOptions {
    /// Mount propagation.
    #[serde(deserialize_with = "null_default")]
    pub propagation: String,
    /// Create the path on the host if it is missing.
    #[serde(deserialize_with = "null_default")]
    pub create_mountpoint: bool,
    /// Don't include mounts below the source.
    #[serde(deserialize_with = "null_default", skip_serializing_if = "is_false")]
    pub non_recursive: bool,
    /// Keep mounts below the source writable, although the mount itself is read-only.
    #[serde(deserialize_with = "null_default", skip_serializing_if = "is_false")]
    pub read_only_non_recursive: bool,
    /// Fail if mounts below the source can't be made read-only as well.
    #[serde(deserialize_with = "null_default", skip_serializing_if = "is_false")]
    pub read_only_force_recursive: bool,
}

/// Whether to leave a field out of the JSON. Specs that don't use the field then keep their `template_hash`.
fn is_false(given: &bool) -> bool {
    !given
}

/// Options of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeOptions {
    /// Don't copy files from the image into the new volume.
    #[serde(deserialize_with = "null_default")]
    pub no_copy: bool,
    /// Labels of the volume.
    #[serde(deserialize_with = "null_default")]
    pub labels: BTreeMap<String, String>,
    /// The volume driver. `None`: the local one.
    pub driver_config: Option<DriverConfig>,
    /// The folder of the volume to mount. Empty: the whole volume.
    #[serde(
        deserialize_with = "null_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub subpath: String,
}

/// A driver with its options.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DriverConfig {
    /// Name of the driver.
    #[serde(deserialize_with = "null_default")]
    pub name: String,
    /// Options of the driver.
    #[serde(deserialize_with = "null_default")]
    pub options: BTreeMap<String, String>,
}

/// Options of a tmpfs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TmpfsOptions {
    /// Size limit in bytes. 0: no limit.
    #[serde(deserialize_with = "null_default")]
    pub size_bytes: u64,
    /// File mode.
    #[serde(deserialize_with = "null_default")]
    pub mode: u32,
}
