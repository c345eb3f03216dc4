//! Lets a container see the address of its client, instead of the address of the node that forwards the connection.
//!
//! If the client is a container of another machine on the same network, its address is also this machine's own (`claims`).
//! So the task's node can simply connect from it. The rest of this page is about clients of published ports.
//!
//! The task's node connects from the client's address (`IP_TRANSPARENT`). Normal routing would send the task's answers
//! directly to the client. So an nftables rule marks the packets that belong to such a socket, and a routing rule
//! delivers marked packets to this machine itself. HAProxy's `usesrc clientip` is set up in the same way, and Linux's
//! `Documentation/networking/tproxy.rst` explains why it works. Docker also shows the client's address for ports of a
//! container on one machine; Swarm's routing mesh does not.
//!
//! This works only if the answers pass through this machine. So the container's default route must lead to a bridge of
//! this machine, and the client must be neither on the container's networks nor this machine itself. In all other
//! cases, and while there are no rules, the container sees this machine's address.
//!
//! Don't authenticate by client address: this machine's address may stand for any client, and any cluster member can
//! forge all other addresses.
//!
//! The rules exist while ports are published and the machine has containers or their networks.
//! If the agent is killed, its next start removes them.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket as StdUdpSocket},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use ipnet::Ipv4Net;
use nix::{
    sys::socket::{setsockopt, sockopt},
    unistd::geteuid,
};
use shoal_membership::TaskId;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::{
    net::{TcpSocket, TcpStream, UdpSocket},
    time::{Instant, timeout},
};

use super::commands::run;
use super::{
    inventory::{Inventory, Item},
    local_delivery::LocalDelivery,
};

/// Time limit for connecting to a container of this machine from its client's address.
const DIAL_TIME_MAX: Duration = Duration::from_millis(300);
/// How long the first clients of a machine wait while the rules are being made. The balancer gives up a connection
/// after a second.
const CONNECTION_WAITS: Duration = Duration::from_millis(500);
const PACKET_WAITS: Duration = Duration::from_secs(3);
/// After this many timeouts in a row, the agent connects to a task from this machine's address for a while.
const FAILURES_MAX: u32 = 3;
const SPARED_FOR: Duration = Duration::from_secs(60);
/// The maximum number of tasks whose timeouts are remembered.
const REMEMBERED_MAX: usize = 1_024;
/// If the rules could not be made, the agent tries again after this time.
pub(crate) const RETRY: Duration = Duration::from_secs(60);
/// Each agent of a machine uses one number for its packet mark and its routing table.
/// The numbers stay below the marks of Kubernetes (bits 14 and 15).
const FIRST: u32 = 7_900;
const NUMBERS: u32 = 8_192;

/// A client whose address a container can see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VisibleClient {
    pub(crate) address: Ipv4Addr,
    /// Whether it is a container of another machine. Then no rules are needed.
    pub(crate) is_container: bool,
    /// The address and the port of the task.
    pub(crate) task: SocketAddrV4,
}

/// A task that did not accept connections from its clients' addresses in time.
#[derive(Clone, Copy, Debug)]
struct Failed {
    times: u32,
    last: Instant,
}

/// Connects to containers from their clients' addresses.
#[derive(Debug)]
pub(crate) struct ClientAddresses {
    table: String,
    delivery: LocalDelivery,
    /// Wakes the task that keeps the rules.
    pub(crate) doubted: tokio::sync::Notify,
    /// Whether the rules are in place and work, as far as is known.
    are_standing: AtomicBool,
    /// Whether rules of this run exist. After timeouts they may not work, but they must still be removed.
    exist: AtomicBool,
    /// Locked while the rules are being made.
    making: tokio::sync::Mutex<()>,
    /// When the rules last could not be made. `None` if that has not happened, or if they were made later.
    missing: Mutex<Option<Instant>>,
    failed: Mutex<BTreeMap<TaskId, Failed>>,
}

impl ClientAddresses {
    /// `table` is the beginning of the nftables table's name.
    pub(crate) fn new(table: &str) -> Self {
        let hash = blake3::hash(table.as_bytes());
        let [a, b, ..] = *hash.as_bytes();
        let number = FIRST + u32::from(u16::from_le_bytes([a, b])) % NUMBERS;
        Self {
            table: format!("{table}_sources"),
            delivery: LocalDelivery(number),
            doubted: tokio::sync::Notify::new(),
            are_standing: AtomicBool::new(false),
            exist: AtomicBool::new(false),
            making: Default::default(),
            missing: Mutex::default(),
            failed: Mutex::default(),
        }
    }

    /// Removes the rules that an earlier run of this agent may have left.
    pub(crate) async fn clear(&self) {
        if geteuid().is_root() {
            self.unmake().await;
        }
    }

    /// Makes the rules if they are needed and missing, and removes them if they are not needed. Must not be called
    /// twice at the same time. Returns whether to call this again soon.
    pub(crate) async fn keep(&self, are_needed: bool) -> bool {
        match (are_needed, self.are_standing()) {
            (true, false) => {
                let missing = *held(&self.missing);
                if missing.is_some_and(|since| since.elapsed() < RETRY) {
                    return true;
                }
                let _making = self.making.lock().await;
                let made = self.make().await;
                if made.is_err() {
                    // Some of them may exist.
                    self.unmake().await;
                }
                self.are_standing.store(made.is_ok(), Ordering::Relaxed);
                self.exist.store(made.is_ok(), Ordering::Relaxed);
                *held(&self.missing) = made.is_err().then(Instant::now);
                if let (Err(error), None) = (&made, missing) {
                    tracing::warn!(target: crate::BALANCER_LOG, %error, "containers can't see their clients' addresses: this needs root, nftables (with nft_socket) and iproute2");
                }
                made.is_err()
            }
            (false, _) if self.exist.swap(false, Ordering::Relaxed) => {
                self.are_standing.store(false, Ordering::Relaxed);
                self.unmake().await;
                false
            }
            _ => false,
        }
    }

    /// Whether the rules are in place and work, as far as is known.
    fn are_standing(&self) -> bool {
        self.are_standing.load(Ordering::Relaxed)
    }

    /// Whether rules of this run exist, even if they may not work.
    pub(crate) fn exist(&self) -> bool {
        self.exist.load(Ordering::Relaxed)
    }

    /// What should be in the kernel.
    pub(crate) async fn items(&self, inventory: &mut Inventory) -> Vec<Item> {
        if !self.are_standing() {
            return Vec::new();
        }
        let mut items = self.delivery.items(inventory).await;
        items.push(Item::table(
            format!("ip {}", self.table),
            &rules(&self.table, self.delivery.0),
        ));
        items
    }

    /// The rules may be gone, so they are made again.
    pub(crate) fn doubt(&self) {
        self.are_standing.store(false, Ordering::Relaxed);
        self.doubted.notify_one();
    }

    async fn unmake(&self) {
        // Errors mean that there are no rules.
        let _ = run("nft", &["delete", "table", "ip", &self.table], "").await;
        self.delivery.remove().await;
    }

    /// Connects to a container from its client's address. Returns `None` if that is not possible. The caller then
    /// connects from this machine's address. An error means that no program of the container listens on the port.
    pub(crate) async fn dial(
        &self,
        task: TaskId,
        client: VisibleClient,
    ) -> Option<io::Result<TcpStream>> {
        self.wait_for_rules(client, CONNECTION_WAITS).await;
        if !self.may_try(task, client) {
            return None;
        }
        let failed = |error: io::Error| {
            tracing::debug!(target: crate::BALANCER_LOG, client = %client.address, %error, "can't connect to a container from its client's address");
        };
        let socket = from_client(Type::STREAM, client).map_err(failed).ok()?;
        let dialling = TcpSocket::from_std_stream(socket.into()).connect(client.task.into());
        match timeout(DIAL_TIME_MAX, dialling).await {
            Ok(Err(error)) if error.kind() != io::ErrorKind::ConnectionRefused => {
                failed(error);
                None
            }
            Ok(dialled) => {
                held(&self.failed).remove(&task);
                Some(dialled)
            }
            Err(_) => {
                self.record_timeout(task);
                None
            }
        }
    }

    /// A UDP socket with the client's address, for packets to a container. Returns `None` if that is not possible. In
    /// this case, and if no answers come, the caller uses this machine's address.
    pub(crate) async fn packets(&self, task: TaskId, client: VisibleClient) -> Option<UdpSocket> {
        self.wait_for_rules(client, PACKET_WAITS).await;
        if !self.may_try(task, client) {
            return None;
        }
        let opened = async {
            let socket = from_client(Type::DGRAM, client)?;
            let socket = UdpSocket::from_std(socket.into())?;
            socket.connect(SocketAddr::V4(client.task)).await?;
            io::Result::Ok(socket)
        };
        opened.await.ok()
    }

    async fn wait_for_rules(&self, client: VisibleClient, limit: Duration) {
        if !client.is_container && !self.exist() {
            drop(timeout(limit, self.making.lock()).await);
        }
    }

    fn may_try(&self, task: TaskId, client: VisibleClient) -> bool {
        let failed = held(&self.failed).get(&task).copied();
        let is_spared = failed.is_some_and(|failed| {
            failed.times >= FAILURES_MAX && failed.last.elapsed() < SPARED_FOR
        });
        (client.is_container || self.are_standing()) && !is_spared
    }

    fn record_timeout(&self, task: TaskId) {
        let times = {
            let mut held = held(&self.failed);
            held.retain(|_, failed| failed.last.elapsed() < SPARED_FOR);
            if held.len() >= REMEMBERED_MAX {
                return;
            }
            let last = Instant::now();
            let failed = held.entry(task).or_insert(Failed { times: 0, last });
            failed.times += 1;
            failed.last = last;
            failed.times
        };
        if times == FAILURES_MAX {
            tracing::warn!(
                target: crate::BALANCER_LOG,
                %task,
                "a task does not accept connections from its clients' addresses: for {} s it sees this machine's address instead",
                SPARED_FOR.as_secs()
            );
            // The rules may be the cause, so they are made again.
            self.are_standing.store(false, Ordering::Relaxed);
        }
    }

    async fn make(&self) -> io::Result<()> {
        self.delivery.make().await?;
        run("nft", &["-f", "-"], &rules(&self.table, self.delivery.0)).await
    }
}

fn held<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic can't leave the data half changed, so a poisoned lock is safe to use.
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The chain comes after those of wg-quick and Tailscale (-150), which overwrite marks.
fn rules(table: &str, mark: u32) -> String {
    // Deleting a missing table is an error, so declare the table first.
    format!(
        "table ip {table}\ndelete table ip {table}\ntable ip {table} {{\n chain answers {{\n  \
         type filter hook prerouting priority -130; policy accept;\n  \
         ct direction reply socket transparent 1 meta mark set {mark}\n }}\n}}\n"
    )
}

/// A socket with a client's address. The kernel chooses its port.
fn from_client(kind: Type, client: VisibleClient) -> io::Result<Socket> {
    let protocol = match kind {
        Type::STREAM => Protocol::TCP,
        _ => Protocol::UDP,
    };
    let socket = Socket::new(Domain::IPV4, kind, Some(protocol))?;
    socket.set_nonblocking(true)?;
    if !client.is_container {
        setsockopt(&socket, sockopt::IpTransparent, &true)?;
    }
    // Without this option, each connection of a client needs a port of its own, even if they go to different tasks.
    let _ = setsockopt(&socket, sockopt::IpBindAddressNoPort, &true);
    socket.bind(&SocketAddrV4::new(client.address, 0).into())?;
    Ok(socket)
}

/// Whether a task can see this client's address: the answers must pass through this machine. The task's default route
/// leads here, but answers to clients on `networks` or on this machine itself don't use it.
pub(crate) fn is_kept<'a>(
    client: Ipv4Addr,
    mut networks: impl Iterator<Item = &'a Ipv4Net>,
) -> bool {
    let is_somebody = !(client.is_loopback()
        || client.is_unspecified()
        || client.is_multicast()
        || client.is_broadcast()
        || client.is_link_local());
    is_somebody && !networks.any(|network| network.contains(&client)) && !is_of_this_machine(client)
}

/// Whether this machine has this address.
fn is_of_this_machine(address: Ipv4Addr) -> bool {
    StdUdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_container_of_another_machine_is_visible_without_rules() {
        let addresses = ClientAddresses::new("shoal_test");
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let SocketAddr::V4(task) = server.local_addr().unwrap() else {
            panic!("not an IPv4 address");
        };
        let client = |is_container| VisibleClient {
            address: Ipv4Addr::new(127, 0, 0, 7),
            is_container,
            task,
        };
        assert!(addresses.dial(TaskId(1), client(false)).await.is_none());
        let dialled = addresses.dial(TaskId(1), client(true)).await;
        let seen = dialled.unwrap().unwrap().local_addr().unwrap();
        assert_eq!(seen.ip(), client(true).address);
        assert_eq!(server.accept().unwrap().1, seen);
    }

    #[test]
    fn a_client_keeps_its_address_if_answers_pass_through_this_machine() {
        let network: Ipv4Net = "203.0.113.9/24".parse().unwrap();
        let kept = |text: &str| is_kept(text.parse().unwrap(), [&network].into_iter());
        assert!(kept("192.0.2.7"));
        for other in [
            "203.0.113.77",
            "127.0.0.1",
            "0.0.0.0",
            "255.255.255.255",
            "224.0.0.251",
            "169.254.0.7",
        ] {
            assert!(!kept(other), "{other}");
        }
    }

    #[tokio::test]
    async fn rules_are_removed_even_if_a_task_did_not_answer_through_them() {
        let addresses = ClientAddresses::new("shoal_test");
        for flag in [&addresses.are_standing, &addresses.exist] {
            flag.store(true, Ordering::Relaxed);
        }
        for _ in 0..FAILURES_MAX {
            addresses.record_timeout(TaskId(1));
        }
        assert!(!addresses.are_standing() && addresses.exist());
        addresses.keep(false).await;
        assert!(!addresses.exist());
    }

    #[test]
    fn purging_the_package_removes_the_rules_of_its_agent() {
        let script = include_str!("../../../node/packaging/debian/postrm");
        let table = super::super::name_of_rules(std::path::Path::new("/var/lib/shoal"));
        let named = format!(
            "table={table} mark={}",
            ClientAddresses::new(&table).delivery.0
        );
        assert!(script.contains(&named), "postrm must contain {named}");
        let firewall = r#"--delete INPUT --jump "$table""#;
        assert!(script.contains(firewall), "postrm must contain {firewall}");
    }

    #[test]
    fn the_marks_of_agents_stay_below_those_of_kubernetes() {
        for number in 0..100 {
            let addresses = ClientAddresses::new(&format!("shoal_{number}"));
            let number: u32 = addresses.delivery.0;
            assert!((FIRST..0x4000).contains(&number), "{number}");
        }
        let text = rules("shoal_x_sources", 7900);
        assert!(
            text.contains("socket transparent 1 meta mark set 7900"),
            "{text}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_packets_wait_for_the_rules_but_not_for_ever() {
        let addresses = ClientAddresses::new("shoal_test");
        let client = VisibleClient {
            address: Ipv4Addr::new(192, 0, 2, 7),
            is_container: false,
            task: "127.0.0.1:9".parse().unwrap(),
        };
        let _making = addresses.making.lock().await;
        let mut socket = std::pin::pin!(addresses.packets(TaskId(1), client));
        assert!(timeout(PACKET_WAITS / 2, &mut socket).await.is_err());
        assert!(matches!(timeout(PACKET_WAITS, socket).await, Ok(None)));
    }
}
