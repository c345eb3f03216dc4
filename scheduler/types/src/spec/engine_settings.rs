//! The fields of an engine's `HostConfig` that a service may set directly, and how far each reaches into the machine.

use serde_json::Value;

/// What a setting can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Only the container.
    Container,
    /// It weakens the container's isolation, or gives the container priority over others.
    Privileges,
    /// Devices of the machine.
    Devices,
    /// Any container of the machine, or the limits that a quota counts.
    Everything,
}

/// Options of a tmpfs that affect only the container.
const HARMLESS_TMPFS: [&str; 12] = [
    "", "exec", "gid", "mode", "noatime", "nodev", "noexec", "nosuid", "ro", "rw", "size", "uid",
];

pub(super) fn is_known(name: &str) -> bool {
    reach(name, &Value::Null).is_some()
}

/// What a setting with this value can affect. `None`: a service can't have this setting.
#[must_use]
pub fn reach(name: &str, value: &Value) -> Option<Reach> {
    let is_harmless = match name {
        "ShmSize" | "MemoryReservation" | "MemorySwappiness" | "CpusetCpus" => true,
        "CpuShares" => value.as_u64().is_some_and(|shares| shares <= 1_024),
        "IpcMode" | "PidMode" | "UTSMode" | "UsernsMode" | "CgroupnsMode" => match value.as_str() {
            Some("private" | "shareable" | "none") => true,
            Some("host") => false,
            _ => return Some(Reach::Everything),
        },
        "SecurityOpt" => value
            .as_array()
            .is_some_and(|options| options.iter().all(forbids_new_privileges)),
        "Tmpfs" => value
            .as_object()
            .is_some_and(|all| all.values().all(is_harmless_tmpfs)),
        "Runtime" | "Annotations" | "MaskedPaths" | "ReadonlyPaths" | "OomKillDisable"
        | "MemorySwap" | "StorageOpt" | "BlkioWeight" | "CpuRealtimePeriod"
        | "CpuRealtimeRuntime" => false,
        "DeviceCgroupRules"
        | "DeviceRequests"
        | "BlkioWeightDevice"
        | "BlkioDeviceReadBps"
        | "BlkioDeviceWriteBps"
        | "BlkioDeviceReadIOps"
        | "BlkioDeviceWriteIOps" => return Some(Reach::Devices),
        "CgroupParent" | "CpuPeriod" | "CpuQuota" | "NetworkMode" | "VolumesFrom"
        | "VolumeDriver" => {
            return Some(Reach::Everything);
        }
        _ => return None,
    };
    Some(if is_harmless {
        Reach::Container
    } else {
        Reach::Privileges
    })
}

fn forbids_new_privileges(option: &Value) -> bool {
    let rest = option
        .as_str()
        .and_then(|text| text.strip_prefix("no-new-privileges"));
    matches!(rest, Some("" | ":true" | "=true"))
}

fn is_harmless_tmpfs(options: &Value) -> bool {
    let is_harmless =
        |option: &str| HARMLESS_TMPFS.contains(&option.split('=').next().unwrap_or(option));
    options
        .as_str()
        .is_some_and(|options| options.split(',').all(is_harmless))
}
