//! Finds the apps for which a failover would lack room. The plans for that are slow, so their result is kept for a while.

use std::{collections::BTreeSet, time::Duration};

use shoal_scheduler::{
    capacity::Cluster,
    condition::{Cause, Condition, ROOM_PLANNED_EVERY, Subject},
    spec::namespace,
};
use shoal_storage::Storage;

use super::{apps::Facts, failures::node_name, words::listed};

#[derive(Default)]
pub(super) struct Room {
    /// `None`: no plan was made yet.
    crowded: Option<Vec<Condition>>,
    planned_at: Duration,
}

impl Room {
    pub(super) async fn conditions(
        &mut self,
        facts: &Facts<'_>,
        storage: Option<&Storage>,
    ) -> Vec<Condition> {
        // While a machine is down, its alarm says that.
        let is_due =
            facts.are_all_up() && facts.now.abs_diff(self.planned_at) >= ROOM_PLANNED_EVERY;
        if facts.overview.copied.is_empty() {
            self.crowded = Some(Vec::new());
        } else if let Some(storage) = storage.filter(|_| is_due) {
            self.crowded = Some(crowded(facts, &storage.capacity().await));
            self.planned_at = facts.now;
        }
        let Some(crowded) = &mut self.crowded else {
            let slots = (facts.view.copies.iter()).filter_map(|one| facts.view.slot_of(one));
            let unproven = slots.map(|slot| Condition::new(Subject::Room(slot), Cause::Unproven));
            return unproven.collect();
        };
        crowded.retain(|one| {
            one.subject
                .slot()
                .and_then(|slot| facts.copies_of(slot))
                .is_some()
        });
        crowded.clone()
    }
}

/// The apps for which no other machine would have room. Those of one machine and namespace have the same text.
fn crowded(facts: &Facts<'_>, cluster: &Cluster) -> Vec<Condition> {
    let mut all = Vec::new();
    for home in BTreeSet::from_iter(
        cluster
            .parts
            .iter()
            .filter_map(|part| part.at.filter(|_| part.has_data())),
    ) {
        let plan = cluster.failover(Some(home));
        let left = cluster
            .parts
            .iter()
            .filter(|part| plan.fate_of(part).is_some_and(|fate| fate.heir.is_none()));
        let apps = BTreeSet::from_iter(left.filter_map(|part| facts.view.app_of(part.slots[0].0)));
        let hit = facts
            .view
            .copies
            .iter()
            .filter(|one| one.home == Some(home) && facts.copied(one).is_some());
        let hit = Vec::from_iter(hit.filter(|one| {
            facts
                .view
                .app_of(one.service)
                .is_some_and(|app| apps.contains(app))
        }));
        for one in &hit {
            let (Some(slot), home) = (facts.view.slot_of(one), node_name(facts.view, home)) else {
                continue;
            };
            let names = hit
                .iter()
                .filter_map(|other| facts.view.app_of(other.service))
                .filter(|app| namespace::of(app) == namespace::of(&slot));
            let cause = Cause::NoRoom {
                machine: home,
                apps: listed(BTreeSet::from_iter(names)),
            };
            all.push(Condition::new(Subject::Room(slot), cause));
        }
    }
    all
}
