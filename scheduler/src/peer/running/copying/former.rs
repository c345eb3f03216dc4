//! Removes the entries about the copies of former keepers after a day. A keeper then frees the room of its standby, and
//! only its history has the copy.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::record;
use crate::{
    peer::{
        Knowledge, Outbox,
        orders::volume::{copies, group::Group},
    },
    reconcile::SlotKey,
    volume::CopyEntry,
};

const KEPT_FOR: Duration = Duration::from_secs(24 * 3_600);

/// The former keepers of one group, each with the time at which its home first saw the entry (monotonic).
#[derive(Debug, Default)]
pub(super) struct FormerKeepers(BTreeMap<NodeId, Duration>);

impl FormerKeepers {
    pub(super) fn poll(&mut self, known: &Knowledge, out: &mut Outbox, group: &Group) {
        let (desired, now) = (&known.desired, known.clock.now.monotonic);
        let (catalog, before) = (&desired.catalog, std::mem::take(&mut self.0));
        for slot in &group.slots {
            let former = catalog.copies();
            for (node, _) in former.of(&catalog.data_slot(slot), CopyEntry::Former) {
                let since = before.get(&node).copied().unwrap_or(now);
                self.0.insert(node, since);
                let is_over = now >= since + KEPT_FOR
                    && !copies::recorded(desired, slot, CopyEntry::Kept).is_empty();
                if is_over || !is_of_use(known, &node, slot) {
                    record(desired, out, slot, (node, CopyEntry::Former), None);
                }
            }
        }
    }
}

/// Whether a node's copy could replace the data of this home. A demoted node deletes its standby.
pub(super) fn is_of_use(known: &Knowledge, node: &NodeId, slot: &SlotKey) -> bool {
    *node != known.me()
        && known.desired.catalog.member(node).is_some()
        && known.desired.may_keep_data(node, slot.0)
}
