//! Connections between containers while agents, firewalls and links fail.

use std::{
    io::ErrorKind,
    net::UdpSocket,
    thread,
    time::{Duration, Instant},
};

use shoal_tests::{Lab, always_for, released_binary, within};

use super::{Container, Pair, SOON, remove, sh};
use crate::{ALL, Turn};

fn until_all_are_ready(lab: &Lab) {
    within(SOON, "all nodes are ready", || {
        ALL.into_iter().try_for_each(|machine| {
            let said = lab
                .docker(machine, &["node", "ls", "--format", "{{.Status}}"])
                .out;
            if said.matches("Ready").count() == 3 {
                Ok(())
            } else {
                Err(said)
            }
        })
    });
}

/// Keeps the connections busy during some work, and fails if one breaks.
fn under_load(pairs: &[Pair], work: impl FnOnce() + Send) {
    thread::scope(|scope| {
        let working = scope.spawn(work);
        let mut is_over = false;
        while !is_over {
            is_over = working.is_finished();
            for pair in pairs {
                pair.talk()
                    .unwrap_or_else(|error| panic!("{:?}: {error}", pair.0));
            }
            thread::sleep(Duration::from_millis(20));
        }
    });
}

#[test]
fn connections_outlive_agents_and_a_flushed_firewall_is_repaired() {
    let Some(lab) = &Lab::up(3) else { return };
    sh(lab, 1, "shoal network create kept");
    let [far, near, db] = [(1, "kept-far"), (2, "kept-near"), (2, "kept-db")]
        .map(|(machine, name)| Container::task(lab, machine, name, ""));
    let (listener, service) = (db.listen(7), far.resolve("a", "kept-db"));
    let pairs = [
        far.reach(service, &listener),
        far.reach(db.addresses[0], &listener),
        near.reach(service, &listener),
    ];
    for (how, machine) in [("crash", "1"), ("crash", "2"), ("end", "2")] {
        under_load(&pairs, || {
            lab.run(&[how, machine]).ok();
            // Long enough to count as dead. Within a machine, even new connections need no agent.
            always_for(Duration::from_secs(5), "a new connection", || {
                Pair::of(near.connect((service, 7)), &listener)
                    .and_then(|pair| pair.talk())
                    .map_err(|error| error.to_string())
            });
            lab.run(&["agent", machine]).ok();
            until_all_are_ready(lab);
        });
    }
    let watch = format!(
        "table ip leaks {{ chain out {{ type filter hook postrouting priority 0; oifname eth0 ip daddr {{ {service}, {} }} counter; }}; }}",
        db.addresses[0]
    );
    sh(
        lab,
        1,
        &format!("nft 'flush ruleset; {watch}'; iptables -P FORWARD DROP"),
    );
    for to in [db.addresses[0], service] {
        far.reach(to, &listener).talk().unwrap();
    }
    assert_eq!(far.resolve("a", "kept-db"), service);
    assert!(sh(lab, 1, "nft list table ip leaks").contains("packets 0 "));
    drop((pairs, listener));
    remove(lab, "kept");
    within(SOON * 2, "the device and its rules are gone", || {
        let left = sh(lab, 2, "ip link; iptables-save; nft list tables");
        if left.contains("sht") || left.contains("_tunnel") {
            Err(left)
        } else {
            Ok(())
        }
    });
}

#[test]
fn a_flow_moves_on_when_its_task_is_replaced() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    sh(lab, 1, "shoal network create flow");
    let (client, first) = (
        Container::task(lab, 1, "flow-client", ""),
        Container::task(lab, 2, "flow-log", ""),
    );
    let (sender, service) = (
        client.inside(|| UdpSocket::bind("0.0.0.0:0")).unwrap(),
        client.resolve("a", "flow-log"),
    );
    let arrives_at = |task: &Container<'_>| {
        let receiver = task.inside(|| UdpSocket::bind("0.0.0.0:514")).unwrap();
        receiver
            .set_read_timeout(Some(Duration::from_millis(200)))
            .unwrap();
        within(Duration::from_secs(20), "a packet", || {
            sender
                .send_to(b"line", (service, 514))
                .and_then(|_| receiver.recv(&mut [0; 9]))
                .map_err(|error| error.to_string())
        });
    };
    arrives_at(&first);
    sh(
        lab,
        1,
        "shoal service update -d --constraint-rm node.hostname==m2 --constraint-add node.hostname==m3 flow-log",
    );
    arrives_at(&Container::find(lab, 3, "flow-log"));
    remove(lab, "flow");
}

#[test]
fn a_flood_on_a_slow_link_causes_no_death_and_costs_no_lease() {
    let Some(lab) = &Lab::up(3) else { return };
    sh(lab, 1, "shoal network create flood");
    let (source, sink) = (
        Container::task(lab, 2, "flood-source", "--label shoal.singleton=true"),
        Container::task(lab, 1, "flood-sink", ""),
    );
    source.reach(sink.addresses[0], &sink.listen(7));
    sh(
        lab,
        2,
        "tc qdisc add dev eth0 root tbf rate 2mbit burst 16k limit 1m",
    );
    let (socket, start) = (
        source.inside(|| UdpSocket::bind("0.0.0.0:0")).unwrap(),
        Instant::now(),
    );
    // Some twenty times what the link carries.
    while start.elapsed() < Duration::from_secs(25) {
        for _ in 0..20 {
            socket.send_to(&[0; 1_300], (sink.addresses[0], 9)).unwrap();
        }
        thread::sleep(Duration::from_millis(5));
    }
    let sent: u64 = sh(
        lab,
        2,
        "tc -s qdisc show dev eth0 | awk '/Sent/ { print $2 }'",
    )
    .parse()
    .unwrap();
    assert!(sent > 2_000_000, "the link has carried only {sent} bytes");
    for machine in ALL {
        let events = sh(
            lab,
            machine,
            "shoal events --since 30s --until 0s --filter type=node",
        );
        assert!(!events.contains("state.new=down"), "{events}");
    }
    assert_eq!(Container::find(lab, 2, "flood-source").pid, source.pid);
}

#[test]
fn a_cluster_of_the_released_version_upgrades_under_load() {
    let Some(released) = released_binary("format-2") else {
        return;
    };
    let Some(lab) = &Lab::up_with(3, "SHOAL", &released.to_string_lossy()) else {
        return;
    };
    lab.docker(1, &["network", "create", "-d", "overlay", "up"])
        .ok();
    let tasks = ALL.map(|machine| Container::task(lab, machine, &format!("up-{machine}"), ""));
    let listeners = tasks.each_ref().map(|task| task.listen(7));
    let connect = |from: usize, to: usize| {
        let client = &tasks[from - 1];
        [
            client.resolve("a", &format!("up-{to}")),
            tasks[to - 1].addresses[0],
        ]
        .map(|address| client.reach(address, &listeners[to - 1]))
    };
    for machine in ALL {
        let (one, other) = (machine % 3 + 1, (machine + 1) % 3 + 1);
        under_load(
            &Vec::from_iter(connect(one, other).into_iter().chain(connect(other, one))),
            || {
                assert!(
                    lab.background(&["agent", &machine.to_string()])
                        .env("SHOAL", shoal_tests::shoal_binary())
                        .status()
                        .unwrap()
                        .success()
                );
                until_all_are_ready(lab);
                for (from, to) in [
                    (machine, one),
                    (one, machine),
                    (machine, other),
                    (other, machine),
                ] {
                    for pair in connect(from, to) {
                        pair.talk().unwrap();
                    }
                }
            },
        );
    }
    for (client, server) in tasks.iter().zip(tasks.iter().cycle().skip(1)) {
        // Only packets tell that a port is closed.
        assert_eq!(
            client.connect((server.addresses[0], 8)).unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
        assert_eq!(
            Container::find(lab, client.machine, &format!("up-{}", client.machine)).pid,
            client.pid
        );
    }
}
