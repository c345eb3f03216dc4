//! Opens this machine's own firewall for DNS queries and connections from containers to the agent.
//!
//! A firewall such as ufw drops every packet to this machine that no rule allows. This includes the traffic that
//! `redirects` redirects to the agent's listeners. Accepting a packet in a table of our own is not enough, because it
//! must also pass the firewall's chain. So the agent puts a chain of its own at the beginning of iptables' chain
//! `INPUT`. Docker does the same for forwarded traffic.

use std::{fmt::Write as _, io};

use nix::unistd::geteuid;

use super::inventory::Item;
use super::{commands::run, redirects::Redirect};

/// Makes iptables wait while another program uses it, such as the engine.
const WAIT: &str = "--wait";

/// The program for IPv4, and the one for IPv6. Each has its own rules.
const PROGRAMS: [&str; 2] = ["iptables", "ip6tables"];

/// Replaces all iptables rules of this agent by those for `networks`. `before` are the networks that have rules now.
/// Without iptables there is no such firewall, so errors don't matter.
pub(crate) async fn adapt(chain: &str, before: &[Redirect], networks: &[Redirect]) {
    for (program, rules) in changes(chain, before, networks) {
        let Some(text) = rules else {
            clear_in(program, chain).await;
            continue;
        };
        if let Err(error) = insert(program, chain, &text).await {
            tracing::debug!(target: crate::BALANCER_LOG, %error, "can't add rules to iptables: if this machine has a firewall, it may block containers");
        }
    }
}

/// The programs whose rules change, with their new rules. `None`: nothing is left to allow, so the chain must go.
fn changes(
    chain: &str,
    before: &[Redirect],
    networks: &[Redirect],
) -> Vec<(&'static str, Option<String>)> {
    let of = |networks: &[Redirect]| [rules_v4(chain, networks), rules_v6(chain, networks)];
    let all = PROGRAMS
        .into_iter()
        .zip(of(before).into_iter().zip(of(networks)));
    all.filter(|(_, (old, new))| old != new)
        .map(|(program, (_, new))| (program, new))
        .collect()
}

/// What [`adapt`] has put into the kernel.
pub(crate) fn items(chain: &str, networks: &[Redirect]) -> Vec<Item> {
    let mut items = Vec::new();
    for one in networks {
        for program in &PROGRAMS[..=usize::from(one.six.is_some())] {
            items.push(Item::rule_of(program, &format!("INPUT -j {chain}")));
            items.push(Item::rule_of(
                program,
                &format!("{chain} -i {} {REDIRECTED}", one.network.bridge),
            ));
        }
    }
    items
}

async fn insert(program: &str, chain: &str, text: &str) -> io::Result<()> {
    run(&format!("{program}-restore"), &[WAIT, "--noflush"], text).await?;
    let from_input = ["INPUT", "--jump", chain];
    let is_there = [&[WAIT, "--check"], &from_input[..]].concat();
    if run(program, &is_there, "").await.is_ok() {
        return Ok(());
    }
    run(
        program,
        &[&[WAIT, "--insert"], &from_input[..]].concat(),
        "",
    )
    .await
}

/// Deletes the chains for IPv4 and IPv6, if they exist.
pub(crate) async fn clear(chain: &str) {
    for program in PROGRAMS {
        clear_in(program, chain).await;
    }
}

async fn clear_in(program: &str, chain: &str) {
    if !geteuid().is_root() {
        return;
    }
    let jump = [WAIT, "--delete", "INPUT", "--jump", chain];
    // An error means that there is no such chain, or no iptables.
    if run(program, &jump, "").await.is_ok() {
        let _ = run(program, &[WAIT, "--flush", chain], "").await;
        let _ = run(program, &[WAIT, "--delete-chain", chain], "").await;
    }
}

/// Allows redirected traffic, and all other traffic for addresses that this machine answers for. `redirects` refuses the
/// latter, except for answers to clients on other machines.
fn rules_v4(chain: &str, networks: &[Redirect]) -> Option<String> {
    let mut rules = String::new();
    for one in networks {
        let (bridge, range) = (&one.network.bridge, one.network.range);
        let _ = writeln!(rules, "-A {chain} -i {bridge} {REDIRECTED}");
        // The gateway's address leads to this machine's own ports.
        let _ = writeln!(
            rules,
            "-A {chain} -i {bridge} -d {} -j RETURN",
            range.gateway
        );
        let _ = writeln!(
            rules,
            "-A {chain} -i {bridge} -d {} -j ACCEPT",
            range.subnet
        );
    }
    whole(chain, &rules)
}

fn rules_v6(chain: &str, networks: &[Redirect]) -> Option<String> {
    let mut rules = String::new();
    for one in networks.iter().filter(|one| one.six.is_some()) {
        let _ = writeln!(rules, "-A {chain} -i {} {REDIRECTED}", one.network.bridge);
    }
    whole(chain, &rules)
}

/// Accepts a packet whose destination was changed on this machine.
const REDIRECTED: &str = "-m conntrack --ctstate DNAT -j ACCEPT";

/// Input for `iptables-restore`, which first empties the chain. Returns `None` if there is nothing to allow.
fn whole(chain: &str, rules: &str) -> Option<String> {
    (!rules.is_empty()).then(|| format!("*filter\n:{chain} - [0:0]\n{rules}COMMIT\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{directory::LocalNetwork, packet_filter::redirects::Redirect6};

    fn redirect() -> Redirect {
        Redirect {
            network: LocalNetwork::on_bridge("sh0123"),
            connections: 4000,
            packets: None,
            names_by_packets: 6000,
            names_by_streams: 7000,
            six: None,
            silent: [].into(),
        }
    }

    #[test]
    fn redirected_traffic_and_traffic_for_virtual_addresses_is_allowed() {
        let redirect = redirect();
        let expected = "*filter\n:shoal_x - [0:0]\n\
            -A shoal_x -i sh0123 -m conntrack --ctstate DNAT -j ACCEPT\n\
            -A shoal_x -i sh0123 -d 10.0.0.1 -j RETURN\n\
            -A shoal_x -i sh0123 -d 10.0.0.0/20 -j ACCEPT\nCOMMIT\n";
        assert_eq!(
            rules_v4("shoal_x", std::slice::from_ref(&redirect)).unwrap(),
            expected
        );
        assert_eq!(rules_v6("shoal_x", &[redirect]), None);
        assert_eq!(rules_v4("shoal_x", &[]), None);
    }

    #[test]
    fn when_the_last_network_with_ipv6_goes_its_rules_go_too() {
        let four = [redirect()];
        let mut both = four.clone();
        both[0].six = Some(Redirect6 {
            own: "fd00::fff".parse().unwrap(),
            connections: 4001,
            packets: None,
        });
        let changed = |before: &[Redirect], networks: &[Redirect]| -> Vec<_> {
            let changes = changes("shoal_x", before, networks).into_iter();
            changes
                .map(|(program, rules)| (program, rules.is_some()))
                .collect()
        };
        assert_eq!(changed(&four, &both), [("ip6tables", true)]);
        assert_eq!(changed(&both, &four), [("ip6tables", false)]);
        assert!(changed(&four, &four).is_empty());
        assert_eq!(
            changed(&both, &[]),
            [("iptables", false), ("ip6tables", false)]
        );
    }
}
