//! Requests to the agent, with typed answers. New ones go here, because [`Question`](crate::Question) can't grow.

use std::{collections::BTreeMap, net::SocketAddr};

use shoal_api_types::objects::{AuditEntry, SlotData, Volume};
use shoal_membership::NodeId;
use shoal_scheduler::{
    order::{Command, OrderError, Receipt, WriteConcern},
    reconcile::SlotKey,
    recovery::DataOverview,
    registry::JoinTerms,
    task::{ServiceId, Slot},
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
    /// What [`Self::Volumes`] lacks: the volumes that other zones have of services for each zone.
    VolumesOfZones(Reply<Vec<Volume>>),
    /// Like [`Self::Data`], in the zone with this name.
    DataInZone(String, SlotKey, Reply<SlotData>),
    /// Like [`Question::Why`](crate::Question::Why), in the zone with this name.
    WhyInZone(String, ServiceId, Option<Slot>, Reply<serde_json::Value>),
    /// What happens to the data of the zone with this name.
    RecoveryInZone(String, Reply<DataOverview>),
    /// The terms of the join tokens, by their ids.
    TokenTerms(Reply<BTreeMap<String, JoinTerms>>),
    /// The JSON of the [`Usage`](crate::monitor::usage::Usage) that the nodes of other zones have last reported.
    Usages(Reply<BTreeMap<NodeId, Vec<u8>>>),
    /// Look for these nodes at these addresses, too.
    Search(Vec<NodeId>, Vec<SocketAddr>, Reply<()>),
}

impl AgentRequest {
    /// Answers with an error.
    pub fn refuse(self, error: OrderError) {
        // The caller may be gone.
        match self {
            Self::Command(.., reply) => drop(reply.send(Err(error))),
            Self::WhyInZone(.., reply) => drop(reply.send(Err(error))),
            Self::RecoveryInZone(_, reply) => drop(reply.send(Err(error))),
            Self::TokenTerms(reply) => drop(reply.send(Err(error))),
            Self::Usages(reply) => drop(reply.send(Err(error))),
            Self::Search(.., reply) => drop(reply.send(Err(error))),
            Self::Volumes(reply) | Self::VolumesOfZones(reply) => drop(reply.send(Err(error))),
            Self::Data(_, reply) | Self::DataInZone(.., reply) => drop(reply.send(Err(error))),
            Self::Orders(reply) => drop(reply.send(Err(error))),
            Self::Drain(_, reply) => drop(reply.send(Err(error))),
        }
    }
}
