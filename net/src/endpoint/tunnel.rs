//! Carries the tunnel's packets as datagrams, in batches. The transport does not look into them.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak,
        atomic::{AtomicU32, Ordering},
    },
    task::{Context, Poll, Waker},
};

use bytes::Bytes;
use shoal_membership::NodeId;
use tokio::{runtime::Handle, task::yield_now};

use super::{
    Endpoint,
    dial::{Wish, connect},
    inner::Inner,
};
use crate::{
    alpn::Class,
    congestion,
    halves::{self, Joiner},
    peers::Link,
    transport::DATAGRAM_BUFFER,
};

/// The maximum number of packets that a receiver gets at once.
pub(crate) const BATCH: usize = 128;
/// The maximum number of packets that wait while a peer is dialled.
const WAITING_MAX: usize = 256;
/// A queue may hold this many bytes even if the link is slow: a burst that a socket with the default buffer takes.
const QUEUE_MIN: usize = 256 << 10;

/// Takes the packets that arrive. It must not block.
pub(crate) trait TunnelReceiver: Send + Sync {
    fn receive(&self, from: NodeId, packets: &[Bytes]);
}

pub(crate) struct TunnelState {
    /// The runtime of QUIC's tasks. On another one, each packet would wake up a second thread.
    runtime: Handle,
    receiver: OnceLock<Weak<dyn TunnelReceiver>>,
    waiting: Mutex<BTreeMap<NodeId, Vec<Bytes>>>,
    splits: AtomicU32,
}

impl TunnelState {
    pub(super) fn new() -> Self {
        Self {
            runtime: Handle::current(),
            receiver: OnceLock::new(),
            waiting: Mutex::default(),
            splits: AtomicU32::new(0),
        }
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<NodeId, Vec<Bytes>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of packets for which there was room.
    fn send(&self, connection: &quinn::Connection, packets: impl Iterator<Item = Bytes>) -> usize {
        let window = usize::try_from(congestion::mark_tunnel(connection.congestion_state()))
            .unwrap_or(usize::MAX);
        let queued = DATAGRAM_BUFFER.saturating_sub(connection.datagram_send_buffer_space());
        let mut room = window
            .saturating_mul(2)
            .clamp(QUEUE_MIN, DATAGRAM_BUFFER)
            .saturating_sub(queued);
        let size_max = connection.max_datagram_size().unwrap_or(0);
        let send = |datagram| connection.send_datagram(datagram).ok();
        packets
            .filter_map(|packet| {
                room = room.checked_sub(packet.len())?;
                if packet.len() <= size_max {
                    return send(packet);
                }
                halves::split(&packet, self.splits.fetch_add(1, Ordering::Relaxed))
                    .into_iter()
                    .try_for_each(send)
            })
            .count()
    }
}

impl Endpoint {
    /// Only the first receiver counts.
    pub(crate) fn receive_tunnel(&self, receiver: Weak<dyn TunnelReceiver>) {
        self.inner.tunnel.receiver.get_or_init(|| receiver);
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.inner.tunnel.runtime
    }

    /// Sends packets, and dials the peer if need be. Never waits. Returns the number of packets for which there was room.
    pub(crate) fn send_tunnel(&self, to: NodeId, packets: impl Iterator<Item = Bytes>) -> usize {
        let inner = &self.inner;
        let Ok(link) = inner
            .peers()
            .trusted(to)
            .map(|peer| peer.live(Class::Tunnel).cloned())
        else {
            return 0;
        };
        let mut waiting = inner.tunnel.waiting();
        let queue = match (waiting.entry(to), link) {
            (Entry::Occupied(queue), _) => queue.into_mut(),
            (Entry::Vacant(_), Some(link)) => {
                drop(waiting);
                return inner.tunnel.send(&link.connection, packets);
            }
            (Entry::Vacant(place), None) => {
                inner.spawn(dial_and_send(inner.clone(), to));
                place.insert(Vec::new())
            }
        };
        let before = queue.len();
        queue.extend(packets.take(WAITING_MAX - before));
        queue.len() - before
    }
}

async fn dial_and_send(inner: Arc<Inner>, to: NodeId) {
    let link = connect(&inner, to, Class::Tunnel, Wish::Urgent).await;
    // Under the lock, so that no later packet overtakes these.
    let mut waiting = inner.tunnel.waiting();
    if let (Some(packets), Ok(link)) = (waiting.remove(&to), link) {
        inner.tunnel.send(&link.connection, packets.into_iter());
    }
}

pub(super) async fn receive(inner: &Inner, link: &Link) -> quinn::ConnectionError {
    let (mut joiner, mut batch) = (Joiner::default(), Vec::new());
    let arrived = || match pin!(link.connection.read_datagram())
        .poll(&mut Context::from_waker(Waker::noop()))
    {
        Poll::Ready(datagram) => datagram.ok(),
        Poll::Pending => None,
    };
    loop {
        let first = match link.connection.read_datagram().await {
            Ok(first) => first,
            Err(error) => return error,
        };
        let mut count = 0;
        for datagram in std::iter::once(first)
            .chain(std::iter::from_fn(arrived))
            .take(BATCH)
        {
            count += 1;
            batch.extend(joiner.add(datagram));
        }
        if let Some(receiver) = inner.tunnel.receiver.get().and_then(Weak::upgrade) {
            receiver.receive(link.peer, &batch);
        }
        batch.clear();
        if count == BATCH {
            yield_now().await;
        } else {
            tokio::task::coop::consume_budget().await;
        }
    }
}
