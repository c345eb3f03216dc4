//! The leases of singletons, as far as other parts have to know: which ones this node's tasks need, which ones the node
//! has, and who votes.
//!
//! `running/` says which leases the tasks need. `leases/` gets them, and writes the result here.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_membership::NodeId;

use super::desired::zones::{is_zoned, zoned};
use crate::{
    lease::{Hold, Next, Voters},
    spec::ServiceSpec,
    task::{ServiceId, Slot, TaskId, TaskReport},
};

/// A task may run only while more than a quarter of its lease is left. So a task that has to stop usually has some time
/// for that before its fence kills it.
const SPARE: u32 = 4;

/// The leases of this node, and the voters.
#[derive(Debug, Default)]
pub(crate) struct Leased {
    /// The [keys](lease_key) of the leases that this node needs. The value says whether a task of an earlier run of the
    /// agent still runs here.
    pub(crate) wanted: BTreeMap<ServiceId, bool>,
    /// Leases whose tasks should have ended long ago, but may still run. This node neither renews them nor gives them
    /// back.
    pub(crate) lapsing: BTreeSet<ServiceId>,
    /// The leases that this node has.
    pub(crate) held: BTreeMap<ServiceId, Hold>,
    /// Until when the [grace](crate::lease::DataLease) of each lease lets its tasks run (since boot).
    pub(crate) graces: BTreeMap<ServiceId, Duration>,
    /// The slots whose tasks are frozen on this node, because their lease has ended.
    pub(crate) frozen: BTreeSet<(ServiceId, Slot)>,
    /// Why this node lacks a lease that it needs.
    pub(crate) lacks: BTreeMap<ServiceId, Lack>,
    /// The latest voters that this node knows.
    pub(crate) voters: Option<Voters>,
    /// The random number in this node's name as a voter. 0: it can't vote.
    pub(crate) store: u64,
    /// The same two for the leases of this node's zone.
    pub(crate) zone_voters: Option<Voters>,
    pub(crate) zone_store: u64,
    /// What a user has ordered about the voters, until it is carried out.
    pub(crate) order: Option<VotersOrder>,
    /// How long other nodes usually take to answer a question of this node.
    pub(crate) answer_times: BTreeMap<NodeId, Duration>,
    /// Whether another node has shown that this node's disk has an old state.
    pub(crate) has_old_disk: bool,
    /// Whether this node should ask the voters at once: a lease may have become free, or may have been lost.
    pub(crate) must_ask: bool,
    /// Whether this node should not stop yet, because the others could not replace it as a voter without its vote.
    pub(crate) must_stay: bool,
    /// The open request to the voters about each mirrored image.
    pub(crate) exchanges: BTreeMap<String, crate::mirror::Exchange>,
}

/// Why a lease is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lack {
    /// The reason for users.
    pub(crate) words: String,
    /// Whether another node could probably get the lease.
    pub(crate) is_here_only: bool,
}

/// An order of a user about the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VotersOrder {
    /// This node starts a new epoch as its only voter.
    Start,
    /// The leases get another length.
    Length {
        /// The new length.
        length: Duration,
        /// At this time since boot, the node gives up.
        until: Duration,
    },
}

/// The key of a service's lease. It depends only on the name. So if a service is removed and created again, its first
/// task also waits until the last one of the removed service has ended.
pub(crate) fn lease_key(service_name: &str) -> ServiceId {
    let mut id = [0; 16];
    id.copy_from_slice(&blake3::hash(service_name.as_bytes()).as_bytes()[..16]);
    ServiceId(u128::from_le_bytes(id))
}

/// The key of the lease that protects the volumes of a slot.
fn volume_lease_key(service_name: &str, slot: Slot) -> ServiceId {
    lease_key(&format!("{service_name}/{slot}"))
}

/// The key of the lease that the tasks of a slot need. `None`: they need none.
pub(crate) fn lease_of(spec: &ServiceSpec, slot: Slot) -> Option<ServiceId> {
    spec.needs_lease()
        .then(|| match spec.is_singleton() {
            true => lease_key(&spec.name),
            false => volume_lease_key(&spec.name, slot),
        })
        .map(|key| if spec.is_per_zone() { zoned(key) } else { key })
}

impl Leased {
    /// The voters of this node's zone, or those of the cluster.
    pub(crate) const fn voters_of(&self, is_of_zone: bool) -> Option<&Voters> {
        if is_of_zone {
            self.zone_voters.as_ref()
        } else {
            self.voters.as_ref()
        }
    }
    /// The lease with this key, if it lasts long enough for a task. `now` is the time since boot.
    pub(crate) fn lasting(&self, key: &ServiceId, now: Duration) -> Option<Hold> {
        // While the length of leases changes, this lease may have the old or the new one. Only the fence guarantees
        // that the task ends in time.
        let length = self.voters_of(is_zoned(*key)).map(Voters::shortest);
        let length = length.unwrap_or_default();
        let least = now.saturating_add(length / SPARE);
        let hold = self.held.get(key).copied();
        hold.filter(|hold| hold.until > least)
    }

    /// Of leases that are needed together, leaves only the first until this node has it. Otherwise two nodes could get
    /// some each, and wait for each other for ever.
    pub(crate) fn keep_order(&self, wanted: &mut BTreeSet<ServiceId>) {
        if let Some(first) = wanted
            .first()
            .filter(|first| !self.held.contains_key(first))
        {
            *wanted = [*first].into();
        }
    }

    /// Like [`Self::lasting`], with the grace of a lease of data.
    pub(crate) fn with_grace(&self, key: &ServiceId, now: Duration) -> Option<Hold> {
        let hold = self.lasting(key, now)?;
        let until = hold
            .until
            .max(self.graces.get(key).copied().unwrap_or_default());
        Some(Hold { until, ..hold })
    }

    /// Whether a lease that this node lacks may have become free, because the task that had it has ended. `before` and
    /// `now` are the last two reports of the task's node.
    pub(crate) fn has_freed_lease(
        &self,
        before: &[Arc<TaskReport>],
        now: &[Arc<TaskReport>],
    ) -> bool {
        let is_live = |task: &&Arc<TaskReport>| !task.state.is_terminal();
        let runs_on = |id: TaskId| now.iter().filter(is_live).any(|task| task.id == id);
        let is_lacking = |task: &TaskReport| {
            let name = &task.service_name;
            let keys = || [lease_key(name), volume_lease_key(name, task.slot)];
            task.lease > 0
                && keys().iter().any(|key| {
                    self.lacks.contains_key(key) || self.lacks.contains_key(&zoned(*key))
                })
        };
        let mut before = before.iter().filter(is_live);
        !self.lacks.is_empty() && before.any(|task| is_lacking(task) && !runs_on(task.id))
    }

    /// What a user has ordered instead of these voters. Forgets an order that is carried out, or that takes too long.
    pub(crate) fn ordered_next(&mut self, voters: &Voters, now: Duration) -> Option<Next> {
        let Some(VotersOrder::Length { length, until }) = self.order else {
            return None;
        };
        if length == voters.length || now >= until {
            self.order = None;
            return None;
        }
        let members = voters.members.clone();
        Some(Next { members, length })
    }

    /// Records how long a node took to answer a question.
    pub(crate) fn answered_within(&mut self, node: NodeId, took: Duration) {
        let usual = self.answer_times.entry(node).or_insert(took);
        *usual = (*usual * 3 + took) / 4;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lease::{Before, VoterId};

    #[test]
    fn a_lease_that_ends_soon_is_not_enough_for_a_task() {
        let voter = VoterId {
            node: NodeId::from_bytes([1; 16]),
            store: 1,
        };
        let (key, second) = (lease_key("bot"), Duration::from_secs(1));
        let hold = Hold {
            number: 1,
            until: second * 100,
        };
        let mut leased = Leased {
            held: [(key, hold)].into(),
            voters: Some(Voters::founded_by(voter)),
            ..Leased::default()
        };
        assert_eq!(leased.lasting(&key, second * 97), Some(hold));
        assert_eq!(leased.lasting(&key, second * 98), None);
        assert_eq!(leased.lasting(&lease_key("other"), second), None);
        // The leases get longer, but this one is from before.
        let longer = Voters {
            length: second * 60,
            before: Some(Before {
                members: vec![voter],
                length: second * 9,
            }),
            ..Voters::founded_by(voter)
        };
        leased.voters = Some(longer);
        assert_eq!(leased.lasting(&key, second * 97), Some(hold));
    }
}
