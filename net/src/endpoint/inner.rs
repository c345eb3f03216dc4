//! The state and helpers that all Tokio tasks of an endpoint share.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use rand::TryRng;
use shoal_membership::{ClusterId, NodeId, SecretKey, codec::Versions};
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::queues::{PacketQueue, StreamQueue};
use crate::{
    budget::{Budgets, Room},
    close_reason::CloseReason,
    complaints::{Complaints, Ends},
    copies::Statements,
    hello::Hello,
    incoming::{Event, Incoming},
    peers::{Link, Peers, canonical},
    places::Places,
    stats::Counters,
    tls::{self, TlsError, TlsKey},
};

/// This node's identity.
pub(crate) struct OwnIdentity {
    pub(crate) secret: SecretKey,
    pub(crate) id: NodeId,
    pub(crate) tls: TlsKey,
    pub(crate) run: u64,
    pub(crate) incarnation: u64,
}

/// Settings that never change.
pub(crate) struct Settings {
    pub(crate) handshake_timeout: Duration,
    pub(crate) idle_timeout: Duration,
    pub(crate) data_streams: u32,
    pub(crate) transport: Arc<quinn::TransportConfig>,
}

/// The state that all Tokio tasks of an endpoint share. No lock in it is held across an await.
pub(crate) struct Inner {
    pub(crate) quic: quinn::Endpoint,
    pub(crate) identity: OwnIdentity,
    pub(crate) settings: Settings,
    pub(crate) peers: Mutex<Peers>,
    pub(crate) events: mpsc::Sender<Event>,
    /// Packets of users' traffic.
    pub(crate) packets: PacketQueue,
    pub(crate) streams: StreamQueue,
    pub(crate) tunnel: super::tunnel_state::TunnelState,
    /// Room for rumours and requests that wait for the agent, in KiB.
    pub(crate) room: Arc<Semaphore>,
    /// Each peer's share of this room and of the queues.
    pub(crate) budgets: Budgets,
    /// Places for nodes that ask to join, or prove their admission.
    pub(crate) joins: Arc<Places>,
    pub(crate) counters: Counters,
    pub(crate) complaints: Complaints,
    /// Statements against other runs with this node's key.
    pub(crate) statements: Statements,
    /// Notified when a connection with a peer was made or has ended.
    pub(crate) announce: Notify,
    /// Notified when a dial has failed: the peer's address may have changed.
    pub(crate) misses: Notify,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
    pub(crate) stopping: AtomicBool,
}

impl Inner {
    /// The peers. A poisoned lock is safe to use: no code under it can panic halfway through a change.
    pub(crate) fn peers(&self) -> MutexGuard<'_, Peers> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn cluster(&self) -> ClusterId {
        self.peers().trust.cluster
    }

    /// The hello of this node on a connection with a peer at this address.
    pub(crate) fn hello(&self, epoch: u32, peer: SocketAddr) -> Hello {
        Hello {
            run: self.identity.run,
            incarnation: self.identity.incarnation,
            epoch,
            seen_at: Some(canonical(peer)),
            versions: Versions::OURS,
        }
    }

    /// Runs a Tokio task until it ends or the endpoint is closed.
    pub(crate) fn spawn(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        // The future is boxed before it is moved. An async block would reserve room for it twice, which costs 1.6 KiB
        // for each connection.
        let task = Box::pin(task);
        self.tasks.spawn(async move {
            tokio::select! {
                () = task => {}
                () = stop.cancelled() => {}
            }
        });
    }

    /// Begins a handshake with the node at this address.
    pub(crate) fn dial_with(
        &self,
        alpn: Vec<Vec<u8>>,
        address: SocketAddr,
    ) -> Result<quinn::Connecting, String> {
        let tls = self
            .identity
            .tls
            .client(alpn)
            .map_err(|error: TlsError| error.to_string())?;
        let mut config = quinn::ClientConfig::new(Arc::new(tls));
        config.transport_config(self.settings.transport.clone());
        self.quic
            .connect_with(config, address, "shoal")
            .map_err(|error| error.to_string())
    }

    /// Passes an event to the agent. Waits while the agent's inbox is full.
    pub(crate) async fn deliver(&self, event: Incoming, room: Option<Room>) {
        // This fails if the agent has dropped its inbox.
        let _ = self.events.send((event, room)).await;
    }

    /// Closes a connection with a reason, and logs it.
    pub(crate) fn refuse(&self, connection: &quinn::Connection, reason: CloseReason) {
        reason.close(connection);
        self.counters.refused.increment();
        self.complaints.log_refusal(&self.ends(connection), reason);
    }

    /// Logs the reason that the peer gave for closing, if it gave one. `node` is the peer's id, if the peer has proved
    /// its key.
    pub(crate) fn log_close(
        &self,
        peer: SocketAddr,
        node: Option<NodeId>,
        error: &quinn::ConnectionError,
    ) {
        if let Some(reason) = CloseReason::given_by_peer(error) {
            if !reason.is_routine() {
                self.counters.refused_by_peers.increment();
            }
            self.complaints
                .log_refusal_by_peer(&self.ends_with(peer, node), reason);
        }
    }

    /// The two ends of a connection, for the log.
    pub(crate) fn ends(&self, connection: &quinn::Connection) -> Ends {
        let node = tls::peer_key(connection).map(|key| key.node_id());
        self.ends_with(connection.remote_address(), node)
    }

    fn ends_with(&self, peer: SocketAddr, node: Option<NodeId>) -> Ends {
        Ends {
            peer: canonical(peer),
            node,
            here: self.local_address(),
        }
    }

    /// Tells the agent if a trusted member has closed a connection because this node's key is revoked.
    pub(crate) async fn report_removal(&self, by: NodeId, error: &quinn::ConnectionError) {
        if CloseReason::given_by_peer(error) == Some(CloseReason::Revoked) {
            self.deliver(Incoming::Removed { by }, None).await;
        }
    }

    /// The address that the socket is bound to.
    pub(crate) fn local_address(&self) -> SocketAddr {
        self.quic
            .local_addr()
            .map_or_else(|_| SocketAddr::from(([0, 0, 0, 0], 0)), canonical)
    }

    /// Forgets a connection that has ended, and adds its traffic to the counters.
    pub(crate) fn forget(&self, link: &Arc<Link>) {
        self.peers().remove(link);
        let stats = link.connection.stats();
        self.counters.bytes_sent.add(stats.udp_tx.bytes);
        self.counters.bytes_received.add(stats.udp_rx.bytes);
        self.announce.notify_one();
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}

/// Random bits for jitter. If the system has no randomness, returns the middle of the range.
pub(crate) fn jitter() -> u64 {
    rand::rngs::SysRng.try_next_u64().unwrap_or(u64::MAX / 2)
}
