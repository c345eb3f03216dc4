//! A map with a value for each other node.
//!
//! Simulated nodes start from copies of one map with all nodes. If each removed itself, it would get its own copy of the
//! tree's root, and lookups would miss the processor's cache. So `remove` only hides an entry. The next change deletes it.

use std::{ops::RangeBounds, sync::Arc};

use imbl::OrdMap;

use crate::NodeId;

/// Values by node id. Copies share their memory.
#[derive(Clone, Debug)]
pub struct Others<V> {
    /// The values are outside of the tree, so that a search reads less memory.
    map: OrdMap<NodeId, Arc<V>>,
    /// A key of the map that counts as removed.
    hidden: Option<NodeId>,
}

impl<V> Default for Others<V> {
    fn default() -> Self {
        Self {
            map: OrdMap::new(),
            hidden: None,
        }
    }
}

impl<V: Clone> Others<V> {
    /// The value of a node.
    #[must_use]
    pub fn get(&self, node: &NodeId) -> Option<&V> {
        let value = self.map.get(node).filter(|_| self.hidden != Some(*node));
        value.map(Arc::as_ref)
    }

    /// The nodes in this range with their values, in the order of their ids.
    pub fn range(&self, ids: impl RangeBounds<NodeId>) -> impl Iterator<Item = (&NodeId, &V)> {
        self.map
            .range(ids)
            .filter(|(node, _)| self.hidden != Some(**node))
            .map(|(node, value)| (node, value.as_ref()))
    }

    /// All nodes with their values, in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &V)> {
        self.map
            .iter()
            .filter(|(node, _)| self.hidden != Some(**node))
            .map(|(node, value)| (node, value.as_ref()))
    }

    pub(crate) fn len(&self) -> usize {
        self.map.len() - usize::from(self.hidden.is_some())
    }

    /// Removes a node and returns its value.
    pub fn remove(&mut self, node: &NodeId) -> Option<V> {
        let value = V::clone(self.edit().get(node)?);
        self.hidden = Some(*node);
        Some(value)
    }

    /// Sets the value of a node.
    pub fn insert(&mut self, node: NodeId, value: V) {
        self.edit().insert(node, Arc::new(value));
    }

    /// The value of a node, to change it.
    pub fn get_mut(&mut self, node: &NodeId) -> Option<&mut V> {
        self.edit().get_mut(node).map(Arc::make_mut)
    }

    /// The value of a node, to change it. A new node gets the default value.
    pub fn get_or_default(&mut self, node: NodeId) -> &mut V
    where
        V: Default,
    {
        Arc::make_mut(self.edit().entry(node).or_default())
    }

    fn edit(&mut self) -> &mut OrdMap<NodeId, Arc<V>> {
        if let Some(hidden) = self.hidden.take() {
            self.map.remove(&hidden);
        }
        &mut self.map
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_node_is_gone_although_the_map_is_still_shared() {
        let [one, two] = [1, 2].map(|number| NodeId::from_bytes([number; 16]));
        let mut all = Others::<u8>::default();
        all.insert(one, 1);
        all.insert(two, 2);
        let mut others = all.clone();
        assert_eq!(others.remove(&one), Some(1));
        assert!(others.map.ptr_eq(&all.map));
        assert_eq!((others.get(&one), others.len()), (None, 1));
        assert!(others.iter().chain(others.range(..)).eq([(&two, &2); 2]));
        assert_eq!(others.get_mut(&one), None);
        others.insert(one, 3);
        assert_eq!(others.get(&one), Some(&3));
    }
}
