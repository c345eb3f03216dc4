//! Drops the writes that a registry holds, but would not accept from anybody now.
//!
//! Each rule here is a function of the entries alone. So a write has the same fate whether it came before or after the entry that decides about it.

use std::{collections::BTreeSet, sync::Arc};

use shoal_membership::bugs::{self, PlantedBug};

use super::{Entry, Key, Registry, Signed, kind};
use crate::marks::mark;

impl Registry {
    /// Applies the rules after these entries have changed. Returns the further entries that changed.
    pub(crate) fn settle(&mut self, changed: &BTreeSet<Key>) -> BTreeSet<Key> {
        let mut further = BTreeSet::new();
        if changed.iter().any(Key::says_whom_to_trust) {
            further.extend(self.sort_out_stolen());
            further.extend(self.drop_denied());
            further.extend(self.drop_unfounded());
        }
        // The lock and removals decide what purges cover.
        let concerns_purges = |key: &Key| {
            key.kind == kind::PURGE || (key.says_whom_to_trust() && key.kind != kind::MEMBER)
        };
        if !self.purges.is_empty()
            && changed.iter().chain(&further).any(concerns_purges)
            && !bugs::is_planted(PlantedBug::PurgeSparesHeldWrites)
        {
            further.extend(self.drop_purged());
        }
        further.extend(self.trim_shares());
        further
    }

    fn drop_purged(&mut self) -> BTreeSet<Key> {
        let purged = self.held_where(|signed| self.is_purged(signed));
        let old = purged.iter().filter(|one| one.write.payload.is_some());
        if let entries @ 1.. = old.count() {
            tracing::info!(
                entries,
                "dropping entries from an old disk: the cluster has removed them in the meantime"
            );
        }
        mark!(
            "purge-ends-a-conflict",
            purged.iter().any(|one| one.write.payload.is_none()
                && self
                    .read(&one.write.key)
                    .is_some_and(|winner| winner.write.payload.is_some()))
        );
        self.drop_writes(&purged)
    }

    /// Drops the writes that rest on an admission or a demotion which is gone. Other nodes can't check these.
    fn drop_unfounded(&mut self) -> BTreeSet<Key> {
        let mut changed = BTreeSet::new();
        while std::mem::take(&mut self.has_lost_trust) {
            let is_known = |node| node == self.author.node || self.trust.key_of(&node).is_some();
            let unfounded = self.held_where(|Signed { write, .. }| {
                !write.rests_on().all(is_known) || !self.trust.knows_demotion_of(write)
            });
            changed.extend(self.drop_writes(&unfounded));
        }
        changed
    }

    pub(super) fn held_where(&self, is_wanted: impl Fn(&Signed) -> bool) -> Vec<Arc<Signed>> {
        let all = self.entries.values().flat_map(Entry::siblings);
        all.filter(|signed| is_wanted(signed)).collect()
    }

    /// Returns the entries that changed. Other nodes may still have the writes that these had replaced.
    pub(super) fn drop_writes(&mut self, writes: &[Arc<Signed>]) -> BTreeSet<Key> {
        let (mut changed, mut is_trust) = (BTreeSet::new(), false);
        for signed in writes {
            let Signed { write, hash, .. } = signed.as_ref();
            let entry = self.entries.get_mut(&write.key);
            if entry.is_some_and(|entry| entry.retain(|one| one.hash != *hash)) {
                self.refresh(&write.key);
                changed.insert(write.key.clone());
                is_trust |= write.key.says_whom_to_trust() && write.payload.is_some();
            }
        }
        if is_trust {
            self.learn_trust_anew();
        }
        changed
    }
}
