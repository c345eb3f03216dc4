//! One QUIC endpoint for both directions, on one UDP port.
//!
//! Each pair of nodes uses up to three connections: for control, for streams and logs, and for the tunnel. All are
//! dialled on demand. On a shared connection, a large transfer would delay SWIM's packets for seconds after a short
//! outage. The separation is an idea from Corrosion (fly.io). Sending a datagram never waits.

mod accept;
mod admitter;
mod batches;
mod bind;
mod call;
mod copies;
mod dial;
mod inner;
mod joiner;
mod nearby;
mod packets;
mod queues;
mod runtime;
mod send;
mod serve;
pub(crate) mod tunnel;
mod tunnel_state;
mod voucher;
mod zones;

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

pub use bind::BindError;
use bytes::Bytes;
pub use dial::Unconnected;
use dial::Wish;
use inner::Inner;
use quinn::VarInt;
pub use send::{RequestError, StreamError};
use shoal_membership::{NodeId, PublicKey};
use tokio_util::sync::DropGuard;

use crate::{
    alpn::Class,
    close_reason::CloseReason,
    config::EndpointConfig,
    incoming::{Inbox, Incoming, Packets, Streams},
    join::{JoinAnswer, JoinError},
    peers::PeerState,
    stats::Stats,
    stream::{RecvStream, SendStream, StreamHeader},
    tls::TlsError,
    token::JoinToken,
    trust::TrustSet,
};

/// How long closing waits for the peers to learn of it. QUIC tells them at once, and then keeps each connection for
/// three probe timeouts in case the message was lost: 0.1 s on a network that works, 3 s for a peer that never
/// answered.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// A node's connections with all other nodes. Clones share them. The endpoint closes when the last clone is dropped.
#[derive(Clone)]
pub struct Endpoint {
    inner: Arc<Inner>,
    _stop: Arc<DropGuard>,
}

impl Endpoint {
    /// Opens the UDP port and begins to accept. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// If the port can't be opened, the system has no randomness, or TLS can't be set up.
    pub fn bind(config: EndpointConfig) -> Result<(Self, Inbox), BindError> {
        let (inner, inbox, calls) = bind::bind(config)?;
        inner.tasks.spawn(accept::accept(inner.clone()));
        inner.spawn(announce(inner.clone()));
        if !calls.is_empty() {
            inner.spawn(nearby::call(inner.clone()));
        }
        for socket in calls {
            inner.spawn(nearby::hear(inner.clone(), socket));
        }
        let stop = Arc::new(inner.stop.clone().drop_guard());
        // When the last clone is dropped, all connections are closed.
        let closing = inner.clone();
        inner.tasks.spawn(async move {
            closing.stop.cancelled().await;
            close_quic(&closing);
        });
        let endpoint = Self { inner, _stop: stop };
        Ok((endpoint, inbox))
    }

    /// The UDP address of this endpoint. If it was configured with port 0, this has the port that the system chose.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.inner.local_address()
    }

    /// The id of this node, which follows from its key.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.inner.identity.id
    }

    /// This node's public key.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.inner.identity.secret.public()
    }

    /// The random number by which peers tell this run from other runs with the same key.
    #[must_use]
    pub fn run(&self) -> u64 {
        self.inner.identity.run
    }

    /// Replaces the trust set. Connections with peers that are not trusted any more are closed at once, with the
    /// reason. If the cluster changes, all connections are closed.
    ///
    /// # Errors
    /// If TLS can't be set up for another cluster. In this case, nothing has changed.
    pub fn set_trust(&self, trust: TrustSet) -> Result<(), TlsError> {
        let closing = {
            let mut peers = self.inner.peers();
            if peers.trust.cluster != trust.cluster {
                let config = bind::server(&self.inner, &trust.cluster)?;
                self.inner.quic.set_server_config(Some(config));
            }
            peers.set_trust(trust)
        };
        for (link, reason) in closing {
            self.inner.refuse(&link.connection, reason);
        }
        Ok(())
    }

    /// Sets the addresses of a peer, best first. Only the first 8 are kept. New addresses are tried without backoff.
    pub fn set_addresses(&self, id: NodeId, addresses: Vec<SocketAddr>) {
        self.inner.peers().set_addresses(id, addresses);
    }

    /// Adds addresses at which a peer may be, such as those of its name in the DNS. They are tried after its own, and a
    /// machine without the peer's key gets no connection. Returns whether any of them is new.
    #[must_use]
    pub fn suggest_addresses(&self, id: NodeId, addresses: &[SocketAddr]) -> bool {
        self.inner.peers().suggest_addresses(id, addresses)
    }

    /// The last known address of a peer: that of its last connection. New addresses from [`Endpoint::set_addresses`]
    /// clear it, unless the peer is connected.
    #[must_use]
    pub fn last_seen(&self, id: NodeId) -> Option<SocketAddr> {
        self.inner.peers().peers.get(&id)?.last_seen
    }

    /// The address at which this node reaches each peer: that of the present connection. Without a connection, it is the
    /// address that is dialled first.
    #[must_use]
    pub fn addresses_in_use(&self) -> BTreeMap<NodeId, SocketAddr> {
        let peers = self.inner.peers();
        let in_use = peers.peers.iter().filter_map(|(id, peer)| {
            let connected = peer.live(Class::Control).map(|link| link.address());
            let address = connected.or_else(|| peer.dial_addresses().first().copied())?;
            Some((*id, address))
        });
        in_use.collect()
    }

    /// Whether there is a control connection with a peer.
    #[must_use]
    pub fn is_connected(&self, id: NodeId) -> bool {
        self.round_trip(id).is_some()
    }

    /// The round trip time to a connected peer, as QUIC estimates it.
    #[must_use]
    pub fn round_trip(&self, id: NodeId) -> Option<Duration> {
        let peers = self.inner.peers();
        let link = peers.peers.get(&id)?.live(Class::Control)?;
        Some(link.connection.rtt())
    }

    /// Whether a peer can't be reached from here: the last dial failed, and nothing arrives on a control connection. A
    /// peer that was never dialled is not out of reach.
    #[must_use]
    pub fn is_out_of_reach(&self, id: NodeId) -> bool {
        let peers = self.inner.peers();
        peers.peers.get(&id).is_some_and(PeerState::is_out_of_reach)
    }

    /// All peers that can't be reached from here, including dead peers. The texts name the addresses that were tried
    /// last, and their errors.
    #[must_use]
    pub fn out_of_reach(&self) -> BTreeMap<NodeId, String> {
        let peers = self.inner.peers();
        let out = peers
            .peers
            .iter()
            .filter(|(_, peer)| peer.is_out_of_reach());
        out.map(|(id, peer)| (*id, peer.last_tried())).collect()
    }

    /// Sends a SWIM packet of 1 to [`crate::MAX_DATAGRAM`] bytes. Never waits. Without a connection, the packet is
    /// dropped, and the peer is dialled in the background. It is also dropped if there is no room to send it.
    pub fn send_datagram(&self, to: NodeId, bytes: Bytes) {
        send::datagram(&self.inner, to, bytes);
    }

    /// Sends a rumour of at most 4 MiB, which needs no answer. Never waits. The queue of a peer holds at most 256
    /// rumours and 8 MiB. When it is full, the oldest rumour is dropped. If the peer can't be reached, the whole queue
    /// is dropped.
    pub fn send_rumour(&self, to: NodeId, bytes: Bytes) {
        send::rumour(&self.inner, to, bytes);
    }

    /// Asks a peer, dialling it if need be, and waits for its answer of at most 8 MiB.
    ///
    /// # Errors
    /// If the request is too large, the peer can't be reached, or no answer comes in time. The peer may have received
    /// the request nevertheless.
    pub async fn request(
        &self,
        to: NodeId,
        bytes: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, RequestError> {
        send::request(&self.inner, to, bytes, timeout).await
    }

    /// Opens a stream for users' traffic or logs, dialling the peer if need be.
    ///
    /// # Errors
    /// If the header is too large, or no stream can be opened within two handshake timeouts.
    pub async fn open_stream(
        &self,
        to: NodeId,
        header: StreamHeader,
    ) -> Result<(SendStream, RecvStream), StreamError> {
        send::open_stream(&self.inner, to, &header).await
    }

    /// Opens a connection for packets of users' traffic, unless there is one.
    ///
    /// # Errors
    /// If the peer can't be reached within two handshake timeouts.
    pub async fn open_packets(&self, to: NodeId) -> Result<(), StreamError> {
        send::open_packets(&self.inner, to).await
    }

    /// Sends a packet of users' traffic: 1 to [`crate::MAX_PACKET`] bytes. Never waits. Returns false if the packet was
    /// dropped here, because there is no connection or no room. It may also be lost later, or overtake others.
    pub fn send_packet(&self, to: NodeId, bytes: Bytes) -> bool {
        send::packet(&self.inner, to, bytes)
    }

    /// The receiver of packets of users' traffic. Returns `None` if it was taken before.
    pub fn packets(&self) -> Option<Packets> {
        self.inner.packets.take()
    }

    /// The receiver of streams. Returns `None` if it was taken before.
    pub fn streams(&self) -> Option<Streams> {
        self.inner.streams.take()
    }

    /// Dials a peer again in the background, because its connection may be dead. The old connection is used until there
    /// is a new one, and its streams continue. Does nothing if the last dial began less than a second ago.
    pub fn redial(&self, id: NodeId) {
        // A caller that doesn't wait has no use for the error.
        let _ = dial::start_dial(&self.inner, id, Class::Control, Wish::Anew);
    }

    /// Like [`Self::open_stream`], but never on a connection whose path has just broken. That costs a round trip.
    ///
    /// # Errors
    /// If the peer can't be reached.
    pub async fn open_checked_stream(
        &self,
        to: NodeId,
        header: StreamHeader,
    ) -> Result<(SendStream, RecvStream), StreamError> {
        accept::check_data(&self.inner, to).await;
        self.open_stream(to, header).await
    }

    /// Reports that a stream to a peer got no answer. The data connection is then checked in the background. If it is
    /// dead, for example because an address has changed, the next stream is opened on a new connection.
    pub fn doubt_streams(&self, id: NodeId) {
        accept::doubt_data(&self.inner, id);
    }

    /// Asks the nodes at a token's addresses to admit this node. `hello` is the agent's own message, at most 64 KiB.
    /// Members that the token doesn't name are asked last, and `verify` decides whether their answers are genuine.
    ///
    /// # Errors
    /// If no member admits this node.
    pub async fn join(
        &self,
        token: &JoinToken,
        hello: Vec<u8>,
        verify: impl Fn(&PublicKey, &JoinAnswer) -> bool,
    ) -> Result<JoinAnswer, JoinError> {
        joiner::join(&self.inner, token, hello, verify).await
    }

    /// Proves this node's admission to a peer that does not know this node's key. `admissions` is the agent's own
    /// message, at most 64 KiB. An empty answer means that the peer accepts this node, and the next dial is made
    /// without backoff. Any other answer is the peer's proof that this node was removed. The agent checks that proof.
    ///
    /// # Errors
    /// If `admissions` is too large, the peer can't be reached, or the peer refuses the admissions.
    pub async fn vouch(&self, to: NodeId, admissions: Vec<u8>) -> Result<Vec<u8>, JoinError> {
        voucher::vouch(&self.inner, to, admissions).await
    }

    /// The counters of this endpoint.
    #[must_use]
    pub fn stats(&self) -> Stats {
        let mut stats = self.inner.counters.read();
        for link in self.inner.peers().links() {
            let moved = link.connection.stats();
            stats.bytes_sent += moved.udp_tx.bytes;
            stats.bytes_received += moved.udp_rx.bytes;
            stats.connections += 1;
        }
        stats
    }

    /// The quality of the control connection with each connected peer.
    #[must_use]
    pub fn links(&self) -> BTreeMap<NodeId, crate::stats::LinkStats> {
        let peers = self.inner.peers();
        let links = peers.peers.iter().filter_map(|(id, peer)| {
            let path = peer.live(Class::Control)?.connection.stats().path;
            let link = crate::stats::LinkStats {
                round_trip: path.rtt,
                packets_sent: path.sent_packets,
                packets_lost: path.lost_packets,
            };
            Some((*id, link))
        });
        links.collect()
    }

    /// Closes all connections, with the reason. Waits at most 0.5 s for the peers to learn of it. The port is free a
    /// moment later.
    pub async fn close(&self) {
        self.inner.stopping.store(true, Ordering::Relaxed);
        close_quic(&self.inner);
        // A peer that misses the message notices the end by itself.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.inner.quic.wait_idle()).await;
        self.inner.stop.cancel();
        self.inner.tasks.close();
        self.inner.tasks.wait().await;
        give_port_back(&self.inner.quic);
    }
}

/// Frees the port at once. Connections whose peers have not confirmed the end would hold the socket for seconds, so
/// they get another socket.
fn give_port_back(quic: &quinn::Endpoint) {
    // quinn keeps the previous socket for a while. After a second change, it drops the first socket.
    for _ in 0..2 {
        let nowhere = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0));
        if let Err(error) = nowhere.and_then(|socket| quic.rebind(socket)) {
            tracing::debug!(%error, "can't free the UDP port at once: it is free when the last connection has ended");
        }
    }
}

fn close_quic(inner: &Inner) {
    let code = VarInt::from_u32(u32::from(CloseReason::ShuttingDown.code()));
    let text = CloseReason::ShuttingDown.to_string();
    inner.quic.close(code, text.as_bytes());
}

/// Tells the agent which peers have connected and disconnected. One Tokio task does this, so that the events keep their
/// order. If a peer connects and disconnects several times in a row, the agent may learn only the last change.
async fn announce(inner: Arc<Inner>) {
    loop {
        inner.announce.notified().await;
        loop {
            let next = inner.peers().next_announcement();
            let Some((from, link)) = next else {
                break;
            };
            let event = match link {
                Some(link) => Incoming::Connected {
                    from,
                    addr: link.address(),
                    seen_at: link.hello.seen_at,
                },
                None => Incoming::Disconnected { from },
            };
            inner.deliver(event, None).await;
        }
    }
}
