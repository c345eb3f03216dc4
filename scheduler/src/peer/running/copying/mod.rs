//! Keeps copies of volumes on other nodes, and restores one if the node with the volumes is gone.
//!
//! 1. The home of a slot lets its driver store snapshots on other nodes, the keepers, and records them (`taking.rs`).
//! 2. Tasks write to the volumes only while their node has the slot's lease. So they stop on a node that is cut off.
//! 3. If the home is gone for long enough, another node gets the lease, restores the newest copy, and records itself as
//!    the home, with a higher generation (`restoring.rs`). Only a node that reaches most voters can get the lease.
//! 4. If the old home returns, its data may be newer than the copy. It stores a snapshot of that data, and records the
//!    snapshot, so that users are told (`setting_aside.rs`).
//!
//! Nothing here deletes data, and no rule compares the clocks of two nodes.

mod restoring;
mod setting_aside;
mod taking;

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use crate::{
    payload::json,
    peer::{
        Effect, Knowledge, Outbox, Ticket,
        knowledge::{Desired, Revisions, desired::copies::copy_key},
        orders::volume::{copies, group::Group, slot_for_people},
    },
    reconcile::SlotKey,
    task::ServiceId,
    volume::{CopyRecord, CopyTopic, SnapshotJob, SnapshotResult},
};

/// This node's work with copies.
#[derive(Debug, Default)]
pub(crate) struct Copying {
    jobs: Jobs,
    taking: taking::Taking,
    restoring: restoring::Restoring,
    setting_aside: setting_aside::SettingAside,
}

/// The jobs that the driver has got, each with its result once there is one.
#[derive(Debug, Default)]
struct Jobs {
    results: BTreeMap<Ticket, Option<SnapshotResult>>,
    /// When to poll again at the latest (monotonic).
    wakes_at: Option<Duration>,
}

impl Jobs {
    fn start(&mut self, out: &mut Outbox, job: SnapshotJob) -> Ticket {
        let (ticket, job) = (out.new_ticket(), Box::new(job));
        self.results.insert(ticket, None);
        out.effects.push_back(Effect::Snapshot { ticket, job });
        ticket
    }

    /// Takes the result of a job. `None`: it is under way.
    fn finish(&mut self, ticket: Ticket) -> Option<SnapshotResult> {
        let result = self.results.get_mut(&ticket)?.take()?;
        self.results.remove(&ticket);
        Some(result)
    }

    fn cancel(&mut self, out: &mut Outbox, ticket: Ticket) {
        self.results.remove(&ticket);
        out.effects.push_back(Effect::CancelSnapshot(ticket));
    }

    /// Whether a time has come. If not, the next poll is at that time or earlier.
    fn is_due(&mut self, at: Duration, now: Duration) -> bool {
        if now < at {
            self.wakes_at = Some(self.wakes_at.map_or(at, |earlier| earlier.min(at)));
        }
        now >= at
    }
}

impl Copying {
    /// Stores the result of a job.
    pub(crate) fn hear(
        &mut self,
        revisions: &mut Revisions,
        ticket: Ticket,
        result: SnapshotResult,
    ) {
        if let Some(waiting) = self.jobs.results.get_mut(&ticket) {
            *waiting = Some(result);
            revisions.own += 1;
        }
    }

    /// The leases that this node needs for restores.
    pub(super) fn leases(&self) -> impl Iterator<Item = ServiceId> + '_ {
        self.restoring.leases()
    }

    /// When to call [`Self::poll`] again at the latest (monotonic).
    pub(super) const fn look_again_at(&self) -> Option<Duration> {
        self.jobs.wakes_at
    }

    /// Takes the steps that are possible now. `may_copy`: whether a group of this node is in a state to be copied.
    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        may_copy: impl Fn(&Group) -> bool,
    ) {
        self.jobs.wakes_at = None;
        let is_able = !known.desired.is_returning()
            && (!known.desired.is_demoted() || known.desired.catalog.uses_zones())
            && known.life.stopping.is_none();
        let groups = match is_able {
            true => copies::copied_groups(&known.desired),
            false => Vec::new(),
        };
        let (mut own, others): (Vec<_>, Vec<_>) = groups
            .into_iter()
            .filter(|(slot, ..)| known.desired.may_keep_data(&known.me(), slot.0))
            .partition(|(_, group, _)| group.from == known.me());
        own.retain(|(_, group, _)| may_copy(group));
        self.taking.poll(known, out, &mut self.jobs, &own);
        self.restoring.poll(known, out, &mut self.jobs, &others);
        if is_able {
            let is_restored_here = |slot: &SlotKey| self.restoring.is_busy_with(slot);
            self.setting_aside
                .poll(known, out, &mut self.jobs, is_restored_here);
        }
    }
}

/// Writes an entry about the copies of a slot, or removes it.
fn record(
    desired: &Desired,
    out: &mut Outbox,
    slot: &SlotKey,
    (node, topic): (NodeId, CopyTopic),
    record: Option<&CopyRecord>,
) {
    let key = copy_key(&desired.catalog.data_slot(slot), node, topic);
    out.record_fact(desired, key, record.and_then(json));
}

/// Tells all nodes what has failed on this node. `None`: nothing has.
fn record_trouble(desired: &Desired, out: &mut Outbox, slot: &SlotKey, trouble: Option<String>) {
    let about = (desired.me(), CopyTopic::Trouble);
    let mut held = desired
        .catalog
        .copies()
        .of(&desired.catalog.data_slot(slot), CopyTopic::Trouble);
    let is_known =
        held.any(|(node, one)| node == desired.me() && Some(&one.trouble) == trouble.as_ref());
    if let Some(trouble) = trouble.as_ref().filter(|_| !is_known) {
        tracing::warn!(slot = %slot_for_people(desired, slot), %trouble, "can't make or restore a copy of a slot's volumes");
    }
    let trouble = trouble.map(|trouble| CopyRecord {
        trouble,
        ..CopyRecord::default()
    });
    record(desired, out, slot, about, trouble.as_ref());
}

/// Tells all nodes that this node has stored data in a snapshot, because a restore has replaced the data.
fn record_set_aside(known: &Knowledge, out: &mut Outbox, slot: &SlotKey, snapshot: String) {
    let catalog = &known.desired.catalog;
    let mut recorded = catalog
        .copies()
        .of(&catalog.data_slot(slot), CopyTopic::SetAside);
    if recorded.any(|(_, record)| record.snapshot == snapshot) {
        return;
    }
    tracing::warn!(slot = %slot_for_people(&known.desired, slot), snapshot = %crate::volume::short_id(&snapshot), "a restored copy has replaced data of this node, which is kept as a snapshot: see shoal snapshot ls");
    let aside = CopyRecord {
        snapshot,
        taken_at: copies::millis(known.clock.now.wall),
        ..CopyRecord::default()
    };
    record(
        &known.desired,
        out,
        slot,
        (known.me(), CopyTopic::SetAside),
        Some(&aside),
    );
}
