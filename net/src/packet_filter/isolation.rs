//! Keeps networks apart from this machine and from each other.
//!
//! - Containers on `internal` networks get answers to DNS queries and reach the services of their network, because
//!   `redirects` redirects that traffic. They reach no other program of the machine: neither its own services, such as
//!   SSH, nor published ports.
//! - Other containers and machines reach the containers of a network only through published ports. Containers on
//!   `internal` networks reach nothing outside. Docker has rules for this, but before version 27 only for IPv4. So the
//!   rules for IPv6 are here.
//!
//! The tunnel's own rules judge its packets.
//!
//! The rules stay when the agent stops, because the containers go on running.

use std::{fmt::Write as _, io};

use nix::unistd::geteuid;

use super::commands::run;
use super::inventory::Item;
use crate::directory::{LocalNetwork, LocalNetworks};

/// The rules that keep networks apart.
pub(crate) struct Isolation {
    table: String,
    /// The chains that exist. `None` at first, because an earlier run of the agent may have left others.
    chains: Option<String>,
}

impl Isolation {
    /// `table` is the beginning of the nftables table's name.
    pub(crate) fn of(table: &str) -> Self {
        Self {
            table: format!("{table}_internal"),
            chains: None,
        }
    }

    /// What should be in the kernel.
    pub(crate) fn items(&self) -> Vec<Item> {
        let chains = self.chains.iter().filter(|chains| !chains.is_empty());
        chains
            .map(|chains| Item::table(format!("inet {}", self.table), chains))
            .collect()
    }

    /// Adapts the rules to the current networks.
    ///
    /// # Errors
    /// If `nft` is missing, or this process may not use it.
    pub(crate) async fn update(&mut self, local: &LocalNetworks) -> io::Result<()> {
        let Some(chains) = chains(local).filter(|now| self.chains.as_ref() != Some(now)) else {
            return Ok(());
        };
        let table = &self.table;
        if !chains.is_empty() {
            // Deleting a missing table is an error, so declare the table first.
            let rules = format!(
                "table inet {table}\ndelete table inet {table}\ntable inet {table} {{\n{chains}}}\n"
            );
            run("nft", &["-f", "-"], &rules).await.map_err(|error| {
                io::Error::other(format!(
                    "networks that are internal or have IPv6 are not isolated: {error}"
                ))
            })?;
        } else if geteuid().is_root() {
            // An error means that there is no such table.
            let _ = run("nft", &["delete", "table", "inet", table], "").await;
        }
        self.chains = Some(chains);
        Ok(())
    }
}

/// The chains that these networks need. `None`: the agent has not found the engine yet. So the networks are unknown,
/// and the rules of the last run must stay.
fn chains(local: &LocalNetworks) -> Option<String> {
    let is_internal = |one: &&LocalNetwork| one.is_internal;
    let internal = set(local.networks.values().filter(is_internal));
    let with_six = || local.networks.values().filter(|one| one.range6.is_some());
    let to_this_machine = internal.map(|bridges| from_internal_networks(&bridges));
    let forwarded = set(with_six()).map(|bridges| {
        let internal = set(with_six().filter(is_internal));
        forwarded(with_six(), &bridges, internal.as_deref())
    });
    let chains = to_this_machine.into_iter().chain(forwarded);
    (local.engine_starts > 0).then(|| chains.collect())
}

/// The bridges of these networks as a set for nftables. `None` if there are none.
fn set<'a>(networks: impl Iterator<Item = &'a LocalNetwork>) -> Option<String> {
    let bridges: Vec<String> = networks
        .map(|network| format!("\"{}\"", network.bridge))
        .collect();
    (!bridges.is_empty()).then(|| format!("{{ {} }}", bridges.join(", ")))
}

/// Refuses traffic from these bridges to this machine, except answers, redirected traffic and ICMP. IPv6 needs ICMP to
/// find neighbours.
fn from_internal_networks(bridges: &str) -> String {
    format!(
        " chain input {{\n  \
         type filter hook input priority 10; policy accept;\n  \
         iifname != {bridges} accept\n  \
         ct direction reply accept\n  \
         ct status dnat accept\n  \
         meta l4proto {{ icmp, ipv6-icmp }} accept\n  \
         reject\n }}\n"
    )
}

/// Refuses IPv6 traffic from outside to the containers of these networks, except answers, and traffic that the engine
/// redirects from a published port. `bridges` are the bridges of all these networks. Those in `internal` are closed in
/// both directions.
fn forwarded<'a>(
    networks: impl Iterator<Item = &'a LocalNetwork>,
    bridges: &str,
    internal: Option<&str>,
) -> String {
    let mut rules = String::new();
    for side in ["iifname", "oifname"] {
        let _ = writeln!(rules, "  {side} \"{}*\" accept", super::TUNNEL_PREFIX);
    }
    for LocalNetwork { bridge, .. } in networks {
        // With `br_netfilter`, traffic within a network comes here, too.
        let _ = writeln!(rules, "  iifname \"{bridge}\" oifname \"{bridge}\" accept");
    }
    if let Some(internal) = internal {
        let _ = writeln!(
            rules,
            "  iifname {internal} reject\n  oifname {internal} reject"
        );
    }
    format!(
        " chain forward {{\n  \
         type filter hook forward priority 10; policy accept;\n  \
         meta nfproto ipv4 accept\n{rules}  \
         ct state established,related accept\n  \
         ct status dnat accept\n  \
         oifname {bridges} reject\n }}\n"
    )
}

#[cfg(test)]
mod tests {
    use shoal_membership::NetworkId;

    use super::*;
    use crate::directory::Range6;

    /// Networks on these bridges. Each has a letter for its properties: `i` for internal, and `6` for IPv6.
    fn networks(all: &[(&str, &str)]) -> LocalNetworks {
        let six = Range6::of("fd00::/64".parse().unwrap());
        let network = |(number, (bridge, properties)): (usize, &(&str, &str))| {
            let network = LocalNetwork {
                is_internal: properties.contains('i'),
                range6: properties.contains('6').then_some(six),
                ..LocalNetwork::on_bridge(bridge)
            };
            (NetworkId(number as u128), network)
        };
        LocalNetworks {
            networks: all.iter().enumerate().map(network).collect(),
            ..LocalNetworks::without_engine()
        }
    }

    #[test]
    fn the_rules_of_an_earlier_run_go_if_this_run_uses_no_engine() {
        let unknown = LocalNetworks::default();
        assert_eq!(chains(&unknown), None, "the engine may be starting");
        let without_engine = LocalNetworks::without_engine();
        assert_eq!(chains(&without_engine), Some(String::new()));
    }

    #[test]
    fn by_ipv6_containers_are_reached_from_outside_only_through_published_ports() {
        let local = networks(&[("sh0", ""), ("sh1", "6"), ("sh2", "6i")]);
        let forwarded = " chain forward {\n  \
            type filter hook forward priority 10; policy accept;\n  \
            meta nfproto ipv4 accept\n  \
            iifname \"sht*\" accept\n  \
            oifname \"sht*\" accept\n  \
            iifname \"sh1\" oifname \"sh1\" accept\n  \
            iifname \"sh2\" oifname \"sh2\" accept\n  \
            iifname { \"sh2\" } reject\n  \
            oifname { \"sh2\" } reject\n  \
            ct state established,related accept\n  \
            ct status dnat accept\n  \
            oifname { \"sh1\", \"sh2\" } reject\n }\n";
        let all = chains(&local).unwrap();
        assert!(all.ends_with(forwarded), "{all}");
        let without_internal = chains(&networks(&[("sh1", "6")])).unwrap();
        assert!(!without_internal.contains("chain input"));
        assert!(!without_internal.contains("iifname {"));
    }

    #[test]
    fn a_network_without_ipv6_needs_rules_only_if_it_is_internal() {
        assert_eq!(chains(&networks(&[("sh0", "")])), Some(String::new()));
        let internal = chains(&networks(&[("sh0", ""), ("sh1", "i")])).unwrap();
        assert!(internal.contains("iifname != { \"sh1\" } accept\n"));
        assert!(!internal.contains("chain forward"));
    }
}
