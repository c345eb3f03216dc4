//! Rules for the nodes that may run a service's tasks: Swarm's `Placement`.

use serde::{Deserialize, Serialize};

use super::json::null_default;

/// Constraints, preferences and limits for the placement of tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Placement {
    /// Constraints of the form `key==value` or `key!=value`. A node must meet all of them.
    #[serde(deserialize_with = "null_default")]
    pub constraints: Vec<String>,
    /// Labels over whose values the tasks are spread.
    #[serde(deserialize_with = "null_default")]
    pub preferences: Vec<Preference>,
    /// The maximum number of replicas on one node. 0: no limit.
    #[serde(deserialize_with = "null_default")]
    pub max_replicas: u64,
    /// Platforms that the image supports. Empty: any.
    #[serde(deserialize_with = "null_default")]
    pub platforms: Vec<Platform>,
}

/// A placement preference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Preference {
    /// The spread rule. Swarm has no other kind of preference.
    #[serde(deserialize_with = "null_default")]
    pub spread: SpreadOver,
}

/// Spreads tasks evenly over the values of a label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SpreadOver {
    /// `node.labels.K` or `engine.labels.K`.
    #[serde(deserialize_with = "null_default")]
    pub spread_descriptor: String,
}

/// A processor architecture and an operating system, with the names of Docker or uname.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Platform {
    /// The architecture, such as `amd64`, `x86_64`, `arm64` or `aarch64`. Empty: any.
    #[serde(rename = "Architecture", deserialize_with = "null_default")]
    pub architecture: String,
    /// The operating system, such as `linux`. Empty: any.
    #[serde(rename = "OS", deserialize_with = "null_default")]
    pub os: String,
}
