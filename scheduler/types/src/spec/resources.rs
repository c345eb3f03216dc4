//! Resources of a task: what it may use, and what its node reserves for it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::json::null_default;

/// Limits and reservations of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Resources {
    /// The maximum amounts that the task may use.
    #[serde(deserialize_with = "null_default")]
    pub limits: ResourceLimits,
    /// The amounts that its node must reserve for the task.
    #[serde(deserialize_with = "null_default")]
    pub reservations: ResourceLimits,
}

impl Resources {
    /// How many generic resources of each kind a node must have for one task. Counts below 1 are left out.
    ///
    /// A thing that is asked for by its name counts as a kind of its own, such as `gpu=card0`. No node has such a kind,
    /// so the task waits, as on Swarm.
    #[must_use]
    pub fn generic(&self) -> BTreeMap<String, u64> {
        let mut wanted = BTreeMap::new();
        for resource in &self.reservations.generic_resources {
            let discrete = resource.discrete.as_ref();
            let count = discrete.and_then(|discrete| u64::try_from(discrete.value).ok());
            if let (Some(discrete), Some(count @ 1..)) = (discrete, count) {
                let sum: &mut u64 = wanted.entry(discrete.kind.clone()).or_default();
                *sum = sum.saturating_add(count);
            }
        }
        wanted.extend(self.named_things().map(|name| (name, 1)));
        wanted
    }

    /// The things that the task asks for by name, such as `gpu=card0`.
    pub fn named_things(&self) -> impl Iterator<Item = String> {
        let resources = self.reservations.generic_resources.iter();
        let named = resources.filter_map(|resource| resource.named.as_ref());
        named.map(|named| format!("{}={}", named.kind, named.value))
    }
}

/// Amounts of resources. Zero means no limit or no reservation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ResourceLimits {
    /// Billionths of a processor core.
    #[serde(rename = "NanoCPUs", deserialize_with = "null_default")]
    pub nano_cpus: i64,
    /// Bytes of memory.
    #[serde(rename = "MemoryBytes", deserialize_with = "null_default")]
    pub memory_bytes: i64,
    /// Processes and threads (limits only).
    #[serde(
        rename = "Pids",
        skip_serializing_if = "is_zero",
        deserialize_with = "null_default"
    )]
    pub pids: i64,
    /// Generic resources, such as graphics cards (reservations only).
    #[serde(
        rename = "GenericResources",
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "null_default"
    )]
    pub generic_resources: Vec<GenericResource>,
}

/// Generic resources of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GenericResource {
    /// The count of things of this kind.
    #[serde(
        rename = "DiscreteResourceSpec",
        skip_serializing_if = "Option::is_none"
    )]
    pub discrete: Option<DiscreteResource>,
    /// One thing by its name. No node gives a task a thing that its spec names: see [`Resources::generic`].
    #[serde(rename = "NamedResourceSpec", skip_serializing_if = "Option::is_none")]
    pub named: Option<NamedResource>,
}

/// The count of things of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DiscreteResource {
    /// The kind.
    pub kind: String,
    /// The number of things.
    pub value: i64,
}

/// One thing with a name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NamedResource {
    /// The kind.
    pub kind: String,
    /// Its name.
    pub value: String,
}

fn is_zero(number: &i64) -> bool {
    *number == 0
}
