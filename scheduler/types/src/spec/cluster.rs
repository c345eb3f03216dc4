//! Settings of the whole cluster: Docker's `SwarmSpec`, and the settings that only `docker swarm init` has.
//!
//! Some of them belong to parts that Shoal lacks, such as Raft. They have no effect. The cluster stores them anyway,
//! because clients expect to read what they wrote.

use std::{collections::BTreeMap, net::Ipv4Addr};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{SpecError, constraint::Subnet, json::null_default};

/// The maximum number of labels of a cluster.
const LABELS_MAX: usize = 1_000;
/// The highest number of ended tasks for each slot that users can ask the cluster to remember.
const HISTORY_MAX: u64 = 100;
/// The maximum number of address pools.
const POOLS_MAX: usize = 16;
/// The longest prefix of a subnet from an address pool. Docker has the same limit.
const SUBNET_SIZE_MAX: u32 = 29;
/// The settings of Raft, the dispatcher and the certificate authority that are stored. All are numbers.
const STORED: [&str; 8] = [
    "ElectionTick",
    "ForceRotate",
    "HeartbeatPeriod",
    "HeartbeatTick",
    "KeepOldSnapshots",
    "LogEntriesForSlowFollowers",
    "NodeCertExpiry",
    "SnapshotInterval",
];

/// Settings without effect, by name. Those that are 0 are left out.
pub type UnusedSettings = BTreeMap<String, i64>;

/// The settings of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterSpec {
    /// Labels of the cluster.
    #[serde(deserialize_with = "null_default")]
    pub labels: BTreeMap<String, String>,
    /// Settings for the tasks of all services.
    #[serde(deserialize_with = "null_default")]
    pub orchestration: Orchestration,
    /// The IPv4 ranges from which networks get their subnets, such as `10.0.0.0/8`. Empty: Shoal's own.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "null_default"
    )]
    pub default_addr_pool: Vec<String>,
    /// Prefix length of the subnets from `default_addr_pool`. 0: Shoal's own.
    #[serde(skip_serializing_if = "is_zero", deserialize_with = "null_default")]
    pub subnet_size: u32,
    /// Settings of Raft. They have no effect.
    #[serde(
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "numbers"
    )]
    pub raft: UnusedSettings,
    /// Settings of the dispatcher. They have no effect.
    #[serde(
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "numbers"
    )]
    pub dispatcher: UnusedSettings,
    /// Settings of the certificate authority. They have no effect.
    #[serde(
        rename = "CAConfig",
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "numbers"
    )]
    pub ca_config: UnusedSettings,
    /// The port of Swarm's VXLAN. It has no effect.
    #[serde(skip_serializing_if = "is_zero", deserialize_with = "null_default")]
    pub data_path_port: u32,
}

/// Settings for the tasks of all services.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Orchestration {
    /// The number of ended tasks that are remembered for each slot. `None`: 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_history_retention_limit: Option<u64>,
}

impl ClusterSpec {
    /// The default number of ended tasks that are remembered for each slot. Swarm has the same default.
    pub const DEFAULT_HISTORY: u64 = 5;

    /// The number of ended tasks that are remembered for each slot.
    #[must_use]
    pub fn task_history(&self) -> u64 {
        let limit = self.orchestration.task_history_retention_limit;
        limit.unwrap_or(Self::DEFAULT_HISTORY).min(HISTORY_MAX)
    }

    /// The settings that a user has chosen although they have no effect, such as `Raft.SnapshotInterval`.
    #[must_use]
    pub fn without_effect(&self) -> Vec<String> {
        let parts = [
            ("Raft", &self.raft),
            ("Dispatcher", &self.dispatcher),
            ("CAConfig", &self.ca_config),
        ];
        let named = parts.into_iter().flat_map(|(part, settings)| {
            let names = settings.keys();
            names.map(move |name| format!("{part}.{name}"))
        });
        let port = (self.data_path_port != 0).then(|| "DataPathPort".to_owned());
        named.chain(port).collect()
    }

    /// Checks the limits before the spec is written.
    ///
    /// # Errors
    /// The first limit that is exceeded.
    pub fn validate(&self) -> Result<(), SpecError> {
        if self.labels.len() > LABELS_MAX {
            return Err(SpecError::TooManyLabels(LABELS_MAX));
        }
        self.check_pool()?;
        match self.orchestration.task_history_retention_limit {
            Some(limit) if limit > HISTORY_MAX => Err(SpecError::TaskHistory(limit)),
            _ => Ok(()),
        }
    }

    fn check_pool(&self) -> Result<(), SpecError> {
        let pools = &self.default_addr_pool;
        let size = self.subnet_size;
        let is_good = |pool: &String| {
            let parts = pool.split_once('/');
            let parts = parts.filter(|_| Subnet::parse(pool).is_some());
            parts.is_some_and(|(address, bits)| {
                let has_room = bits
                    .parse()
                    .is_ok_and(|bits: u32| size == 0 || bits <= size);
                address.parse::<Ipv4Addr>().is_ok() && has_room
            })
        };
        if size > SUBNET_SIZE_MAX {
            return Err(SpecError::SubnetSize(size));
        }
        match pools.iter().find(|pool| !is_good(pool)) {
            Some(bad) => Err(SpecError::AddressPool(bad.clone())),
            None if pools.len() > POOLS_MAX => Err(SpecError::TooManyPools(POOLS_MAX)),
            None => Ok(()),
        }
    }
}

const fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// Reads those fields of an object that are in [`STORED`] and not 0.
fn numbers<'de, D: Deserializer<'de>>(input: D) -> Result<UnusedSettings, D::Error> {
    let all = Option::<BTreeMap<String, Value>>::deserialize(input)?.unwrap_or_default();
    let known = all.into_iter().filter_map(|(name, value)| {
        let number = value.as_i64().filter(|number| *number != 0)?;
        STORED.contains(&name.as_str()).then_some((name, number))
    });
    Ok(known.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> ClusterSpec {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn settings_without_effect_are_kept_and_named() {
        let text = r#"{"Raft":{"SnapshotInterval":5000,"ElectionTick":0,"KeepOldSnapshots":null},"Dispatcher":null,
            "CAConfig":{"NodeCertExpiry":7,"SigningCAKey":"secret"},"DataPathPort":4242}"#;
        let spec = read(text);
        let names = [
            "Raft.SnapshotInterval",
            "CAConfig.NodeCertExpiry",
            "DataPathPort",
        ];
        assert_eq!(spec.without_effect(), names);
        let written = serde_json::to_string(&spec).unwrap();
        assert_eq!(read(&written), spec);
        assert!(!written.contains("secret"), "{written}");
        assert!(
            read(r#"{"Raft":{"ElectionTick":0}}"#)
                .without_effect()
                .is_empty()
        );
    }

    #[test]
    fn an_address_pool_must_have_room_for_its_subnets() {
        let checked = |pool: &str, size: u32| {
            let spec = ClusterSpec {
                default_addr_pool: vec![pool.to_owned()],
                subnet_size: size,
                ..ClusterSpec::default()
            };
            spec.validate()
        };
        assert_eq!(checked("10.0.0.0/8", 24), Ok(()));
        assert_eq!(checked("10.9.0.0/16", 0), Ok(()));
        assert_eq!(checked("10.0.0.0/8", 30), Err(SpecError::SubnetSize(30)));
        for bad in ["10.0.0.0/25", "10.0.0.0", "10.0.0.0/40", "fd00::/8", "x/8"] {
            let error = SpecError::AddressPool(bad.into());
            assert_eq!(checked(bad, 24), Err(error), "{bad}");
        }
    }
}
