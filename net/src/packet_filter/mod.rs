//! Packet filter rules, routes and addresses of this machine, for the traffic of containers.
//!
//! All changes go through the programs `nft`, `ip` and `iptables`. This module knows the networks of this machine, but
//! no services.

pub(crate) mod changes;
pub(crate) mod claims;
pub(crate) mod client_addresses;
pub(crate) mod commands;
pub(crate) mod conntrack;
pub(crate) mod crossings;
pub(crate) mod firewall;
pub(crate) mod forwards;
pub(crate) mod inventory;
pub(crate) mod isolation;
mod local_delivery;
pub(crate) mod redirects;

use std::path::Path;

/// The beginning of the names of TUN devices.
pub(crate) const TUNNEL_PREFIX: &str = "sht";

/// The name of this agent's nftables tables and of its chain in iptables. It is derived from the data directory. Some
/// tables add a suffix.
pub(crate) fn name_of_rules(data_dir: &Path) -> String {
    let path = data_dir.canonicalize();
    let path = path.as_deref().unwrap_or(data_dir);
    let hash = blake3::derive_key(
        "shoal 2026 rules of an agent",
        path.as_os_str().as_encoded_bytes(),
    );
    format!("shoal_{}", hex::encode(&hash[..6]))
}
