//! The return of an evicted node.
//!
//! An evicted node may hold entries that were removed and purged while it was away. So it drops its state and fetches
//! a snapshot of the cluster's state. Akka Distributed Data treats returning replicas in a similar way.
//!
//! It may also hold orders that no other node has seen. So it keeps all orders that it held, and merges them into the
//! snapshot. It leaves out only those that a purge covers. So a hostile member that evicts a node which was never away
//! destroys no orders. If two parts of a cluster evicted each other, they merge, and no data is deleted.

use shoal_membership::NodeId;

use super::evicting::{is_order, key_of};
use crate::{
    peer::knowledge::{Desired, desired::returning::SetAside},
    registry::{SignedBytes, WriteId, kind},
};

/// All orders in the registry, also those that lose against a concurrent one.
pub(crate) fn orders_held(desired: &Desired) -> SetAside {
    let entries = desired.registry.entries().filter(|(key, _)| is_order(key));
    let siblings = entries.map(|(key, entry)| (key.clone(), entry.siblings()));
    siblings.collect()
}

/// What a node makes of the writes of a peer.
#[derive(Debug, Default)]
pub(crate) struct Admitted {
    pub(crate) writes: Vec<SignedBytes>,
    /// Evictions of third nodes, from an evicted peer. It must give them up, or its registry would never equal this one.
    pub(crate) refused: Vec<WriteId>,
}

/// This node accepts all writes of a peer on the roster, and of any peer if it knows no other node yet. From an evicted peer, it accepts
/// only entries about trust, which a returning node keeps, and those about the eviction of that peer or of this node.
pub(crate) fn admit(desired: &Desired, from: &NodeId, writes: Vec<SignedBytes>) -> Admitted {
    let mut admitted = Admitted::default();
    if desired.catalog.roster().contains_key(from) || desired.catalog.roster().len() <= 1 {
        admitted.writes = writes;
        return admitted;
    }
    let news = [key_of(from), key_of(&desired.me())];
    let is_evicted = desired.registry.read(&news[0]).is_some();
    for bytes in writes {
        let Ok(signed) = bytes.clone().open() else {
            continue;
        };
        let key = &signed.write.key;
        if news.contains(key) || (is_evicted && key.says_whom_to_trust()) {
            admitted.writes.push(bytes);
        } else if key.kind == kind::EVICTION {
            admitted.refused.push(signed.id());
        }
    }
    admitted
}
