//! The text of the tunnel's rules for nftables, and a table that holds such rules.

use std::{io, net::IpAddr};

use super::plan::{NetworkPlan, subnets};
use super::probe;
use crate::packet_filter::inventory::Item;
use crate::packet_filter::{
    TUNNEL_PREFIX,
    commands::{output, run},
};

/// TCP keeps its packets below this size, so that each fits into one datagram, also through a relay or PPPoE.
const PACKET_MAX: u16 = 1_380;
/// Before the redirections to the proxy (-110) and the engine's translations (-100 and 100). The first one counts.
const DESTINATION_NAT: &str = "nat hook prerouting priority -120";
const SOURCE_NAT: &str = "nat hook postrouting priority 90";

fn family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ip" } else { "ip6" }
}

fn chain(name: &str, kind: &str, rules: &[String]) -> String {
    format!("chain {name} {{\ntype {kind};\n{}\n}}\n", rules.join("\n"))
}

/// Lets only a network's own containers use the device, and keeps the engine from masquerading them.
pub(super) fn filter(device: &str, networks: &[NetworkPlan]) -> String {
    let (from, to) = (
        format!("iifname \"{device}\""),
        format!("oifname \"{device}\""),
    );
    // A packet that the tracking does not recognise keeps the task's address, and the client would answer it with a reset.
    let mut forward = vec![format!("{from} ct state invalid tcp flags & rst == 0 drop")];
    let (mut arriving, mut leaving) = (Vec::new(), Vec::new());
    for (real, expected) in networks.iter().flat_map(|one| &one.renumbered) {
        arriving.push(format!("{from} ip6 daddr {expected} dnat ip6 to {real}"));
        leaving.push(format!("{to} ip6 saddr {real} snat ip6 to {expected}"));
    }
    for (protocol, ip, headers) in [("ipv4", "ip", 40), ("ipv6", "ip6", 60)] {
        let size = PACKET_MAX - headers;
        forward.push(format!(
            "{to} meta nfproto {protocol} tcp flags & syn != 0 tcp option maxseg size set {size}"
        ));
        leaving.push(format!(
            "{to} meta nfproto {protocol} snat {ip} to {ip} saddr"
        ));
    }
    for NetworkPlan { network, .. } in networks {
        for subnet in subnets(network) {
            let (ip, bridge) = (family(subnet.addr()), &network.bridge);
            forward.push(format!(
                "iifname \"{bridge}\" {to} {ip} saddr {subnet} {ip} daddr {subnet} accept"
            ));
            forward.push(format!(
                "{from} oifname \"{bridge}\" {ip} daddr {subnet} accept"
            ));
        }
    }
    let (drop, reject) = (format!("{from} drop"), format!("{to} reject"));
    forward.extend([drop.clone(), reject.clone()]);
    [
        chain("forward", "filter hook forward priority -10", &forward),
        chain("input", "filter hook input priority -10", &[drop]),
        chain("output", "filter hook output priority -10", &[reject]),
        chain("arriving", DESTINATION_NAT, &arriving),
        chain("leaving", SOURCE_NAT, &leaving),
        chain(
            probe::CHAIN,
            "filter hook postrouting priority 0",
            &Vec::from_iter(
                networks
                    .iter()
                    .map(|one| probe::rule(device, &one.network.bridge)),
            ),
        ),
    ]
    .concat()
}

/// Gives each new connection to the next task.
pub(super) fn balance(bridge: &str, service: IpAddr, tasks: &[IpAddr]) -> String {
    let (ip, count) = (family(service), tasks.len());
    let map = Vec::from_iter(
        tasks
            .iter()
            .enumerate()
            .map(|(number, task)| format!("{number} : {task}")),
    )
    .join(", ");
    format!(
        "iifname \"{bridge}\" {ip} daddr {service} meta l4proto {{ tcp, udp, sctp }} dnat {ip} to numgen inc mod {count} map {{ {map} }}"
    )
}

pub(super) fn services(networks: &[NetworkPlan]) -> String {
    let (mut balancing, mut hairpin) = (
        Vec::new(),
        vec![format!("iifname \"{TUNNEL_PREFIX}*\" accept")],
    );
    for NetworkPlan {
        network, targets, ..
    } in networks
    {
        let bridge = &network.bridge;
        let served = targets.iter().filter(|(_, tasks)| !tasks.is_empty());
        balancing.extend(served.map(|(service, tasks)| balance(bridge, *service, tasks)));
        // A task on the client's bridge would answer it directly, past the translation. So it sees this machine's address.
        let gateways = std::iter::once(IpAddr::V4(network.range.gateway))
            .chain(network.range6.map(|six| six.gateway.into()));
        for (subnet, gateway) in subnets(network).zip(gateways) {
            let ip = family(gateway);
            hairpin.push(format!("oifname \"{bridge}\" {ip} saddr {subnet} ct status dnat ct original {ip} daddr {subnet} snat {ip} to {gateway}"));
        }
    }
    chain("balancing", DESTINATION_NAT, &balancing) + &chain("hairpin", SOURCE_NAT, &hairpin)
}

/// Rules with all kinds of expressions that a kernel may lack.
pub(super) fn sample() -> String {
    let address = IpAddr::from([192, 0, 2, 1]);
    let rules = [
        balance("none", address, &[address]),
        "fib daddr type local counter accept".to_owned(),
    ];
    format!(
        "table inet shoal_check {{\n{}{}}}\n",
        filter("none", &[]),
        chain("balancing", DESTINATION_NAT, &rules)
    )
}

pub(super) struct Table {
    name: String,
    /// None: not known.
    pub(super) chains: Option<String>,
}

impl Table {
    pub(super) fn new(name: String) -> Self {
        Self { name, chains: None }
    }

    /// Replaces all rules at once. Open connections keep their translations.
    pub(super) async fn set(&mut self, chains: String) -> io::Result<()> {
        if self.chains.as_ref() != Some(&chains) {
            // Deleting a missing table is an error, so declare the table first.
            let text = format!(
                "table inet {0}\ndelete table inet {0}\ntable inet {0} {{\n{chains}}}\n",
                self.name
            );
            run("nft", &["-f", "-"], &text).await?;
            self.chains = Some(chains);
        }
        Ok(())
    }

    pub(super) fn item(&self) -> Option<Item> {
        Some(Item::table(
            format!("inet {}", self.name),
            self.chains.as_ref()?,
        ))
    }

    /// The rules of a chain, with their counters.
    pub(super) async fn list(&self, chain: &str) -> io::Result<String> {
        output(&format!("nft list chain inet {} {chain}", self.name)).await
    }

    pub(super) async fn remove(&mut self) {
        self.chains = None;
        // An error means that there is no such table.
        let _ = output(&format!("nft delete table inet {}", self.name)).await;
    }
}
