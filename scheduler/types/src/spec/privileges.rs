//! Security settings and name servers of a container: Swarm's `Privileges` and `DNSConfig`.

use serde::{Deserialize, Serialize};

use super::json::null_default;

/// Name servers that a container uses instead of its engine's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DnsConfig {
    /// Addresses of name servers.
    #[serde(deserialize_with = "null_default")]
    pub nameservers: Vec<String>,
    /// Search domains for short names.
    #[serde(deserialize_with = "null_default")]
    pub search: Vec<String>,
    /// Options of resolv.conf(5).
    #[serde(deserialize_with = "null_default")]
    pub options: Vec<String>,
}

/// Restrictions of a container beyond its capabilities.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Privileges {
    /// A Windows account. Nodes refuse tasks that need one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credential_spec: Option<serde_json::Value>,
    /// The SELinux label of the container, if SELinux is enabled.
    #[serde(rename = "SELinuxContext", skip_serializing_if = "Option::is_none")]
    pub selinux: Option<SeLinux>,
    /// The system calls that the container may use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seccomp: Option<Seccomp>,
    /// The `AppArmor` profile of the container, if `AppArmor` is enabled.
    #[serde(rename = "AppArmor", skip_serializing_if = "Option::is_none")]
    pub app_armor: Option<AppArmor>,
    /// Whether programs in the container can't gain privileges by starting another program.
    #[serde(deserialize_with = "null_default")]
    pub no_new_privileges: bool,
}

/// An SELinux label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SeLinux {
    /// Turns labels off.
    #[serde(deserialize_with = "null_default")]
    pub disable: bool,
    /// User of the label.
    #[serde(deserialize_with = "null_default")]
    pub user: String,
    /// Role of the label.
    #[serde(deserialize_with = "null_default")]
    pub role: String,
    /// Type of the label.
    #[serde(rename = "Type", deserialize_with = "null_default")]
    pub kind: String,
    /// Level of the label.
    #[serde(deserialize_with = "null_default")]
    pub level: String,
}

/// A filter of system calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Seccomp {
    /// `default`, `unconfined` or `custom`.
    #[serde(deserialize_with = "null_default")]
    pub mode: String,
    /// The filter's JSON in base64, if the mode is `custom`.
    #[serde(deserialize_with = "null_default")]
    pub profile: String,
}

/// An `AppArmor` profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AppArmor {
    /// `default` or `disabled`.
    #[serde(deserialize_with = "null_default")]
    pub mode: String,
}
