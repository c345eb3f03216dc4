//! The input of placement. Placement knows nothing else: no clock, and no earlier plan.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use shoal_membership::NodeId;
pub use shoal_scheduler_types::machine::Node;
pub use shoal_scheduler_types::task::{RunningSlot, RunningSlots};
use shoal_scheduler_types::{
    spec::ServiceSpec,
    task::{ServiceId, Slot},
};

/// The newest version of the placement function that this program has.
///
/// - 1: The plan depends on nodes and services only, so a new service may move running tasks. If a service has several
///   replicas, a slot may start without its data while the node with the data is down.
/// - 2: A node keeps the slots that it runs (`holders.rs`), and newcomers draw their share (`drawing.rs`). Every slot
///   waits for its data, unless the service says `x-shoal.data: move`.
/// - 3: Services of a stack that share data or a namespace get one node (`grouping.rs`).
/// - 4: A slot goes to the node that its service prefers, if that can take it (`holders.rs`).
pub const PLACEMENT_VERSION: u32 = 4;

/// The label with the id of the node that a service with one replica prefers. It is only in the input, where
/// the scheduler's `capacity` puts it.
pub const PREFERRED_LABEL: &str = "shoal.preferred-node";

/// A version of the placement function that this program has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(u32);

/// This program lacks the version of the placement function that the cluster uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster uses version {0} of the placement function, but this program only has versions 1 to \
     {PLACEMENT_VERSION}: upgrade Shoal on this node"
)]
pub struct UnknownVersion(pub u32);

impl Version {
    /// The version that a cluster uses: the lowest among the nodes on its roster. A node with version 0 has
    /// not reported its version and doesn't count. If no node has reported one, this program's newest version counts.
    ///
    /// # Errors
    /// If this program does not have that version.
    pub fn lowest(on_roster: impl IntoIterator<Item = u32>) -> Result<Self, UnknownVersion> {
        let told = on_roster.into_iter().filter(|version| *version > 0);
        match told.min().unwrap_or(PLACEMENT_VERSION) {
            version if version <= PLACEMENT_VERSION => Ok(Self(version)),
            version => Err(UnknownVersion(version)),
        }
    }

    /// The number of the version.
    #[must_use]
    pub fn number(self) -> u32 {
        self.0
    }

    /// Whether all nodes keep the slots that they run. With version 1, only paused nodes do.
    #[must_use]
    pub fn keeps_running_slots(self) -> bool {
        self.0 >= 2
    }

    /// Whether services that share data or a namespace get one node.
    #[must_use]
    pub fn has_groups(self) -> bool {
        self.0 >= 3
    }

    /// Whether services can prefer a node.
    #[must_use]
    pub fn has_preferences(self) -> bool {
        self.0 >= 4
    }

    /// Whether the slots of services with several replicas wait for their data, too.
    #[must_use]
    pub fn all_slots_wait_for_data(self) -> bool {
        self.0 >= 2
    }
}

impl Default for Version {
    fn default() -> Self {
        Self(PLACEMENT_VERSION)
    }
}

/// Whether nodes have load caps. `Off` is for experiments that measure their effect, and not part of the published
/// function. All nodes of a cluster must have the same setting, or their plans differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoadCaps {
    /// Load caps as published in `rung.rs`. Every agent uses these.
    #[default]
    On,
    /// No load caps. A slot goes to the node with the best score that has room and less than its share of the service.
    Off,
}

/// The input of placement. It is cheap to clone. Equal inputs give equal plans on every machine.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Input {
    /// The version of the function. All nodes must use the same.
    pub version: Version,
    /// Whether nodes have load caps. Always on, except in experiments.
    pub load_caps: LoadCaps,
    /// All services.
    pub services: BTreeMap<ServiceId, Arc<ServiceSpec>>,
    /// Nodes on the roster that are alive, or whose state is not known yet. Availability doesn't matter here.
    pub nodes: OrdMap<NodeId, Arc<Node>>,
    /// Slots that nodes refused, with the reasons. These can be slots of replicated and of global services.
    pub refusals: BTreeMap<(ServiceId, Slot, NodeId), String>,
    /// The nodes that hold the volumes of replicated slots.
    pub homes: BTreeMap<(ServiceId, Slot), Home>,
    /// The slots that nodes run now. With version 1, only those of paused nodes count.
    pub running: OrdMap<NodeId, RunningSlots>,
    /// Nodes that draw their share of the running slots, because they are new or were away. Ignored with version 1.
    pub newcomers: BTreeSet<NodeId>,
}

impl Input {
    /// Whether this node runs this slot now.
    pub(super) fn runs(&self, node: &NodeId, slot: (ServiceId, Slot)) -> bool {
        self.moves_of(node, slot).is_some()
    }

    /// How many times a slot had moved when this node started it. `None`: the node doesn't run the slot.
    pub(super) fn moves_of(&self, node: &NodeId, slot: (ServiceId, Slot)) -> Option<u64> {
        let slots = self.running.get(node)?;
        let place = slots.binary_search_by_key(&slot, RunningSlot::key);
        Some(slots.get(place.ok()?)?.moves)
    }
}

/// The node that holds the volume of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home {
    /// The id of the node.
    pub node: NodeId,
    /// Its name for users. It is known even while the node is off.
    pub hostname: String,
    /// The name of the volume. Empty for a [first home](ServiceSpec::first_home), which has no data yet.
    pub volume: String,
    /// Whether the node is still a member. Data on a node that was removed counts as lost.
    pub on_roster: bool,
}

impl Home {
    /// The first homes of a service's slots. `hostname`: the name of a node, if it is a member.
    pub fn first_homes(
        spec: &ServiceSpec,
        hostname: impl Fn(NodeId) -> Option<String>,
    ) -> Vec<(Slot, Self)> {
        let Some((node, hostname)) = spec
            .first_home()
            .and_then(|node| Some((node, hostname(node)?)))
        else {
            return Vec::new();
        };
        let home = Self {
            node,
            hostname,
            volume: String::new(),
            on_roster: true,
        };
        (1..=spec.mode.slots())
            .map(|slot| (Slot::Number(slot), home.clone()))
            .collect()
    }

    pub(super) fn is_first(&self) -> bool {
        self.volume.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_version_on_the_roster_counts() {
        assert_eq!(Version::lowest([]), Ok(Version::default()));
        assert_eq!(Version::lowest([0, 7, 1]), Ok(Version(1)));
        assert_eq!(Version::lowest([2, 0]), Ok(Version(2)));
        assert_eq!(Version::lowest([9, 0, 7]), Err(UnknownVersion(7)));
    }
}
