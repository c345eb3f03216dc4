//! What an evicted node sets aside until it has fetched the cluster's state. `members/returning.rs` says how it returns.

use std::{collections::BTreeMap, sync::Arc};

use super::Desired;
use crate::registry::{Key, Signed};

/// Writes that a returning node has set aside until it has the cluster's state, by their keys.
pub(crate) type SetAside = BTreeMap<Key, Vec<Arc<Signed>>>;

impl Desired {
    /// Whether this node was evicted and has not fetched the cluster's state again yet.
    pub(crate) fn is_returning(&self) -> bool {
        self.returning.is_some()
    }

    /// Whether a member has exactly the same registry as this node.
    pub(crate) fn agrees_with_a_member(&self) -> bool {
        self.catalog
            .roster()
            .keys()
            .any(|node| self.agrees_with(node))
    }

    /// The writes that this node has set aside during its return, without those that the registry holds again.
    pub(crate) fn set_aside(&self) -> impl Iterator<Item = &Arc<Signed>> {
        let held = self.returning.iter().flat_map(BTreeMap::values).flatten();
        held.filter(|signed| !self.covers(signed))
    }

    /// All writes of an entry that belong on the disk.
    pub(crate) fn kept(&self, key: &Key) -> Vec<Arc<Signed>> {
        let mut kept = self.registry.kept(key);
        let held = self.returning.as_ref().and_then(|held| held.get(key));
        let held = held.into_iter().flatten();
        kept.extend(held.filter(|signed| !self.covers(signed)).cloned());
        kept
    }

    fn covers(&self, signed: &Signed) -> bool {
        let entry = self.registry.entry(&signed.write.key);
        entry.is_some_and(|entry| entry.covers(signed))
    }
}
