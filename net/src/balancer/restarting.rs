//! Before the agent restarts: new clients wait for its next run, and requests that are under way are finished.

use std::time::Duration;

use shoal_membership::NodeId;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{Balancer, Forwarder, permits::Permit, wire::ConnectRequest};

/// How long the agent waits for requests that are under way. A connection that is already older than this is probably
/// not an ordinary request but, for example, a WebSocket or a connection to a database. It may stay open for days, so
/// the agent does not wait for it.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(3);
/// How long the agent then waits for the requests that other nodes have sent meanwhile. The tasks of this node get no
/// new clients in this time, so it is shorter.
const LAST_TIME_MAX: Duration = Duration::from_secs(2);

impl Balancer {
    /// Call this when the agent is about to restart. New TCP clients of published ports then wait for its next run.
    /// Without systemd this does nothing, because no process would keep the ports open.
    pub fn rest(&self) {
        if self.ports.kept_listeners.is_there() {
            self.ports.resting.cancel();
        }
    }

    /// Cancelled when the agent is about to restart and systemd keeps its sockets open.
    pub fn resting(&self) -> CancellationToken {
        self.ports.resting.clone()
    }

    /// Waits for at most 3 s until the connections have ended that were opened within the last 3 s, by clients of this
    /// node or by other nodes. Other nodes can still open connections meanwhile. Then they are told to try other tasks,
    /// and their last connections get at most 2 s more.
    pub async fn finish_requests(&self) {
        let (clients, nodes) = (&self.forwarder.permits, &self.forwarder.served);
        let finished = async {
            tokio::join!(
                clients.wait_for_young(REQUEST_TIME_MAX),
                nodes.wait_for_young(REQUEST_TIME_MAX)
            )
        };
        let first = timeout(REQUEST_TIME_MAX, finished).await;
        self.forwarder.closing.cancel();
        let last = timeout(LAST_TIME_MAX, nodes.wait_for_young(REQUEST_TIME_MAX)).await;
        if first.is_err() || last.is_err() {
            tracing::info!(target: crate::BALANCER_LOG, "the agent restarts now, although clients still use connections that they opened in the last seconds: these connections break");
        }
    }
}

impl Forwarder {
    /// A permit for another node's connection to a task on the node `to`. `None`: there are too many connections, or
    /// the restart of the agent would cut this one off.
    pub(super) async fn permit_for_node(
        &self,
        request: ConnectRequest,
        to: NodeId,
    ) -> Option<Permit> {
        let permit = self.served.take(self.party_of(request, to)).await;
        // This check comes last, so the restart waits for each connection that passes it.
        permit.filter(|_| !self.closing.is_cancelled())
    }
}
