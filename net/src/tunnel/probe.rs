//! A packet that shows whether this machine's firewalls let the tunnel through.
//!
//! It enters the kernel like one from a container of another machine. Behind all filters, a rule counts and drops it. So no
//! container sees it, and the result does not depend on any.

use std::net::{IpAddr, Ipv4Addr};

use super::plan::NetworkPlan;

pub(super) const CHAIN: &str = "probes";
/// The source and the destination of a probe: the port of the service "discard".
const PORT: u8 = 9;
const LENGTH: u8 = 28;

pub(super) fn rule(device: &str, bridge: &str) -> String {
    format!(
        "udp sport {PORT} udp dport {PORT} meta length {LENGTH} iifname \"{device}\" oifname \"{bridge}\" counter drop"
    )
}

/// The number of probes that have reached a bridge. `rules` is what `nft` prints for the chain.
pub(super) fn count(rules: &str, bridge: &str) -> Option<u64> {
    let (_, rest) = rules.split_once(&format!("\"{bridge}\" counter packets "))?;
    rest.split(' ').next()?.parse().ok()
}

/// An empty UDP packet. `None`: the network lacks a container here or elsewhere.
pub(super) fn packet(plan: &NetworkPlan) -> Option<Vec<u8>> {
    let is_routed = |address: &&IpAddr| plan.ranges.iter().any(|range| range.contains(*address));
    let all = plan
        .alive
        .iter()
        .filter(is_routed)
        .filter_map(|address| match address {
            IpAddr::V4(address) => Some(*address),
            IpAddr::V6(_) => None,
        });
    let (here, elsewhere): (Vec<Ipv4Addr>, _) =
        all.partition(|address| plan.containers.values().any(|own| own == address));
    let start = [0x45, 0, 0, LENGTH, 0, 0, 0, 0, 64, 17, 0, 0];
    let mut packet = [
        &start[..],
        &elsewhere.first()?.octets(),
        &here.first()?.octets(),
    ]
    .concat();
    let sum = !tun_rs::checksum(&packet, 0);
    packet[10..12].copy_from_slice(&sum.to_be_bytes());
    packet.extend([0, PORT, 0, PORT, 0, 8, 0, 0]);
    Some(packet)
}
