//! Quotas: how much the services of a namespace may use.
//!
//! A quota limits placement, not orders, because two sides of a partition can't count together. Services get their share
//! in the order in which they last asked for more. So a new or larger service waits.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    spec::{MountType, ServiceSpec},
    task::ServiceId,
};

/// The limits of a namespace. `None`: no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Quota {
    /// The sum of the tasks' processor limits, in billionths of a processor.
    pub nano_cpus: Option<u64>,
    /// The sum of the tasks' memory limits, in bytes.
    pub memory_bytes: Option<u64>,
    /// The number of tasks.
    pub replicas: Option<u64>,
    /// The number of volumes that services mount.
    pub volumes: Option<u64>,
    /// The number of published ports.
    pub ports: Option<u64>,
}

/// What services use, in the units of a [`Quota`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[expect(missing_docs, reason = "the fields are those of `Quota`")]
pub struct Consumption {
    pub nano_cpus: u64,
    pub memory_bytes: u64,
    pub replicas: u64,
    pub volumes: u64,
    pub ports: u64,
}

/// A service of which not all slots may run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Allowance {
    /// The number of slots that may run. These are the first ones.
    pub slots: u64,
    /// Why the other slots are pending.
    pub reason: String,
}

impl Consumption {
    /// What a service uses with this number of tasks. Volumes in `counted` belong to other services already.
    #[must_use]
    pub fn of(spec: &ServiceSpec, tasks: u64, counted: &BTreeSet<&str>) -> Self {
        let resources = &spec.task_template.resources;
        // A reservation above the limit would keep the tasks of other people off a machine.
        let total = |limit: i64, reserved: i64| {
            u64::try_from(limit.max(reserved))
                .unwrap_or(0)
                .saturating_mul(tasks)
        };
        let volumes = spec
            .container()
            .mounts
            .iter()
            .filter(|mount| mount.kind == MountType::Volume);
        let volumes = volumes.map(|mount| match mount.source.as_str() {
            name if name.is_empty() || name.contains("{{") => tasks,
            name => u64::from(tasks > 0 && !counted.contains(name)),
        });
        Self {
            nano_cpus: total(resources.limits.nano_cpus, resources.reservations.nano_cpus),
            memory_bytes: total(
                resources.limits.memory_bytes,
                resources.reservations.memory_bytes,
            ),
            replicas: if spec.served_volume().is_some() {
                0
            } else {
                tasks
            },
            volumes: volumes.fold(0, u64::saturating_add),
            ports: if tasks > 0 {
                spec.ports().len() as u64
            } else {
                0
            },
        }
    }

    fn all(self) -> [u64; 5] {
        [
            self.nano_cpus,
            self.memory_bytes,
            self.replicas,
            self.volumes,
            self.ports,
        ]
    }

    /// Whether this is more than `other` in any respect.
    #[must_use]
    pub fn exceeds(self, other: Self) -> bool {
        self.all()
            .into_iter()
            .zip(other.all())
            .any(|(own, other)| own > other)
    }

    fn plus(self, other: Self) -> Self {
        let mut sums = self.all();
        for (sum, more) in sums.iter_mut().zip(other.all()) {
            *sum = sum.saturating_add(more);
        }
        let [nano_cpus, memory_bytes, replicas, volumes, ports] = sums;
        Self {
            nano_cpus,
            memory_bytes,
            replicas,
            volumes,
            ports,
        }
    }
}

impl Quota {
    /// The first limit that this consumption exceeds, in words.
    fn exceeded_by(&self, used: Consumption) -> Option<String> {
        let limits = [
            self.nano_cpus,
            self.memory_bytes,
            self.replicas,
            self.volumes,
            self.ports,
        ];
        let mut pairs = limits.into_iter().zip(used.all()).enumerate();
        let (place, limit) = pairs.find_map(|(place, (limit, used))| {
            Some((place, limit.filter(|limit| used > *limit)?))
        })?;
        let counted = |thing: &str| format!("{limit} {thing}{}", if limit == 1 { "" } else { "s" });
        Some(match place {
            0 => format!(
                "{}.{:02} processors",
                limit / 1_000_000_000,
                limit % 1_000_000_000 / 10_000_000
            ),
            1 => format!("{} MiB of memory", limit >> 20),
            2 => counted("replica"),
            3 => counted("volume"),
            _ => counted("published port"),
        })
    }

    /// The limit that a service must set, because this quota counts it.
    fn missing_limit(&self, spec: &ServiceSpec) -> Option<&'static str> {
        let limits = &spec.task_template.resources.limits;
        match spec.served_volume() {
            Some(_) => None,
            None if self.nano_cpus.is_some() && limits.nano_cpus <= 0 => {
                Some("--limit-cpu, or deploy.resources.limits.cpus")
            }
            None if self.memory_bytes.is_some() && limits.memory_bytes <= 0 => {
                Some("--limit-memory, or deploy.resources.limits.memory")
            }
            None => None,
        }
    }
}

/// Shares a quota among the services of its namespace, in the given order. A global service counts once for each of the
/// cluster's `nodes`, and runs everywhere or nowhere. Returns the services that don't fit, and what all services use.
pub fn allowances<'a>(
    quota: &Quota,
    services: impl Iterator<Item = (ServiceId, &'a ServiceSpec)>,
    nodes: u64,
) -> (BTreeMap<ServiceId, Allowance>, Consumption) {
    let (mut limited, mut used, mut counted) =
        (BTreeMap::new(), Consumption::default(), BTreeSet::new());
    for (id, spec) in services {
        let wanted = if spec.mode.is_global() {
            nodes
        } else {
            spec.mode.slots()
        };
        let excess = |tasks| quota.exceeded_by(used.plus(Consumption::of(spec, tasks, &counted)));
        let (slots, reason) = match (quota.missing_limit(spec), excess(wanted)) {
            (Some(setting), _) => (
                0,
                Some(format!(
                    "the namespace has a quota, so each service needs a limit: set {setting}"
                )),
            ),
            (None, None) => (wanted, None),
            (None, Some(whole)) => {
                let slots = if spec.mode.is_global() {
                    0
                } else {
                    most(wanted, |tasks| excess(tasks).is_none())
                };
                let limit = excess(slots + 1).unwrap_or(whole);
                (
                    slots,
                    Some(format!("beyond the namespace's quota of {limit}")),
                )
            }
        };
        limited.extend(reason.map(|reason| (id, Allowance { slots, reason })));
        used = used.plus(Consumption::of(spec, slots, &counted));
        if slots > 0 {
            counted.extend(
                spec.container()
                    .mounts
                    .iter()
                    .filter(|mount| mount.kind == MountType::Volume)
                    .map(|mount| mount.source.as_str()),
            );
        }
    }
    (limited, used)
}

/// The largest number below `too_many` that fits.
fn most(mut too_many: u64, fits: impl Fn(u64) -> bool) -> u64 {
    let mut fitting = 0;
    while too_many - fitting > 1 {
        let middle = fitting.midpoint(too_many);
        match fits(middle) {
            true => fitting = middle,
            false => too_many = middle,
        }
    }
    fitting
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_limit_holds_back_only_what_is_beyond_it() {
        let spec = |replicas: u64, volume: &str| {
            let task = json!({"ContainerSpec": {"Mounts": [{"Source": volume}]}, "Resources": {"Limits": {"NanoCPUs": 500_000_000, "MemoryBytes": 64 << 20}}});
            let spec: Value = json!({"TaskTemplate": task, "Mode": {"Replicated": {"Replicas": replicas}}, "EndpointSpec": {"Ports": [{}]}});
            serde_json::from_value::<ServiceSpec>(spec).unwrap()
        };
        let specs = [spec(2, "a"), spec(5, "b-{{.Task.Slot}}")];
        let none = Quota::default();
        for (quota, slots, words) in [
            (
                Quota {
                    nano_cpus: Some(2_500_000_000),
                    ..none
                },
                3,
                "2.50 processors",
            ),
            (
                Quota {
                    memory_bytes: Some(256 << 20),
                    ..none
                },
                2,
                "256 MiB of memory",
            ),
            (
                Quota {
                    replicas: Some(6),
                    ..none
                },
                4,
                "6 replicas",
            ),
            (
                Quota {
                    volumes: Some(2),
                    ..none
                },
                1,
                "2 volumes",
            ),
            (
                Quota {
                    ports: Some(1),
                    ..none
                },
                0,
                "1 published port",
            ),
        ] {
            let (limited, used) = allowances(&quota, (1..).map(ServiceId).zip(&specs), 3);
            let reason = format!("beyond the namespace's quota of {words}");
            assert_eq!(
                limited,
                [(ServiceId(2), Allowance { slots, reason })].into()
            );
            assert_eq!(used.replicas, 2 + slots);
        }
        let quota = Quota {
            memory_bytes: Some(1 << 30),
            ..none
        };
        let (limited, _) = allowances(
            &quota,
            [(ServiceId(1), &ServiceSpec::default())].into_iter(),
            3,
        );
        assert!(limited[&ServiceId(1)].reason.contains("--limit-memory"));
    }
}
