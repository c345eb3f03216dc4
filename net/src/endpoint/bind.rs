//! Opens the UDP socket and puts an endpoint together.

use std::{
    io::{self, ErrorKind},
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    sync::{Arc, Mutex},
};

use nix::sys::socket::{setsockopt, sockopt};
use rand::TryRng;
use shoal_membership::ClusterId;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    inner::{Inner, OwnIdentity, Settings},
    nearby,
    queues::{PacketQueue, StreamQueue},
    runtime::Runtime,
};
use crate::{
    alpn,
    budget::Budgets,
    complaints::Complaints,
    config::{
        EndpointConfig, HANDSHAKES_AT_ONCE, INBOX_KIB, JOINS_AT_ONCE, JOINS_OF_ONE_SOURCE,
        SOCKET_BUFFER,
    },
    incoming::Inbox,
    mtu::datagram_max,
    peers::Peers,
    places::Places,
    tls::{TlsError, TlsKey},
    transport::{self, ResetKey},
};

/// Why an endpoint could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The port is taken, the address is not this machine's, or a similar error.
    #[error("can't listen on UDP {address}: {error}")]
    Socket {
        /// The configured address.
        address: SocketAddr,
        /// The system's error.
        error: io::Error,
    },
    /// There is no tokio runtime, or the socket can't be used.
    #[error("can't open the QUIC endpoint: {0}")]
    Quic(io::Error),
    /// TLS can't be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The system gave no random number.
    #[error("the system has no randomness: {0}")]
    Random(String),
}

/// The endpoint's limit for received UDP payloads is never lower than this, in bytes. It is the largest payload that
/// fits into an ordinary Ethernet frame.
const UDP_PAYLOAD_MIN: u16 = 1_472;

/// An endpoint, its events for the agent, and the sockets for multicast calls (see `nearby`).
type Bound = (Arc<Inner>, Inbox, Vec<tokio::net::UdpSocket>);

pub(super) fn bind(config: EndpointConfig) -> Result<Bound, BindError> {
    let tls = TlsKey::new(&config.secret)?;
    let transport = transport::transport(&config);
    let server = server_config(&tls, &config.trust.cluster, &transport)?;
    let (events, inbox) = mpsc::channel(config.inbox.max(1));
    let run = rand::rngs::SysRng
        .try_next_u64()
        .map_err(|error| BindError::Random(error.to_string()))?;
    let socket = listen(config.listen).map_err(|error| BindError::Socket {
        address: config.listen,
        error,
    })?;
    let calls = listen_for_calls(&socket);
    let inner = Arc::new(Inner {
        quic: open(&config, server, socket)?,
        identity: OwnIdentity {
            id: config.secret.node_id(),
            secret: config.secret,
            tls,
            run,
            incarnation: config.incarnation,
        },
        settings: Settings {
            handshake_timeout: config.handshake_timeout,
            idle_timeout: config.idle_timeout,
            data_streams: config.data_streams,
            transport,
        },
        peers: Mutex::new(Peers::new(config.trust)),
        events,
        packets: PacketQueue::new(),
        streams: StreamQueue::new(),
        tunnel: super::tunnel_state::TunnelState::new(),
        room: Arc::new(Semaphore::new(INBOX_KIB as usize)),
        budgets: Budgets::new(config.inbox),
        joins: Places::new(JOINS_AT_ONCE, JOINS_OF_ONE_SOURCE),
        counters: Default::default(),
        complaints: Complaints::new(config.join_grace),
        statements: Default::default(),
        announce: Notify::new(),
        misses: Notify::new(),
        tasks: TaskTracker::new(),
        stop: CancellationToken::new(),
        stopping: false.into(),
    });
    Ok((inner, Inbox(inbox), calls))
}

/// Opens the sockets for multicast calls of members on the local network. There are none if this node listens on
/// loopback, and none for IPv6 if it listens only on IPv4.
fn listen_for_calls(socket: &UdpSocket) -> Vec<tokio::net::UdpSocket> {
    let Ok(own) = socket.local_addr().map(|own| own.ip().to_canonical()) else {
        return Vec::new();
    };
    let groups = nearby::GROUPS.into_iter();
    let groups = groups.filter(|group| !own.is_loopback() && (own.is_ipv6() || group.is_ipv4()));
    let opened = groups.filter_map(|group| {
        let calls = nearby::listen(socket, group).and_then(tokio::net::UdpSocket::from_std);
        if let Err(error) = &calls {
            tracing::debug!(%error, %group, "can't listen for the multicast calls of members whose address has changed");
        }
        calls.ok()
    });
    opened.collect()
}

fn open(
    config: &EndpointConfig,
    server: quinn::ServerConfig,
    socket: UdpSocket,
) -> Result<quinn::Endpoint, BindError> {
    tokio::runtime::Handle::try_current()
        .map_err(|error| BindError::Quic(io::Error::other(error)))?;
    let reset_key = Arc::new(ResetKey::of(&config.secret));
    let mut quic = quinn::EndpointConfig::new(reset_key);
    let most = datagram_max(config.listen.ip()).max(UDP_PAYLOAD_MIN);
    // This can't fail: the value is within QUIC's range.
    let _ = quic.max_udp_payload_size(most);
    quinn::Endpoint::new(quic, Some(server), socket, Arc::new(Runtime)).map_err(BindError::Quic)
}

/// Opens a UDP socket with large buffers, which hold packets while this process is busy.
fn listen(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = bind_any(address)?;
    // Only root can exceed the system's limit. With smaller buffers, more packets are lost and have to be sent again.
    if setsockopt(&socket, sockopt::RcvBufForce, &SOCKET_BUFFER).is_err() {
        let _ = setsockopt(&socket, sockopt::RcvBuf, &SOCKET_BUFFER);
    }
    if setsockopt(&socket, sockopt::SndBufForce, &SOCKET_BUFFER).is_err() {
        let _ = setsockopt(&socket, sockopt::SndBuf, &SOCKET_BUFFER);
    }
    Ok(socket)
}

/// Binds the address. Without IPv6 on this machine, `[::]` becomes `0.0.0.0`.
fn bind_any(address: SocketAddr) -> io::Result<UdpSocket> {
    match UdpSocket::bind(address) {
        Err(error)
            if address.ip().is_unspecified()
                && address.is_ipv6()
                && error.kind() != ErrorKind::AddrInUse =>
        {
            UdpSocket::bind((Ipv4Addr::UNSPECIFIED, address.port()))
        }
        bound => bound,
    }
}

/// The server configuration of this endpoint as a member of this cluster.
pub(super) fn server(inner: &Inner, cluster: &ClusterId) -> Result<quinn::ServerConfig, TlsError> {
    server_config(&inner.identity.tls, cluster, &inner.settings.transport)
}

fn server_config(
    tls: &TlsKey,
    cluster: &ClusterId,
    transport: &Arc<quinn::TransportConfig>,
) -> Result<quinn::ServerConfig, TlsError> {
    let tls = tls.server(alpn::accepted(cluster))?;
    let mut config = quinn::ServerConfig::with_crypto(Arc::new(tls));
    config
        .transport_config(transport.clone())
        .max_incoming(2 * HANDSHAKES_AT_ONCE)
        .incoming_buffer_size(16 << 10)
        .incoming_buffer_size_total(1 << 20);
    Ok(config)
}
