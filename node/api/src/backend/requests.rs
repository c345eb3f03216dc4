//! Requests to the agent, with typed answers. New ones go here, because [`Question`](crate::Question) can't grow.

use shoal_api_types::objects::{AuditEntry, SlotData, Volume};
use shoal_membership::NodeId;
use shoal_scheduler::{
    order::{Command, OrderError, Receipt, WriteConcern},
    reconcile::SlotKey,
};
use tokio::sync::oneshot;

pub(crate) type Reply<T> = oneshot::Sender<Result<T, OrderError>>;

/// A request, and the channel for its answer. If that is dropped without a reply, the agent is stopping.
#[derive(Debug)]
#[non_exhaustive]
pub enum AgentRequest {
    /// Like an [`OrderRequest`](crate::OrderRequest), for any command.
    Command(Box<Command>, Option<WriteConcern>, Reply<Receipt>),
    /// The local volumes of all services, and those that removed services have left.
    Volumes(Reply<Vec<Volume>>),
    /// Which node has the data of a slot, and whether the data moves.
    Data(SlotKey, Reply<SlotData>),
    /// Who has ordered what, the oldest order first.
    Orders(Reply<Vec<AuditEntry>>),
    /// The warnings for a drain of this node.
    Drain(NodeId, Reply<Vec<String>>),
}

impl AgentRequest {
    /// Answers with an error.
    pub fn refuse(self, error: OrderError) {
        // The caller may be gone.
        match self {
            Self::Command(.., reply) => drop(reply.send(Err(error))),
            Self::Volumes(reply) => drop(reply.send(Err(error))),
            Self::Data(_, reply) => drop(reply.send(Err(error))),
            Self::Orders(reply) => drop(reply.send(Err(error))),
            Self::Drain(_, reply) => drop(reply.send(Err(error))),
        }
    }
}
