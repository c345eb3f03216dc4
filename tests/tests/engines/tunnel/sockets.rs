//! Plays the same random scenes on a plain bridge and across machines. Both ends must see the same.

use std::{
    io::{Read, Write},
    net::{IpAddr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket},
    sync::atomic::{AtomicU16, Ordering},
    thread,
    time::Duration,
};

use shoal_tests::{LAB_IMAGE, Lab};
use socket2::SockRef;

use super::{Container, Pair, SOON, remove, sh, words};
use crate::Turn;

const SEEDS: u64 = 24;
const PORT: u16 = 18_207;
/// Each scene has a source port of its own. If one port sends to a task both directly and through its service, the kernel
/// must change it for the second flow.
static SOURCE_PORT: AtomicU16 = AtomicU16::new(10_000);

struct Dice(blake3::OutputReader);

impl Dice {
    fn new(seed: u64) -> Self {
        Self(
            blake3::Hasher::new()
                .update(&seed.to_le_bytes())
                .finalize_xof(),
        )
    }

    fn bytes(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        self.0.fill(&mut bytes);
        bytes
    }

    fn below(&mut self, limit: usize) -> usize {
        self.bytes(3)
            .iter()
            .fold(0, |sum, byte| sum << 8 | usize::from(*byte))
            % limit
    }

    /// Up to two to the power of `bits`, and often few.
    fn some(&mut self, bits: usize) -> Vec<u8> {
        let limit = 2 << self.below(bits);
        let count = self.below(limit) + 1;
        self.bytes(count)
    }
}

/// The end of another test's child can interrupt a socket that has a timeout.
fn uninterrupted<T>(mut call: impl FnMut() -> std::io::Result<T>) -> std::io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

fn read(from: &TcpStream, limit: usize) -> String {
    let mut bytes = Vec::new();
    let end = from
        .take(limit as u64)
        .read_to_end(&mut bytes)
        .map_err(|error| error.kind());
    format!(
        "{end:?} after {} bytes, {:.8}",
        bytes.len(),
        blake3::hash(&bytes).to_hex().as_str()
    )
}

fn transfer(dice: &mut Dice, mut from: &TcpStream, to: &TcpStream) -> String {
    let (bytes, stall) = (dice.some(21), [0, 0, 0, 150][dice.below(4)]);
    thread::scope(|scope| {
        scope.spawn(|| from.write_all(&bytes).expect("the bytes are sent"));
        thread::sleep(Duration::from_millis(stall));
        read(to, bytes.len())
    })
}

fn tcp_scene(dice: &mut Dice, Pair(mut ends): Pair) -> Vec<String> {
    let mut seen = Vec::new();
    for _ in 0..=dice.below(3) {
        seen.push(transfer(dice, &ends[0], &ends[1]));
        ends.rotate_left(dice.below(2));
    }
    let [mut closer, mut other] = ends;
    let ending = ["close", "half-close", "close with unread data", "reset"][dice.below(4)];
    closer
        .write_all(&dice.some(10))
        .expect("the last bytes are sent");
    match ending {
        "half-close" => {
            closer.shutdown(Shutdown::Write).expect("it is open");
            seen.extend([read(&other, usize::MAX), transfer(dice, &other, &closer)]);
        }
        "close with unread data" => {
            other.write_all(b"?").expect("it is open");
            uninterrupted(|| closer.peek(&mut [0])).expect("the byte arrives");
        }
        "reset" => SockRef::from(&closer)
            .set_linger(Some(Duration::ZERO))
            .expect("it is open"),
        _ => {}
    }
    // A reset discards what the sender's own kernel has not sent yet.
    uninterrupted(|| other.peek(&mut [0])).expect("the last bytes arrive");
    drop(closer);
    seen.push(format!("{ending}: {}", read(&other, usize::MAX)));
    seen
}

fn packet_scene(
    dice: &mut Dice,
    client: &Container<'_>,
    server: &Container<'_>,
    to: IpAddr,
) -> Vec<String> {
    let to = SocketAddr::new(to, 20_000 + dice.below(9_000) as u16);
    let mut seen = vec![format!(
        "closed port: {:?}",
        client.connect(to).map(drop).map_err(|error| error.kind())
    )];
    let source_port = SOURCE_PORT.fetch_add(1, Ordering::Relaxed);
    let [sender, receiver] =
        [(client, source_port), (server, to.port())].map(|(container, port)| {
            let socket = container
                .inside(|| UdpSocket::bind(("::", port)))
                .expect("a free port");
            socket.set_read_timeout(Some(SOON / 6)).expect("a timeout");
            socket
        });
    sender.connect(to).expect("a route");
    let (count, bits) = [(150, 6), (20, 12), (2, 15)][dice.below(3)];
    for _ in 0..count {
        sender.send(&dice.some(bits)).expect("it is sent");
    }
    let mut buffer = vec![0; 1 << 16];
    let mut arrived = Vec::from_iter((0..count).map_while(|_| {
        let (size, from) = uninterrupted(|| receiver.recv_from(&mut buffer)).ok()?;
        Some(format!(
            "{size} bytes, {:.8}, other source: {:?}",
            blake3::hash(&buffer[..size]).to_hex().as_str(),
            (sender.local_addr().ok()? != from).then_some(from)
        ))
    }));
    // Even a bridge may reorder packets.
    arrived.sort();
    seen.extend(arrived);
    drop(receiver);
    // While another test starts a program, its child has a copy of the receiver's socket. So ask until it is closed.
    sender.set_read_timeout(Some(SOON / 60)).expect("a timeout");
    let mut answers = (0..10).map(|_| {
        sender
            .send(b"?")
            .and_then(|_| uninterrupted(|| sender.recv(&mut buffer)))
            .map_err(|error| error.kind())
    });
    seen.push(format!(
        "closed UDP port: {:?}",
        answers.find(|answer| *answer != Err(std::io::ErrorKind::WouldBlock))
    ));
    seen
}

/// Whether a UDP packet arrives over IPv6 if its checksum comes out as 0, as that of one packet in 65,535 does.
fn passes_zero_checksum(client: &Container<'_>, server: &Container<'_>) -> bool {
    let [sender, receiver] = [client, server].map(|container| {
        container
            .inside(|| UdpSocket::bind((container.addresses[1], 0)))
            .expect("a free port")
    });
    let ends = [&sender, &receiver].map(|socket| match socket.local_addr() {
        Ok(SocketAddr::V6(end)) => end,
        other => panic!("{other:?}"),
    });
    let (protocol, length) = (17, 10);
    let words = ends
        .iter()
        .flat_map(|end| end.ip().segments().into_iter().chain([end.port()]));
    let sum: u32 = words.chain([protocol, length, length]).map(u32::from).sum();
    let rest = u16::try_from(0xffff - sum % 0xffff).expect("16 bits");
    sender
        .send_to(&rest.to_be_bytes(), ends[1])
        .expect("it is sent");
    receiver
        .set_read_timeout(Some(SOON / 6))
        .expect("a timeout");
    uninterrupted(|| receiver.recv(&mut [0; 2])).is_ok()
}

fn pings(client: &Container<'_>, to: IpAddr) -> [bool; 3] {
    [56, 1_472, 9_000].map(|size| {
        client
            .run(&format!("ping -c 1 -W 5 -s {size} {to}"))
            .contains(" 0% packet loss")
    })
}

/// A server, whose kernel reports each closed port, however often it is asked.
fn serve(server: &Container<'_>) -> TcpListener {
    server.inside(|| {
        for setting in ["ipv4/icmp_ratelimit", "ipv6/icmp/ratelimit"] {
            std::fs::write(format!("/proc/sys/net/{setting}"), "0").expect("a setting");
        }
    });
    server.listen(PORT)
}

fn compare(lab: &Lab, options: &str) {
    lab.engine(1, &words("network create plain")).ok();
    let [near, plain] = ["plain-client", "plain-server"].map(|name| {
        lab.engine(
            1,
            &["run", "-d", "--name", name, "--network", "plain", LAB_IMAGE],
        )
        .ok();
        Container::find(lab, 1, name)
    });
    sh(
        lab,
        1,
        &format!("shoal network create --ipv6 {options} same"),
    );
    let (client, server) = (
        Container::task(lab, 1, "same-client", ""),
        Container::task(lab, 2, "same-server", &format!("-p {PORT}:{PORT}")),
    );
    let (control, listener) = (serve(&plain), serve(&server));
    let ways = [
        server.addresses[0],
        server.addresses[1],
        client.resolve("a", "same-server"),
        client.resolve("aaaa", "same-server"),
    ];
    let published = lab.address(1).parse().expect("an address");
    for seed in 0..SEEDS {
        let tcp = tcp_scene(
            &mut Dice::new(seed),
            near.reach(plain.addresses[0], &control),
        );
        let packets = packet_scene(&mut Dice::new(seed), &near, &plain, plain.addresses[0]);
        for to in ways {
            assert_eq!(
                tcp_scene(&mut Dice::new(seed), client.reach(to, &listener)),
                tcp,
                "seed {seed}, to {to}"
            );
            let seen = packet_scene(&mut Dice::new(seed), &client, &server, to);
            assert!(
                seen == packets,
                "seed {seed}, to {to}: {:?}",
                seen.iter()
                    .zip(&packets)
                    .find(|(seen, plain)| seen != plain)
            );
        }
        assert_eq!(
            tcp_scene(&mut Dice::new(seed), near.reach(published, &listener)),
            tcp,
            "seed {seed}, published"
        );
        // A task may get itself.
        assert_eq!(
            tcp_scene(
                &mut Dice::new(seed),
                server.reach(ways[2 + usize::from(seed.is_multiple_of(2))], &listener)
            ),
            tcp,
            "seed {seed}, itself"
        );
    }
    assert!(passes_zero_checksum(&client, &server));
    for to in ways {
        assert_eq!(pings(&client, to), pings(&near, plain.addresses[0]), "{to}");
    }
    server
        .inside(|| std::fs::write("/proc/sys/net/ipv4/icmp_echo_ignore_all", "1"))
        .expect("a setting");
    assert!(
        client
            .run(&format!("ping -c 1 -W 1 {}", ways[0]))
            .contains("100% packet loss"),
        "a machine answers for the container"
    );
    lab.engine(1, &words("rm -f plain-client plain-server"))
        .ok();
    lab.engine(1, &words("network rm plain")).ok();
    remove(lab, "same");
}

#[test]
fn sockets_behave_as_on_a_plain_bridge() {
    let Some(turn) = Turn::take() else { return };
    compare(turn.lab(), "");
}

#[test]
fn so_they_do_with_the_newest_engine_on_an_internal_network_over_a_narrow_path() {
    let Some(lab) = Lab::up_with(2, "LAB_NEWEST", "1 2") else {
        return;
    };
    for machine in [1, 2] {
        sh(&lab, machine, "ip link set eth0 mtu 1280");
    }
    // Newer engines don't need bridged packets to pass the firewall.
    sh(
        &lab,
        2,
        "sysctl -w net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0",
    );
    compare(&lab, "--internal");
}
