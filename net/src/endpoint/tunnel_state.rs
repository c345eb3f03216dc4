//! What an endpoint keeps for the tunnel, and how it sends and receives packets on one connection.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Mutex, MutexGuard, OnceLock, PoisonError, Weak,
        atomic::{AtomicU32, Ordering},
    },
    task::{Context, Poll, Waker},
};

use bytes::Bytes;
use shoal_membership::NodeId;
use tokio::{runtime::Handle, task::yield_now};

use crate::{
    congestion,
    halves::{self, Joiner},
    peers::Link,
    transport::DATAGRAM_BUFFER,
};

/// The maximum number of packets that a receiver gets at once.
pub(crate) const BATCH: usize = 128;
/// A queue may hold this many bytes even if the link is slow: a burst that a socket with the default buffer takes.
const QUEUE_MIN: usize = 256 << 10;

/// Takes the packets that arrive. It must not block.
pub(crate) trait TunnelReceiver: Send + Sync {
    fn receive(&self, from: NodeId, packets: &[Bytes]);
}

pub(crate) struct TunnelState {
    /// The runtime of QUIC's tasks. On another one, each packet would wake up a second thread.
    pub(super) runtime: Handle,
    pub(super) receiver: OnceLock<Weak<dyn TunnelReceiver>>,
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

    pub(super) fn waiting(&self) -> MutexGuard<'_, BTreeMap<NodeId, Vec<Bytes>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of packets for which there was room.
    pub(super) fn send(
        &self,
        connection: &quinn::Connection,
        packets: impl Iterator<Item = Bytes>,
    ) -> usize {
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

pub(super) async fn receive(state: &TunnelState, link: &Link) -> quinn::ConnectionError {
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
        if let Some(receiver) = state.receiver.get().and_then(Weak::upgrade) {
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
