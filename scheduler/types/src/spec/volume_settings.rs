//! The settings of a volume: whether it has copies on other machines, and whether all machines share it.
//!
//! They are labels of the volume in a service's mount. Compose's `x-shoal` on a volume sets the same labels.

use std::{collections::BTreeMap, time::Duration};

use super::{DataPolicy, Mount, ServiceSpec, SpecError, quantity};

/// The beginning of the labels with settings.
const OWN: &str = "shoal.";
/// The names of all settings, without [`OWN`].
const SETTINGS: [&str; 10] = [
    "before",
    "copies",
    "every",
    "limit",
    "mirror",
    "pause",
    "pause_share",
    "restore_after",
    "shared",
    "together",
];
const COPIES_MAX: usize = 8;
const EVERY: Duration = Duration::from_secs(300);
const RESTORE_AFTER: Duration = Duration::from_secs(600);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The shortest `every` and `restore_after`.
const SPAN_MIN: Duration = Duration::from_secs(10);
/// The name of a shared volume and [`SERVER_ENDING`] must fit into the name of a service.
const SHARED_NAME_MAX: usize = 56;
const SERVER_ENDING: &str = ".shared";

/// How the copies of a volume are made and restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copies {
    /// How many other machines keep a copy.
    pub count: usize,
    /// The time between two snapshots.
    pub every: Duration,
    /// If the machine with the volume is gone for this long, a copy is restored. `None`: only users restore copies.
    pub restore_after: Option<Duration>,
    /// A shell command that runs in the tasks before each snapshot.
    pub before: Option<String>,
    /// How long the tasks may be paused for a snapshot. Zero: they are not paused.
    pub pause_max: Duration,
    /// The maximum rate, in bytes per second. 0: no limit.
    pub rate_max: u64,
}

impl Mount {
    /// The label of a volume that all machines share. Its value is `true` or `false`.
    pub const SHARED_LABEL: &'static str = "shoal.shared";

    /// The label of a volume that Shoal has named, because it had no name.
    pub const ANONYMOUS_LABEL: &'static str = "com.docker.stack.anonymous";

    /// The labels of the volume.
    #[must_use]
    pub fn volume_labels(&self) -> BTreeMap<String, String> {
        let options = self.volume_options.as_ref();
        options.map(|one| one.labels.clone()).unwrap_or_default()
    }

    fn setting(&self, name: &str) -> Option<&str> {
        let labels = &self.volume_options.as_ref()?.labels;
        let mut labels = labels.iter();
        let found = labels.find(|(label, _)| label.strip_prefix(OWN) == Some(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Whether this is one volume for the tasks on all machines.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.is_plain_volume() && self.setting("shared") == Some("true")
    }

    /// The settings for the volume's copies. `None`: it has no copies, or a setting is not valid.
    #[must_use]
    pub fn copies(&self) -> Option<Copies> {
        self.read_copies().ok().flatten()
    }

    fn span(&self, name: &str, default: Duration, min: Duration) -> Result<Duration, String> {
        let Some(text) = self.setting(name) else {
            return Ok(default);
        };
        let span = quantity::duration(text).and_then(|span| u64::try_from(span).ok());
        match span.map(Duration::from_nanos) {
            Some(span) if span >= min => Ok(span),
            Some(_) => Err(format!("{name} must be at least {}s", min.as_secs())),
            None => Err(format!("{name} must be a time such as 5m, not {text:?}")),
        }
    }

    fn flag(&self, name: &str) -> Result<bool, String> {
        match self.setting(name) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(other) => Err(format!("{name} must be true or false, not {other:?}")),
        }
    }

    fn pause_percent(&self) -> Result<Option<u32>, String> {
        let read = |text: &str| {
            let percent = text
                .strip_suffix('%')
                .and_then(|number| number.parse().ok());
            percent
                .filter(|percent| (1..=100).contains(percent))
                .ok_or_else(|| format!("pause_share must be from 1% to 100%, not {text:?}"))
        };
        self.setting("pause_share").map(read).transpose()
    }

    fn read_copies(&self) -> Result<Option<Copies>, String> {
        let Some(text) = self.setting("copies") else {
            let mut others = SETTINGS.iter().filter(|name| **name != "shared");
            return match others.find(|name| self.setting(name).is_some()) {
                Some(name) => Err(format!("{name} has no effect without copies")),
                None => Ok(None),
            };
        };
        let count = text.parse().ok().filter(|count| *count <= COPIES_MAX);
        let count = count.ok_or_else(|| {
            format!("copies must be a number from 0 to {COPIES_MAX}, not {text:?}")
        })?;
        let before = self.setting("before").map(str::to_owned);
        // An automatic restore starts the app on its own files, and not on the dump.
        let pause_max = match before {
            Some(_) if self.setting("restore_after") == Some("never") => Duration::ZERO,
            _ => PAUSE_MAX,
        };
        let rate = self.setting("limit").unwrap_or("0");
        let rate_max = quantity::size(rate).and_then(|rate| u64::try_from(rate).ok());
        let copies = Copies {
            count,
            every: self.span("every", EVERY, SPAN_MIN)?,
            restore_after: match self.setting("restore_after") {
                Some("never") => None,
                _ => Some(self.span("restore_after", RESTORE_AFTER, SPAN_MIN)?),
            },
            before,
            pause_max: self.span("pause", pause_max, Duration::ZERO)?,
            rate_max: rate_max.ok_or_else(|| {
                format!("limit must be bytes per second, such as 500k, not {rate:?}")
            })?,
        };
        Ok((count > 0).then_some(copies))
    }

    /// Checks the settings of the volume, as far as they don't depend on the service.
    ///
    /// # Errors
    /// What is wrong, for users.
    fn check_settings(&self) -> Result<(), String> {
        let labels = self.volume_labels();
        let mut own = labels.keys().filter_map(|label| label.strip_prefix(OWN));
        if let Some(unknown) = own.find(|name| !SETTINGS.contains(name)) {
            let known = SETTINGS.join(", ");
            return Err(format!(
                "there is no setting {unknown}. The settings are: {known}"
            ));
        }
        let is_shared = self.flag("shared")?;
        self.flag("together")?;
        self.flag("mirror")?;
        self.pause_percent()?;
        let wrong = match (self.read_copies()?, is_shared) {
            (None, false) => return Ok(()),
            _ if !self.is_plain_volume() => {
                "only a named volume without a driver or driver options can be shared or have copies"
            }
            (_, true) if self.source.contains("{{") => {
                "the name of a shared volume can't have a template"
            }
            (_, true) if self.source.len() > SHARED_NAME_MAX => {
                "the name of a shared volume can have at most 56 characters"
            }
            (Some(copies), true) if copies.before.is_some() => {
                "a shared volume can't have a command before its snapshots"
            }
            _ if is_of_one_task_or_node(&self.source) => {
                "a volume with copies can't have a name that depends on the node or the task"
            }
            _ => return Ok(()),
        };
        Err(wrong.to_owned())
    }
}

/// Whether the name of a volume has another template than those for the service and the slot.
fn is_of_one_task_or_node(name: &str) -> bool {
    let name = name.replace(' ', "").replace("{{.Service.Name}}", "");
    name.replace("{{.Task.Slot}}", "").contains("{{")
}

impl ServiceSpec {
    /// The image of the services that serve shared volumes. Each agent makes this image itself.
    pub const SERVER_IMAGE: &'static str = "shoal-shared-volume";

    /// The [level of features](crate::machine::NodeFacts::feature_level) that has last copies, `mirror`, `together` and `pause_share`.
    pub const RECOVERY_LEVEL: u32 = 4;

    /// A setting of this service's volumes that needs [`Self::RECOVERY_LEVEL`].
    #[must_use]
    pub fn recovery_setting(&self) -> Option<&'static str> {
        let mounts = &self.container().mounts;
        ["mirror", "together", "pause_share"]
            .into_iter()
            .find(|name| mounts.iter().any(|mount| mount.setting(name).is_some()))
    }

    /// The name of the image in which its volumes are mirrored. That is the name of its stack.
    #[must_use]
    pub fn mirror(&self) -> Option<&str> {
        let mut mounts = self.container().mounts.iter();
        let is_asked =
            mounts.any(|mount| mount.flag("mirror") == Ok(true) && mount.is_local_data());
        is_asked
            .then(|| self.stack())
            .flatten()
            .filter(|name| Self::may_name_mirror(name))
    }

    /// Whether a stack with this name can be mirrored. It becomes the name of a folder.
    #[must_use]
    pub fn may_name_mirror(name: &str) -> bool {
        (1..=63).contains(&name.len())
            && name
                .chars()
                .all(|one| one.is_ascii_alphanumeric() || "-_".contains(one))
    }

    /// Why a volume of this service can't be mirrored, although it asks for that.
    fn mirror_obstacle(&self, mount: &Mount) -> Option<&'static str> {
        Some(match mount.copies() {
            _ if mount.flag("mirror") != Ok(true) || mount.read_only => return None,
            _ if mount.is_shared() => "a shared volume can't be mirrored",
            None
            | Some(Copies {
                restore_after: None,
                ..
            }) => "mirror needs copies, and can't be used with restore_after: never",
            _ if self.mirror().is_none() => {
                "mirror needs a stack whose name has only letters, digits, - and _"
            }
            _ if self.mode.slots() > 1 => {
                "a service with mirrored volumes can have only one replica"
            }
            _ if self.is_per_zone() || super::namespace::of(&self.name).is_some() => {
                "services for each zone and services in a namespace can't have mirrored volumes"
            }
            _ => return None,
        })
    }

    /// Whether its data asks to be copied, moved and restored together with that of its stack.
    #[must_use]
    pub fn stays_together(&self) -> bool {
        let mut mounts = self.container().mounts.iter();
        self.stack().is_some()
            && mounts.any(|mount| mount.is_local_data() && mount.flag("together") == Ok(true))
    }

    /// Whether its data and that of another service are a whole, as far as they are on one node.
    #[must_use]
    pub fn stays_with(&self, other: &Self) -> bool {
        self.stays_together()
            && other.stays_together()
            && self.stack() == other.stack()
            && super::namespace::of(&self.name) == super::namespace::of(&other.name)
            && self.is_per_zone() == other.is_per_zone()
            && self.copies() == other.copies()
    }

    /// The share of the time for which copies may pause its tasks, in percent. `None`: there is no limit.
    #[must_use]
    pub fn pause_percent(&self) -> Option<u32> {
        let mounts = self.container().mounts.iter();
        mounts
            .filter(|mount| mount.is_local_data())
            .find_map(|mount| mount.pause_percent().ok()?)
    }

    /// The name of the service that serves a shared volume to all machines.
    #[must_use]
    pub fn server_of(volume: &str) -> String {
        format!("{volume}{SERVER_ENDING}")
    }

    /// The shared volume that this service serves. `None`: it is an ordinary service.
    #[must_use]
    pub fn served_volume(&self) -> Option<&str> {
        let is_server = self.container().image == Self::SERVER_IMAGE;
        self.name.strip_suffix(SERVER_ENDING).filter(|_| is_server)
    }

    /// The settings for the copies of a slot's volumes: those of the first volume that has any.
    #[must_use]
    pub fn copies(&self) -> Option<Copies> {
        let mounts = self.container().mounts.iter();
        let mut data = mounts.filter(|mount| mount.is_local_data());
        data.find_map(Mount::copies)
    }

    /// Whether a task may run only while its node has a lease. It belongs to a singleton, or writes to a
    /// volume that other nodes would restore.
    #[must_use]
    pub fn needs_lease(&self) -> bool {
        let is_restored = |copies: Copies| copies.restore_after.is_some();
        self.is_singleton() || self.copies().is_some_and(is_restored)
    }

    /// Whether a task is frozen when its lease ends, so that it can go on later. That of a singleton is killed.
    #[must_use]
    pub fn freezes_without_lease(&self) -> bool {
        self.needs_lease() && !self.is_singleton()
    }

    /// Refuses settings of volumes that are not valid, or that would have no effect. Only new specs are checked.
    ///
    /// # Errors
    /// The first such setting.
    pub fn check_volumes(&self) -> Result<(), SpecError> {
        for mount in &self.container().mounts {
            let has_copies = mount.is_local_data() && mount.copies().is_some();
            let checked = mount.check_settings().and_then(|()| { if let Some(obstacle) = self.mirror_obstacle(mount) { return Err(obstacle.to_owned()); }
                let wrong = match has_copies {
                    _ if mount.is_shared() && self.container().is_process() => {
                        "only containers can mount a shared volume"
                    }
                    false => return Ok(()),
                    true if self.mode.is_global() || self.mode.is_job() => {
                        "global services and jobs can write to a volume with copies only if it is shared"
                    }
                    true if self.data_policy() == DataPolicy::Move => {
                        "a service with `data: move` starts without its data, so copies would never be restored"
                    }
                    true if mount.copies() != self.copies() => {
                        "the volumes of a task are copied together, so their settings must be the same"
                    }
                    true => return Ok(()),
                };
                Err(wrong.to_owned())
            });
            checked.map_err(|wrong| SpecError::Volume(mount.source.clone(), wrong))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn spec(source: &str, labels: &Value) -> ServiceSpec {
        let mount =
            json!({"Type": "volume", "Source": source, "VolumeOptions": {"Labels": labels}});
        let container = json!({"Image": "db", "Mounts": [mount]});
        serde_json::from_value(json!({"TaskTemplate": {"ContainerSpec": container}})).unwrap()
    }

    #[test]
    fn copies_need_a_lease_unless_only_users_restore_them() {
        let plain = spec("data", &json!({"shoal.copies": "2"}));
        let copies = plain.copies().unwrap();
        assert_eq!((copies.every, copies.pause_max), (EVERY, PAUSE_MAX));
        assert!(plain.needs_lease());
        let labels =
            json!({"shoal.copies": "1", "shoal.restore_after": "never", "shoal.before": "dump"});
        let by_hand = spec("data-{{.Task.Slot}}", &labels);
        assert_eq!(by_hand.check_volumes(), Ok(()));
        assert!(by_hand.copies().unwrap().pause_max.is_zero() && !by_hand.needs_lease());
        // The lease of a shared volume belongs to the service that serves it.
        let shared = json!({"shoal.copies": "2", "shoal.shared": "true"});
        assert!(!spec("data", &shared).needs_lease());
    }

    #[test]
    fn a_setting_that_is_wrong_or_has_no_effect_is_refused() {
        for (source, labels, words) in [
            ("a", json!({"shoal.copys": "2"}), "no setting copys"),
            ("a", json!({"shoal.copies": "-1"}), "from 0 to 8"),
            ("a", json!({"shoal.every": "5m"}), "without copies"),
            ("a", json!({"shoal.shared": "yes"}), "true or false"),
            ("", json!({"shoal.shared": "true"}), "named volume"),
            (
                "{{.Task.Slot}}",
                json!({"shoal.shared": "true"}),
                "template",
            ),
            ("{{.Task.ID}}", json!({"shoal.copies": "1"}), "depends on"),
            (
                "a",
                json!({"shoal.copies": "1", "shoal.every": "1s"}),
                "at least 10s",
            ),
        ] {
            let error = spec(source, &labels).check_volumes().unwrap_err();
            assert!(error.to_string().contains(words), "{error}");
        }
    }
}
