//! The floating addresses of a cluster. Each zone has a label of the cluster that lists them, separated by commas.

use std::{collections::BTreeSet, net::IpAddr};

use super::ClusterSpec;

/// The beginning of the labels. The zone follows.
pub const LABEL: &str = "shoal.addresses.";
/// The feature level that all nodes need.
pub const LEVEL: u32 = 3;
/// The maximum number of addresses of one zone.
pub const ADDRESSES_MAX: usize = 16;

/// A text that can't be a floating address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} can't be a floating address: write one free address of your LAN without a prefix length, such as 192.168.1.200"
)]
pub struct InvalidAddress(String);

/// Reads an address.
///
/// # Errors
/// If no machine of a LAN can have it.
pub fn parse(text: &str) -> Result<IpAddr, InvalidAddress> {
    let is_special = |address: &IpAddr| {
        address.is_unspecified()
            || address.is_loopback()
            || address.is_multicast()
            || match address {
                IpAddr::V4(address) => address.is_broadcast() || address.is_link_local(),
                IpAddr::V6(address) => address.is_unicast_link_local(),
            }
    };
    let address = text
        .trim()
        .parse::<IpAddr>()
        .ok()
        .map(|address| address.to_canonical());
    address
        .filter(|address| !is_special(address))
        .ok_or_else(|| InvalidAddress(text.chars().take(60).collect()))
}

impl ClusterSpec {
    /// The floating addresses of a zone.
    #[must_use]
    pub fn floating_addresses(&self, zone: &str) -> BTreeSet<IpAddr> {
        let texts = self
            .labels
            .get(&format!("{LABEL}{zone}"))
            .into_iter()
            .flat_map(|list| list.split(','));
        texts
            .filter_map(|text| parse(text).ok())
            .take(ADDRESSES_MAX)
            .collect()
    }

    /// The zones that have floating addresses, each with the value of its label.
    pub fn floating_zones(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.labels.iter().filter(|(_, list)| !list.is_empty());
        all.filter_map(|(label, list)| Some((label.strip_prefix(LABEL)?, list.as_str())))
    }
}
