//! The limits of published ports, through another machine than the task's.

use std::{
    io::{Read, Write},
    net::{TcpStream, UdpSocket},
    thread,
    time::Duration,
};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use shoal_tests::within;
use socket2::SockRef;

use super::{Container, Pair, SOON, remove, sh};
use crate::Turn;

#[test]
fn idle_and_stalled_clients_and_bursts_cost_others_nothing() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let (_, files) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, files, files).unwrap();
    sh(lab, 1, "shoal network create many");
    let server = Container::task(lab, 2, "many-server", "-p 18208:7 -p 18208:7/udp");
    let (listener, published) = (server.listen(7), (lab.address(1), 18_208));
    let connect = || Pair::of(TcpStream::connect(&published), &listener);
    within(SOON, "the port is open", || {
        connect().map_err(|error| error.to_string())
    });

    // More than the streams that QUIC allows at first.
    let idle = Vec::from_iter((0..1_200).map(|_| connect().unwrap()));
    // More than the window that all streams share at first.
    let stalled = Vec::from_iter((0..80).map(|_| connect().unwrap()));
    let fill = |Pair([_, server]): &Pair| {
        SockRef::from(server)
            .set_send_buffer_size(64 << 10)
            .unwrap();
        server
            .set_write_timeout(Some(Duration::from_secs(3)))
            .unwrap();
        std::iter::from_fn(|| { server }.write(&[0; 1 << 16]).ok()).sum::<usize>()
    };
    let sent = thread::scope(|scope| {
        let writers = Vec::from_iter(stalled.iter().map(|pair| scope.spawn(|| fill(pair))));
        Vec::from_iter(writers.into_iter().map(|writer| writer.join().unwrap()))
    });
    for pair in idle.iter().chain([&connect().unwrap()]) {
        pair.talk().unwrap();
    }
    (&stalled[0].0[0])
        .read_exact(&mut vec![0; sent[0]])
        .unwrap();
    drop((idle, stalled));

    let receiver = server.inside(|| UdpSocket::bind("0.0.0.0:7")).unwrap();
    receiver.set_read_timeout(Some(SOON / 6)).unwrap();
    for machine in [1, 2] {
        let sender = UdpSocket::bind("0.0.0.0:0").unwrap();
        for number in 0..200 {
            sender
                .send_to(&[machine, number], (lab.address(machine.into()), 18_208))
                .unwrap();
        }
        let mut missing =
            std::collections::BTreeSet::from_iter((0..200).map(|number| [machine, number]));
        let mut packet = [0; 2];
        while !missing.is_empty() && receiver.recv(&mut packet).is_ok() {
            missing.remove(&packet);
        }
        assert_eq!(missing.len(), 0, "through m{machine}");
    }
    remove(lab, "many");
}
