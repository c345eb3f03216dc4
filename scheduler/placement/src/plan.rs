//! The output of placement.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use shoal_membership::NodeId;
use shoal_scheduler_types::task::{ServiceId, Slot};

/// A slot that has no task, because no node is suitable or because its service wants to wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingSlot {
    /// The service of the slot.
    pub service: ServiceId,
    /// The slot.
    pub slot: Slot,
    /// The reason, such as `no suitable node (...)`.
    pub reason: String,
}

/// The owner of each slot. Equal inputs give equal plans on every machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The owners of each service's slots. All services of the input are included.
    pub services: BTreeMap<ServiceId, Owners>,
    /// Slots without an owner, in the order of (service, slot), with the reasons.
    pub pending: Vec<PendingSlot>,
    /// The maximum number of replicated slots on a node of average weight, as long as other nodes have room.
    /// `u64::MAX` if load caps are off.
    pub rung: u64,
    /// All slots, once a node has needed them.
    pub cache: SlotCache,
}

/// All slots of a plan, each with its owner. `None`: the slot is pending.
pub type AllSlots = Arc<BTreeMap<(ServiceId, Slot), Option<NodeId>>>;

/// Keeps [`AllSlots`], so that simulated nodes with the same plan share them. It does not count when plans are compared.
#[derive(Debug, Default)]
pub struct SlotCache(OnceLock<AllSlots>);

impl Clone for SlotCache {
    /// An empty cache, since the copy of the plan may be changed.
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for SlotCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for SlotCache {}

/// The owners of one service's slots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owners {
    /// The owners of slots 1, 2, ... of a replicated service. `None`: the slot is pending.
    pub replicas: Vec<Option<NodeId>>,
    /// The nodes that run a global service.
    pub everywhere: BTreeSet<NodeId>,
}

impl Owners {
    /// The owner of this slot. `None`: the slot is pending or doesn't exist.
    #[must_use]
    pub fn of(&self, slot: Slot) -> Option<NodeId> {
        match slot {
            Slot::Number(number) => {
                let index = usize::try_from(number.checked_sub(1)?).ok()?;
                *self.replicas.get(index)?
            }
            Slot::Node(node) => self.everywhere.get(&node).copied(),
        }
    }

    /// All slots that have an owner, in order, with their owners.
    pub fn iter(&self) -> impl Iterator<Item = (Slot, NodeId)> + '_ {
        let replicas = (1..).zip(&self.replicas);
        let replicas =
            replicas.filter_map(|(number, owner)| owner.map(|owner| (Slot::Number(number), owner)));
        let everywhere = self
            .everywhere
            .iter()
            .map(|node| (Slot::Node(*node), *node));
        replicas.chain(everywhere)
    }
}

impl Plan {
    /// The owner of a slot. `None`: the slot is pending or doesn't exist.
    #[must_use]
    pub fn owner(&self, service: ServiceId, slot: Slot) -> Option<NodeId> {
        self.services.get(&service)?.of(slot)
    }

    /// All slots that have an owner, in order, with their owners.
    pub fn iter(&self) -> impl Iterator<Item = (ServiceId, Slot, NodeId)> + '_ {
        self.services.iter().flat_map(|(service, owners)| {
            owners.iter().map(|(slot, owner)| (*service, slot, owner))
        })
    }

    /// All slots, with or without an owner. The plan must not be changed after this call.
    #[must_use]
    #[doc(hidden)]
    pub fn slots(&self) -> AllSlots {
        let all = || {
            let pending = self.pending.iter();
            let pending = pending.map(|one| ((one.service, one.slot), None));
            let numbered = self.services.iter().flat_map(|(id, owners)| {
                let replicas = (1..).zip(&owners.replicas);
                replicas.map(|(number, owner)| ((*id, Slot::Number(number)), *owner))
            });
            let global = self.services.iter().flat_map(|(id, owners)| {
                let nodes = owners.everywhere.iter();
                nodes.map(|node| ((*id, Slot::Node(*node)), Some(*node)))
            });
            // Of two entries for a slot, the later one counts.
            Arc::new(pending.chain(numbered).chain(global).collect())
        };
        self.cache.0.get_or_init(all).clone()
    }

    /// The slots that this node owns, in order.
    pub fn slots_of(&self, node: NodeId) -> impl Iterator<Item = (ServiceId, Slot)> + '_ {
        self.iter()
            .filter(move |(_, _, owner)| *owner == node)
            .map(|(service, slot, _)| (service, slot))
    }

    /// Why a slot has no owner. `None`: the slot has one, or doesn't exist.
    #[must_use]
    pub fn pending_reason(&self, service: ServiceId, slot: Slot) -> Option<&str> {
        let key = (service, slot);
        self.pending
            .binary_search_by_key(&key, |pending| (pending.service, pending.slot))
            .ok()
            .and_then(|index| self.pending.get(index))
            .map(|pending| pending.reason.as_str())
    }
}
