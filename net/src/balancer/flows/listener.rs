//! Receives the packets of one socket, and passes each to its flow.

use std::{
    cell::OnceCell,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use super::{
    super::{
        Forwarder, bridge_sockets, destination::Destination, permits, traffic::ServiceCounters,
    },
    client::{self, FlowClient},
    event::Event,
    reply::Reply,
    socket::{AddressedSocket, Inbound, Received},
    table::{Delivery, FirstPacket, Key, ServicePermit, Table},
};
use crate::directory::Protocol;
use crate::packet_filter::conntrack::Tracking;

/// Pause after an error, before the next attempt.
const PAUSE: Duration = Duration::from_millis(50);

/// On each network, packets to virtual addresses are redirected to this port, unless another program uses it.
const PORT: u16 = 7_942;

/// How many times to try this port again before using another one.
const TRIES_MAX: u32 = 6;

/// A published UDP port of this node.
pub(in super::super) struct PublishedPackets(Arc<AddressedSocket>);

impl PublishedPackets {
    /// Opens the port.
    ///
    /// # Errors
    /// If the port can't be opened.
    pub(in super::super) fn listen(address: SocketAddr) -> io::Result<Self> {
        Ok(Self(Arc::new(AddressedSocket::listen(address)?)))
    }

    /// Forwards packets until `end` is cancelled.
    pub(in super::super) async fn carry(
        self,
        forwarder: Arc<Forwarder>,
        behind: watch::Receiver<Destination>,
        end: CancellationToken,
    ) {
        let table = forwarder.flows.table();
        let destination = |_: &Received| Some((behind.borrow().clone(), None));
        let reply = Reply::of(&self.0, &end);
        let mut changes = behind.clone();
        let clearing = async {
            // All flows end when the destination behind the port changes.
            while changes.changed().await.is_ok() {
                table.clear();
            }
        };
        tokio::select! {
            () = end.cancelled() => {}
            () = take(&forwarder, &reply, &table, destination, false) => {}
            () = clearing => {}
        }
    }
}

/// A socket for packets to one virtual address of a network, or to all of them. It receives only packets from the
/// network's bridge.
pub(in super::super) struct VirtualPackets {
    socket: Arc<AddressedSocket>,
    /// Finds the address that a packet was sent to. `None` if that is always the socket's own.
    tracking: Option<Tracking>,
}

impl VirtualPackets {
    /// Listens on this node's address in the network. nftables rules redirect packets for virtual addresses to it. Uses
    /// the same port each time if possible. So flows that are already redirected still reach the agent after a restart.
    ///
    /// # Errors
    /// If the socket can't be opened, or if the kernel does not report the original addresses.
    pub(in super::super) async fn listen_for_redirected(
        own: IpAddr,
        bridge: &str,
    ) -> io::Result<Self> {
        let at = |port| AddressedSocket::listen(SocketAddr::new(own, port));
        let mut tries = 0;
        let socket = loop {
            match at(PORT) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && tries < TRIES_MAX => {
                    // The port usually still belongs to an earlier listener of this agent, which is about to close.
                    tries += 1;
                    sleep(PAUSE).await;
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => break at(0)?,
                socket => break socket?,
            }
        };
        bridge_sockets::restrict(&socket, bridge)?;
        Ok(Self {
            socket: Arc::new(socket),
            tracking: Some(Tracking::open()?),
        })
    }

    /// Listens on one virtual address and port. Used if there are no nftables rules.
    ///
    /// # Errors
    /// If the port can't be opened.
    pub(in super::super) fn listen_at(address: SocketAddr, bridge: &str) -> io::Result<Self> {
        let socket = AddressedSocket::listen(address)?;
        bridge_sockets::restrict(&socket, bridge)?;
        Ok(Self {
            socket: Arc::new(socket),
            tracking: None,
        })
    }

    /// The port on which the socket listens.
    ///
    /// # Errors
    /// If the operating system does not return it.
    pub(in super::super) fn port(&self) -> io::Result<u16> {
        self.socket.port()
    }

    /// Forwards packets until `end` is cancelled. `find` returns the service or task for a packet's source and
    /// destination.
    pub(in super::super) async fn carry(
        self,
        forwarder: Arc<Forwarder>,
        find: impl Fn(SocketAddr, SocketAddr) -> Option<Destination>,
        end: CancellationToken,
    ) {
        let table = forwarder.flows.inner_table();
        let reply = Reply::of(&self.socket, &end);
        let destination = |received: &Received| {
            let asked = match &self.tracking {
                None => received.to,
                Some(tracking) => tracking
                    .original(received.from, received.to)
                    .inspect_err(|error| {
                        tracing::debug!(target: crate::BALANCER_LOG, from = %received.from, %error, "can't find the address that a packet was sent to");
                    })
                    .ok()?,
            };
            Some((find(received.from, asked)?, Some(asked)))
        };
        tokio::select! {
            () = end.cancelled() => {}
            () = take(&forwarder, &reply, &table, destination, self.tracking.is_some()) => {}
        }
    }
}

/// The service or task that a packet is for. If the packet was sent to a virtual address, also that address.
type Found = Option<(Destination, Option<SocketAddr>)>;

/// A packet that may begin a flow.
struct Packet<'a, F> {
    forwarder: &'a Forwarder,
    received: Received,
    find: &'a F,
    destination: OnceCell<Found>,
}

impl<F: Fn(&Received) -> Found> Packet<'_, F> {
    /// The service or task that the packet is for. It is looked up at most once.
    fn destination(&self) -> Option<&(Destination, Option<SocketAddr>)> {
        self.destination
            .get_or_init(|| (self.find)(&self.received))
            .as_ref()
    }

    fn counters(&self) -> Option<Arc<ServiceCounters>> {
        let (destination, _) = self.destination()?;
        Some(self.forwarder.traffic.of_service(destination.service))
    }
}

impl<F: Fn(&Received) -> Found> FirstPacket for Packet<'_, F> {
    fn asked(&self) -> Option<SocketAddr> {
        self.destination()?.1
    }

    fn service_permit(&self) -> ServicePermit {
        match self.counters() {
            Some(counters) => ServicePermit::of(counters.flow_permit()),
            None => ServicePermit::NotCounted,
        }
    }

    fn client(&self) -> Option<u128> {
        Some(permits::source(self.received.from.ip()))
    }
}

/// Receives packets without end, and passes each to its flow. `find` returns the service or task that a packet is for.
/// `asks_kernel` means that `find` sends a request to the kernel.
async fn take(
    forwarder: &Arc<Forwarder>,
    reply: &Arc<Reply>,
    table: &Table<Key>,
    find: impl Fn(&Received) -> Found,
    asks_kernel: bool,
) {
    let mut inbound = Inbound::new();
    loop {
        let received = match reply.socket.receive(&mut inbound).await {
            Ok(Received { size: 0, from, .. }) if forwarder.knocks.hear(Protocol::Udp, from) => {
                continue;
            }
            Ok(received) => received,
            Err(error) => {
                tracing::debug!(target: crate::BALANCER_LOG, %error, "can't receive a packet");
                sleep(PAUSE).await;
                continue;
            }
        };
        let packet = Packet {
            forwarder,
            received,
            find: &find,
            destination: OnceCell::new(),
        };
        let bytes = Bytes::copy_from_slice(&inbound.buffer[..received.size]);
        let delivery = match Event::of_client(bytes, &forwarder.flows.room) {
            Some(event) => table.deliver((received.from, received.to), event, &packet, |flow| {
                // A flow without a service ends at once.
                let Some((destination, _)) = packet.destination() else {
                    return;
                };
                let client = FlowClient {
                    reply: reply.clone(),
                    own: received.to.ip(),
                    address: received.from,
                    shown: forwarder.shown(destination.network, received.from.ip()),
                    counters: forwarder.traffic.of_service(destination.service),
                };
                let (serving, destination) = (forwarder.clone(), destination.clone());
                // The listener ends at the latest when the agent stops.
                let closed = reply.closed.clone();
                forwarder.carried.spawn(async move {
                    let carrying = client::carry(serving, destination, client, flow);
                    closed.run_until_cancelled(carrying).await;
                });
            }),
            None => Delivery::Dropped,
        };
        if delivery != Delivery::Taken {
            forwarder.flows.count_if_dropped(delivery);
            // Don't ask the kernel about each packet of a flood.
            let is_cheap = !asks_kernel || packet.destination.get().is_some();
            if let Some(counters) = is_cheap.then(|| packet.counters()).flatten() {
                counters.dropped.increment();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use socket2::SockRef;

    use super::*;

    #[tokio::test]
    async fn packets_to_virtual_addresses_are_received_only_from_the_networks_bridge() {
        let listening = VirtualPackets::listen_at("127.0.0.9:0".parse().unwrap(), "lo").unwrap();
        let device = SockRef::from(&*listening.socket).device().unwrap();
        assert_eq!(device.as_deref(), Some(&b"lo"[..]));
    }
}
