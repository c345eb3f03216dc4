//! Connects to a task through a relay, if this node and the task's node can't reach each other. The relay is a third
//! node that reaches both.
//!
//! Two nodes behind different NATs often can't reach each other. Both stay members, because other nodes reach them. The
//! relay opens a stream to the task's node, which treats it like any other stream. Then the relay copies the bytes in
//! both directions. There is never a second relay. Only members can open streams, so a relay serves members only.
//! Relayed connections count towards the same limit as connections to the relay's own tasks.
//!
//! A node remembers for a while which relay works for which node, so that not every client waits for a direct
//! connection that fails. After that, one client tries the direct connection again.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use shoal_membership::{NetworkId, NodeId};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, timeout},
};

use super::{
    Forwarder,
    connecting::REACH_TIME_MAX,
    destination::Destination,
    wire::{ConnectRequest, NO_NODE, NOT_REACHED, REACHED, REACHED_WITH_FRAMES, RelayRequest},
};
use crate::{
    RecvStream, SendStream, StreamError, StreamHeader,
    backends::Counted,
    copying::{self, NodeStream, TaskConnection},
    directory::Backend,
};

/// Time until the direct connection is tried again.
const REMEMBERED_FOR: Duration = Duration::from_secs(30);
/// The maximum number of nodes for which a relay is remembered. A further node replaces an older one.
const REMEMBERED_MAX: usize = 256;
/// How many tasks to try for one connection, and how many relays for each task.
const TASKS_MAX: usize = 2;
const RELAYS_MAX: usize = 2;
/// Time limit for all attempts through relays together.
const RELAYS_TIME_MAX: Duration = Duration::from_secs(3);
/// Time limit for a relay to ask the task's node and get an answer. That node itself may need a second.
const PASS_ON_TIME_MAX: Duration = Duration::from_millis(1_500);

#[derive(Debug)]
struct RememberedRelay {
    by: NodeId,
    /// When to try the direct connection again.
    again: Instant,
}

/// The relays that are remembered, by the node that they lead to.
#[derive(Debug, Default)]
pub(super) struct RememberedRelays(Mutex<BTreeMap<NodeId, RememberedRelay>>);

impl RememberedRelays {
    fn held(&self) -> MutexGuard<'_, BTreeMap<NodeId, RememberedRelay>> {
        // A panic can't leave the data half changed, so a poisoned lock is safe to use.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a relay is remembered for a node, and the direct connection is not due to be tried again.
    fn is_current(&self, node: NodeId) -> bool {
        let held = self.held();
        held.get(&node)
            .is_some_and(|known| Instant::now() < known.again)
    }

    /// Decides whether the caller uses the remembered relay for a node. Returns false if none is remembered. When the
    /// direct connection is due to be tried again, a single caller gets false, and tries it.
    fn decide(&self, node: NodeId) -> bool {
        let mut held = self.held();
        let Some(known) = held.get_mut(&node) else {
            return false;
        };
        let now = Instant::now();
        let is_current = now < known.again;
        if !is_current {
            known.again = now + REMEMBERED_FOR;
        }
        is_current
    }

    fn by(&self, node: NodeId) -> Option<NodeId> {
        self.held().get(&node).map(|known| known.by)
    }

    /// Remembers the relay through which a node was reached. Returns false if a relay was already remembered for the
    /// node.
    pub(super) fn remember(&self, node: NodeId, by: NodeId) -> bool {
        let mut held = self.held();
        if let Some(known) = held.get_mut(&node) {
            known.by = by;
            return false;
        }
        if held.len() >= REMEMBERED_MAX {
            let first = held.iter().min_by_key(|(_, known)| known.again);
            if let Some(first) = first.map(|(node, _)| *node) {
                held.remove(&first);
            }
        }
        let again = Instant::now() + REMEMBERED_FOR;
        held.insert(node, RememberedRelay { by, again });
        true
    }

    /// Forgets the relay for a node that was reached directly, and returns it.
    pub(super) fn forget(&self, node: NodeId) -> Option<NodeId> {
        self.held().remove(&node).map(|known| known.by)
    }
}

/// The result of a request through a relay.
enum RelayAnswer {
    Reached(NodeStream),
    /// The task's node could not connect to the task, or refused to.
    Refused,
    /// The relay can't reach the task's node either.
    NoNode,
}

impl Forwarder {
    /// Whether a node can't be reached directly, as far as this node knows.
    pub(super) fn is_apart(&self, node: NodeId) -> bool {
        node != self.me && (self.endpoint.needs_relay(node) || self.relays.is_current(node))
    }

    /// Decides whether the caller tries the direct connection to a node. Returns false if the endpoint can't reach the
    /// node. If a relay is remembered for the node, a single caller gets true every 30 s. So call this only before an
    /// attempt.
    pub(super) fn decide_direct(&self, node: NodeId) -> bool {
        node == self.me || !(self.endpoint.needs_relay(node) || self.relays.decide(node))
    }

    /// The next relay to try for a node, without those in `tried`: the one that worked before, or else the one with the
    /// shortest round trip. For traffic through a network, only nodes that may use the network are relays.
    pub(super) fn next_relay(
        &self,
        to: NodeId,
        network: Option<NetworkId>,
        tried: &[NodeId],
    ) -> Option<NodeId> {
        let directory = self.directory.borrow().clone();
        // The round trip to a node that can be the relay.
        let usable = |node: NodeId| {
            let may = node != self.me
                && node != to
                && !tried.contains(&node)
                && directory.is_ready(node)
                && !directory.are_apart(node, to)
                && network.is_none_or(|network| directory.may_enter(node, network))
                && !self.endpoint.is_out_of_reach(node);
            may.then(|| self.endpoint.cost_of_relay(node, to)).flatten()
        };
        self.endpoint.retry_distant(to);
        let remembered = self.relays.by(to).filter(|node| usable(*node).is_some());
        remembered.or_else(|| {
            let all = directory.nodes.keys();
            let by_round_trip = all.filter_map(|node| Some((usable(*node)?, *node)));
            by_round_trip.min().map(|(_, node)| node)
        })
    }

    /// Asks the relay `by` to connect to a task.
    async fn request_through(
        &self,
        by: NodeId,
        asked: RelayRequest,
    ) -> Result<RelayAnswer, StreamError> {
        let header = StreamHeader(asked.to_header());
        let (send, mut recv) = self.endpoint.open_stream(by, header).await?;
        Ok(match AsyncReadExt::read_u8(&mut recv).await {
            Ok(answer @ (REACHED | REACHED_WITH_FRAMES)) => RelayAnswer::Reached(NodeStream::new(
                send,
                recv,
                answer == REACHED_WITH_FRAMES,
                &self.backlog,
            )),
            Ok(NOT_REACHED) => RelayAnswer::Refused,
            _ => RelayAnswer::NoNode,
        })
    }

    /// As a relay, asks a task's node to connect to the task. The task's node does not learn that the request comes
    /// from `from`. So the relay checks what `from` may reach.
    async fn relay(&self, from: NodeId, asked: RelayRequest) -> Result<RelayAnswer, StreamError> {
        let RelayRequest { to, request } = asked;
        if !self.admits(from, request.network) {
            return Ok(RelayAnswer::Refused);
        }
        let directory = self.directory.borrow().clone();
        if to == self.me || !directory.is_ready(to) || self.endpoint.is_out_of_reach(to) {
            return Ok(RelayAnswer::NoNode);
        }
        let header = StreamHeader(request.relayed(from, &directory).to_header());
        let (send, mut recv) = self.endpoint.open_stream(to, header).await?;
        Ok(match AsyncReadExt::read_u8(&mut recv).await {
            Ok(answer @ (REACHED | REACHED_WITH_FRAMES)) => RelayAnswer::Reached(NodeStream::new(
                send,
                recv,
                answer == REACHED_WITH_FRAMES,
                &self.backlog,
            )),
            Ok(_) => RelayAnswer::Refused,
            Err(_) => RelayAnswer::NoNode,
        })
    }
}

/// Connects through a relay to one of these tasks, whose nodes can't be reached from here. Returns `None` if no relay
/// reaches them, or if no task takes the connection.
pub(super) async fn connect_through_relay(
    forwarder: &Forwarder,
    apart: &[Backend],
    destination: &Destination,
    client: Option<IpAddr>,
) -> Option<(Counted, TaskConnection)> {
    let trying = async {
        for backend in apart.iter().take(TASKS_MAX) {
            if let Some(found) = try_relays(
                forwarder,
                backend.node,
                destination.request(backend.task, client),
            )
            .await
            {
                return Some(found);
            }
        }
        None
    };
    timeout(RELAYS_TIME_MAX, trying).await.ok().flatten()
}

async fn try_relays(
    forwarder: &Forwarder,
    to: NodeId,
    request: ConnectRequest,
) -> Option<(Counted, TaskConnection)> {
    let asked = RelayRequest { to, request };
    let backend = Backend {
        task: request.task,
        node: to,
    };
    let mut tried = Vec::new();
    while tried.len() < RELAYS_MAX {
        let by = forwarder.next_relay(to, request.network, &tried)?;
        tried.push(by);
        // The stream counts towards the limit of connections to the relay.
        let counted = forwarder.loads.count_by(&backend, by);
        let passed = timeout(REACH_TIME_MAX, forwarder.request_through(by, asked)).await;
        match passed {
            Ok(Ok(RelayAnswer::Reached(task))) => {
                let relayed = Forwarder::one_more(&forwarder.counters.relayed);
                if forwarder.relays.remember(to, by) {
                    let (node, by) = (forwarder.called(to), forwarder.called(by));
                    tracing::info!(
                        target: crate::BALANCER_LOG,
                        node,
                        by,
                        relayed,
                        "can't reach a node directly: using another node as a relay"
                    );
                }
                return Some((counted, TaskConnection::Remote(task)));
            }
            Ok(Ok(RelayAnswer::Refused)) => {
                forwarder.loads.record_task_failure(&backend);
                return None;
            }
            failed => {
                if failed.is_err() {
                    forwarder.endpoint.doubt_streams(by);
                }
                let failed = failed.map(|passed| passed.err());
                tracing::debug!(target: crate::BALANCER_LOG, node = %to, %by, ?failed, "a node can't be reached through this relay");
            }
        }
    }
    None
}

/// Relays a connection that another node asks for.
pub(super) fn serve(
    forwarder: &Arc<Forwarder>,
    from: NodeId,
    asked: RelayRequest,
    send: SendStream,
    recv: RecvStream,
) {
    let serving = forwarder.clone();
    forwarder.carried.spawn(async move {
        let stop = serving.stop.clone();
        stop.run_until_cancelled(carry(serving, from, asked, send, recv))
            .await;
    });
}

async fn carry(
    forwarder: Arc<Forwarder>,
    from: NodeId,
    asked: RelayRequest,
    mut send: SendStream,
    recv: RecvStream,
) {
    let permit = forwarder.permit_for_node(asked.request, asked.to).await;

    // The stream counts towards the limit of connections to the task's node.
    let _counted = forwarder.loads.count(&Backend {
        task: asked.request.task,
        node: asked.to,
    });
    let passed = match &permit {
        Some(_) => timeout(PASS_ON_TIME_MAX, forwarder.relay(from, asked)).await,
        None => Ok(Ok(RelayAnswer::NoNode)),
    };
    let (permit, task) = match (permit, passed) {
        (Some(permit), Ok(Ok(RelayAnswer::Reached(task)))) => (permit, task),
        (_, failed) => {
            let answer = match failed {
                Ok(Ok(RelayAnswer::Refused)) => NOT_REACHED,
                _ => NO_NODE,
            };
            tracing::debug!(target: crate::BALANCER_LOG, node = %asked.to, task = %asked.request.task, answer, "can't relay a connection between two other nodes");
            // An error means that the other node no longer waits.
            let _ = send.write_u8(answer).await;
            return;
        }
    };
    let between = Forwarder::one_more(&forwarder.counters.between);
    // Log the first, and then each time the number has doubled.
    if between.is_power_of_two() {
        tracing::info!(
            target: crate::BALANCER_LOG,
            to = forwarder.called(asked.to),
            between,
            "relaying a connection between nodes that can't reach each other"
        );
    }
    let holder = permit.holder.clone();
    let carrying = async {
        let is_told = send.write_u8(asked.request.reached()).await.is_ok();
        if !is_told
            || !copying::between(
                NodeStream::new(send, recv, asked.request.knows_frames, &forwarder.backlog),
                task,
                &holder.used,
            )
            .await
        {
            tracing::debug!(target: crate::BALANCER_LOG, to = %asked.to, "a relayed connection was cut off");
        }
    };
    permit.serve(carrying).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u8) -> NodeId {
        NodeId::from_bytes([number; 16])
    }

    #[tokio::test]
    async fn a_relay_is_used_for_a_while_then_one_client_tries_the_direct_connection() {
        let relays = RememberedRelays::default();
        assert!(!relays.decide(node(1)));
        assert!(relays.remember(node(1), node(2)));
        assert!(!relays.remember(node(1), node(3)), "a relay was known");
        assert_eq!(relays.by(node(1)), Some(node(3)));
        assert!(relays.decide(node(1)));
        relays.held().get_mut(&node(1)).unwrap().again = Instant::now();
        assert!(
            !relays.decide(node(1)),
            "one client tries the direct connection"
        );
        assert!(relays.decide(node(1)), "the others still use the relay");
        relays.forget(node(1));
        assert_eq!((relays.decide(node(1)), relays.by(node(1))), (false, None));
    }

    #[tokio::test]
    async fn the_number_of_remembered_relays_is_limited() {
        let relays = RememberedRelays::default();
        for number in 0..300_u128 {
            relays.remember(NodeId::from_bytes(number.to_be_bytes()), node(255));
        }
        assert_eq!(relays.held().len(), REMEMBERED_MAX);
    }
}
