//! What a container gets of its machine: devices, graphics cards, all privileges, and Docker's socket. Swarm's specs have
//! no fields for these, so they are labels of the service.

use super::{Mount, MountType, ServiceSpec, SpecError};

/// The paths of the engine's socket.
const ENGINE_SOCKETS: [&str; 2] = ["/var/run/docker.sock", "/run/docker.sock"];
/// A machine has this device if NVIDIA's driver is loaded.
const GPU_DEVICE: &str = "/dev/nvidiactl";
/// The maximum number of devices of one service.
const DEVICES_MAX: usize = 32;

/// A device of the machine that a container may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Device<'a> {
    /// Its path on the machine.
    pub source: &'a str,
    /// Its path in the container.
    pub target: &'a str,
    /// Some of the letters `r` (read), `w` (write) and `m` (mknod).
    pub permissions: &'a str,
}

/// How many graphics cards a container gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gpus {
    /// All that the machine has.
    All,
    /// This number, at least 1.
    Count(u16),
}

impl<'a> Device<'a> {
    /// Reads the form of `docker run --device`: `SOURCE[:TARGET][:PERMISSIONS]`.
    fn parse(text: &'a str) -> Result<Self, String> {
        let are_permissions =
            |text: &str| !text.is_empty() && text.chars().all(|one| "rwm".contains(one));
        let (source, target, permissions) = match text.split(':').collect::<Vec<_>>()[..] {
            [source] => (source, source, "rwm"),
            [source, permissions] if are_permissions(permissions) => (source, source, permissions),
            [source, target] => (source, target, "rwm"),
            [source, target, permissions] if are_permissions(permissions) => {
                (source, target, permissions)
            }
            _ => ("", "", ""),
        };
        let is_plain =
            source.len() < 256 && !source.contains("..") && !text.contains(char::is_control);
        match source.starts_with("/dev/") && is_plain && target.starts_with('/') {
            true => Ok(Self {
                source,
                target,
                permissions,
            }),
            false => Err(format!(
                "{text:?} is no device: write /dev/NAME, or /dev/NAME:/PATH/IN/CONTAINER, perhaps followed by :rw"
            )),
        }
    }
}

/// The names in a path, without `.` and `..`.
fn parts_of(path: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts
}

impl ServiceSpec {
    /// The label for Compose's `devices`, separated by commas.
    pub const DEVICES_LABEL: &'static str = "shoal.devices";
    /// The label for Compose's `privileged`.
    pub const PRIVILEGED_LABEL: &'static str = "shoal.privileged";
    /// The label for Compose's `group_add`, separated by commas. `docker stack deploy` refuses that key.
    pub const GROUPS_LABEL: &'static str = "shoal.group_add";
    /// The label for Compose's `gpus`: `all`, or a number.
    pub const GPUS_LABEL: &'static str = "shoal.gpus";
    /// The label for Compose's `x-shoal.socket`: `cluster` or `engine`.
    pub const SOCKET_LABEL: &'static str = "shoal.socket";
    pub(super) const HOST_ACCESS_LABELS: [&'static str; 5] = [
        Self::DEVICES_LABEL,
        Self::GPUS_LABEL,
        Self::GROUPS_LABEL,
        Self::PRIVILEGED_LABEL,
        Self::SOCKET_LABEL,
    ];

    /// The devices that its containers get.
    #[must_use]
    pub fn devices(&self) -> Vec<Device<'_>> {
        self.read_devices().ok().flatten().unwrap_or_default()
    }

    /// The graphics cards that its containers get.
    #[must_use]
    pub fn gpus(&self) -> Option<Gpus> {
        self.read_gpus().ok().flatten()
    }

    /// The paths of the devices that a machine must have to run its tasks.
    pub fn needed_devices(&self) -> impl Iterator<Item = &str> {
        let devices = self.devices().into_iter().map(|device| device.source);
        devices.chain(self.gpus().map(|_| GPU_DEVICE))
    }

    /// Whether its containers get all capabilities and all devices.
    #[must_use]
    pub fn is_privileged(&self) -> bool {
        self.labels
            .get(Self::PRIVILEGED_LABEL)
            .is_some_and(|value| value == "true")
    }

    /// The additional groups of its containers' user.
    #[must_use]
    pub fn groups(&self) -> Vec<String> {
        let added = self
            .labels
            .get(Self::GROUPS_LABEL)
            .into_iter()
            .flat_map(|value| items(value));
        self.container()
            .groups
            .iter()
            .cloned()
            .chain(added.map(str::to_owned))
            .collect()
    }

    /// Whether a mount names Docker's socket, and the container gets Shoal's socket instead.
    #[must_use]
    pub fn gets_cluster_socket(&self, mount: &Mount) -> bool {
        let wants_engine = self
            .labels
            .get(Self::SOCKET_LABEL)
            .is_some_and(|value| value == "engine");
        mount.kind == MountType::Bind
            && ENGINE_SOCKETS
                .iter()
                .any(|socket| parts_of(socket) == parts_of(&mount.source))
            && !wants_engine
    }

    fn read_devices(&self) -> Result<Option<Vec<Device<'_>>>, SpecError> {
        self.read_label(Self::DEVICES_LABEL, |value| match items(value).count() {
            0..=DEVICES_MAX => items(value).map(Device::parse).collect(),
            _ => Err(format!("a service can have at most {DEVICES_MAX} devices")),
        })
    }

    fn read_gpus(&self) -> Result<Option<Gpus>, SpecError> {
        self.read_label(Self::GPUS_LABEL, |value| match (value, value.parse()) {
            ("all", _) => Ok(Gpus::All),
            (_, Ok(count @ 1..)) => Ok(Gpus::Count(count)),
            _ => Err("it can be all, or a number from 1".to_owned()),
        })
    }

    pub(super) fn check_host_access(&self) -> Result<(), SpecError> {
        self.read_devices()?;
        self.read_gpus()?;
        for (label, [one, other]) in [
            (Self::PRIVILEGED_LABEL, ["true", "false"]),
            (Self::SOCKET_LABEL, ["cluster", "engine"]),
        ] {
            self.read_label(label, |value| match value == one || value == other {
                true => Ok(()),
                false => Err(format!("it can be {one} or {other}")),
            })?;
        }
        Ok(())
    }
}

/// The items of a list with commas.
pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labelled(label: &str, value: &str) -> ServiceSpec {
        ServiceSpec {
            labels: [(label.into(), value.into())].into(),
            ..ServiceSpec::default()
        }
    }

    #[test]
    fn devices_have_the_forms_of_docker_run() {
        let spec = labelled("shoal.devices", "/dev/a, /dev/b:r,/dev/c:/d,/dev/e:/f:rw");
        let read: Vec<_> = spec
            .devices()
            .iter()
            .map(|one| [one.source, one.target, one.permissions])
            .collect();
        assert_eq!(
            read,
            [
                ["/dev/a", "/dev/a", "rwm"],
                ["/dev/b", "/dev/b", "r"],
                ["/dev/c", "/d", "rwm"],
                ["/dev/e", "/f", "rw"]
            ]
        );
        assert_eq!(
            labelled("shoal.gpus", "2")
                .needed_devices()
                .collect::<Vec<_>>(),
            [GPU_DEVICE]
        );
    }

    #[test]
    fn wrong_values_are_refused() {
        for (label, value) in [
            ("shoal.devices", "ttyUSB0"),
            ("shoal.devices", "/dev/../etc/shadow"),
            ("shoal.devices", "/dev/a:b"),
            ("shoal.devices", "/dev/a:/b:x"),
            ("shoal.devices", &"/dev/a,".repeat(33)),
            ("shoal.gpus", "0"),
            ("shoal.privileged", "yes"),
            ("shoal.socket", "docker"),
        ] {
            let error = labelled(label, value).check_host_access().unwrap_err();
            assert!(
                error
                    .to_string()
                    .starts_with(&format!("invalid label {label}={value}: ")),
                "{error}"
            );
        }
    }
}
