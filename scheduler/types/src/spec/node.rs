//! The settings that users choose for a node: Swarm's `NodeSpec`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::json::null_default;

/// Labels, role and availability of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeSpec {
    /// A name for users.
    #[serde(
        skip_serializing_if = "String::is_empty",
        deserialize_with = "null_default"
    )]
    pub name: String,
    /// [`Self::MANAGER`] or [`Self::WORKER`]. When a node is shown, this is its current role. In a change it is the new
    /// role, or empty to keep the role.
    #[serde(deserialize_with = "null_default")]
    pub role: String,
    /// Whether the node takes tasks.
    #[serde(deserialize_with = "null_default")]
    pub availability: Availability,
    /// Labels, for constraints (`node.labels.K`) and for `shoal.weight`.
    #[serde(deserialize_with = "null_default")]
    pub labels: BTreeMap<String, String>,
}

impl NodeSpec {
    /// The role of a node through which users can change the cluster. It runs tasks, too.
    pub const MANAGER: &str = "manager";
    /// The role of a demoted node. It only runs tasks.
    pub const WORKER: &str = "worker";
}

/// Whether a node takes tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Availability {
    /// It takes tasks.
    #[default]
    Active,
    /// It keeps its tasks, but takes no new ones.
    Pause,
    /// It takes no tasks, and its tasks move to other nodes.
    Drain,
}

impl NodeSpec {
    /// The label with a node's name in the DNS, and an optional port. Nodes that have lost the node look it up.
    pub const DNS_LABEL: &'static str = "shoal.dns";

    /// The name and the port in [`Self::DNS_LABEL`]. `None`: there is no such label, or it is not valid.
    #[must_use]
    pub fn dns_name(&self) -> Option<(&str, Option<u16>)> {
        let text = self.labels.get(Self::DNS_LABEL)?;
        let (name, port) = match text.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().ok().filter(|port| *port > 0)?)),
            None => (text.as_str(), None),
        };
        let is_label = |label: &str| {
            (1..=63).contains(&label.len())
                && label
                    .bytes()
                    .all(|one| one.is_ascii_alphanumeric() || b"-_".contains(&one))
        };
        let mut labels = name.strip_suffix('.').unwrap_or(name).split('.');
        (name.len() <= 254 && labels.all(is_label)).then_some((name, port))
    }
}
