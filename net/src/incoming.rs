//! The events, streams and packets that an endpoint passes to its agent. Each of the three kinds has a bounded queue.
//!
//! When the agent is slow, SWIM's and users' packets are dropped and counted, and all other messages wait. Waiting
//! rumours and requests take at most 32 MiB together, and no peer can fill a whole queue (see `budget`).

use std::net::SocketAddr;

use bytes::Bytes;
use shoal_membership::NodeId;
use tokio::sync::{mpsc, oneshot};

use crate::{
    budget::{Room, Share},
    join::{JoinRequest, VouchRequest},
    person::PersonRequest,
    stream::{RecvStream, SendStream, StreamHeader},
};

/// An event on the network.
#[derive(Debug)]
pub enum Incoming {
    /// A SWIM packet.
    Datagram {
        /// The sender, which proved its key.
        from: NodeId,
        /// Never empty. A peer of this release sends at most [`crate::MAX_DATAGRAM`] bytes.
        bytes: Bytes,
    },
    /// A rumour, which needs no answer.
    Rumour {
        /// The sender, which proved its key.
        from: NodeId,
        /// At most 4 MiB.
        bytes: Bytes,
    },
    /// A request.
    Request {
        /// The sender, which proved its key.
        from: NodeId,
        /// At most 4 MiB.
        bytes: Bytes,
        /// The handle for the answer.
        reply: Reply,
    },
    /// A node asks to join. Its token has not been checked yet.
    Join(JoinRequest),
    /// A node with an unknown key shows how it was admitted. Its proof has not been checked yet.
    Vouch(VouchRequest),
    /// A person's program wants to log in.
    Person(PersonRequest),
    /// A trusted member refused a dial, because it does not know this node's key. This event comes for each such dial.
    /// See [`Endpoint::vouch`](crate::Endpoint::vouch).
    Unknown {
        /// The member that says so.
        by: NodeId,
    },
    /// A control connection with this peer was made where there was none, or the peer now sees this node
    /// at another address.
    Connected {
        /// The peer.
        from: NodeId,
        /// The peer's address.
        addr: SocketAddr,
        /// The address at which the peer sees this node.
        seen_at: Option<SocketAddr>,
    },
    /// The control connection with this peer has ended.
    Disconnected {
        /// The peer.
        from: NodeId,
    },
    /// A trusted member refuses this node, and says that this node was removed from the cluster. That proves nothing:
    /// [`Endpoint::vouch`](crate::Endpoint::vouch) asks for the proof.
    Removed {
        /// The member that says so.
        by: NodeId,
    },
    /// Two machines run with the same key, for example because a disk was copied. A connection with one of them was
    /// refused. If `id` is this node's own, this node is one of the two. A member's unproved claim never causes this
    /// event.
    Clone {
        /// The node that runs twice.
        id: NodeId,
        /// This node's own address if this node is one of the two machines. Otherwise the address of the first machine.
        ours: SocketAddr,
        /// The address of the other machine.
        theirs: SocketAddr,
        /// Whether this node itself was refused, because the other machine was first and has signed that it is alive.
        is_refused: bool,
    },
}

/// The handle for the answer to a request. Dropping it resets the stream, and the asking peer gets an error.
#[derive(Debug)]
pub struct Reply(pub(crate) oneshot::Sender<Bytes>);

impl Reply {
    /// Sends the answer without waiting for it to arrive. At most 8 MiB: a larger one resets the stream.
    pub fn send(self, bytes: Bytes) {
        // This fails only if the asking peer is gone. Then it needs no answer.
        let _ = self.0.send(bytes);
    }
}

pub(crate) type Event = (Incoming, Option<Room>);

/// A packet of users' traffic: its sender, its bytes, and its place in the queue. A packet that is too large for a
/// datagram also has room for its bytes.
pub(crate) type Packet = (NodeId, Bytes, Share, Option<Room>);

/// The incoming packets of users' traffic. They have a bounded queue of their own. When it is full, packets are dropped
/// and counted, as on any network.
#[derive(Debug)]
pub struct Packets(pub(crate) mpsc::Receiver<Packet>);

impl Packets {
    /// The next packet of at most [`crate::MAX_PACKET`] bytes, and its sender. `None` once the last clone of the
    /// endpoint is dropped.
    ///
    /// Cancel safe: no packet is lost if the future is dropped.
    pub async fn recv(&mut self) -> Option<(NodeId, Bytes)> {
        self.0
            .recv()
            .await
            .map(|(from, bytes, _place, _room)| (from, bytes))
    }
}

/// An incoming stream of users' traffic or of logs.
#[derive(Debug)]
pub struct IncomingStream {
    /// The peer that opened it.
    pub from: NodeId,
    /// The header, which says what the stream is for.
    pub header: StreamHeader,
    /// The half for sending to the peer.
    pub send: SendStream,
    /// The half for receiving from the peer.
    pub recv: RecvStream,
}

/// The incoming streams. They have a queue of their own, so that they never delay messages between members. When the
/// queue is full, streams wait. Each peer can fill only a part of the queue.
#[derive(Debug)]
pub struct Streams(pub(crate) mpsc::Receiver<(IncomingStream, Share)>);

impl Streams {
    /// The next stream. `None` once the last clone of the endpoint is dropped.
    ///
    /// Cancel safe: no stream is lost if the future is dropped.
    pub async fn recv(&mut self) -> Option<IncomingStream> {
        self.0.recv().await.map(|(stream, _place)| stream)
    }
}

/// The agent's end of the queue for events.
#[derive(Debug)]
pub struct Inbox(pub(crate) mpsc::Receiver<Event>);

impl Inbox {
    /// Whether no event is waiting.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The next event. `None` once the last clone of the endpoint is dropped.
    ///
    /// Cancel safe: no event is lost if the future is dropped.
    pub async fn recv(&mut self) -> Option<Incoming> {
        self.0.recv().await.map(|(event, _room)| event)
    }
}
