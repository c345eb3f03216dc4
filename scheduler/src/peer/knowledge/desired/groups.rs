//! Data that moves and is copied as one. `orders/volume/group.rs` finds such groups.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::NodeId;

use crate::{reconcile::SlotKey, spec::Copies, volume::MovedVolume};

/// Volumes on one node, and all slots that write to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::peer) struct Group {
    /// The node that has the volumes.
    pub(in crate::peer) from: NodeId,
    /// The slots of existing services.
    pub(in crate::peer) slots: BTreeSet<SlotKey>,
    /// The slots under which the homes are recorded. They include slots that were removed and may come back.
    pub(in crate::peer) homes: BTreeSet<SlotKey>,
    /// The volumes, by their names on the engine.
    pub(in crate::peer) volumes: BTreeMap<String, MovedVolume>,
}

/// The groups that have copies, each with its first slot and its settings.
pub(in crate::peer) type CopiedGroups = Vec<(SlotKey, Group, Copies)>;
