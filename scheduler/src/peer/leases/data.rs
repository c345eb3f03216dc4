//! Tells the voter and the holder which leases are [those of data](crate::lease::DataLease).

use std::time::Duration;

use super::Leases;
use crate::{
    lease::{DataLease, DataLeases, GRACE_MAX, Voters},
    peer::{
        Knowledge,
        knowledge::{Desired, leased::lease_of},
    },
    task::Slot,
};

/// The level of features with which a voter gives a grace.
const LEVEL: u32 = 5;

impl Leases {
    /// Reads the leases of data from the registry, if that has changed.
    pub(super) fn read_data(&mut self, known: &Knowledge) {
        let revision = Some(known.desired.catalog.revision);
        if std::mem::replace(&mut self.data_based_on, revision) != revision {
            self.data = data_leases(&known.desired);
            self.data.retain(|key, _| self.scope.has(key));
        }
    }

    /// Tells the holder about those that it wants.
    pub(super) fn describe_data(&mut self, known: &Knowledge) {
        if self.wanted.is_empty() {
            return;
        }
        self.read_data(known);
        let desired = &known.desired;
        let gives_grace = |node| {
            desired
                .catalog
                .member(&node)
                .is_none_or(|one| !one.facts.lacks_level(LEVEL))
        };
        let Some(voters) = self.holder.voters().filter(|_| !self.data.is_empty()) else {
            return;
        };
        let have_level = voters.nodes().into_iter().all(gives_grace);
        let is_known = voters
            .has_majority(|voter| voter.node == known.me() || desired.agrees_with(&voter.node));
        for key in self.wanted.keys() {
            if let Some(data) = self.data.get(key) {
                let data = if have_level {
                    *data
                } else {
                    DataLease::new(data.home, Duration::ZERO)
                };
                self.holder
                    .describe(key, data, is_known, known.clock.now.boot);
            }
        }
    }

    /// The longest grace for which these young voters must wait.
    pub(super) fn grace_before(&mut self, known: &Knowledge, voters: &Voters) -> Duration {
        self.read_data(known);
        let all = self.data.values().map(|one| one.grace_before(voters));
        all.max().unwrap_or_default()
    }

    /// Whether a task of an earlier run of the agent may still run by a grace, unseen because its engine does not answer.
    pub(super) fn may_miss_tasks(&self, known: &Knowledge) -> bool {
        let longest = self.holder.voters().map_or(Duration::ZERO, Voters::longest);
        !known.config.facts.engine_trouble.is_empty()
            && known.clock.now.boot < self.started_at + longest + GRACE_MAX
    }
}

fn data_leases(desired: &Desired) -> DataLeases {
    let (catalog, mut all) = (&desired.catalog, DataLeases::new());
    for (id, service) in catalog.services() {
        let spec = &service.spec;
        let wait = spec.copies().and_then(|copies| copies.restore_after);
        let Some(wait) = wait.filter(|_| spec.freezes_without_lease()) else {
            continue;
        };
        // A replica takes over at once.
        let wait = spec.mirror().map_or(wait, |_| Duration::ZERO);
        // A stopped service has no slot, but its task may not have heard of that.
        for slot in (1..=spec.mode.slots().max(1)).map(Slot::Number) {
            let home = catalog
                .home(&(*id, slot))
                .and_then(|home| home.node.parse().ok());
            all.extend(lease_of(spec, slot).map(|key| (key, DataLease::with_wait(home, wait))));
        }
    }
    all
}
