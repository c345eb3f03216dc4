//! The configuration and the limits of an endpoint.

use std::{net::SocketAddr, time::Duration};

use shoal_membership::SecretKey;

use crate::trust::TrustSet;

/// The largest datagram that every path can carry, in bytes. QUIC needs paths that carry 1,200 bytes, and uses 38 bytes
/// for its own data.
pub const MAX_DATAGRAM: usize = 1_162;
/// The largest rumour: 4 MiB.
pub const MAX_RUMOUR: usize = 4 << 20;
/// The largest request: 4 MiB.
pub const MAX_REQUEST: usize = 4 << 20;
/// The largest reply to a request: 8 MiB.
pub const MAX_REPLY: usize = 8 << 20;
/// The largest header of a stream: 64 KiB.
pub const MAX_STREAM_HEADER: usize = 64 << 10;
/// The largest hello of a joining node: 64 KiB.
pub const MAX_JOIN_HELLO: usize = 64 << 10;
/// The largest snapshot that a joining node gets: 8 MiB.
pub const MAX_SNAPSHOT: usize = 8 << 20;
/// The maximum number of addresses that are kept for one peer.
pub const MAX_ADDRESSES: usize = 8;

/// The maximum number of rumours that wait for one peer. When the queue is full, the oldest rumour is dropped.
pub(crate) const RUMOURS_QUEUED: usize = 256;
/// The maximum total size of the rumours that wait for one peer, in bytes.
pub(crate) const RUMOUR_BYTES_QUEUED: usize = 8 << 20;
/// The maximum total size of the rumours and requests that wait for the agent, in KiB: 32 MiB.
pub(crate) const INBOX_KIB: u32 = 32 << 10;
/// A rumour or request up to this size is read without reserving room first.
pub(crate) const SMALL_BODY: usize = 16 << 10;
/// The maximum number of incoming connections at a time that are not known to be from members yet.
pub(crate) const HANDSHAKES_AT_ONCE: usize = 64;
/// The maximum number of these connections from one source: see `places.rs`.
pub(crate) const HANDSHAKES_OF_ONE_SOURCE: usize = 16;
/// The maximum number of nodes that may ask to join, or prove their admission, at the same time.
pub(crate) const JOINS_AT_ONCE: usize = 8;
/// The maximum number of these nodes from one source. Machines behind the same NAT are one source.
pub(crate) const JOINS_OF_ONE_SOURCE: usize = 6;
/// The maximum number of requests that a peer may have open to this node on a control connection.
pub(crate) const REQUEST_STREAMS: u32 = 16;
/// The maximum number of rumours that a peer may send at the same time. This node reads one after another. QUIC keeps
/// the streams of rumours and requests in one table, whose size doubles if the sum of both limits is above 28.
pub(crate) const RUMOUR_STREAMS: u32 = 8;
/// The size of each of the socket's two buffers in the kernel, in bytes. QUIC sends up to 64 KiB at once, so there is
/// room for 64 such bursts.
pub(crate) const SOCKET_BUFFER: usize = 4 << 20;
/// The largest packet of users' traffic, in bytes: the largest UDP packet, plus room for the header that the balancer
/// adds.
pub const MAX_PACKET: usize = 65_535 + 256;
/// The maximum number of streams that wait for the agent.
pub(crate) const STREAMS_QUEUED: usize = 256;
/// The maximum number of packets of users' traffic that wait for the agent. Further packets are dropped.
pub(crate) const PACKETS_QUEUED: usize = 2_048;
/// The maximum total size of the waiting packets that are too large for a datagram, in KiB.
pub(crate) const PACKETS_KIB: u32 = 4 << 10;
/// The maximum number of packets that a peer may send at the same time, if they are too large for a datagram.
pub(crate) const PACKET_STREAMS: u32 = 64;
/// The maximum number of replaced connections that stay open until their streams end, for each peer and class (control
/// or data).
pub(crate) const RETIRED_AT_ONCE: usize = 4;
/// The time limit for sending or receiving a rumour, and for receiving a request or the header of a stream.
pub(crate) const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// A replaced connection is closed after it was unused for one to two times this long.
pub(crate) const RETIRED_LINGER: Duration = Duration::from_secs(5);
/// The time limit for a node that asks to join or proves its admission: from the handshake until the node has read the
/// answer.
pub(crate) const JOIN_ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// The configuration of an endpoint.
#[derive(Clone, Debug)]
pub struct EndpointConfig {
    /// This node's key.
    pub secret: SecretKey,
    /// The UDP address to listen on. `[::]:7900` also serves IPv4, unless the system forbids that. On a machine without
    /// IPv6, `0.0.0.0:7900` is used instead.
    pub listen: SocketAddr,
    /// The nodes to trust at the start.
    pub trust: TrustSet,
    /// A number that is sent to each peer. No release reads it yet, and the agent leaves it at 0.
    pub incarnation: u64,
    /// The interval of keep-alive packets on an idle connection. A shorter interval detects dead paths sooner and keeps
    /// NAT mappings open, but costs more packets. Must be at most a third of `idle_timeout`.
    pub keep_alive: Duration,
    /// A connection on which nothing arrives for this long counts as lost. A data connection without streams and
    /// packets is closed after one to two times this long.
    pub idle_timeout: Duration,
    /// The timeout of a dial to one address, and of an incoming handshake. Leave room for three round trips and one
    /// lost packet.
    pub handshake_timeout: Duration,
    /// While a node joins, some members don't know it yet and refuse it. Such a refusal is logged as a warning only if
    /// it lasts longer than this. Must be longer than an admission takes to reach all members.
    pub join_grace: Duration,
    /// The maximum number of events that wait for the agent. When the inbox is full, datagrams are dropped, and all
    /// other events wait.
    pub inbox: usize,
    /// The maximum number of streams that a peer may have open to this node on a data connection.
    pub data_streams: u32,
}

impl EndpointConfig {
    /// The parameters for machines on one network.
    #[must_use]
    pub const fn lan(secret: SecretKey, listen: SocketAddr, trust: TrustSet) -> Self {
        Self {
            secret,
            listen,
            trust,
            incarnation: 0,
            keep_alive: Duration::from_secs(15),
            idle_timeout: Duration::from_secs(45),
            handshake_timeout: Duration::from_secs(5),
            join_grace: Duration::from_secs(20),
            inbox: 1024,
            data_streams: 1 << 20,
        }
    }

    /// The parameters for lossy and slow links.
    #[must_use]
    pub const fn edge(secret: SecretKey, listen: SocketAddr, trust: TrustSet) -> Self {
        let mut config = Self::lan(secret, listen, trust);
        config.idle_timeout = Duration::from_secs(90);
        config.handshake_timeout = Duration::from_secs(15);
        config.join_grace = Duration::from_secs(60);
        config
    }
}
