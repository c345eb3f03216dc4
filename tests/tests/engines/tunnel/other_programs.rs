//! Shoal beside the programs that also change a machine's network: VPNs, firewalls, and systemd's.

use std::{net::UdpSocket, time::Duration};

use shoal_tests::{Lab, in_network_of, within};

use super::{Container, SOON, sh};
use crate::machine::{on, soon_says};

/// A client behind a VPN. The first machine stands in for it.
const PHONE: &str = "100.64.0.9";

#[test]
fn rules_are_restored_and_what_is_in_the_way_is_named() {
    let Some(lab) = &Lab::up(2) else { return };
    sh(lab, 1, "shoal network create --ipv6 real");
    let client = Container::task(lab, 1, "real-client", "");
    let server = Container::task(lab, 2, "real-server", "-p 8007:7 -p 8007:7/udp");
    ports_behind_a_firewall(lab, &server);
    tunnel_behind_a_firewall(lab, &client, &server);
    udp_beside_vpns(lab);
    port_on_a_floating_address(lab);
    port_of_resolved(lab);
    names_during_a_restart(lab, &client);
    assert!(
        !lab.agent_log(1).contains("restoring them"),
        "{}",
        lab.agent_log(1)
    );
    engine_with_another_backend(lab);
}

fn on_machine<T: Send>(lab: &Lab, machine: usize, work: impl FnOnce() -> T + Send) -> T {
    in_network_of(
        sh(lab, machine, "cat /run/docker.pid").parse().unwrap(),
        work,
    )
}

fn status_says(lab: &Lab, words: &str) {
    soon_says(lab, 1, "shoal status || true", words);
}

fn until_no_firewall_is_named(lab: &Lab) {
    soon_says(
        lab,
        1,
        "shoal status | grep 'warning.*firewall' || echo none left",
        "none left",
    );
}

fn ports_behind_a_firewall(lab: &Lab, server: &Container<'_>) {
    let (listener, socket) = (
        server.listen(7),
        server.inside(|| UdpSocket::bind("0.0.0.0:7")).unwrap(),
    );
    sh(
        lab,
        2,
        "for one in tcp udp; do iptables -A INPUT -p $one --dport 8007 -j DROP; done",
    );
    status_says(lab, "port 8007/tcp is closed on m2: a firewall");
    status_says(lab, "port 8007/udp is closed on m2: a firewall");
    sh(lab, 2, "shoal status | sed -n 's/.*sudo //p' | sh -e");
    until_no_firewall_is_named(lab);
    listener.set_nonblocking(true).unwrap();
    socket.set_nonblocking(true).unwrap();
    assert!(
        listener.accept().is_err() && socket.recv(&mut [0]).is_err(),
        "the task has seen a knock"
    );
}

fn tunnel_behind_a_firewall(lab: &Lab, client: &Container<'_>, server: &Container<'_>) {
    sh(
        lab,
        2,
        "nft 'table inet admin { chain forward { type filter hook forward priority 0; policy drop; }; }'",
    );
    status_says(lab, "ALARM: real-server is cut off on m2: its firewall");
    sh(
        lab,
        2,
        "nft 'delete table inet admin; table inet admin { chain input { type filter hook input priority 0; iifname \"sh*\" drop; }; }'",
    );
    let ask = format!(
        "DOCKER_HOST=$ENGINE docker exec {} busybox timeout 1 busybox nslookup real-client; shoal status || true",
        server.name
    );
    soon_says(lab, 2, &ask, "drops the DNS questions");
    sh(
        lab,
        2,
        "shoal status | sed -n 's/^warning.*for input:/insert rule inet admin input/p' | nft -f -",
    );
    server.resolve("a", "real-client");
    sh(
        lab,
        2,
        "nft delete table inet admin; ip link delete $(ls /sys/class/net | grep sht)",
    );
    until_no_firewall_is_named(lab);
    let listener = server.listen(8);
    client.reach(server.addresses[0], &listener);
    sh(
        lab,
        2,
        "ip route flush table local proto boot; ip -6 route flush table local proto boot",
    );
    for address in &server.addresses {
        client.reach(*address, &listener).talk().unwrap();
    }
}

fn udp_beside_vpns(lab: &Lab) {
    // Without a network of Shoal, the route to the container is in the main table, which the VPNs overrule.
    sh(
        lab,
        1,
        &format!(
            "ip address add {PHONE} dev lo; shoal service create -d --name echo --constraint node.hostname==m2 --stop-signal KILL -p 8053:53/udp IMAGE"
        ),
    );
    let server = Container::find(lab, 2, "echo")
        .inside(|| UdpSocket::bind("0.0.0.0:53"))
        .unwrap();
    let route = format!("ip route add {PHONE} via {} table", lab.address(1));
    let tailscale = format!("{route} 52; ip rule add pref 5270 lookup 52");
    let wg_quick = format!("{route} 51820; ip rule add not fwmark 51820 table 51820; ip rule add table main suppress_prefixlength 0
        sysctl -q net.ipv4.conf.all.src_valid_mark=1
        nft 'table ip wg {{ chain premangle {{ type filter hook prerouting priority -149; meta l4proto udp meta mark set ct mark; }}; }}'");
    let deletion = "ip rule | sed -n 's/:.from all fwmark.*//p' | xargs -n 1 ip rule del pref";
    for change in [&tailscale, &wg_quick, deletion] {
        sh(lab, 2, change);
        within(SOON, change, || {
            let phone = on_machine(lab, 1, || UdpSocket::bind((PHONE, 0))).unwrap();
            let exchange = || {
                for socket in [&phone, &server] {
                    socket.set_read_timeout(Some(Duration::from_secs(2)))?;
                }
                let question = phone.local_addr()?.port().to_be_bytes();
                phone.connect((lab.address(2), 8053))?;
                phone.send(&question)?;
                loop {
                    let mut got = [0; 2];
                    let (_, from) = server.recv_from(&mut got)?;
                    if got == question && from.ip().to_string() == PHONE {
                        server.send_to(b"!", from)?;
                        return phone.recv(&mut got);
                    }
                }
            };
            exchange().map_err(|error| error.to_string())
        });
    }
}

fn port_on_a_floating_address(lab: &Lab) {
    let address = format!("{}99", lab.address(1));
    let file = format!(
        "services: {{dns: {{image: IMAGE, stop_signal: SIGKILL, ports: [{address}:54:53/udp]}}}}"
    );
    sh(
        lab,
        1,
        &format!(
            "shoal address add {address}; mkdir /srv/one; cd /srv/one; echo '{file}' >compose.yaml; shoal compose up -d"
        ),
    );
    let holder = lab.holder(&address, &[1, 2]);
    sh(lab, holder, "iptables -A INPUT -p udp --dport 54 -j DROP");
    lab.holder(&address, &[3 - holder]);
    status_says(lab, &format!("port 54/udp is closed on m{holder}"));
}

fn port_of_resolved(lab: &Lab) {
    let _stub = on_machine(lab, 2, || UdpSocket::bind("127.0.0.53:53")).unwrap();
    let file = "services: {dns: {image: IMAGE, stop_signal: SIGKILL, ports: [53:53/udp]}}";
    let said = sh(
        lab,
        2,
        &format!(
            "mkdir /srv/dns; cd /srv/dns; echo '{file}' >compose.yaml; shoal compose up -d 2>&1"
        ),
    );
    assert!(
        said.contains("closed on m2: systemd-resolved") && !said.contains("every machine"),
        "{said}"
    );
}

fn names_during_a_restart(lab: &Lab, client: &Container<'_>) {
    let address = client.resolve("a", "real-server");
    let question = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x0breal-server\0\0\x01\0\x01";
    for how in ["end", "crash"] {
        lab.run(&[how, "1"]).ok();
        let resolver = client.inside(|| UdpSocket::bind("0.0.0.0:0")).unwrap();
        resolver
            .set_read_timeout(Some(Duration::from_millis(500)))
            .unwrap();
        resolver.send_to(question, "127.0.0.11:53").unwrap();
        // The C library would give up at an error, and asks again after silence.
        assert!(resolver.recv(&mut [0; 512]).is_err(), "{how}");
        lab.run(&["agent", "1"]).ok();
        assert_eq!(client.resolve("a", "real-server"), address);
    }
}

fn engine_with_another_backend(lab: &Lab) {
    let plugins = "shoal node inspect m2 | grep -q '\"tunnel\"' && echo offered || echo withdrawn";
    assert_eq!(on(lab, 1, plugins).ok(), "offered");
    sh(lab, 2, "nft add table ip docker-bridges");
    lab.run(&["restart", "2"]).ok();
    soon_says(lab, 1, plugins, "withdrawn");
}
