//! Chooses the nodes that keep the keys of unused secrets.

use std::cmp::Reverse;

use shoal_membership::NodeId;
use shoal_scheduler_types::task::{FileId, ServiceId, Slot};

use super::{Weight, score::score};

/// The number of nodes that keep the key of a secret that no service uses.
pub const KEEPERS: usize = 3;

/// Chooses, out of these nodes, the ones that keep the key of a secret that no service uses. The choice depends only on
/// the secret and the nodes, so all nodes make the same choice.
pub fn keepers(secret: FileId, nodes: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    let rank = |node: &NodeId| {
        let (service, slot) = (ServiceId(secret.0), Slot::Node(*node));
        score(service, slot, *node, Weight::default())
    };
    let mut ranked: Vec<NodeId> = nodes.collect();
    ranked.sort_by_key(|node| (Reverse(rank(node)), *node));
    ranked.truncate(KEEPERS);
    ranked
}
