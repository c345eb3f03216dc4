//! Machines as people set them up: no option gives the agent an address, and Docker's bridge is another network. Then
//! all addresses change, as with a new router. Meanwhile, a hostile machine on the LAN tries to keep the members apart.
//!
//! A network is given as text with which the addresses of all its machines begin, such as `192.168.1.` or `fd00::`.

use std::{
    net::{Ipv4Addr, UdpSocket},
    sync::Arc,
    thread,
    time::Duration,
};

use shoal_tests::{Lab, within};
use socket2::SockRef;

use crate::{ALL, Turn};

/// Time for connections to break, for the members to find each other again, and for the news to spread.
const FOUND: Duration = Duration::from_secs(60);

fn shell(lab: &Lab, machine: usize, command: &str) {
    let machine = machine.to_string();
    lab.run(&["run", &machine, "sh", "-c", command]).ok();
}

/// Replaces the addresses of all machines with addresses of this network.
fn move_all(lab: &Lab, network: &str) {
    for machine in ALL {
        let added = match is_ipv6(network) {
            // Without `nodad`, the address can't be used in the first second.
            true => format!("ip addr add {network}{machine}/64 dev eth0 nodad"),
            false => format!(
                "ip addr add {network}{machine}/24 dev eth0; \
                 ip route replace default via {network}254"
            ),
        };
        let change = format!("ip addr flush dev eth0 scope global; {added}");
        shell(lab, machine, &change);
    }
}

fn is_ipv6(network: &str) -> bool {
    network.contains(':')
}

fn wait_until_all_are_in(lab: &Lab, network: &str) {
    within(FOUND, &format!("nodes see each other in {network}"), || {
        ALL.iter().try_for_each(|machine| {
            let format = "{{.Hostname}} {{.Status}} {{.Address}}";
            let said = lab.run(&[
                "run",
                &machine.to_string(),
                "shoal",
                "node",
                "ls",
                "--format",
                format,
            ]);
            let seen = said.checked()?;
            let wanted = ALL.map(|other| match is_ipv6(network) {
                true => format!("m{other} Ready [{network}{other}]:7900"),
                false => format!("m{other} Ready {network}{other}:7900"),
            });
            match seen.lines().eq(wanted.iter().map(String::as_str)) {
                true => Ok(()),
                false => Err(format!("m{machine} sees {seen}")),
            }
        })
    });
}

/// Sends false calls in the names of all members to all machines, until the returned value is dropped.
fn send_false_calls(lab: &Lab) -> Arc<()> {
    let listed = lab.docker(1, &["node", "ls", "-q"]);
    let ids = listed.ok().lines();
    let ids: Vec<u128> = ids
        .map(|id| u128::from_str_radix(id.trim(), 36).expect("an id"))
        .collect();
    assert_eq!(ids.len(), ALL.len());
    let registry = lab.registry();
    let own = registry.split(':').next().and_then(|own| own.parse().ok());
    let own: Ipv4Addr = own.expect("an address of this computer");
    let socket = UdpSocket::bind((own, 0)).expect("a socket");
    let chosen = SockRef::from(&socket).set_multicast_if_v4(&own);
    chosen.expect("the network of the lab");
    let wanted = Arc::new(());
    let is_wanted = Arc::downgrade(&wanted);
    thread::spawn(move || {
        for port in (1..=u16::MAX).cycle() {
            if is_wanted.strong_count() == 0 {
                return;
            }
            for id in &ids {
                let start = &b"\0shoal\x01"[..];
                // The zeros are in the place of a time and a signature.
                let call = [start, &id.to_be_bytes(), &port.to_be_bytes(), &[0; 72]].concat();
                // A call may be lost.
                let _ = socket.send_to(&call, (Ipv4Addr::new(224, 0, 0, 1), 7900));
            }
            thread::sleep(Duration::from_millis(1));
        }
    });
    wanted
}

#[test]
fn machines_that_all_get_new_addresses_at_once_find_each_other() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let address = lab.address(1);
    let usual = address.trim_end_matches('1');
    wait_until_all_are_in(lab, usual);
    let _false_calls = send_false_calls(lab);
    for network in ["192.168.251.", "fd51::"] {
        move_all(lab, network);
        wait_until_all_are_in(lab, network);
    }
    // The addresses change while no agent runs, as in a power cut. Now one machine has a small MTU, as in a tunnel, and
    // another has no default route.
    for machine in ALL {
        lab.run(&["end", &machine.to_string()]).ok();
    }
    move_all(lab, usual);
    shell(lab, 2, "ip link set eth0 mtu 1280");
    shell(lab, 3, "ip route del default");
    for machine in ALL {
        lab.run(&["agent", &machine.to_string()]).ok();
    }
    wait_until_all_are_in(lab, usual);
    send_a_large_config(lab, 1, 2);
    shell(lab, 2, "ip link set eth0 mtu 1500");
    let route = format!("ip route add default via {usual}254");
    shell(lab, 3, &route);
}

/// Creates a config that fills many packets on one machine, and waits until another machine has it.
fn send_a_large_config(lab: &Lab, from: usize, to: usize) {
    let file = lab.file("large", &"x".repeat(100_000));
    let create = ["config", "create", "large", &file.to_string_lossy()];
    lab.docker(from, &create).ok();
    within(FOUND, "the config has arrived", || {
        let said = lab.docker(to, &["config", "inspect", "--pretty", "large"]);
        match said.checked()?.len() {
            100_000.. => Ok(()),
            length => Err(format!("it has {length} bytes")),
        }
    });
    lab.docker(to, &["config", "rm", "large"]).ok();
}

#[test]
fn machines_with_a_vpn_and_two_cards_use_the_second_card_when_the_first_has_no_address() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let address = lab.address(1);
    let (cable, wifi) = (address.trim_end_matches('1'), "192.168.252.");
    for machine in ALL {
        // The VPN leads to no other machine, and has the same address on each.
        let added = format!(
            "ip tuntap add tun0 mode tun && ip addr add 10.8.0.2/24 dev tun0 && ip link set tun0 up && \
             ip link add wlan0 link eth0 type macvlan && ip addr add {wifi}{machine}/24 dev wlan0 && \
             ip link set wlan0 up"
        );
        shell(lab, machine, &added);
    }
    wait_until_all_are_in(lab, cable);
    for machine in ALL {
        shell(lab, machine, "ip addr flush dev eth0 scope global");
    }
    wait_until_all_are_in(lab, wifi);
    move_all(lab, cable);
    for machine in ALL {
        shell(lab, machine, "ip link del wlan0 && ip link del tun0");
    }
    wait_until_all_are_in(lab, cable);
}
