//! What a node reports about its machine.

use std::collections::BTreeMap;

use ipnet::Ipv4Net;

use crate::generic::Stocks;

/// Facts about a machine and its software. They are kept in the registry, so that placement knows
/// them even while the node is off.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeFacts {
    /// The machine's name for users.
    pub hostname: String,
    /// Docker's name of the processor architecture, such as `amd64` or `arm/v7`.
    pub architecture: String,
    /// Docker's name of the operating system, such as `linux`.
    pub os: String,
    /// Processor capacity in billionths of a core.
    pub nano_cpus: i64,
    /// Memory capacity in bytes.
    pub memory_bytes: i64,
    /// Runtimes that the node has: `process`, `docker`.
    pub runtimes: Vec<String>,
    /// Version of Shoal on the node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub agent_version: String,
    /// Version of the engine. Empty without an engine. Earlier versions of Shoal then report their own version.
    pub engine_version: String,
    /// Why the node's engine can't be used, for users. Empty: the engine works, or the node is not meant to have one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub engine_trouble: String,
    /// Labels of the engine (`engine.labels.K`).
    pub engine_labels: BTreeMap<String, String>,
    /// Plugins of the engine as `Kind/name`, such as `Volume/local`; sorted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub plugins: Vec<String>,
    /// Generic resources of the machine, such as graphics cards, by kind.
    #[serde(skip_serializing_if = "Stocks::is_empty")]
    pub generic_resources: Stocks,
    /// Address ranges that the machine uses for other purposes than Shoal's networks. They are not given to networks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub used_ranges: Vec<Ipv4Net>,
    /// Version of the placement function in the node's program.
    pub placement_version: u32,
    /// Whether the node's program runs singletons only with a lease. Earlier versions don't know leases.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_leases: bool,
    /// Whether the node's program knows shared volumes and the copies of volumes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_copies: bool,
    /// Which later features the node's program knows. 1: devices, start order, schedules, and images from other nodes.
    /// 2: people, quotas and the lock. 3: the [`Extras`](crate::spec::Extras) of containers. 4: last copies, and the settings
    /// `together` and `pause_share` of volumes. 5: the grace of leases of data, containers that stay
    /// stopped, and the namespaces of other stacks. 6: standbys, and certificates by DNS. 7: the constraints of secrets, and shares.
    #[serde(skip_serializing_if = "is_zero")]
    pub feature_level: u32,
    /// The paths of the devices that services ask for, and their [shares](crate::spec::Share), each with whether the machine has it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub devices: BTreeMap<String, bool>,
    /// The folders of the agent and of the engine whose disks are nearly full.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub full_disks: Vec<String>,
    /// Digests of the addresses to which the agent can send notifications. Of the nodes with one digest, only one sends.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notifies: Vec<u32>,
}

const fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl NodeFacts {
    /// The [level of features](Self::feature_level) of this program.
    pub const FEATURE_LEVEL: u32 = 7;

    /// Whether the node's program is known to lack a level of features. A new member tells its facts only a moment after
    /// it has joined.
    #[must_use]
    pub fn lacks_level(&self, level: u32) -> bool {
        self.feature_level < level && !self.hostname.is_empty()
    }

    /// Says that the engine is lost, if it is.
    #[must_use]
    #[doc(hidden)]
    pub fn engine_sickness(&self) -> Option<String> {
        self.has_lost_engine()
            .then(|| "the container engine does not answer".to_owned())
    }

    /// Whether the node's container engine has not answered for so long that other nodes get its tasks.
    #[must_use]
    pub fn has_lost_engine(&self) -> bool {
        !self.engine_trouble.is_empty() && !self.runtimes.iter().any(|one| one == "docker")
    }
}
