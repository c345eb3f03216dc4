//! Restores the newest copy of volumes on this node, if their home has been gone for long enough.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use super::{Jobs, record_set_aside, record_trouble};
use crate::{
    payload::Restore,
    peer::{
        Knowledge, Outbox, Ticket,
        knowledge::leased::lease_of,
        orders::volume::{copies, group::Group},
        outbox::write_requests::{Takeover, WriteRequest},
    },
    reconcile::SlotKey,
    spec::Copies,
    task::ServiceId,
    view::NodeStatus,
    volume::{CopyFailure, CopyRecord, SnapshotWork},
};

/// Each node that could run the slot waits this much longer than the one before it. If one fails, the next tries.
const TURN: Duration = Duration::from_secs(20);
/// After a failure, this node leaves the lease to the others for this long.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
/// How often this node checks whether it has got the leases.
const PACE: Duration = Duration::from_millis(500);
/// After a restore, this node keeps the leases for this long, until its tasks need them. Otherwise the old home could
/// get them before it hears of the restore.
const HELD_FOR: Duration = Duration::from_secs(15);

/// The slots whose homes are gone.
#[derive(Debug, Default)]
pub(super) struct Restoring {
    slots: BTreeMap<SlotKey, Orphan>,
    /// The leases of finished restores, and until when this node keeps them (monotonic).
    held: BTreeMap<ServiceId, Duration>,
}

/// A slot whose home is gone.
#[derive(Debug)]
struct Orphan {
    group: Group,
    /// Since when this node has missed the home (monotonic).
    since: Duration,
    /// This node does not try before this time (monotonic).
    not_before: Duration,
    /// The leases that this node needs now.
    leases: BTreeSet<ServiceId>,
    job: Option<(Ticket, CopyRecord)>,
    /// Snapshots whose restore has failed. The others are tried first.
    failed: BTreeSet<String>,
}

impl Restoring {
    pub(super) fn leases(&self) -> impl Iterator<Item = ServiceId> + '_ {
        let wanted = self.slots.values().flat_map(|orphan| &orphan.leases);
        wanted.chain(self.held.keys()).copied()
    }

    /// Whether this node is restoring the volumes of a slot, or is about to.
    pub(super) fn is_busy_with(&self, slot: &SlotKey) -> bool {
        let mut orphans = self.slots.values();
        orphans.any(|orphan| orphan.group.slots.contains(slot))
    }

    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        others: &[(SlotKey, Group, Copies)],
    ) {
        let now = known.clock.now.monotonic;
        let mut before = std::mem::take(&mut self.slots);
        for (slot, group, settings) in others {
            let is_member = known.desired.catalog.member(&group.from).is_some();
            let status = known.nodes.status_of(&known.clock, &group.from);
            let is_gone = !is_member || matches!(status, NodeStatus::Down | NodeStatus::Unknown);
            let Some(after) = settings.restore_after.filter(|_| is_gone) else {
                continue;
            };
            let is_same = before
                .get(slot)
                .is_some_and(|orphan| orphan.group == *group);
            let orphan = is_same.then(|| before.remove(slot)).flatten();
            let mut orphan = orphan.unwrap_or_else(|| Orphan::new(group.clone(), now));
            // A node that a user has removed never returns.
            let after = if is_member { after } else { Duration::ZERO };
            if orphan.advance(known, out, jobs, slot, after) {
                let leases = orphan.leases.iter();
                self.held
                    .extend(leases.map(|lease| (*lease, now + HELD_FOR)));
            }
            self.slots.insert(*slot, orphan);
        }
        for (slot, orphan) in before {
            orphan
                .job
                .into_iter()
                .for_each(|(ticket, _)| jobs.cancel(out, ticket));
            record_trouble(&known.desired, out, &slot, None);
        }
        self.held.retain(|_, until| !jobs.is_due(*until, now));
    }
}

impl Orphan {
    const fn new(group: Group, now: Duration) -> Self {
        Self {
            group,
            since: now,
            not_before: now,
            leases: BTreeSet::new(),
            job: None,
            failed: BTreeSet::new(),
        }
    }

    /// Takes the next steps. Returns whether the restore has just ended well. `after`: how long the home may be gone.
    fn advance(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        slot: &SlotKey,
        after: Duration,
    ) -> bool {
        let now = known.clock.now.monotonic;
        if let Some((ticket, _)) = self.job {
            let Some((result, (_, copy))) = jobs
                .finish(ticket)
                .and_then(|result| Some((result, self.job.take()?)))
            else {
                return false;
            };
            self.not_before = now + AGAIN_AFTER;
            jobs.is_due(self.not_before, now);
            let aside = result.as_ref().ok().cloned().flatten();
            aside
                .into_iter()
                .for_each(|snapshot| record_set_aside(known, out, slot, snapshot));
            let result = result.and_then(|_| self.take_over(known, out, slot, &copy));
            if let Err(failure) = &result {
                let me = known.desired.name_for_people(&known.me());
                let trouble = format!("{me} can't restore a copy: {}", failure.reason);
                record_trouble(&known.desired, out, slot, Some(trouble));
                self.failed
                    .extend(Some(copy.snapshot).filter(|_| !failure.is_interruption));
                self.leases.clear();
            }
            return result.is_ok();
        }
        self.leases.clear();
        let Some((keeper, copy, turn)) = self.choose(known, slot) else {
            return false;
        };
        if !jobs.is_due(self.not_before.max(self.since + after + TURN * turn), now) {
            return false;
        }
        self.leases = leases_of(known, &self.group).unwrap_or_default();
        if self.lease_number(known).is_none() {
            jobs.is_due(now + PACE, now);
            return false;
        }
        let snapshot = copy.snapshot.clone();
        let mut job = copies::job(
            &known.desired,
            slot,
            &self.group,
            SnapshotWork::Restore { keeper, snapshot },
        );
        job.volumes
            .retain(|one| copy.volumes.contains(&one.volume.name));
        tracing::warn!(slot = %job.slot, home = %known.desired.name_for_people(&self.group.from), "the node with the data of a slot is gone: restoring the newest copy on this node");
        self.job = Some((jobs.start(out, job), copy));
        false
    }

    /// The copy to restore with its keeper, and how many nodes may try before this one. `None`: there is no copy on a
    /// living node, or this node can't run the slot.
    fn choose(&self, known: &Knowledge, slot: &SlotKey) -> Option<(NodeId, CopyRecord, u32)> {
        leases_of(known, &self.group)?;
        let is_up = |node: &NodeId| *node == known.me() || known.nodes.presence.is_alive(node);
        let mut copies = copies::copies_of(&known.desired, slot);
        copies.retain(|(keeper, _)| is_up(keeper));
        let (mut targets, _) = self.group.targets(&known.desired, &known.placing, slot);
        targets.retain(is_up);
        // The keeper of the newest copy needs no network for the restore.
        targets.sort_by_key(|node| {
            copies
                .iter()
                .position(|(keeper, _)| keeper == node)
                .unwrap_or(usize::MAX)
        });
        let turn = targets.iter().position(|node| *node == known.me())?;
        let mut untried = copies
            .iter()
            .filter(|(_, copy)| !self.failed.contains(&copy.snapshot));
        let (keeper, copy) = untried.next().or(copies.first())?;
        Some((*keeper, (*copy).clone(), u32::try_from(turn).ok()?))
    }

    /// The highest number of the leases. `None`: this node lacks one of them.
    fn lease_number(&self, known: &Knowledge) -> Option<u64> {
        let holds = self
            .leases
            .iter()
            .map(|lease| known.leased.lasting(lease, known.clock.now.boot));
        let holds: Vec<_> = holds.collect::<Option<_>>()?;
        holds.iter().map(|hold| hold.number).max()
    }

    /// Records this node as the home, if it still has the leases.
    fn take_over(
        &self,
        known: &Knowledge,
        out: &mut Outbox,
        slot: &SlotKey,
        copy: &CopyRecord,
    ) -> Result<(), CopyFailure> {
        let lost =
            || CopyFailure::interruption("it has lost the connection to most voters".to_owned());
        let number = self.lease_number(known).ok_or_else(lost)?;
        let homes = self
            .group
            .homes
            .iter()
            .filter_map(|slot| known.desired.catalog.home(slot));
        let former = homes.map(|home| home.generation()).max().unwrap_or(0);
        let restore = known
            .desired
            .catalog
            .home(slot)
            .and_then(|home| home.restore.as_ref());
        // The numbers of leases grow. So if two nodes restore the slot without knowing of each other, the later one wins.
        let restore = Restore {
            generation: number.max(former.max(copy.generation).saturating_add(1)),
            first_generation: restore.map_or(0, |restore| restore.first_generation),
            taken_at: copy.taken_at,
            restored_at: copies::millis(known.clock.now.wall),
        };
        let takeover = Takeover {
            homes: self.group.homes.iter().copied().collect(),
            from: self.group.from,
            volumes: copy.volumes.clone(),
            restore,
        };
        out.request_write(&known.desired, WriteRequest::Takeover(Box::new(takeover)));
        record_trouble(&known.desired, out, slot, None);
        Ok(())
    }
}

/// The leases of all slots of a group. `None`: a slot needs none, so its task may still run on the missing node.
fn leases_of(known: &Knowledge, group: &Group) -> Option<BTreeSet<ServiceId>> {
    let leases = group.slots.iter().map(|(service, slot)| {
        lease_of(&known.desired.catalog.services().get(service)?.spec, *slot)
    });
    leases.collect()
}
