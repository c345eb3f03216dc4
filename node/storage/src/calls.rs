//! Streams between agents, through a third node if the two can't reach each other.
//!
//! Only managers are relays. A relay tells the called node who the caller is, and could lie about that. But a manager can
//! run any task on any machine anyway. There is never a second relay.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

use std::{io, pin::pin, sync::Arc, time::Duration};

use serde::{Serialize, de::DeserializeOwned};
use shoal_host::in_use::InUse;
use shoal_membership::NodeId;
use shoal_net::{Endpoint, IncomingStream, RecvStream, SendStream, StreamError, StreamHeader};
use shoal_scheduler::view::{ClusterView, NodeStatus, NodeView};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::timeout,
};

/// First byte of the header of a stream to a relay. The id of the called node follows, and then the header for that node.
const TO_RELAY: u8 = 8;
/// First byte of the header of a stream from a relay. The id of the caller follows, and then its header.
const FROM_RELAY: u8 = 9;
/// After this time without a direct connection, relays are tried. The nodes may not have noticed yet that the path is broken.
const HEAD_START: Duration = Duration::from_secs(2);
/// How many relays are tried for one stream.
const RELAYS_MAX: usize = 2;
/// Time limit for a relay to reach the called node.
const RELAY_TIME_MAX: Duration = Duration::from_secs(5);
/// The maximum number of streams of one node that this node relays, or serves with a [permit](Calls::permit).
const STREAMS_MAX: usize = 192;
/// The maximum size of a message in JSON, in bytes.
const JSON_BYTES_MAX: u32 = 4 << 20;

/// Opens streams to other agents, and relays theirs. Cheap to clone.
#[derive(Clone)]
pub struct Calls {
    endpoint: Endpoint,
    pub view: watch::Receiver<Arc<ClusterView>>,
    permits: Arc<InUse<NodeId, Semaphore>>,
}

impl Calls {
    pub fn new(endpoint: Endpoint, view: watch::Receiver<Arc<ClusterView>>) -> Self {
        Self {
            endpoint,
            view,
            permits: Arc::default(),
        }
    }

    /// The round-trip time to a node. `None`: there is no direct connection.
    pub fn round_trip(&self, node: NodeId) -> Option<Duration> {
        self.endpoint.round_trip(node)
    }

    pub fn is_manager(&self, node: NodeId) -> bool {
        self.view
            .borrow()
            .nodes
            .get(&node)
            .is_some_and(|node| !node.is_demoted)
    }

    /// The name of a node, for users.
    pub fn name_of(&self, node: NodeId) -> String {
        let view = self.view.borrow();
        view.nodes
            .get(&node)
            .map_or_else(|| node.to_string(), |known| known.hostname.clone())
    }

    /// Counts a stream of another node. `None`: that node has too many.
    pub fn permit(&self, from: NodeId) -> Option<OwnedSemaphorePermit> {
        self.permits
            .get(from, || Semaphore::new(STREAMS_MAX))
            .try_acquire_owned()
            .ok()
    }

    /// Opens a stream. The error is that of the direct connection.
    pub async fn open(
        &self,
        to: NodeId,
        header: StreamHeader,
    ) -> Result<(SendStream, RecvStream), StreamError> {
        let is_apart = self.endpoint.is_out_of_reach(to)
            || self.view.borrow().are_apart(self.endpoint.id(), to);
        let mut direct = pin!(self.endpoint.open_checked_stream(to, header.clone()));
        let early = match is_apart {
            true => None,
            false => timeout(HEAD_START, &mut direct).await.ok(),
        };
        if !matches!(early, Some(Ok(_)))
            && let Some(stream) = self.open_through_relay(to, &header).await
        {
            return Ok(stream);
        }
        match early {
            Some(result) => result,
            None => direct.await,
        }
    }

    async fn open_through_relay(
        &self,
        to: NodeId,
        header: &StreamHeader,
    ) -> Option<(SendStream, RecvStream)> {
        let view = self.view.borrow().clone();
        view.nodes
            .get(&to)
            .filter(|node| node.status == NodeStatus::Ready)?;
        let can_relay = |node: &&NodeView| {
            node.status == NodeStatus::Ready
                && !node.is_demoted
                && node.id != to
                && !view.are_apart(node.id, to)
        };
        let relays = view.nodes.values().filter(can_relay);
        let mut relays: Vec<_> = relays
            .filter_map(|node| Some((self.endpoint.cost_of_relay(node.id, to)?, node.id)))
            .collect();
        relays.sort_unstable();
        for (_, relay) in relays.into_iter().take(RELAYS_MAX) {
            let opening = async {
                let (send, mut recv) = self
                    .endpoint
                    .open_checked_stream(relay, wrap(TO_RELAY, to, &header.0))
                    .await
                    .ok()?;
                recv.read_u8().await.ok().map(|_| (send, recv))
            };
            if let Ok(Some(stream)) = timeout(RELAY_TIME_MAX, opening).await {
                return Some(stream);
            }
        }
        None
    }

    /// Relays a stream if it is for another node. Otherwise returns it, as its caller has opened it.
    pub fn receive(&self, stream: IncomingStream) -> Option<IncomingStream> {
        let Some((kind, node, inner)) = unwrap(&stream.header) else {
            return Some(stream);
        };
        if kind == FROM_RELAY {
            let is_believed =
                self.is_manager(stream.from) && self.view.borrow().nodes.contains_key(&node);
            return is_believed.then_some(IncomingStream {
                from: node,
                header: inner,
                ..stream
            });
        }
        let (endpoint, permit) = (self.endpoint.clone(), self.permit(stream.from)?);
        tokio::spawn(async move {
            let IncomingStream {
                from,
                mut send,
                recv,
                ..
            } = stream;

            let (onward, back) = endpoint
                .open_checked_stream(node, wrap(FROM_RELAY, from, &inner.0))
                .await
                .ok()?;
            send.write_u8(0).await.ok()?;
            // An error in one direction resets that direction. The nodes at the ends then close the other one.
            let _ = tokio::join!(pour(recv, onward), pour(back, send));
            drop(permit);
            Some(())
        });
        None
    }
}

fn wrap(kind: u8, node: NodeId, inner: &[u8]) -> StreamHeader {
    StreamHeader([&[kind][..], node.as_bytes(), inner].concat())
}

fn unwrap(header: &StreamHeader) -> Option<(u8, NodeId, StreamHeader)> {
    let (kind, rest) = header
        .0
        .split_first()
        .filter(|(kind, _)| matches!(**kind, TO_RELAY | FROM_RELAY))?;
    let (node, inner) = rest.split_first_chunk()?;
    Some((
        *kind,
        NodeId::from_bytes(*node),
        StreamHeader(inner.to_vec()),
    ))
}

/// Copies bytes to a stream until they end, or its reader has gone. Unless all have arrived, the stream ends in a reset.
pub async fn pour(mut from: impl AsyncRead + Unpin, to: SendStream) -> io::Result<()> {
    struct Unfinished(SendStream, bool);
    impl Drop for Unfinished {
        fn drop(&mut self) {
            if self.1 {
                // This fails only if the stream has ended.
                let _ = self.0.reset(0_u32.into());
            }
        }
    }
    let (gone, mut to) = (to.stopped(), Unfinished(to, true));
    tokio::select! {
        copied = tokio::io::copy(&mut from, &mut to.0) => copied?,
        _ = gone => return Err(io::ErrorKind::BrokenPipe.into()),
    };
    to.1 = false;
    Ok(())
}

/// Sends a message in JSON, after its length.
pub async fn send_json(send: &mut SendStream, message: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u32::try_from(json.len()).unwrap_or(u32::MAX);
    AsyncWriteExt::write_all(send, &[&length.to_be_bytes()[..], &json].concat()).await
}

/// Reads a message of [`send_json`].
pub async fn receive_json<T: DeserializeOwned>(recv: &mut RecvStream) -> io::Result<T> {
    let (length, mut json) = (recv.read_u32().await?, Vec::new());
    recv.take(length.min(JSON_BYTES_MAX).into())
        .read_to_end(&mut json)
        .await?;
    Ok(serde_json::from_slice(&json)?)
}
