//! Sends the tunnel's packets as datagrams, in batches. The transport does not look into them.

use std::{
    collections::btree_map::Entry,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use shoal_membership::NodeId;
use tokio::runtime::Handle;

pub(crate) use super::tunnel_state::{BATCH, TunnelReceiver};
use super::{
    Endpoint,
    dial::{Wish, connect},
    inner::Inner,
};
use crate::alpn::Class;

/// The maximum number of packets that wait while a peer is dialled.
const WAITING_MAX: usize = 256;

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
