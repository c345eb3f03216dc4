//! Redirects traffic for virtual addresses, and for containers of other machines, to this node's listeners. `claims` makes
//! these addresses this machine's own. nftables rules redirect all their ports to a few listeners.
//!
//! The rules match on the network's bridge, so a container can't reach the addresses of another network. They don't name
//! the addresses: the kernel knows which ones are this machine's own. So the rules stay the same when tasks start and
//! stop. One table per address family holds all rules. Each table is replaced as a whole, even if an earlier run of the
//! agent left it.

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use nix::unistd::geteuid;

use super::commands::run;
use super::inventory::Item;
use crate::directory::LocalNetwork;

/// The priority of the rules in nftables: before the engine's address translation (-100).
const PRIORITY: i32 = -110;

/// Matches packets for addresses that this machine has.
const IS_OWN: &str = "fib daddr type local";

/// The port of DNS servers.
pub(crate) const NAMES: u16 = 53;

/// A network, and the ports of this machine to which the network's traffic is redirected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Redirect {
    pub(crate) network: LocalNetwork,
    /// For TCP connections to virtual addresses.
    pub(crate) connections: u16,
    /// For UDP packets to virtual addresses. `None` if the kernel can't tell to which address a packet was sent.
    pub(crate) packets: Option<u16>,
    /// For DNS queries. Containers send them to port 53 of this machine's address. The agent does not listen on that
    /// port, because a service may publish it.
    pub(crate) names_by_packets: u16,
    pub(crate) names_by_streams: u16,
    /// `None` if the network has no IPv6.
    pub(crate) six: Option<Redirect6>,
    /// Virtual addresses of services without a task that takes connections. Their clients are refused.
    pub(crate) silent: BTreeSet<Ipv4Addr>,
}

/// The ports of this machine to which a network's IPv6 traffic is redirected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Redirect6 {
    /// The address at which the agent listens for this traffic.
    pub(crate) own: Ipv6Addr,
    pub(crate) connections: u16,
    pub(crate) packets: Option<u16>,
}

/// The address family of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    V4,
    V6,
}

impl Kind {
    /// The name of the family in nftables.
    fn family(self) -> &'static str {
        match self {
            Self::V4 => "ip",
            Self::V6 => "ip6",
        }
    }
}

/// Replaces this agent's redirecting rules by those for `redirects`. `before` are the redirects that have rules now.
/// `None`: an earlier run of the agent may have left rules.
///
/// # Errors
/// If `nft` is missing, or this process may not use it.
pub(crate) async fn replace(
    table: &str,
    before: Option<&[Redirect]>,
    redirects: &[Redirect],
) -> io::Result<()> {
    if redirects.is_empty() {
        delete(Kind::V4, table).await;
    } else {
        run("nft", &["-f", "-"], &rules(Kind::V4, table, redirects)).await?;
    }
    if has_six(redirects) {
        run("nft", &["-f", "-"], &rules(Kind::V6, table, redirects)).await?;
    } else if before.is_none_or(has_six) {
        delete(Kind::V6, table).await;
    }
    Ok(())
}

/// Stops redirecting traffic to this agent's listeners. `redirects` are those that have rules now. The other chains
/// stay, because the routes of `claims` stay, too. Without `refused`, connections to services and to containers of other
/// machines would reach this machine's own ports while no agent runs.
///
/// # Errors
/// If `nft` is missing, or this process may not use it.
pub(crate) async fn stop(table: &str, redirects: &[Redirect]) -> io::Result<()> {
    for kind in kinds(redirects) {
        let chain = format!("chain {} {table} services", kind.family());
        // nft deletes only an empty chain.
        let text = format!("flush {chain}\ndelete {chain}\n");
        run("nft", &["-f", "-"], &text).await?;
    }
    Ok(())
}

/// What [`replace`] has put into the kernel.
pub(crate) fn items(table: &str, redirects: &[Redirect]) -> Vec<Item> {
    let item = |kind: Kind| {
        Item::table(
            format!("{} {table}", kind.family()),
            &rules(kind, table, redirects),
        )
    };
    kinds(redirects).map(item).collect()
}

/// The numbers of DNS questions of containers before this machine's firewalls, and behind them. [`replace`] resets both.
pub(crate) async fn questions(table: &str) -> Option<(u64, u64)> {
    let rules = super::commands::output(&format!("nft list table ip {table}"))
        .await
        .ok()?;
    let mut counts = rules
        .split(" counter packets ")
        .skip(1)
        .map(|rest| rest.split(' ').next()?.parse().ok());
    counts.next()?.zip(counts.next()?)
}

/// The families that have a table.
fn kinds(redirects: &[Redirect]) -> impl Iterator<Item = Kind> {
    let four = (!redirects.is_empty()).then_some(Kind::V4);
    four.into_iter()
        .chain(has_six(redirects).then_some(Kind::V6))
}

fn has_six(redirects: &[Redirect]) -> bool {
    redirects.iter().any(|one| one.six.is_some())
}

/// Checks whether nftables works on this machine.
///
/// # Errors
/// If `nft` is missing, or this process may not use it.
pub(crate) async fn check(table: &str) -> io::Result<()> {
    let words = ["--check", "--file", "-"];
    let start = rules(Kind::V4, table, &[]);
    // A kernel may lack the module for this expression.
    let text = format!("{start}table ip {table} {{\n chain check {{\n  {IS_OWN} accept\n }}\n}}\n");
    run("nft", &words, &text).await
}

/// Deletes a table if it exists. Only root can have made it.
async fn delete(kind: Kind, table: &str) {
    if geteuid().is_root() {
        // An error means that there is no such table.
        let _ = run("nft", &["delete", "table", kind.family(), table], "").await;
    }
}

fn rules(kind: Kind, table: &str, redirects: &[Redirect]) -> String {
    let family = kind.family();
    // Deleting a missing table is an error, so declare the table first.
    let mut text = format!("table {family} {table}\ndelete table {family} {table}\n");
    let (mut led, mut refused, mut forged) = (String::new(), String::new(), String::new());
    for one in redirects {
        let bridge = &one.network.bridge;
        let start = format!("  iifname \"{bridge}\" {family} daddr");
        for rule in kept(kind, one).into_iter().chain(leading(kind, one)) {
            let _ = writeln!(led, "{start} {rule}");
        }
        for rule in refusing(kind, one) {
            let _ = writeln!(refused, "{start} {rule}");
        }
        if kind == Kind::V4 {
            // While no agent runs, questions for names get no error, so that their clients ask again. The first rule is
            // for an agent that has removed its redirections, the second for one that was killed.
            let own = one.network.range.gateway;
            let _ = writeln!(refused, "{start} {own} udp dport {NAMES} drop");
            let _ = writeln!(
                forged,
                "  oifname \"{bridge}\" ip protocol icmp ct protocol udp ct original ip daddr {own} ct original proto-dst {NAMES} drop"
            );
        }
        if let Some(rule) = not_forging(kind, one) {
            let _ = writeln!(forged, "  oifname \"{bridge}\" {family} saddr {rule}");
        }
    }
    if !led.is_empty() {
        let gateways = Vec::from_iter(
            redirects
                .iter()
                .map(|one| one.network.range.gateway.to_string()),
        )
        .join(", ");
        let counting = [("asked", -1_000), ("heard", 1_000)].map(|(chain, priority)| {
            format!(" chain {chain} {{\n  type filter hook input priority {priority};\n  \
                 ct status dnat ct protocol udp ct original proto-dst {NAMES} ip daddr {{ {gateways} }} counter\n }}\n")
        });
        let counting = if kind == Kind::V4 {
            counting.concat()
        } else {
            String::new()
        };
        let _ = write!(
            text,
            "table {family} {table} {{\n chain services {{\n  \
             type nat hook prerouting priority {PRIORITY}; policy accept;\n{led} }}\n \
             chain refused {{\n  type filter hook input priority 0; policy accept;\n{refused} }}\n \
             chain forged {{\n  type filter hook output priority 0; policy accept;\n{forged} }}\n{counting}}}\n"
        );
    }
    text
}

/// Rules that keep traffic for silent addresses on this machine. Otherwise the engine's own rules would forward
/// it to a container that publishes the same port.
fn kept(kind: Kind, one: &Redirect) -> Vec<String> {
    let silent: Vec<IpAddr> = match kind {
        Kind::V4 => one.silent.iter().copied().map(IpAddr::V4).collect(),
        Kind::V6 => {
            let behind = one.silent.iter();
            let behind = behind.filter_map(|address| one.network.v6_for(*address));
            behind.map(IpAddr::V6).collect()
        }
    };
    let itself = |address: IpAddr| {
        ["tcp", "udp"]
            .map(|protocol| format!("{address} meta l4proto {protocol} dnat to {address}"))
    };
    silent.into_iter().flat_map(itself).collect()
}

/// Matches the addresses that this machine has on a network, except for that of its gateway. `field` is `saddr` or
/// `daddr`. Returns `None` if the network has no IPv6.
fn answered(kind: Kind, one: &Redirect, field: &str) -> Option<String> {
    let range = &one.network.range;
    match (kind, one.network.range6) {
        (Kind::V4, _) => Some(format!("{} ip {field} != {}", range.subnet, range.gateway)),
        (Kind::V6, Some(six)) => Some(format!("{} ip6 {field} != {}", six.subnet, six.gateway)),
        (Kind::V6, None) => None,
    }
}

/// Rules that redirect DNS queries to the listeners, and all traffic for addresses that this machine answers for.
fn leading(kind: Kind, one: &Redirect) -> Vec<String> {
    let rule =
        |what: String, port: Option<u16>, to: &str| port.map(|port| format!("{what} {to}:{port}"));
    let Some(answered) = answered(kind, one, "daddr") else {
        return Vec::new();
    };
    let all = |protocol: &str| format!("{answered} {IS_OWN} {protocol} dport 1-65535");
    let rules = match (kind, &one.six) {
        (Kind::V4, _) => {
            let name = |protocol: &str| {
                let own = one.network.range.gateway;
                format!("{own} {protocol} dport {NAMES}")
            };
            let to = "redirect to ";
            vec![
                rule(all("tcp"), Some(one.connections), to),
                rule(all("udp"), one.packets, to),
                rule(name("tcp"), Some(one.names_by_streams), to),
                rule(name("udp"), Some(one.names_by_packets), to),
            ]
        }
        (Kind::V6, Some(six)) => {
            // A bridge has several IPv6 addresses, and `redirect` may take any of them.
            let to = format!("dnat to [{}]", six.own);
            vec![
                rule(all("tcp"), Some(six.connections), &to),
                rule(all("udp"), six.packets, &to),
            ]
        }
        (Kind::V6, None) => Vec::new(),
    };
    rules.into_iter().flatten().collect()
}

/// Rules that refuse traffic for these addresses that was not redirected, such as traffic for silent addresses. It would
/// otherwise reach this machine's own ports. Answers must pass: to show a task the address of its client on another
/// machine, this machine connects from that address.
fn refusing(kind: Kind, one: &Redirect) -> Vec<String> {
    let Some(answered) = answered(kind, one, "daddr") else {
        return Vec::new();
    };
    // Redirected IPv6 traffic goes to an address in the same range, which must stay open.
    let except = match (kind, &one.six) {
        (Kind::V4, _) => String::new(),
        (Kind::V6, Some(six)) => format!(" ip6 daddr != {}", six.own),
        (Kind::V6, None) => return Vec::new(),
    };
    let ways = [("tcp", "tcp reset"), ("udp", unreachable(kind))];
    let rule = |(what, how)| {
        format!("{answered}{except} ct direction original meta l4proto {what} reject with {how}")
    };
    ways.map(rule).to_vec()
}

/// A rule that lets only this agent's user send packets to containers from these addresses. Because they are this
/// machine's own, any user could otherwise pretend to be a container of another machine.
fn not_forging(kind: Kind, one: &Redirect) -> Option<String> {
    let answered = answered(kind, one, "saddr")?;
    let user = geteuid().as_raw();
    Some(format!("{answered} meta skuid != {user} reject"))
}

/// The ICMP error that tells a sender that no program listens on the port.
fn unreachable(kind: Kind) -> &'static str {
    match kind {
        Kind::V4 => "icmp port-unreachable",
        Kind::V6 => "icmpv6 port-unreachable",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::Range6;

    #[test]
    fn rules_replace_those_of_an_earlier_run_and_match_on_the_networks_bridge() {
        let redirects = [Redirect {
            network: LocalNetwork::on_bridge("sh0123"),
            connections: 4000,
            packets: Some(5000),
            names_by_packets: 6000,
            names_by_streams: 7000,
            six: None,
            silent: [[10, 0, 8, 9].into()].into(),
        }];
        let text = rules(Kind::V4, "shoal_x", &redirects);
        let expected = "table ip shoal_x\ndelete table ip shoal_x\ntable ip shoal_x {\n chain services {\n  \
            type nat hook prerouting priority -110; policy accept;\n  \
            iifname \"sh0123\" ip daddr 10.0.8.9 meta l4proto tcp dnat to 10.0.8.9\n  \
            iifname \"sh0123\" ip daddr 10.0.8.9 meta l4proto udp dnat to 10.0.8.9\n  \
            iifname \"sh0123\" ip daddr 10.0.0.0/20 ip daddr != 10.0.0.1 fib daddr type local tcp dport 1-65535 redirect to :4000\n  \
            iifname \"sh0123\" ip daddr 10.0.0.0/20 ip daddr != 10.0.0.1 fib daddr type local udp dport 1-65535 redirect to :5000\n  \
            iifname \"sh0123\" ip daddr 10.0.0.1 tcp dport 53 redirect to :7000\n  \
            iifname \"sh0123\" ip daddr 10.0.0.1 udp dport 53 redirect to :6000\n }\n \
            chain refused {\n  type filter hook input priority 0; policy accept;\n  \
            iifname \"sh0123\" ip daddr 10.0.0.0/20 ip daddr != 10.0.0.1 ct direction original meta l4proto tcp reject with tcp reset\n  \
            iifname \"sh0123\" ip daddr 10.0.0.0/20 ip daddr != 10.0.0.1 ct direction original meta l4proto udp reject with icmp port-unreachable\n  \
            iifname \"sh0123\" ip daddr 10.0.0.1 udp dport 53 drop\n }\n \
            chain forged {\n  type filter hook output priority 0; policy accept;\n  \
            oifname \"sh0123\" ip protocol icmp ct protocol udp ct original ip daddr 10.0.0.1 ct original proto-dst 53 drop\n  \
            oifname \"sh0123\" ip saddr 10.0.0.0/20 ip saddr != 10.0.0.1 meta skuid != AGENT reject\n }\n \
            chain asked {\n  type filter hook input priority -1000;\n  \
            ct status dnat ct protocol udp ct original proto-dst 53 ip daddr { 10.0.0.1 } counter\n }\n \
            chain heard {\n  type filter hook input priority 1000;\n  \
            ct status dnat ct protocol udp ct original proto-dst 53 ip daddr { 10.0.0.1 } counter\n }\n}\n";
        let agent = geteuid().to_string();
        assert_eq!(text, expected.replace("AGENT", &agent));
        assert!(
            !rules(Kind::V4, "shoal_x", &[]).contains('{'),
            "no rules are left"
        );
        let of_six = |redirects: &[Redirect]| rules(Kind::V6, "shoal_x", redirects);
        assert!(!of_six(&redirects).contains('{'), "it has no IPv6");
        let mut redirects = redirects;
        redirects[0].network.range6 = Some(Range6::of("fd00::/64".parse().unwrap()));
        redirects[0].six = Some(Redirect6 {
            own: "fd00::fff".parse().unwrap(),
            connections: 4001,
            packets: Some(5001),
        });
        let expected = "table ip6 shoal_x\ndelete table ip6 shoal_x\ntable ip6 shoal_x {\n chain services {\n  \
            type nat hook prerouting priority -110; policy accept;\n  \
            iifname \"sh0123\" ip6 daddr fd00::809 meta l4proto tcp dnat to fd00::809\n  \
            iifname \"sh0123\" ip6 daddr fd00::809 meta l4proto udp dnat to fd00::809\n  \
            iifname \"sh0123\" ip6 daddr fd00::/64 ip6 daddr != fd00::1 fib daddr type local tcp dport 1-65535 dnat to [fd00::fff]:4001\n  \
            iifname \"sh0123\" ip6 daddr fd00::/64 ip6 daddr != fd00::1 fib daddr type local udp dport 1-65535 dnat to [fd00::fff]:5001\n }\n \
            chain refused {\n  type filter hook input priority 0; policy accept;\n  \
            iifname \"sh0123\" ip6 daddr fd00::/64 ip6 daddr != fd00::1 ip6 daddr != fd00::fff ct direction original meta l4proto tcp reject with tcp reset\n  \
            iifname \"sh0123\" ip6 daddr fd00::/64 ip6 daddr != fd00::1 ip6 daddr != fd00::fff ct direction original meta l4proto udp reject with icmpv6 port-unreachable\n }\n \
            chain forged {\n  type filter hook output priority 0; policy accept;\n  \
            oifname \"sh0123\" ip6 saddr fd00::/64 ip6 saddr != fd00::1 meta skuid != AGENT reject\n }\n}\n";
        assert_eq!(of_six(&redirects), expected.replace("AGENT", &agent));
    }
}
