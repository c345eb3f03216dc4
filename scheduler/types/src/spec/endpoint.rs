//! How clients reach a service: Swarm's `EndpointSpec`.
//!
//! To add an option of published ports, begin with [`PortConfig`]. "Where new things go" in `ARCHITECTURE.md` lists
//! the other files to change. Give a new field `skip_serializing_if`: otherwise an upgrade of Shoal replaces all tasks
//! with published ports.

use serde::{Deserialize, Serialize};

use super::json::null_default;

/// Published ports, and how the service's name resolves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct EndpointSpec {
    /// `vip` (also when empty) or `dnsrr`.
    #[serde(deserialize_with = "null_default")]
    pub mode: String,
    /// Published ports.
    #[serde(deserialize_with = "null_default")]
    pub ports: Vec<PortConfig>,
}

/// One published port.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PortConfig {
    /// A name for users. It has no other effect.
    #[serde(
        skip_serializing_if = "String::is_empty",
        deserialize_with = "null_default"
    )]
    pub name: String,
    /// TCP, UDP or SCTP.
    #[serde(deserialize_with = "null_default")]
    pub protocol: Protocol,
    /// Port inside the container.
    #[serde(deserialize_with = "null_default")]
    pub target_port: u16,
    /// Port outside of the container. 0: Shoal or the engine chooses one.
    #[serde(deserialize_with = "null_default")]
    pub published_port: u16,
    /// Whether every node publishes the port, or only nodes with a task.
    #[serde(deserialize_with = "null_default")]
    pub publish_mode: PublishMode,
}

/// Protocol of a published port.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
    /// SCTP.
    Sctp,
}

shoal_membership::ranked!(Protocol { 0 Tcp, 10 Udp, 20 Sctp });

impl std::fmt::Display for Protocol {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
            Self::Sctp => "sctp",
        })
    }
}

/// Which nodes listen on a published port.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum PublishMode {
    /// All nodes.
    #[default]
    Ingress,
    /// Only nodes that run a task. The port leads directly to the node's own task.
    Host,
}
