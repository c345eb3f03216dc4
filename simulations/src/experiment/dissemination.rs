//! Measures the time from the order to create a service until each node knows the service, and until all its tasks run.
//! Also the time from an update until all tasks are new.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_scheduler::registry::{Key, kind};

use super::Measured;
use crate::{Machine, World, runtime::CRASHES};

/// An order that spreads through the cluster.
#[derive(Debug)]
struct Spread {
    at: Duration,
    key: Key,
    unaware: BTreeSet<usize>,
    known: Vec<Duration>,
    tasks: Rollout,
}

/// The tasks that an order asks for.
#[derive(Debug, Default)]
struct Rollout {
    at: Duration,
    name: String,
    expected: usize,
    /// The number of the update whose tasks count. `None`: all count.
    update: Option<u64>,
    /// By machine: how many of them ran when the machine was last checked.
    running: BTreeMap<usize, usize>,
    all_run: Option<Duration>,
}

impl Rollout {
    fn count(&self, machine: &Machine) -> usize {
        let of_it = machine
            .tasks
            .values()
            .filter(|task| task.is_running && task.report.service_name == self.name);
        of_it
            .filter(|task| {
                self.update.is_none_or(|number| {
                    task.spec.task_template.force_update == number
                        && task.spec.container().command != [CRASHES]
                })
            })
            .count()
    }

    fn look(&mut self, world: &World, machine: usize) {
        if self.all_run.is_some() {
            return;
        }
        let count = self.count(&world.machines[machine]);
        // Check all machines only if the number of running tasks has changed on this one.
        if self.running.insert(machine, count).unwrap_or(0) != count
            && world.runs_exactly(&self.name, self.expected)
            && world
                .machines
                .iter()
                .map(|one| self.count(one))
                .sum::<usize>()
                == self.expected
        {
            self.all_run = Some(world.now() - self.at);
        }
    }
}

/// All orders of a run.
#[derive(Debug, Default)]
pub(super) struct Dissemination {
    spreads: Vec<Spread>,
    updates: Vec<Rollout>,
}

impl Dissemination {
    /// Records an order that is about to be given.
    pub(super) fn ordered(&mut self, world: &World, name: &str, expected: u64) {
        self.spreads.push(Spread {
            at: world.now(),
            key: Key::of(kind::SERVICE, name),
            unaware: world.running().into_iter().collect(),
            known: Vec::new(),
            tasks: Rollout {
                at: world.now(),
                name: name.to_owned(),
                expected: usize::try_from(expected).unwrap_or(usize::MAX),
                ..Rollout::default()
            },
        });
    }

    pub(super) fn updated(&mut self, world: &World, name: &str, number: u64) {
        let first = self.spreads.iter().find(|one| one.tasks.name == name);
        self.updates.extend(first.map(|first| Rollout {
            at: world.now(),
            name: name.to_owned(),
            expected: first.tasks.expected,
            update: Some(number),
            ..Rollout::default()
        }));
    }

    pub(super) fn look(&mut self, world: &World, machine: usize) {
        for spread in &mut self.spreads {
            if spread.unaware.contains(&machine) {
                let peer = world.machines[machine].peer.as_ref();
                if peer.is_some_and(|peer| peer.registry().entry(&spread.key).is_some()) {
                    spread.unaware.remove(&machine);
                    spread.known.push(world.now() - spread.at);
                }
            }
            spread.tasks.look(world, machine);
        }
        self.updates
            .iter_mut()
            .for_each(|update| update.look(world, machine));
    }

    pub(super) fn conclude(&mut self, measured: &mut Measured) {
        let seconds = |time: &Duration| time.as_secs_f64();
        let known: Vec<f64> = self
            .spreads
            .iter()
            .flat_map(|one| &one.known)
            .map(seconds)
            .collect();
        let known_to_all: Vec<f64> = self
            .spreads
            .iter()
            .filter(|spread| spread.unaware.is_empty())
            .filter_map(|spread| spread.known.iter().max())
            .map(seconds)
            .collect();
        let run = self
            .spreads
            .iter()
            .filter_map(|spread| spread.tasks.all_run);
        let run: Vec<f64> = run.map(|time| time.as_secs_f64()).collect();
        let late = self
            .spreads
            .iter()
            .filter(|spread| !spread.unaware.is_empty());
        measured.measure("orders_not_known_to_all", late.count() as f64);
        measured.series("order_known_s", known);
        measured.series("order_known_to_all_s", known_to_all);
        measured.series("order_runs_s", run);
        if !self.updates.is_empty() {
            let times = Vec::from_iter(
                self.updates
                    .iter()
                    .filter_map(|one| one.all_run.as_ref())
                    .map(seconds),
            );
            measured.measure(
                "rollouts_unfinished",
                (self.updates.len() - times.len()) as f64,
            );
            measured.series("rollout_s", times);
        }
    }
}
