//! Measures how long slots were without a task, how many tasks one slot had at the same time, and how many tasks were
//! started.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_scheduler::spec::zone;
use shoal_scheduler::task::{Slot, TaskId};

use super::Measured;
use crate::{
    World,
    plan::{Measure, Plan},
};

/// The slots of a service.
#[derive(Debug)]
struct Service {
    expected: u64,
    copies: BTreeMap<Place, usize>,
    /// The time up to which the missing slots are counted.
    counted_at: Duration,
    /// The seconds without a task, summed over all slots. They count from the moment at which all slots ran for the
    /// first time.
    missing_s: f64,
    has_run: bool,
    /// Since when a fault has left a slot without a task, and how many seconds each earlier outage took.
    lacks_since: Option<Duration>,
    outages_s: Vec<f64>,
    copies_max: usize,
    started: u64,
}

/// The slots of all services.
#[derive(Debug)]
pub(super) struct Availability {
    is_wanted: bool,
    services: BTreeMap<String, Service>,
    running: BTreeMap<usize, BTreeSet<TaskId>>,
    /// The service and the slot of each running task. They are kept here because a wiped machine has lost its tasks.
    slots: BTreeMap<TaskId, (String, Place)>,
    begin: Duration,
}

impl Availability {
    pub(super) fn new(plan: &Plan, now: Duration) -> Self {
        Self {
            is_wanted: [Measure::Availability, Measure::Healing]
                .iter()
                .any(|one| plan.measure.contains(one)),
            services: BTreeMap::new(),
            running: BTreeMap::new(),
            slots: BTreeMap::new(),
            begin: now,
        }
    }

    /// Records a service that is about to be ordered.
    pub(super) fn ordered(&mut self, name: &str, expected: u64) {
        let service = Service {
            expected,
            copies: BTreeMap::new(),
            counted_at: self.begin,
            missing_s: 0.0,
            has_run: false,
            lacks_since: None,
            outages_s: Vec::new(),
            copies_max: 0,
            started: 0,
        };
        self.services.insert(name.to_owned(), service);
    }

    pub(super) fn look(&mut self, world: &World, machine: usize) {
        if !self.is_wanted {
            return;
        }
        let tasks = &world.machines[machine].tasks;
        let now: BTreeSet<TaskId> = tasks
            .iter()
            .filter(|(_, task)| task.is_running)
            .map(|(id, _)| *id)
            .collect();
        let before = self.running.entry(machine).or_default();
        if *before == now {
            return;
        }
        let changes: Vec<(TaskId, bool)> = now
            .difference(before)
            .map(|id| (*id, true))
            .chain(before.difference(&now).map(|id| (*id, false)))
            .collect();
        *before = now;
        for (id, runs) in changes {
            let slot = match runs {
                true => tasks.get(&id).map(|task| {
                    (
                        task.report.service_name.clone(),
                        (
                            task.report.slot,
                            task.spec
                                .is_per_zone()
                                .then(|| zone::of(&world.machines[machine].labels).to_owned()),
                        ),
                    )
                }),
                false => self.slots.remove(&id),
            };
            let Some((name, slot)) = slot else { continue };
            if let Some(service) = self.services.get_mut(&name) {
                service.change(slot.clone(), runs, world.now());
            }
            if runs {
                self.slots.insert(id, (name, slot));
            }
        }
    }

    /// Records that a fault has just hit this machine. An outage begins for each service that now lacks a task.
    pub(super) fn record_fault(&mut self, world: &World, machine: usize) {
        self.look(world, machine);
        for service in self.services.values_mut() {
            if service.has_run && service.running() < service.expected {
                service.lacks_since.get_or_insert(world.now());
            }
        }
    }

    /// Reports how long each outage of a service took.
    pub(super) fn healing(&self, measured: &mut Measured) {
        let services = || self.services.values();
        measured.measure(
            "services_not_healed",
            services().filter(|one| one.lacks_since.is_some()).count() as f64,
        );
        measured.series(
            "healed_s",
            services().flat_map(|one| &one.outages_s).copied().collect(),
        );
    }

    pub(super) fn conclude(&mut self, now: Duration, measured: &mut Measured) {
        let services = self.services.values_mut();
        let (mut missing, mut started, mut expected, mut most) = (0.0, 0, 0, 0);
        for service in services {
            service.pass(now);
            missing += service.missing_s;
            started += service.started;
            expected += service.expected;
            most = most.max(service.copies_max);
        }
        measured.measure("slot_seconds_without_task_s", missing);
        measured.measure("tasks_started", started as f64);
        measured.measure(
            "tasks_started_per_slot",
            started as f64 / expected.max(1) as f64,
        );
        measured.measure("copies_max", most as f64);
    }
}

impl Service {
    /// The number of slots that have a task.
    fn running(&self) -> u64 {
        self.copies.values().filter(|copies| **copies > 0).count() as u64
    }

    /// Adds the time since the last change for each slot without a task.
    fn pass(&mut self, now: Duration) {
        let running = self.running();
        let missing = self.expected.saturating_sub(running);
        if self.has_run {
            let passed = now.saturating_sub(self.counted_at).as_secs_f64();
            self.missing_s += missing as f64 * passed;
        }
        self.has_run |= missing == 0;
        self.counted_at = now;
    }

    fn change(&mut self, slot: Place, runs: bool, now: Duration) {
        self.pass(now);
        let copies = self.copies.entry(slot).or_default();
        match runs {
            true => {
                *copies += 1;
                self.started += 1;
            }
            false => *copies = copies.saturating_sub(1),
        }
        self.copies_max = self.copies_max.max(*copies);
        // If all slots run for the first time, missing slots count from now on.
        let running = self.running();
        self.has_run |= running >= self.expected;
        if running >= self.expected {
            self.outages_s.extend(
                self.lacks_since
                    .take()
                    .map(|since| (now - since).as_secs_f64()),
            );
        }
    }
}

/// A slot, and its zone if each zone has one of its own.
type Place = (Slot, Option<String>);
