//! The living members of the roster, sorted by id. The list is updated with each change, so picking a random member
//! takes about the same time in clusters of any size.

use imbl::Vector;
use shoal_membership::NodeId;

use super::Nodes;
use crate::peer::knowledge::Desired;

/// The living members of the roster, except this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Living(Vector<NodeId>);

impl Living {
    /// Removes `node`. The result is the list that `node` itself keeps.
    pub(crate) fn without(mut self, node: &NodeId) -> Self {
        self.set(*node, false);
        self
    }

    /// Adds `node`. The result is a list from which other nodes can start.
    pub(crate) fn with(mut self, node: NodeId) -> Self {
        self.set(node, true);
        self
    }

    fn set(&mut self, node: NodeId, is_living: bool) {
        match (self.0.binary_search(&node), is_living) {
            (Err(place), true) => self.0.insert(place, node),
            (Ok(place), false) => drop(self.0.remove(place)),
            _ => {}
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, place: usize) -> Option<NodeId> {
        self.0.get(place).copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.0.iter().copied()
    }
}

impl Nodes {
    /// Builds the list again after the roster has changed.
    pub(crate) fn roster_changed(&mut self, desired: &Desired) {
        let roster = desired.catalog.roster();
        let living = self.presence.alive();
        let living = living.filter(|node| roster.contains_key(node));
        self.living = Living(living.collect());
        self.living_here = Living(
            self.living
                .iter()
                .filter(|node| !self.presence.is_distant(node))
                .collect(),
        );
    }

    /// Updates the list after a member came up or went down.
    pub(crate) fn update_living(&mut self, desired: &Desired, node: NodeId) {
        let is_living =
            self.presence.is_alive(&node) && desired.catalog.roster().contains_key(&node);
        self.living.set(node, is_living);
        if !self.presence.is_distant(&node) {
            self.living_here.set(node, is_living);
        }
    }

    /// The living members, except this node.
    pub(crate) fn living_members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.living.iter()
    }

    /// Whether all other nodes on the roster are alive.
    pub(crate) fn all_are_alive(&self, desired: &Desired) -> bool {
        let roster = desired.catalog.roster();
        let others = roster.len() - usize::from(roster.contains_key(&self.me()));
        self.living.len() == others
    }
}
