//! Floating addresses on real kernels. The test's own process is a client on the machines' LAN.

use std::{
    net::{SocketAddr, UdpSocket},
    time::Duration,
};

use shoal_tests::{LAB_IMAGE, Lab, Load, always_for, get, within};

use super::{
    ALL, Turn, images,
    machine::{on, soon_says},
};

const SOON: Duration = Duration::from_secs(60);

fn others(machine: usize) -> Vec<usize> {
    ALL.into_iter().filter(|one| *one != machine).collect()
}

fn act(lab: &Lab, action: &str, machine: usize) {
    lab.run(&[action, &machine.to_string()]).ok();
}

fn socket(address: &str, port: u16) -> SocketAddr {
    format!("{address}:{port}").parse().unwrap()
}

/// A connected socket takes only answers from the address that it has asked.
fn resolves(address: &str) -> std::io::Result<usize> {
    let client = UdpSocket::bind("0.0.0.0:0")?;
    client.set_read_timeout(Some(Duration::from_secs(1)))?;
    client.connect(socket(address, 53))?;
    client.send(b"id\x01\0\0\x01\0\0\0\0\0\0\x03who\x04test\0\0\x01\0\x01")?;
    client.recv(&mut [0; 512])
}

fn answers(address: &str) {
    for port in [8080, 8081] {
        within(SOON, "an answer by TCP", || get(socket(address, port)));
    }
    within(SOON, "an answer by UDP", || {
        resolves(address).map_err(|error| error.to_string())
    });
}

/// The holder, once it knows that both others can take the address.
fn at_rest(lab: &Lab, address: &str) -> usize {
    within(SOON, "a holder with two standbys", || {
        let holder = lab.holder(address, &ALL);
        let [first, second] = others(holder)[..] else {
            unreachable!()
        };
        ALL.into_iter().try_for_each(|machine| {
            super::machine::says(
                lab,
                machine,
                "shoal address ls --format '{{.Address}} {{.Holder}}: {{.Standby}}'",
                &format!("{address} m{holder}: m{first}, m{second}"),
            )
            .map(drop)
        })?;
        Ok(holder)
    })
}

fn stays(lab: &Lab, address: &str, holder: usize, seconds: u64) {
    always_for(Duration::from_secs(seconds), "the same holder", || {
        let holders = lab.holders(address, &ALL);
        (holders == [holder])
            .then_some(())
            .ok_or(format!("{holders:?} instead of {holder}"))
    });
}

fn wrong_addresses_are_refused(lab: &Lab) {
    on(
        lab,
        3,
        &format!("ip address add {}/24 dev eth0", lab.address(33)),
    )
    .ok();
    for (address, reason) in [
        (lab.address(254), "another device has it"),
        (lab.address(2), "m2's own address"),
        (lab.address(33), "on m3, it is the machine's own"),
        (lab.address(255), "broadcast address"),
        ("172.17.0.9".into(), "LAN of no running machine"),
        ("10.0.0.1 --zone moon".into(), "has no node"),
    ] {
        on(lab, 1, &format!("shoal address add {address}")).refused(&[reason]);
    }
    assert_eq!(on(lab, 1, "shoal address ls -q").ok(), "");
}

fn a_drain_refuses_no_connection(lab: &Lab, address: &str) {
    let holder = at_rest(lab, address);
    let load = Load::start(&[socket(address, 8080)], 1, 10);
    on(
        lab,
        1,
        &format!("shoal node update --availability drain m{holder}"),
    )
    .ok();
    lab.holder(address, &others(holder));
    assert_ne!(at_rest(lab, address), holder);
    load.wait_for_requests(20);
    // Only the connection that is open at the moment of the move can break.
    let failures = load.failures();
    assert!(
        failures.len() <= 1 && failures.iter().all(|one| !one.error.contains("refused")),
        "{failures:?}"
    );
    on(
        lab,
        1,
        &format!("shoal node update --availability active m{holder}"),
    )
    .ok();
}

fn ipv6_floats_too(lab: &Lab) {
    for machine in ALL {
        on(
            lab,
            machine,
            &format!("ip address add fd00:50::{machine}/64 dev eth0 nodad"),
        )
        .ok();
    }
    let address = "fd00:50::200";
    on(lab, 1, &format!("shoal address add {address}")).ok();
    let first = at_rest(lab, address);
    let ask = format!("curl -sf -m 2 'http://[{address}]:8080'");
    for machine in ALL {
        soon_says(lab, machine, &ask, "hello");
    }
    act(lab, "block", first);
    let second = lab.holder(address, &others(first));
    let client = 6 - first - second;
    // Without traffic, only an advertisement changes the client's entry.
    soon_says(
        lab,
        client,
        &format!("ip neighbour show {address}"),
        on(lab, second, "cat /sys/class/net/eth0/address").ok(),
    );
    soon_says(lab, client, &ask, "hello");
    act(lab, "unblock", first);
    at_rest(lab, address);
    assert!(
        !on(lab, 1, "shoal node inspect m1 m2 m3")
            .ok()
            .contains(address)
    );
    on(lab, 1, &format!("shoal address rm {address}")).ok();
    for machine in ALL {
        soon_says(
            lab,
            machine,
            &format!("ip -o address show to {address} | wc -l"),
            "0",
        );
    }
}

/// Like Wi-Fi beside a cable: the card still answers ARP, but the machine's route leads into the dead one.
fn a_dead_route_disqualifies(lab: &Lab, address: &str) {
    let holder = at_rest(lab, address);
    on(lab, holder, &format!("ip link add dead up type veth; ip address add {}/24 dev dead noprefixroute; ip route prepend {}/24 dev dead", lab.address(50), lab.address(0))).ok();
    lab.holder(address, &others(holder));
    on(lab, holder, "ip link delete dead").ok();
}

#[test]
fn an_address_follows_the_living_machines_down_to_the_last() {
    let Some(_turn) = Turn::take() else { return };
    let Some(lab) = &Lab::up(ALL.len()).filter(|lab| images::import_all(lab, &["dns"])) else {
        return;
    };
    wrong_addresses_are_refused(lab);
    let address = &lab.address(200);
    let file = lab.file("compose.yml", &format!("name: app
services:
  web: {{image: '{LAB_IMAGE}', command: sh -c 'echo hello >/index.html; httpd -f', ports: ['8080:80', '{address}:8081:80'], stop_grace_period: 2s, restart: always, deploy: {{mode: global}}}}
  dns: {{image: '{}', environment: [SLOT=1], ports: ['53:53/udp'], restart: always}}", images::tag("dns")));
    let said = on(
        lab,
        1,
        &format!("shoal address add {address} && shoal compose -f {file:?} up -d"),
    );
    assert!(said.ok().contains(&format!("{address}:8080")), "{said:?}");
    answers(address);
    a_drain_refuses_no_connection(lab, address);
    ipv6_floats_too(lab);
    a_dead_route_disqualifies(lab, address);

    let first = at_rest(lab, address);
    act(lab, "agent", first);
    stays(lab, address, first, 15);
    assert!(
        !on(lab, 1, "shoal node inspect m1 m2 m3")
            .ok()
            .contains(address)
    );
    act(lab, "freeze", first);
    lab.holder(address, &others(first));
    assert_ne!(lab.holder(address, &ALL), first);
    act(lab, "thaw", first);

    at_rest(lab, address);
    let mut living = ALL.to_vec();
    while living.len() > 1 {
        let holder = lab.holder(address, &living);
        act(lab, "kill", holder);
        living.retain(|one| *one != holder);
        answers(address);
    }
    for machine in others(living[0]) {
        act(lab, "boot", machine);
        soon_says(
            lab,
            machine,
            &format!("ip -o address show to {address} | wc -l"),
            "0",
        );
        act(lab, "mend", machine);
    }
    assert_eq!(at_rest(lab, address), living[0]);
    lab.wait_until_settled("app_web", 3, &ALL, SOON);
    assert_eq!(
        lab.ask(1, "GET", "/shoal/v1/failures", None).1,
        serde_json::json!([]),
        "a power cut is no fault of a task"
    );
}
