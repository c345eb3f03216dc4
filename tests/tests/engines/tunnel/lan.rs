//! Tasks with addresses of their own on the LAN.

use std::{collections::BTreeSet, net::TcpStream};

use super::{Container, Pair, remove, sh, words};
use crate::{ALL, Turn};

fn is_reached_from_the_lan(task: &Container<'_>, address: &str) {
    let listener = task.listen(7);
    Pair::of(TcpStream::connect((address, 7)), &listener)
        .and_then(|pair| pair.talk())
        .expect(address);
}

#[test]
fn macvlan_works_as_on_swarm_and_as_compose_files_write_it() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let first = lab.address(1);
    let lan = first.rsplit_once('.').unwrap().0;
    let compose = format!("
services:
  free: {{image: IMAGE, stop_signal: KILL, networks: [lan], deploy: {{mode: global}}}}
  fixed:
    image: IMAGE
    stop_signal: KILL
    networks: {{default: null, lan: {{ipv4_address: {lan}.209}}}}
    deploy: {{placement: {{constraints: [node.hostname==m2]}}}}
networks:
  lan:
    driver: macvlan
    driver_opts: {{parent: eth0}}
    ipam:
      config: [{{subnet: {lan}.0/24, gateway: {lan}.254, ip_range: {lan}.208/29, aux_addresses: {{nas: {lan}.208}}}}]");
    let file = lab.file(
        "hole.yml",
        &compose.replace("IMAGE", shoal_tests::LAB_IMAGE),
    );
    sh(
        lab,
        1,
        &format!("shoal compose -p hole -f {} up -d", file.display()),
    );
    is_reached_from_the_lan(
        &Container::find(lab, 2, "hole-fixed-1"),
        &format!("{lan}.209"),
    );
    let addresses = ALL.map(|machine| {
        let task = Container::find(lab, machine, "hole_free");
        is_reached_from_the_lan(&task, &task.addresses[0].to_string());
        task.addresses[0].to_string()
    });
    assert_eq!(
        BTreeSet::from(addresses),
        [210, 211, 212].map(|last| format!("{lan}.{last}")).into()
    );
    let exported = sh(
        lab,
        1,
        "cd $(mktemp -d -p /run); shoal export -o out >&2; cat out/hole.yml",
    );
    for setting in ["macvlan", "eth0", ".208/29"] {
        assert!(exported.contains(setting), "{exported}");
    }
    sh(lab, 1, "shoal compose -p hole down");
    let outside = "shoal network create -d macvlan --scope swarm --subnet 192.0.2.0/25 --ip-range 192.0.2.200/29 bad";
    crate::machine::says(lab, 1, outside, "no matching subnet for range").unwrap();

    for command in [
        &format!(
            "network create --config-only --subnet {lan}.0/24 --gateway {lan}.254 --ip-range {lan}.200/32 -o parent=eth0 settings"
        ),
        "network create -d macvlan --scope swarm --config-from settings lan",
    ] {
        lab.docker(1, &words(command)).ok();
    }
    is_reached_from_the_lan(
        &Container::task(lab, 1, "lan-task", ""),
        &format!("{lan}.200"),
    );
    remove(lab, "lan");
    lab.docker(1, &words("network rm settings")).ok();
}
