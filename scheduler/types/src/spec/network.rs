//! Networks that services share, as clients create them: Docker's `NetworkCreateRequest`.

use std::collections::BTreeMap;

use ipnet::{Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};

use super::{SpecError, constraint::Subnet, json::null_default};

/// The maximum number of labels and options of a network, counted together.
const NAMES_MAX: usize = 1_000;
/// Names that every engine uses for its own networks.
pub const PREDEFINED_NETWORKS: [&str; 4] = ["host", "none", "bridge", "default"];

/// The settings of a network.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkSpec {
    /// Its name.
    #[serde(deserialize_with = "null_default")]
    pub name: String,
    /// `overlay`, `macvlan` or `ipvlan`. Empty means the first.
    #[serde(deserialize_with = "null_default")]
    pub driver: String,
    /// Labels.
    #[serde(deserialize_with = "null_default")]
    pub labels: BTreeMap<String, String>,
    /// Options of the driver. Those of an overlay network have no effect, and the API warns about them.
    #[serde(deserialize_with = "null_default")]
    pub options: BTreeMap<String, String>,
    /// Whether containers that belong to no service can be attached.
    #[serde(deserialize_with = "null_default")]
    pub attachable: bool,
    /// Whether containers on it can't reach the outside.
    #[serde(deserialize_with = "null_default")]
    pub internal: bool,
    /// Docker's mark for the network of published ports. It has no effect, so the API refuses it.
    #[serde(deserialize_with = "null_default")]
    pub ingress: bool,
    /// Whether it has IPv6 addresses.
    #[serde(rename = "EnableIPv6", deserialize_with = "null_default")]
    pub enable_ipv6: bool,
    /// Its subnets.
    #[serde(rename = "IPAM", deserialize_with = "null_default")]
    pub ipam: Ipam,
}

/// How a network gets its addresses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Ipam {
    /// `default`. Empty means the same.
    #[serde(deserialize_with = "null_default")]
    pub driver: String,
    /// Its subnets. Empty: the cluster chooses a free one.
    #[serde(deserialize_with = "null_default")]
    pub config: Vec<IpamConfig>,
}

/// One subnet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct IpamConfig {
    /// The subnet, such as `10.0.1.0/24`.
    #[serde(
        skip_serializing_if = "String::is_empty",
        deserialize_with = "null_default"
    )]
    pub subnet: String,
    /// The part for containers. It has no effect on an overlay network, where each node has a share of the subnet.
    #[serde(
        rename = "IPRange",
        skip_serializing_if = "String::is_empty",
        deserialize_with = "null_default"
    )]
    pub ip_range: String,
    /// The address of its gateway.
    #[serde(
        skip_serializing_if = "String::is_empty",
        deserialize_with = "null_default"
    )]
    pub gateway: String,
}

impl NetworkSpec {
    /// The drivers that put containers on the LAN of their machine.
    pub const LAN_DRIVERS: [&str; 2] = ["macvlan", "ipvlan"];
    /// The option that stores Docker's `ConfigFrom`: the network of each engine that has the settings for its machine.
    pub const CONFIG_FROM: &str = "shoal.config-from";
    /// The option that stores Docker's `AuxiliaryAddresses`, with commas between them.
    pub const RESERVED: &str = "shoal.reserved";

    /// Reads a client's request, and moves the settings without a field of their own into the options.
    ///
    /// # Errors
    /// If it is not the JSON of a network.
    pub fn of_request(json: &[u8]) -> serde_json::Result<Self> {
        let (mut spec, request): (Self, serde_json::Value) =
            (serde_json::from_slice(json)?, serde_json::from_slice(json)?);
        let pools = request["IPAM"]["Config"].as_array().into_iter().flatten();
        let reserved = pools
            .filter_map(|pool| pool["AuxiliaryAddresses"].as_object())
            .flatten();
        let reserved =
            Vec::from_iter(reserved.filter_map(|(_, address)| address.as_str())).join(",");
        for (option, value) in [
            (
                Self::CONFIG_FROM,
                request["ConfigFrom"]["Network"]
                    .as_str()
                    .unwrap_or_default(),
            ),
            (Self::RESERVED, &reserved),
        ] {
            if spec.is_lan() && !value.is_empty() {
                spec.options.insert(option.to_owned(), value.to_owned());
            }
        }
        Ok(spec)
    }

    /// Whether it has one of the [`Self::LAN_DRIVERS`].
    #[must_use]
    pub fn is_lan(&self) -> bool {
        Self::LAN_DRIVERS.contains(&self.driver.as_str())
    }

    /// The addresses that no container may get.
    pub fn reserved(&self) -> impl Iterator<Item = std::net::IpAddr> {
        let listed = self
            .options
            .get(Self::RESERVED)
            .into_iter()
            .flat_map(|all| all.split(','));
        listed.filter_map(|address| address.parse().ok())
    }

    /// The first IPv4 subnet that the user has chosen.
    #[must_use]
    pub fn subnet(&self) -> Option<Ipv4Net> {
        let mut configs = self.ipam.config.iter();
        configs.find_map(|one| one.subnet.parse().ok())
    }

    /// The first IPv6 subnet that the user has chosen.
    #[must_use]
    pub fn subnet6(&self) -> Option<Ipv6Net> {
        let mut configs = self.ipam.config.iter();
        configs.find_map(|one| one.subnet.parse().ok())
    }

    /// Checks the spec before it is written.
    ///
    /// # Errors
    /// The first rule that the spec breaks.
    pub fn validate(&self) -> Result<(), SpecError> {
        let is_fine = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
        let begins_well = self
            .name
            .starts_with(|one: char| one.is_ascii_alphanumeric());
        if self.name.is_empty() {
            return Err(SpecError::NoName);
        }
        if self.name.len() > 128 || !begins_well || !self.name.bytes().all(is_fine) {
            return Err(SpecError::NetworkName(self.name.clone()));
        }
        if PREDEFINED_NETWORKS.contains(&self.name.as_str()) {
            return Err(SpecError::PredefinedNetwork(self.name.clone()));
        }
        if let Some(name) = self.options.get(Self::CONFIG_FROM)
            && self.is_lan()
            && !name.bytes().all(is_fine)
        {
            return Err(SpecError::NetworkName(name.clone()));
        }
        if !matches!(self.driver.as_str(), "" | "overlay") && !self.is_lan() {
            return Err(SpecError::NetworkDriver(self.driver.clone()));
        }
        if self.labels.len() + self.options.len() > NAMES_MAX {
            return Err(SpecError::TooManyLabels(NAMES_MAX));
        }
        if let Some(bad) = self
            .ipam
            .config
            .iter()
            .find(|one| self.is_lan() && !is_subnet(&one.ip_range))
        {
            return Err(SpecError::Subnet(bad.ip_range.clone()));
        }
        let bad = self.ipam.config.iter().find(|one| !is_subnet(&one.subnet));
        match bad {
            Some(bad) => Err(SpecError::Subnet(bad.subnet.clone())),
            None => Ok(()),
        }
    }
}

/// Whether the text is an address with a prefix length, or empty.
fn is_subnet(text: &str) -> bool {
    text.is_empty() || text.contains('/') && Subnet::parse(text).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: &str) -> Result<(), SpecError> {
        serde_json::from_str::<NetworkSpec>(text)
            .unwrap()
            .validate()
    }

    #[test]
    fn a_network_that_no_node_can_create_is_refused() {
        assert_eq!(
            checked(r#"{"Name":"app_default","Labels":null,"IPAM":null}"#),
            Ok(())
        );
        let full = r#"{"Name":"a","Driver":"overlay","IPAM":{"Config":[{"Subnet":"10.1.0.0/24"},{"Subnet":"fd00::/64"}]}}"#;
        assert_eq!(checked(full), Ok(()));
        for (bad, why) in [
            (r#"{"Name":""}"#, SpecError::NoName),
            (r#"{"Name":"-a"}"#, SpecError::NetworkName("-a".into())),
            (r#"{"Name":"a b"}"#, SpecError::NetworkName("a b".into())),
            (
                r#"{"Name":"host"}"#,
                SpecError::PredefinedNetwork("host".into()),
            ),
            (
                r#"{"Name":"a","Driver":"weave"}"#,
                SpecError::NetworkDriver("weave".into()),
            ),
            (
                r#"{"Name":"a","IPAM":{"Config":[{"Subnet":"10.1.0.0/33"}]}}"#,
                SpecError::Subnet("10.1.0.0/33".into()),
            ),
        ] {
            assert_eq!(checked(bad), Err(why), "{bad}");
        }
    }
}
