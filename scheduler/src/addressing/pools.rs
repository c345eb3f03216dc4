//! Chooses the subnet of a new network.

use std::{collections::BTreeSet, net::Ipv4Addr};

use ipnet::Ipv4Net;
use shoal_membership::NetworkId;

use super::overlap;
use crate::spec::ClusterSpec;

/// The ranges from which networks get their subnets, unless a user chooses others. Swarm uses only the first. The second
/// is for machines that use all of the first, for example through a VPN.
const RANGES: [Ipv4Net; 2] = [
    Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 8),
    Ipv4Net::new_assert(Ipv4Addr::new(172, 16, 0, 0), 12),
];
/// The part of these ranges that new networks use first. Compose files that name a subnet mostly name a low one, such as
/// `10.42.42.0/24`, which Docker leaves free.
const PREFERRED: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 128, 0, 0), 9);
/// The prefix lengths of subnets in these ranges. A longer one is used if the range has no free subnet with a shorter
/// one.
const PREFIXES: [u8; 3] = [16, 20, 24];
/// The prefix length of subnets in ranges that a user has chosen. Swarm has the same default.
const PREFIX: u8 = 24;

/// The ranges from which networks get their subnets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pools {
    ranges: Vec<Ipv4Net>,
    prefixes: Vec<u8>,
}

impl Default for Pools {
    fn default() -> Self {
        Self::of(&ClusterSpec::default())
    }
}

impl Pools {
    /// The ranges and the size of subnets that the user has chosen, or else the default.
    #[must_use]
    pub fn of(spec: &ClusterSpec) -> Self {
        let chosen = spec.default_addr_pool.iter();
        let chosen: Vec<Ipv4Net> = chosen.filter_map(|range| range.parse().ok()).collect();
        let prefixes = match (u8::try_from(spec.subnet_size), chosen.is_empty()) {
            (Ok(0) | Err(_), true) => PREFIXES.to_vec(),
            (Ok(0) | Err(_), false) => vec![PREFIX],
            (Ok(prefix), _) => vec![prefix],
        };
        Self {
            ranges: match chosen.is_empty() {
                true => RANGES.to_vec(),
                false => chosen,
            },
            prefixes,
        }
    }

    /// All subnets. `seed` determines which one comes first.
    fn subnets(&self, seed: u128) -> impl Iterator<Item = Ipv4Net> + '_ {
        let parts = self.ranges.iter().flat_map(|range| {
            let prefixes = self.prefixes.iter();
            prefixes.map(move |prefix| (range.trunc(), *prefix))
        });
        parts.flat_map(move |(range, prefix)| subnets_of(range, prefix, seed))
    }

    /// The first subnet that is free. The same seed usually gives the same subnet.
    pub(super) fn first_free(
        &self,
        seed: u128,
        is_free: impl Fn(&Ipv4Net) -> bool,
    ) -> Option<Ipv4Net> {
        self.subnets(seed).find(is_free)
    }
}

/// The subnets of a range that have this prefix length. `seed` determines which one comes first.
pub fn subnets_of(range: Ipv4Net, prefix: u8, seed: u128) -> impl Iterator<Item = Ipv4Net> {
    let bits = prefix.checked_sub(range.prefix_len());
    let number = bits.map_or(0, |bits| 1_u64 << bits.min(32));
    let first = u64::try_from(seed % u128::from(number.max(1))).unwrap_or_default();
    (0..number).filter_map(move |step| {
        let offset = ((first + step) % number) << (32 - prefix.min(32));
        let network = u32::from(range.network()) + u32::try_from(offset).ok()?;
        Ipv4Net::new(network.into(), prefix).ok()
    })
}

/// The subnet of a new network. It overlaps neither with the subnets of other networks, nor with ranges that machines
/// use for other purposes. If there is no such subnet, returns one that some machines can't use. Returns `None` if the
/// other networks use up all ranges.
#[must_use]
pub fn choose_subnet(
    pools: &Pools,
    network: NetworkId,
    of_others: &BTreeSet<Ipv4Net>,
    of_machines: &BTreeSet<Ipv4Net>,
) -> Option<Ipv4Net> {
    let is_free_of =
        |used: &BTreeSet<Ipv4Net>, subnet: &Ipv4Net| !used.iter().any(|one| overlap(one, subnet));
    let is_unused = |subnet: &Ipv4Net| is_free_of(of_others, subnet);
    let preferred =
        (pools.ranges == RANGES).then(|| subnets_of(PREFERRED, pools.prefixes[0], network.0));
    let mut candidates = preferred
        .into_iter()
        .flatten()
        .chain(pools.subnets(network.0));
    let everywhere = candidates.find(|subnet| is_unused(subnet) && is_free_of(of_machines, subnet));
    everywhere.or_else(|| pools.first_free(network.0, is_unused))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nets(texts: &[&str]) -> BTreeSet<Ipv4Net> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn chosen(pools: &Pools, of_others: &[&str], of_machines: &[&str]) -> String {
        let (of_others, of_machines) = (nets(of_others), nets(of_machines));
        let chosen = choose_subnet(pools, NetworkId(5), &of_others, &of_machines);
        chosen.map_or_else(String::new, |subnet| subnet.to_string())
    }

    #[test]
    fn a_subnet_avoids_other_networks_and_the_ranges_of_machines() {
        let pools = Pools::default();
        assert_eq!(chosen(&pools, &[], &[]), "10.133.0.0/16");
        assert_eq!(chosen(&pools, &["10.133.9.0/24"], &[]), "10.134.0.0/16");
        assert_eq!(chosen(&pools, &[], &["10.132.0.0/14"]), "10.136.0.0/16");
        assert_eq!(chosen(&pools, &[], &["10.128.0.0/9"]), "10.5.0.0/16");
        let most = ["10.0.0.0/9", "10.128.0.0/10", "10.192.0.0/10"];
        assert_eq!(chosen(&pools, &most, &[]), "172.21.0.0/16");
        // A machine uses the whole pool. The others can still have the subnet.
        let all = ["10.0.0.0/8", "172.16.0.0/12"];
        assert_eq!(chosen(&pools, &["10.5.0.0/16"], &all), "10.6.0.0/16");
        assert_eq!(chosen(&pools, &all, &[]), "");
    }

    #[test]
    fn a_hundred_networks_leave_the_subnets_of_compose_files_free() {
        let in_files = nets(&[
            "10.0.0.0/24",
            "10.42.42.0/24",
            "10.100.0.0/16",
            "172.20.0.0/24",
        ]);
        let mut taken = BTreeSet::new();
        for id in 0..100 {
            let subnet =
                choose_subnet(&Pools::default(), NetworkId(id * 7), &taken, &nets(&[])).unwrap();
            assert!(
                !in_files.iter().any(|one| overlap(one, &subnet)),
                "{subnet}"
            );
            assert!(taken.insert(subnet));
        }
    }

    #[test]
    fn a_smaller_subnet_is_used_if_no_larger_one_is_free() {
        let pools = Pools::default();
        let used: Vec<String> = (0..=255)
            .map(|second| format!("10.{second}.0.0/24"))
            .collect();
        let used: Vec<&str> = used.iter().map(String::as_str).collect();
        assert_eq!(chosen(&pools, &used, &[]), "10.0.80.0/20");
    }

    #[test]
    fn a_user_can_choose_the_ranges_and_the_size() {
        let pools = |range: &str, size: u32| {
            Pools::of(&ClusterSpec {
                default_addr_pool: vec![range.to_owned()],
                subnet_size: size,
                ..ClusterSpec::default()
            })
        };
        assert_eq!(chosen(&pools("10.0.0.0/8", 20), &[], &[]), "10.0.80.0/20");
        assert_eq!(chosen(&pools("10.9.0.0/24", 20), &[], &[]), "");
        let pools = pools("10.9.0.0/22", 0);
        assert_eq!(chosen(&pools, &[], &[]), "10.9.1.0/24");
        let used = ["10.9.1.0/24", "10.9.2.0/23"];
        assert_eq!(chosen(&pools, &used, &[]), "10.9.0.0/24");
    }
}
