//! Keeps copies of volumes on other nodes, and restores one if the node with the volumes fails.
//!
//! 1. The home of a slot lets its driver store snapshots on other nodes, the keepers, and records them (`taking.rs`).
//! 2. Tasks write to the volumes only while their node has the slot's lease. So they stop on a node that is cut off.
//!    A home that is sick or shuts down stops them, makes a last copy, and reports that copy by gossip. Any other stop
//!    ends with a round, too: that of a move (`before_move.rs`), and that of removed services (`parting.rs`).
//! 3. When the [rule](crate::recovery) says so, another node gets the lease, restores the newest version, and records itself
//!    as the home, with a higher generation (`restoring.rs`). Only a node that reaches most voters can get the lease. The
//!    newest version may be a round that only its keeper knows of (`keeping.rs`), or the files that a move has left behind.
//! 4. If the old home returns, its data may be newer than the copy. It stores a snapshot of that data, and records the
//!    snapshot, so that users are told (`setting_aside.rs`). Later it asks for the data of its folders (`returning.rs`).
//!
//! A version of the data is its generation and the number of its round. Nothing here deletes data, and no rule compares the clocks
//! of two nodes.

mod before_move;
mod health;
mod keeping;
mod long_pauses;
mod pace;
mod parting;
mod restoring;
mod returning;
mod round;
mod schedule;
mod setting_aside;
mod taking;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use crate::{
    observed::DataReport,
    payload::json,
    peer::{
        Effect, Knowledge, Outbox, Ticket,
        knowledge::{Desired, Revisions, desired::copies::copy_key},
        orders::volume::{copies, group::Group, slot_for_people},
        outbox::publishing,
    },
    reconcile::SlotKey,
    recovery::{BOOT_TIME, DiskFault, Finding, OtherWriter},
    task::{ServiceId, Slot},
    volume::{CopyRecord, CopyTopic, SnapshotJob, SnapshotResult},
};

/// The maximum number of other writers that a node reports.
const WRITERS_MAX: usize = 32;

/// This node's work with copies.
#[derive(Debug, Default)]
pub(crate) struct Copying {
    jobs: Jobs,
    taking: taking::Taking,
    before_move: before_move::BeforeMove,
    keeping: keeping::Keeping,
    restoring: restoring::Restoring,
    returning: returning::Returning,
    setting_aside: setting_aside::SettingAside,
    machine: Machine,
}

/// The state of the tasks that write to a group of volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writers {
    Stopped,
    /// One of them has not been healthy yet.
    SettingUp,
    Running,
    /// The volumes are in a mirror that is not mounted here.
    Unmounted,
}

/// What the driver has found out about this machine.
#[derive(Debug, Default)]
struct Machine {
    faults: Vec<DiskFault>,
    /// The same for the images of mirrored volumes.
    image_faults: Vec<DiskFault>,
    exchanged: BTreeSet<String>,
    other_writers: Vec<OtherWriter>,
    reboots: bool,
    health: health::Health,
    was_healthy: bool,
    /// Whether it has booted a short while ago, and its engine may still be starting.
    is_booting: bool,
}

impl Machine {
    fn sickness(&self, known: &Knowledge) -> Option<String> {
        let fault = self.faults.iter().find(|fault| fault.volume.is_none());
        fault
            .map(|fault| fault.words.clone())
            .or_else(|| known.config.facts.engine_sickness())
    }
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

    pub(crate) fn note(&mut self, finding: Finding) {
        match finding {
            Finding::DiskFaults(faults) => self.machine.faults = faults,
            Finding::OtherWriters(writers) => self.machine.other_writers = writers,
            Finding::Exchanged(volumes) => self.machine.exchanged = volumes,
            Finding::Image(..)
            | Finding::Measured(_)
            | Finding::Drilled(_)
            | Finding::Maintained(_)
            | Finding::Gate(_)
            | Finding::SetAside { .. }
            | Finding::Updates(..) => {}
            Finding::Reboots => self.machine.reboots = true,
            Finding::Paused(name, pause) => {
                if let Some(schedule) = self.taking.schedule_of(&name) {
                    schedule.note_pause(pause);
                }
            }
            Finding::Cost(name, cost) => {
                if let Some(schedule) = self.taking.schedule_of(&name) {
                    schedule.note_cost(Some(cost));
                }
            }
            Finding::PausedTooLong(name) => self.taking.note_long_pause(&name),
            Finding::Kept(name, round) => self.keeping.note(name, round),
            Finding::Departures(all) => self.returning.departures = all,
            Finding::CopyWanted(name) => {
                if let Some(schedule) = self.taking.schedule_of(&name) {
                    schedule.is_wanted = true;
                }
            }
        }
    }

    /// Data may return to its old home in a mirror, before that node has set aside what a restore has replaced.
    pub(crate) fn note_set_aside(
        known: &Knowledge,
        out: &mut Outbox,
        service: &str,
        snapshot: String,
    ) {
        let catalog = &known.desired.catalog;
        let slot = (catalog.service_named(service)).map(|one| (one.record.id, Slot::Number(1)));
        let is_restored = |slot: &SlotKey| {
            catalog
                .home(slot)
                .is_some_and(|home| home.restore.is_some())
        };
        if let Some(slot) = slot.filter(is_restored) {
            record_set_aside(known, out, &slot, snapshot);
        }
    }

    /// Whether the home of any data has failed.
    pub(crate) fn has_orphans(&self) -> bool {
        self.restoring.has_orphans()
    }

    /// Whether a finding says that the fault of a volume is gone.
    pub(crate) fn mends_volume(&self, finding: &Finding) -> bool {
        let Finding::DiskFaults(left) = finding else {
            return false;
        };
        self.machine
            .faults
            .iter()
            .any(|old| old.volume.is_some() && left.iter().all(|one| one.volume != old.volume))
    }

    /// See [`Footprint::lag`](crate::capacity::Footprint::lag).
    pub(super) fn lag_of(&self, service: ServiceId) -> Option<Duration> {
        self.taking.lag_of(service)
    }

    /// For each group of this node, by its name: the keepers that have its last round.
    pub(crate) fn current_keepers(&self, known: &Knowledge) -> BTreeMap<String, BTreeSet<NodeId>> {
        self.taking.current_keepers(known)
    }

    /// The groups that get their last copy, or have it. No task may write to their volumes.
    pub(super) fn frozen(&self) -> impl Iterator<Item = &Group> {
        self.taking.frozen()
    }

    /// Whether the move of a group, whose tasks have stopped, need not wait for its copies any more.
    pub(super) fn lets_move(&self, known: &Knowledge, group: &Group) -> bool {
        self.before_move.is_done(known, group)
    }

    /// The leases that this node needs for restores and last copies.
    pub(super) fn leases(&self) -> impl Iterator<Item = ServiceId> + '_ {
        self.restoring.leases().chain(self.taking.leases())
    }

    /// When to call [`Self::poll`] again at the latest (monotonic).
    pub(super) const fn look_again_at(&self) -> Option<Duration> {
        self.jobs.wakes_at
    }

    /// Takes the steps that are possible now. `writers`: `None` if a group of this node must get no regular copy now.
    /// `stopped`: the group whose tasks have stopped for a move.
    pub(super) fn poll(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        mirroring: &super::mirroring::Mirroring,
        stopped: Option<&Group>,
        writers: impl Fn(&Knowledge, &Group) -> Option<Writers>,
    ) {
        self.jobs.wakes_at = None;
        self.machine.image_faults = mirroring.faults();
        let (now, sickness) = (known.clock.now, self.machine.sickness(known));
        self.machine.was_healthy |= sickness.is_none();
        self.machine.is_booting = !self.machine.was_healthy && now.boot < BOOT_TIME;
        self.machine.health.note(
            sickness.is_some() && !self.machine.is_booting,
            now.monotonic,
        );
        let is_able = !known.desired.was_removed
            && (!known.desired.is_demoted() || known.desired.catalog.uses_zones());
        let groups = match is_able {
            true => copies::copied_groups(&known.desired),
            false => Vec::new(),
        };
        // A lost engine is among the node's facts, too. Only restores need to hear of it while the disk has failed.
        let tells_health = !groups.is_empty() || !self.machine.faults.is_empty();
        let (own, mut others): (Vec<_>, Vec<_>) = groups
            .into_iter()
            .filter(|(slot, ..)| known.desired.may_keep_data(&known.me(), slot.0))
            .partition(|(_, group, _)| group.from == known.me());
        let moving = own.iter().find(|one| Some(&one.1) == stopped).cloned();
        let own = Vec::from_iter(own.into_iter().filter_map(|copied| {
            let writers = if mirroring.withholds(&copied.1) {
                Writers::Unmounted
            } else {
                writers(known, &copied.1)?
            };
            Some((copied, writers))
        }));
        let stays = known.life.stopping.is_none();
        others.retain(|_| stays);
        self.taking
            .poll(known, out, &mut self.jobs, &self.machine, &own);
        self.before_move
            .poll(known, out, &mut self.jobs, stopped, moving.as_ref());
        self.restoring
            .poll(known, out, &mut self.jobs, &self.keeping, &others);
        let is_saving = |slot: &SlotKey| self.setting_aside.is_busy_with(slot);
        self.returning
            .poll(known, out, &mut self.jobs, &others, is_saving);
        let in_use = own.iter().map(|((_, group, _), _)| group);
        let left_behind = self.before_move.left_behind(known, in_use, &others);
        if is_able && stays && sickness.is_none() {
            let is_restored_here = |slot: &SlotKey| self.restoring.is_busy_with(slot);
            self.setting_aside
                .poll(known, out, &mut self.jobs, is_restored_here);
            // Whatever has failed here before, such as a copy before the data moved away, matters no longer.
            for (slot, ..) in &others {
                if !is_restored_here(slot) && !self.setting_aside.is_busy_with(slot) {
                    record_trouble(&known.desired, out, slot, None);
                }
            }
        }
        known.life.owes_last_copy = self.taking.owes_last_copy() || mirroring.is_primary();
        let report = DataReport {
            sickness: sickness.filter(|_| tells_health).unwrap_or_default(),
            was_sick: tells_health && self.machine.health.was_sick(&mut self.jobs, now.monotonic),
            reboots: self.machine.reboots,
            has_bad_disk: self
                .machine
                .faults
                .iter()
                .any(|fault| fault.volume.is_none()),
            groups: [self.taking.reports(), left_behind].concat(),
            images: mirroring.reports(known),
            other_writers: self
                .machine
                .other_writers
                .iter()
                .take(WRITERS_MAX)
                .map(|one| (one.service, one.container.clone()))
                .collect(),
        };
        publishing::data_changed(known, out, report);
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
