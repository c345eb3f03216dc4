//! The names that containers resolve.

use std::{
    net::{IpAddr, UdpSocket},
    thread,
};

use shoal_tests::{LAB_IMAGE, Lab, in_network_of};

use super::{Container, SOON, sh, words};

/// A DNS server on a machine's loopback address, which gives all names the address 192.0.2.7.
fn serve_names(lab: &Lab, machine: usize) {
    let pid = sh(lab, machine, "cat /run/docker.pid")
        .parse()
        .expect("a process");
    let socket = in_network_of(pid, || UdpSocket::bind("127.0.0.1:53")).expect("a free port");
    socket.set_read_timeout(Some(SOON)).expect("a timeout");
    thread::spawn(move || {
        let mut asked = [0; 512];
        while let Ok((_, client)) = socket.recv_from(&mut asked) {
            let end = 12 + asked[12..].iter().take_while(|byte| **byte != 0).count() + 5;
            let (header, record) = (
                [0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0],
                [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 192, 0, 2, 7],
            );
            socket
                .send_to(
                    &[&asked[..2], &header, &asked[12..end], &record].concat(),
                    client,
                )
                .expect("it is sent");
        }
    });
    sh(
        lab,
        machine,
        "echo nameserver 127.0.0.1 >/run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf",
    );
}

#[test]
fn names_depend_neither_on_placement_nor_on_health_nor_on_the_machines_resolver() {
    let Some(lab) = &Lab::up(2) else { return };
    sh(lab, 1, "shoal network create --attachable named");
    let db = Container::task(
        lab,
        2,
        "named-db",
        "--hostname Db-{{.Task.Slot}} --health-cmd false --health-start-period 1h",
    );
    serve_names(lab, 1);
    let app = Container::task(lab, 1, "named-app", "");
    app.reach(db.addresses[0], &db.listen(7)).talk().unwrap();
    for name in ["db-1", "db-1.named", &db.name] {
        assert_eq!(app.resolve("a", name), db.addresses[0], "{name}");
    }
    assert_eq!(app.resolve("a", "nas.test"), IpAddr::from([192, 0, 2, 7]));

    for command in [
        "network create own",
        "run -d --name beside --network own IMAGE",
        "create --name guest --network own IMAGE",
        "network connect named guest",
        "start guest",
    ] {
        lab.docker(1, &words(&command.replace("IMAGE", LAB_IMAGE)))
            .ok();
    }
    let (guest, beside) = (
        Container::find(lab, 1, "guest"),
        Container::find(lab, 1, "beside"),
    );
    let finds = |name: &str, address: IpAddr| {
        shoal_tests::within(SOON, name, || {
            let said = guest.run(&format!("ping -4 -c 1 -W 1 {name}"));
            if said.contains(&format!("({address})")) {
                Ok(())
            } else {
                Err(said)
            }
        })
    };
    finds("db-1", db.addresses[0]);
    finds("beside", beside.addresses[0]);
}
