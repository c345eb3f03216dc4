//! Forwards a connection from a client to a task.

use std::{net::IpAddr, sync::Arc, time::Duration};

use shoal_membership::NodeId;
use tokio::{io::AsyncWriteExt, time::timeout};

use super::{
    Forwarder,
    connecting::ConnectError,
    destination::Destination,
    permits::Holder,
    relay,
    traffic::ServiceCounters,
    wire::{ConnectRequest, NOT_REACHED},
};
use crate::{
    RecvStream, SendStream,
    backends::Counted,
    copying::{self, NodeStream, TaskConnection, TcpConnection},
    directory::Backend,
};

/// The maximum number of tasks to try for one connection.
pub(super) const TRIES_MAX: usize = 4;
/// Time limit for a task of this node to accept a connection from another node.
const DIAL_TIME_MAX: Duration = Duration::from_secs(1);

/// A client that wants to reach a task.
pub(super) struct Client {
    /// The client's address, if the task should see it as the source of the connection.
    pub(super) shown: Option<IpAddr>,

    /// What the permit knows about this connection: its last use, and a signal to close it.
    pub(super) holder: Arc<Holder>,
    pub(super) counters: Arc<ServiceCounters>,
}

/// A client's connection.
pub(super) struct ClientConnection {
    pub(super) connection: TcpConnection,
    /// Bytes that the task gets before those of the client: a PROXY header, or none.
    pub(super) first: Vec<u8>,
    pub(super) client: Client,
}

impl ClientConnection {
    /// Copies the connection to a task and back. Returns whether both directions ended normally.
    async fn copy(self, task: TaskConnection) -> bool {
        let counters = &self.client.counters;
        let counts = (&counters.bytes_to_tasks, &counters.bytes_from_tasks);
        copying::to_task(
            self.connection,
            task,
            &self.first,
            counts,
            &self.client.holder.used,
        )
        .await
    }
}

/// Forwards a client's connection to a task that takes it.
pub(super) async fn serve(
    forwarder: Arc<Forwarder>,
    destination: Destination,
    connection: ClientConnection,
) {
    let mut tried = Vec::new();
    let connected = forwarder
        .connect(&destination, &connection.client, &mut tried)
        .await;
    let Some((_counted, task)) = connected else {
        return;
    };
    if !connection.copy(task).await {
        tracing::debug!(target: crate::BALANCER_LOG, service = %destination.name, "a connection was cut off");
    }
}

impl Forwarder {
    /// Connects a client to a task. Adds the tasks that it tries to `tried`, and tries none that is in there. Returns
    /// `None` if no task takes the connection.
    pub(super) async fn connect(
        &self,
        destination: &Destination,
        client: &Client,
        tried: &mut Vec<Backend>,
    ) -> Option<(Counted, TaskConnection)> {
        let counters = &client.counters;
        let mut apart = Vec::new();
        while tried.len() < TRIES_MAX {
            // Choose again each time: the directory may have changed during the last attempt.
            let Some(backend) = self.next(&self.loads, destination, tried) else {
                break;
            };
            tried.push(backend);

            let counted = self.loads.count(&backend);
            let request = destination.request(backend.task, client.shown);
            match self.reach(backend.node, request).await {
                Ok(task) => {
                    self.loads.record_success(&backend);
                    self.forget_relay(backend.node);
                    return Some((counted, task));
                }
                Err(error) => {
                    match error {
                        ConnectError::NoNode(_) | ConnectError::TooSlow | ConnectError::Apart
                            if backend.node != self.me =>
                        {
                            self.loads.record_node_failure(backend.node);
                            self.endpoint.doubt_streams(backend.node);
                            apart.push(backend);
                        }
                        _ => self.loads.record_task_failure(&backend),
                    }
                    counters.passed_over.increment();
                    let passed_over = Self::one_more(&self.counters.passed_over);
                    tracing::debug!(target: crate::BALANCER_LOG, service = %destination.name, task = %backend.task, %error, passed_over, "can't reach a task, trying another one");
                }
            }
        }
        let relayed = relay::connect_through_relay(self, &apart, destination, client.shown);
        if let Some(connected) = Box::pin(relayed).await {
            counters.relayed.increment();
            return Some(connected);
        }
        counters.no_task.increment();
        self.count_no_task(destination, tried.len());
        None
    }
}

/// Forwards a connection from another node to a task of this node.
pub(super) async fn serve_far(
    forwarder: Arc<Forwarder>,
    from: NodeId,
    request: ConnectRequest,
    mut send: SendStream,
    recv: RecvStream,
) {
    let dialled = async {
        if !forwarder.admits(from, request.network) {
            return None;
        }
        let permit = forwarder.permit_for_node(request, forwarder.me).await?;
        let dialled = timeout(DIAL_TIME_MAX, forwarder.dial(request, from)).await;
        match dialled {
            Ok(Ok(task)) => Some((permit, task)),
            failed => {
                let failed = failed.map(|dialled| dialled.err());
                tracing::debug!(target: crate::BALANCER_LOG, task = %request.task, port = request.target, ?failed, "can't reach a task for another node");
                None
            }
        }
    };
    let Some((permit, task)) = dialled.await else {
        // An error means that the other node no longer waits.
        let _ = send.write_u8(NOT_REACHED).await;
        return;
    };
    forwarder.count_served(request.task);
    let _counted = forwarder.loads.count(&Backend {
        task: request.task,
        node: forwarder.me,
    });
    let holder = permit.holder.clone();
    let carrying = async {
        let is_told = send.write_u8(request.reached()).await.is_ok();
        if is_told
            && !copying::from_node(
                NodeStream::new(send, recv, request.knows_frames, &forwarder.backlog),
                task,
                &holder.used,
            )
            .await
        {
            tracing::debug!(target: crate::BALANCER_LOG, task = %request.task, "a connection from another node was cut off");
        }
    };
    permit.serve(carrying).await;
}
