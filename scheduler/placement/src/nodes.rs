//! The nodes of an input, numbered in the order of their ids.

use std::sync::Arc;

use imbl::OrdMap;
use shoal_membership::NodeId;
use shoal_scheduler_types::spec::Availability;

use super::{
    Weight,
    input::{LoadCaps, Node},
    rung::{load_cap, rung},
    score::node_hash,
};

/// Stands for "no node" where an index is expected.
pub(super) const NO_NODE: u32 = u32::MAX;

/// A node with values that are computed once.
#[derive(Clone, Debug)]
pub(super) struct NodeEntry {
    pub(super) id: NodeId,
    pub(super) node: Arc<Node>,
    pub(super) hash: u64,
    pub(super) weight: Weight,
}

/// All nodes, in the order of their ids. Everywhere in `placement`, the index of a node refers to this table.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeTable {
    pub(super) entries: Vec<NodeEntry>,
}

impl NodeTable {
    pub(super) fn new(nodes: &OrdMap<NodeId, Arc<Node>>) -> Self {
        let entry = |(id, node): (&NodeId, &Arc<Node>)| NodeEntry {
            id: *id,
            node: Arc::clone(node),
            hash: node_hash(*id),
            weight: node.weight(),
        };
        Self {
            entries: nodes.iter().map(entry).collect(),
        }
    }

    pub(super) fn get(&self, index: u32) -> Option<&NodeEntry> {
        self.entries.get(index as usize)
    }

    pub(super) fn index_of(&self, id: NodeId) -> Option<u32> {
        let index = self.entries.binary_search_by_key(&id, |entry| entry.id);
        index.ok().map(|index| index as u32)
    }

    fn active(&self) -> impl Iterator<Item = &NodeEntry> {
        let entries = self.entries.iter();
        entries.filter(|entry| entry.node.availability == Availability::Active)
    }

    /// The sum of the active nodes' weights, in thousandths.
    fn total_weight(&self) -> u64 {
        let weights = self
            .active()
            .map(|entry| u64::from(entry.weight.thousandths()));
        weights.fold(0, u64::saturating_add)
    }

    /// Each node's fair share of this number of slots, by weight: rounded down, but at least 1. 0 if the node is not
    /// active.
    pub(super) fn fair_shares(&self, slots: u64) -> Vec<u32> {
        let total = u128::from(self.total_weight().max(1));
        let share = |entry: &NodeEntry| {
            if entry.node.availability != Availability::Active {
                return 0;
            }
            let share = u128::from(slots) * u128::from(entry.weight.thousandths()) / total;
            u32::try_from(share).unwrap_or(u32::MAX).max(1)
        };
        self.entries.iter().map(share).collect()
    }

    /// The [`rung`] for this number of replicated slots, and the load cap that each node gets from it.
    pub(super) fn load_caps(&self, slots: u64, caps: LoadCaps) -> (u64, Vec<u32>) {
        if caps == LoadCaps::Off {
            return (u64::MAX, vec![u32::MAX; self.entries.len()]);
        }
        let (count, total) = (self.active().count() as u64, self.total_weight());
        let rung = rung(slots, count);
        let caps = self
            .entries
            .iter()
            .map(|entry| load_cap(rung, entry.weight, total, count))
            .collect();
        (rung, caps)
    }
}
