//! The home's part: regular copies of its volumes, and a last one if it is sick or shuts down.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use super::{
    Jobs, Machine, Writers,
    health::Health,
    long_pauses::LongPauses,
    parting::Parting,
    record_trouble,
    round::{Round, Unrecorded},
    schedule::Schedule,
};
use crate::{
    observed::GroupReport,
    peer::{
        Knowledge, Outbox,
        orders::volume::{
            assessment::{Assessment, leases_of},
            copies,
            group::Group,
        },
    },
    reconcile::SlotKey,
    recovery::{BOOT_TIME, Step},
    spec::Copies,
    task::ServiceId,
};

/// How often a last copy is tried before the tasks go on, or the node stops.
const ATTEMPTS_MAX: u32 = 3;
/// After that, a sick node keeps its tasks for this long.
const AGAIN_AFTER: Duration = Duration::from_secs(180);
/// How often this node checks whether the fences have ended the tasks.
const PACE: Duration = Duration::from_millis(500);

/// How long a sickness is brief if a replica can take over: on a machine that boots, while the data is readable, and otherwise.
const MIRROR_PATIENCE: [Duration; 3] = [
    Duration::from_secs(60),
    Duration::from_secs(10),
    Duration::from_secs(2),
];

#[derive(Debug, Default)]
pub(super) struct Taking {
    /// The groups of this node, by the names of their snapshots.
    groups: BTreeMap<String, Held>,
    parting: Parting,
}

/// A group of volumes on this node.
#[derive(Debug)]
struct Held {
    slot: SlotKey,
    group: Group,
    generation: u64,
    schedule: Schedule,
    round: Option<Round>,
    unrecorded: Unrecorded,
    long_pauses: LongPauses,
    health: Health,
    /// Set while this node gives the data up. Then no task may write to it.
    departure: Option<Departure>,
    /// When the last copy has failed (monotonic).
    failed_at: Duration,
    report: GroupReport,
    /// Whether replicas have its writes, so that it needs no last copy.
    is_mirrored: bool,
}

#[derive(Debug)]
struct Departure {
    attempts: u32,
    /// Whether it goes on if the machine recovers, because the machine has done so before.
    is_irrevocable: bool,
    leases: Vec<ServiceId>,
}

impl Taking {
    pub(super) fn schedule_of(&mut self, name: &str) -> Option<&mut Schedule> {
        self.groups.get_mut(name).map(|held| &mut held.schedule)
    }

    pub(super) fn note_long_pause(&mut self, name: &str) {
        if let Some(held) = self.groups.get_mut(name) {
            held.long_pauses.tell();
        }
    }

    pub(super) fn current_keepers(&self, known: &Knowledge) -> BTreeMap<String, BTreeSet<NodeId>> {
        let of = |held: &Held| held.unrecorded.current_keepers(known, &held.group);
        (self.groups.iter())
            .map(|(name, held)| (name.clone(), of(held)))
            .collect()
    }

    pub(super) fn lag_of(&self, service: ServiceId) -> Option<Duration> {
        let own = self
            .groups
            .values()
            .filter(|held| held.group.slots.iter().any(|slot| slot.0 == service));
        own.filter_map(|held| held.schedule.lag).max()
    }

    /// The groups to whose volumes no task may write now.
    pub(super) fn frozen(&self) -> impl Iterator<Item = &Group> {
        self.groups
            .values()
            .filter(|held| held.departure.is_some())
            .map(|held| &held.group)
    }

    pub(super) fn owes_last_copy(&self) -> bool {
        self.groups.values().any(Held::owes_last_copy) || self.parting.owes_last_copy()
    }

    /// The leases that this node keeps until it has a last copy. If that fails, it might not get them again.
    pub(super) fn leases(&self) -> impl Iterator<Item = ServiceId> {
        let uncopied = self.groups.values().filter(|held| {
            held.report.last_copies.is_empty() && !held.report.is_unreadable && !held.is_mirrored
        });
        uncopied
            .flat_map(|held| &held.departure)
            .flat_map(|one| one.leases.iter().copied())
    }

    pub(super) fn reports(&self) -> Vec<(String, GroupReport)> {
        let notable = self
            .groups
            .iter()
            .filter(|(_, held)| held.report != GroupReport::default());
        notable
            .map(|(name, held)| (name.clone(), held.report.clone()))
            .collect()
    }

    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        machine: &Machine,
        own: &[((SlotKey, Group, Copies), Writers)],
    ) {
        self.parting.poll(known, out, jobs);
        let mut before = std::mem::take(&mut self.groups);
        for (copied @ (slot, group, settings), writers) in own {
            let name = copies::name_of(&known.desired, slot, group);
            let mut held = before
                .remove(&name)
                .unwrap_or_else(|| Held::new(known, *slot, group));
            let had_round = held.round.is_some();
            if (&held.group, held.generation) != (group, group.generation(&known.desired)) {
                held.start_over(known, out, jobs);
                record_trouble(&known.desired, out, &held.slot, None);
                (held.slot, held.group, held.generation) =
                    (*slot, group.clone(), group.generation(&known.desired));
            }
            held.is_mirrored =
                *writers == Writers::Unmounted || group.replica_on(known, &known.me()).is_some();
            held.note_health(known, jobs, machine, settings);
            held.report.is_frozen = !known.leased.frozen.is_disjoint(&group.slots);
            let departs = known.life.is_leaving()
                || (!held.report.sickness.is_empty()
                    && matches!(
                        Assessment::of(known, copied).situation.step(),
                        Step::LastCopy | Step::Restore | Step::TakeOver
                    ));
            if departs != held.departure.is_some() {
                held.start_over(known, out, jobs);
                held.departure = departs.then(|| Departure {
                    attempts: 0,
                    leases: leases_of(known, group).into_iter().flatten().collect(),
                    is_irrevocable: held.health.has_relapsed(),
                });
            }
            match departs {
                true if held.is_mirrored => {}
                false if held.report.is_frozen => held.schedule.copied_at = None,
                false if *writers == Writers::Unmounted => held.start_over(known, out, jobs),
                true => held.make_last_copy(known, out, jobs, settings, *writers),
                false => held.make_copies(known, out, jobs, settings, *writers),
            }
            if !held.is_mirrored {
                let has_begun = !had_round && held.round.is_some();
                self.parting
                    .remember(known, (slot, group, settings), !has_begun);
            }
            self.groups.insert(name, held);
        }
        for mut held in before.into_values() {
            held.start_over(known, out, jobs);
            // After a move, others would take this for a failed restore.
            if known.desired.catalog.services().contains_key(&held.slot.0) {
                record_trouble(&known.desired, out, &held.slot, None);
            }
        }
    }
}

impl Held {
    fn new(known: &Knowledge, slot: SlotKey, group: &Group) -> Self {
        let mut schedule = Schedule::default();
        schedule.restart(known.clock.now.monotonic);
        Self {
            slot,
            group: group.clone(),
            generation: group.generation(&known.desired),
            schedule,
            round: None,
            unrecorded: Unrecorded::default(),
            long_pauses: LongPauses::default(),
            health: Health::default(),
            departure: None,
            failed_at: Duration::ZERO,
            report: GroupReport::default(),
            is_mirrored: false,
        }
    }

    /// Drops the round and the last copies, because the data is or becomes different.
    fn start_over(&mut self, known: &Knowledge, out: &mut Outbox, jobs: &mut Jobs) {
        if let Some(round) = self.round.take() {
            round.cancel(out, jobs);
        }
        (self.departure, self.unrecorded) = (None, Unrecorded::default());
        self.report.last_copies.clear();
        self.report.copied_within = Duration::ZERO;
        self.schedule.restart(known.clock.now.monotonic);
    }

    fn owes_last_copy(&self) -> bool {
        self.report.last_copies.is_empty()
            && !self.report.is_unreadable
            && !self.is_mirrored
            && self
                .departure
                .as_ref()
                .is_none_or(|one| one.attempts < ATTEMPTS_MAX)
    }

    fn note_health(
        &mut self,
        known: &Knowledge,
        jobs: &mut Jobs,
        machine: &Machine,
        settings: &Copies,
    ) {
        let now = known.clock.now.monotonic;
        let faults = machine
            .faults
            .iter()
            .chain(&machine.image_faults)
            .filter(|fault| {
                fault
                    .volume
                    .as_ref()
                    .is_some_and(|name| self.group.volumes.contains_key(name))
            });
        let fault = faults.min_by_key(|fault| fault.is_readable);
        let sickness = fault
            .map(|fault| fault.words.clone())
            .or_else(|| machine.sickness(known));
        self.health.note(sickness.is_some(), now);
        self.report.is_unreadable = fault.is_some_and(|fault| !fault.is_readable);
        if !self.report.failure.is_empty() && jobs.is_due(self.failed_at + AGAIN_AFTER, now) {
            self.report.failure.clear();
        }
        if machine
            .exchanged
            .iter()
            .any(|name| self.group.volumes.contains_key(name))
        {
            "only you know which folder is the right one".clone_into(&mut self.report.failure);
        }
        if sickness.is_none()
            && self
                .departure
                .as_ref()
                .is_some_and(|one| one.is_irrevocable)
            && self.health.was_sick(jobs, now)
        {
            return;
        }
        let wait = settings.restore_after.unwrap_or_default();
        let [booting, readable, unreadable] = MIRROR_PATIENCE;
        let patience = match self.report.is_unreadable {
            true if self.is_mirrored => unreadable,
            false if self.is_mirrored && machine.is_booting => booting,
            false if self.is_mirrored => readable,
            _ if machine.is_booting => BOOT_TIME.max(wait),
            true => wait,
            false if self.health.has_relapsed() => Duration::ZERO,
            false => wait / 2,
        };
        self.report.persistence = self.health.persistence(patience, jobs, now);
        self.report.sickness = sickness.unwrap_or_default();
    }

    fn make_copies(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        settings: &Copies,
        writers: Writers,
    ) {
        let (desired, now, copied) = (
            &known.desired,
            known.clock.now.monotonic,
            (&self.slot, &self.group, settings),
        );
        let service = desired.catalog.services().get(&self.slot.0);
        let percent = service.and_then(|one| one.spec.pause_percent());
        let interval = self.schedule.interval(settings.every, percent);
        // The replicas of a mirror have all writes anyway.
        let share_for_quick = percent.filter(|_| !self.is_mirrored);
        let is_slowed = interval > settings.every;
        self.report.slowed_to = if is_slowed { interval } else { Duration::ZERO };
        self.schedule.note_writers(writers != Writers::Stopped, now);
        if self.long_pauses.poll(settings, now) {
            self.round.iter_mut().for_each(Round::ask_no_more);
        }
        if let Some(mut round) = self
            .round
            .take_if(|round| !round.advance(known, out, jobs, copied))
        {
            // A keeper that fails does not slow the rounds of the others.
            let is_served = !round.keepers().is_empty();
            if round.has_failed() && !is_served {
                self.schedule.note_cost(None);
            }
            if is_served && !round.has_failed() && round.may_pause && writers != Writers::Stopped {
                self.long_pauses.end();
            }
            let is_recorded;
            (is_recorded, self.unrecorded) =
                round.conclude(known, out, &self.group, self.schedule.has_cost());
            let has_written = round.has_written;
            if has_written {
                self.schedule.note_written();
            }
            let (made, trouble) = round.finish(known, out, copied);
            if trouble.is_some() && (made.is_empty() || !is_slowed) {
                self.schedule.retry(now);
            }
            let snapshots = made.into_iter().map(|one| one.snapshot).collect();
            self.schedule.end(snapshots, is_recorded, now);
            record_trouble(desired, out, &self.slot, trouble);
            let quick = self.schedule.quick_interval(settings, share_for_quick);
            let promise = quick
                .map(|quick| self.schedule.promise(quick))
                .unwrap_or_default();
            // Each change goes to all nodes, so it gets shorter only with a record.
            if has_written || promise.is_zero() || promise > self.report.copied_within {
                self.report.copied_within = promise;
            }
        }
        // The report would cross the uplink of a shop.
        if desired.catalog.is_fleet()
            || (self.round.is_some()
                && self
                    .schedule
                    .is_overdue(jobs, self.report.copied_within, now))
        {
            self.report.copied_within = Duration::ZERO;
        }
        let recorded = copies::copies_of_group(desired, &self.group);
        for (_, record) in &recorded {
            self.schedule.note_recorded(&record.snapshot);
        }
        let is_first = recorded.is_empty();
        self.schedule
            .note_setup(is_first && writers == Writers::SettingUp, now);
        let quick = self.schedule.quick_interval(settings, share_for_quick);
        if self.round.is_none() {
            let due = (
                self.schedule.next_at(quick.unwrap_or(interval)),
                quick.is_some(),
            );
            self.begin_round(known, jobs, (settings, writers), due, is_first);
        }
    }

    /// Begins a regular round if it is due.
    fn begin_round(
        &mut self,
        known: &Knowledge,
        jobs: &mut Jobs,
        (settings, writers): (&Copies, Writers),
        (due_at, is_quick): (Duration, bool),
        is_first: bool,
    ) {
        let now = known.clock.now.monotonic;
        let rest_until = match self.schedule.is_wanted || writers == Writers::Stopped {
            true => Duration::ZERO,
            false => self.long_pauses.rest_until(),
        };
        // A dump is worth a round without a pause.
        let has_dump = settings.before.is_some();
        if jobs.is_due(
            if has_dump {
                due_at
            } else {
                due_at.max(rest_until)
            },
            now,
        ) {
            let is_recorded = self.schedule.begin(is_first, settings.every, now) || !is_quick;
            let mut round = Round::new(known, &self.slot, &self.group);
            round.may_pause = now >= rest_until;
            self.round = Some(round.after(self.unrecorded.clone(), is_recorded));
            jobs.is_due(now + Duration::from_millis(1), now);
        }
    }

    fn make_last_copy(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        settings: &Copies,
        writers: Writers,
    ) {
        let now = known.clock.now.monotonic;
        if writers != Writers::Stopped {
            // An engine that returns may have a task that this run of the agent did not know.
            self.report.last_copies.clear();
            self.round
                .take()
                .into_iter()
                .for_each(|round| round.cancel(out, jobs));
            jobs.is_due(now + PACE, now);
            return;
        }
        if !self.owes_last_copy() {
            return;
        }
        let settings = Round::settings_at_rest(settings);
        let copied = (&self.slot, &self.group, &settings);
        self.round
            .get_or_insert_with(|| Round::new(known, &self.slot, &self.group));
        let Some(round) = self
            .round
            .take_if(|round| !round.advance(known, out, jobs, copied))
        else {
            return;
        };
        let (made, trouble) = round.finish(known, out, copied);
        tracing::info!(slot = %copies::name_of(&known.desired, &self.slot, &self.group), copies = made.len(), trouble, "the last copy of a slot's volumes has ended");
        if let Some(departure) = self.departure.as_mut().filter(|_| made.is_empty()) {
            departure.attempts += 1;
            jobs.is_due(now + PACE, now);
            if departure.attempts == ATTEMPTS_MAX {
                (self.report.failure, self.failed_at) = (trouble.unwrap_or_default(), now);
            }
        }
        self.report.last_copies = made;
    }
}
