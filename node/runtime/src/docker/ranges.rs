//! The address ranges for the networks of this machine.
//!
//! A network usually has the same range on all machines, and each machine gives its containers addresses from its own
//! share. A machine that uses the range for something else chooses another one. Its containers are then reached by name
//! only.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use shoal_net::directory::{Range, Range6};
use shoal_scheduler::{
    addressing::{Layout, overlap, subnets_of},
    spec::NetworkSpec,
    view::NetworkView,
};

/// The pools from which a machine takes its own IPv4 ranges. The cluster takes its ranges from the second one first.
const POOLS: [Ipv4Net; 2] = [
    Ipv4Net::new_assert(Ipv4Addr::new(172, 16, 0, 0), 12),
    Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 8),
];
/// Prefix length of an IPv4 range. Half of its 4,096 addresses are for containers, and half are virtual addresses.
const PREFIX: u8 = 20;
/// Maximum length of the prefix that a spec may ask for. A longer prefix leaves too few addresses.
const PREFIX_MAX: u8 = 28;
/// Routes with a shorter prefix don't count as use of a range. They are default routes: some VPNs divide theirs into
/// 0.0.0.0/1 and 128.0.0.0/1.
const ROUTED_PREFIX_MIN: u8 = 8;
/// Prefix length of an IPv6 range, unless the spec asks for another one.
const PREFIX6: u8 = 64;
/// Maximum length of the prefix that a spec may ask for. Each IPv4 address of a network needs an IPv6 address with the
/// same offset, and a longer prefix might leave too few.
const PREFIX6_MAX: u8 = 96;
/// The first byte of unique local addresses (RFC 4193). 56 bits of a seed follow.
const UNIQUE_LOCAL: u128 = 0xfd << 120;

/// The first IPv4 range and the first IPv6 range that a network's spec asks for.
///
/// # Errors
/// If a range is invalid or too small, or if its gateway is not in its lower half.
pub(super) fn asked_for(spec: &NetworkSpec) -> Result<(Option<Range>, Option<Range6>), String> {
    let (mut range, mut range6) = (None, None);
    let configs = spec.ipam.config.iter();
    for config in configs.filter(|config| !config.subnet.is_empty()) {
        let bad = |why: String| format!("network {}: subnet {}: {why}", spec.name, config.subnet);
        let subnet = config.subnet.parse::<IpNet>();
        let subnet = subnet.map_err(|error| bad(error.to_string()))?;
        let prefix_max = match subnet {
            IpNet::V4(_) if range.is_none() => PREFIX_MAX,
            IpNet::V6(_) if range6.is_none() => PREFIX6_MAX,
            _ => continue,
        };
        if subnet.prefix_len() > prefix_max {
            return Err(bad(format!(
                "it must have at least the size of a /{prefix_max}"
            )));
        }
        let gateway: IpAddr = match subnet {
            IpNet::V4(subnet) => {
                let range = range.insert(Range::of(subnet));
                range.gateway = config.gateway.parse().unwrap_or(range.gateway);
                range.gateway.into()
            }
            IpNet::V6(subnet) => {
                let range = range6.insert(Range6::of(subnet));
                range.gateway = config.gateway.parse().unwrap_or(range.gateway);
                range.gateway.into()
            }
        };
        let halves = subnet.trunc().subnets(subnet.prefix_len() + 1);
        let half = halves.ok().and_then(|mut halves| halves.next());
        let half = half.unwrap_or(subnet);
        if !half.contains(&gateway) {
            return Err(bad(format!(
                "the gateway {gateway} is not in its lower half, {half}"
            )));
        }
    }
    Ok((range, range6))
}

/// The range of a network if this machine uses only its own share of it. `asked` is the range in the network's spec.
/// Returns `None` if the network has no range that is the same on all machines, or if the range is too small for shares.
pub(super) fn with_share(network: &NetworkView, asked: Option<Range>) -> Option<Range> {
    let (subnet, share) = (network.subnet?, network.share?);
    shared(subnet, asked.unwrap_or(Range::of(subnet)).gateway, share)
}

/// A range of which this machine uses only a share.
pub(super) fn shared(subnet: Ipv4Net, gateway: Ipv4Addr, share: Ipv4Net) -> Option<Range> {
    Some(Range {
        subnet,
        gateway,
        containers: share,
        virtuals: Layout::of(subnet)?.of_this_machine(),
    })
}

/// An IPv6 range that almost certainly nobody else uses. A seed always gives the same range.
pub(super) fn unique6(seed: u64) -> Range6 {
    let network = UNIQUE_LOCAL | (u128::from(seed >> 8) << 64);
    Range6::of(Ipv6Net::new_assert(network.into(), PREFIX6))
}

/// All unused IPv4 ranges that a machine can take for itself. `seed` determines the first one.
pub(super) fn free(seed: u64, used: &[Ipv4Net]) -> impl Iterator<Item = Range> {
    let pools = POOLS.into_iter();
    let all = pools.flat_map(move |pool| subnets_of(pool, PREFIX, seed.into()));
    all.filter(|subnet| !used.iter().any(|used| overlap(used, subnet)))
        .map(Range::of)
}

/// The ranges to which this machine has a route through an interface for which `counts` returns true. `table` is the
/// content of /proc/net/route.
pub(super) fn routed(table: &str, counts: impl Fn(&str) -> bool) -> Vec<Ipv4Net> {
    let rows = table.lines().skip(1);
    let found = rows.filter_map(|row| {
        let mut words = row.split_whitespace();
        words.next().filter(|interface| counts(interface))?;
        let destination = word(words.next()?)?;
        let mask = word(words.nth(5)?)?;
        let prefix = u8::try_from(u32::from(mask).leading_ones()).ok()?;
        Ipv4Net::new(destination, prefix).ok()
    });
    found
        .filter(|net| net.prefix_len() >= ROUTED_PREFIX_MIN)
        .collect()
}

/// The private ranges in routing tables beside the usual ones, where Tailscale keeps the subnets of other sites. `tables` is
/// the content of /proc/net/fib_trie.
pub(super) fn routed_by_rules(tables: &str) -> Vec<Ipv4Net> {
    let (mut counts, mut address) = (false, None);
    let found = tables.lines().filter_map(|line| {
        match Vec::from_iter(line.split_whitespace())[..] {
            [name, ..] if !line.starts_with(' ') => counts = name == "Id",
            ["|--", leaf] => address = leaf.parse().ok().filter(Ipv4Addr::is_private),
            [length, _, "UNICAST"] if counts => {
                return Ipv4Net::new(address?, length.strip_prefix('/')?.parse().ok()?).ok();
            }
            _ => {}
        }
        None
    });
    found
        .filter(|net| net.prefix_len() >= ROUTED_PREFIX_MIN)
        .collect()
}

/// The gateway of the default route. `table` is the content of /proc/net/route.
pub(super) fn default_gateway(table: &str) -> Option<Ipv4Addr> {
    let mut rows = table.lines().skip(1).map(|row| {
        let words: Vec<&str> = row.split_whitespace().collect();
        let is_default = words.get(1) == Some(&"00000000") && words.get(7) == Some(&"00000000");
        is_default.then(|| word(words.get(2)?)).flatten()
    });
    rows.find_map(|gateway| gateway)
}

/// Parses an address as the kernel prints it: hexadecimal, with the first byte last.
fn word(text: &str) -> Option<Ipv4Addr> {
    let word = u32::from_str_radix(text, 16).ok()?;
    Some(Ipv4Addr::from(word.to_le_bytes()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use shoal_scheduler::task::NetworkId;

    use super::*;

    fn net(text: &str) -> Ipv4Net {
        text.parse().unwrap()
    }

    #[test]
    fn a_free_range_overlaps_with_no_used_range() {
        let first = free(7, &[]).next().unwrap();
        assert_eq!(first.subnet, net("172.16.112.0/20"));
        assert_eq!(first.gateway, Ipv4Addr::new(172, 16, 112, 1));
        assert_eq!(first.containers, net("172.16.112.0/21"));
        assert_eq!(first.virtuals, net("172.16.120.0/21"));
        let used = [
            net("172.16.112.0/24"),
            net("172.16.0.0/13"),
            net("192.168.0.0/16"),
        ];
        assert_eq!(free(7, &used).next().unwrap().subnet, net("172.24.0.0/20"));
        let next = free(7, &[POOLS[0]]).next().unwrap();
        assert_eq!(next.subnet, net("10.0.112.0/20"));
        assert_eq!(free(7, &POOLS).next(), None);
        assert_eq!(free(u64::MAX, &[]).count(), 256 + 4096);
    }

    #[test]
    fn a_machine_uses_only_its_share_of_a_networks_range() {
        let mut network = NetworkView {
            id: NetworkId(1),
            spec: spec(&[("10.7.0.0/16", "10.7.0.50")]),
            subnet: Some(net("10.7.0.0/16")),
            subnet6: None,
            share: Some(net("10.7.3.0/24")),
            created_at: Duration::ZERO,
        };
        let (asked, _) = asked_for(&network.spec).unwrap();
        let range = with_share(&network, asked).unwrap();
        assert_eq!(range.gateway, Ipv4Addr::new(10, 7, 0, 50));
        assert_eq!(
            (range.subnet, range.containers),
            (net("10.7.0.0/16"), net("10.7.3.0/24"))
        );
        assert_eq!(range.virtuals, net("10.7.224.0/19"));
        let gateway = with_share(&network, None).unwrap().gateway;
        assert_eq!(gateway, Ipv4Addr::new(10, 7, 0, 1));
        network.share = None;
        assert_eq!(with_share(&network, asked), None);
    }

    #[test]
    fn a_seed_always_gives_the_same_ipv6_range() {
        let six = unique6(0x0102_0304_0506_0708);
        assert_eq!(six.subnet, "fd01:203:405:607::/64".parse().unwrap());
    }

    /// A spec that asks for these subnets with their gateways.
    fn spec(subnets: &[(&str, &str)]) -> NetworkSpec {
        let configs = subnets
            .iter()
            .map(|(subnet, gateway)| json!({"Subnet": subnet, "Gateway": gateway}));
        let configs: Vec<_> = configs.collect();
        serde_json::from_value(json!({"Name": "n", "IPAM": {"Config": configs}})).unwrap()
    }

    #[test]
    fn requested_ranges_are_used() {
        let both = [("10.7.0.9/24", ""), ("2001:db8::9/64", "2001:db8::7")];
        let (four, six) = asked_for(&spec(&both)).unwrap();
        let (four, six) = (four.unwrap(), six.unwrap());
        assert_eq!(four.subnet, net("10.7.0.0/24"));
        assert_eq!(four.gateway, Ipv4Addr::new(10, 7, 0, 1));
        assert_eq!(six.subnet, "2001:db8::/64".parse().unwrap());
        assert_eq!(six.gateway.to_string(), "2001:db8::7");
        let named = asked_for(&spec(&[("10.7.0.0/24", "10.7.0.50")])).unwrap();
        assert_eq!(named.0.unwrap().gateway, Ipv4Addr::new(10, 7, 0, 50));
        assert_eq!(named.1, None);
        assert_eq!(asked_for(&spec(&[("", "")])), Ok((None, None)));
    }

    #[test]
    fn a_requested_range_is_refused_with_a_reason() {
        for (subnet, gateway) in [
            ("10.7.0.0/30", ""),
            ("x", ""),
            ("10.7.0.0/24", "10.7.0.200"),
            ("fd00::/112", ""),
            ("fd00::/64", "fd00:0:0:0:ffff::1"),
        ] {
            let refused = asked_for(&spec(&[(subnet, gateway)])).unwrap_err();
            assert!(refused.contains(subnet), "{refused}");
        }
    }

    #[test]
    fn routes_are_read_as_the_kernel_prints_them() {
        let table = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
            eth0\t00000000\t0100A8C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
            eth0\t0000A8C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n\
            tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n\
            tun0\t00000080\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n\
            nonsense\n";
        assert_eq!(routed(table, |_| true), [net("192.168.0.0/24")]);
        assert!(routed(table, |interface| interface != "eth0").is_empty());
        let tables = "Id 52:\n  +-- 0.0.0.0/1 2 0 2\n     |-- 10.7.0.0\n        /16 link UNICAST\n     |-- 10.8.0.0\n        /16 universe THROW\n     \
            |-- 100.64.0.9\n        /32 link UNICAST\nLocal:\n  |-- 10.9.0.0\n     /16 link UNICAST\n";
        assert_eq!(routed_by_rules(tables), [net("10.7.0.0/16")]);
        assert_eq!(default_gateway(table), Some([192, 168, 0, 1].into()));
        assert_eq!(default_gateway("Iface\nnonsense\n"), None);
    }
}
