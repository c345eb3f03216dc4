//! Lets the time of a replay pass, and reports the deaths that nodes find and the tasks that they start.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_scheduler::task::{Slot, TaskId};

use super::{
    happening::{Ending, Happening},
    stage::{BEGINNING, RETRY, Stage},
};
use crate::SimTask;

type Report<'a> = &'a mut dyn FnMut(Duration, Happening);

/// Remembers what has been reported, so that only changes are reported.
pub(super) struct Watcher {
    /// The tasks that had not ended on each machine after its last event, with their slots.
    tasks: Vec<BTreeMap<TaskId, String>>,
    /// The node that runs each slot of a replicated service, or that ran it last.
    holders: BTreeMap<String, usize>,
    /// The pairs of nodes of which the first has found the second dead, or has not met it yet.
    apart: BTreeSet<(usize, usize)>,
}

impl Watcher {
    pub(super) fn new(stage: &mut Stage<'_>) -> Self {
        stage.world.takes_notes = true;
        let nodes = stage.world.machines.len();
        let pairs = (0..nodes).flat_map(|by| (0..nodes).map(move |about| (by, about)));
        let is_apart =
            |(by, about): &(usize, usize)| stage.on.contains(by) && !stage.on.contains(about);
        let mut watcher = Self {
            tasks: vec![BTreeMap::new(); nodes],
            holders: BTreeMap::new(),
            apart: pairs.filter(is_apart).collect(),
        };
        // Visit the nodes that are off first. Their slots run elsewhere by now, and `holders` keeps the last node.
        let (on, off): (Vec<usize>, Vec<usize>) =
            (0..nodes).partition(|node| stage.on.contains(node));
        for node in off.into_iter().chain(on) {
            watcher.report_tasks(stage, node, &mut |_, _| {});
        }
        watcher
    }

    /// Runs the world until this virtual time.
    pub(super) fn run_until(&mut self, stage: &mut Stage<'_>, until: Duration, report: Report<'_>) {
        while stage.world.now() < until {
            let step = match stage.has_retries() {
                true => until.min(stage.world.now() + RETRY),
                false => until,
            };
            while let Some(node) = stage.world.next_event(step) {
                self.report_notices(stage, report);
                self.report_tasks(stage, node, report);
            }
            stage.retry();
        }
    }

    fn report_notices(&mut self, stage: &mut Stage<'_>, report: Report<'_>) {
        let names = &stage.script.names;
        for notice in stage.world.notices.drain(..) {
            let (by, node) = (names[notice.by].clone(), names[notice.about].clone());
            let (at, pair) = (
                notice.at.saturating_sub(BEGINNING),
                (notice.by, notice.about),
            );
            if !notice.is_alive {
                self.apart.insert(pair);
                report(at, Happening::Down { by, node });
            } else if self.apart.remove(&pair) {
                report(at, Happening::Up { by, node });
            }
        }
    }

    fn report_tasks(&mut self, stage: &Stage<'_>, node: usize, report: Report<'_>) {
        let (tasks, names) = (&stage.world.machines[node].tasks, &stage.script.names);
        let live = || tasks.values().filter(|task| !task.is_over);
        let ids = || live().map(|task| &task.report.id);
        if ids().eq(self.tasks[node].keys()) {
            return;
        }
        let slot_of = |task: &SimTask| slot_name(&task.spec.name, task.report.slot);
        let at = stage.world.now().saturating_sub(BEGINNING);
        let now = live().map(|task| (task.report.id, slot_of(task)));
        let known = std::mem::replace(&mut self.tasks[node], now.collect());
        for task in live().filter(|task| !known.contains_key(&task.report.id)) {
            let slot = slot_of(task);
            let is_here = known.values().any(|before| *before == slot);
            let before = match task.report.slot {
                Slot::Number(_) => self.holders.insert(slot.clone(), node),
                Slot::Node(_) => None,
            };
            let from = before.filter(|from| *from != node && !is_here);
            let from = from.map(|from| names[from].clone());
            let on = names[node].clone();
            report(at, Happening::Start { slot, on, from });
        }
        let ended = known
            .iter()
            .filter(|(id, _)| !self.tasks[node].contains_key(id));
        for (_, slot) in ended {
            // If another copy of the slot goes on, the slot is there now.
            let runs = |other: &usize| {
                let mut tasks = self.tasks[*other].iter();
                let machine = &stage.world.machines[*other];
                tasks.any(|(id, of)| {
                    of == slot && machine.tasks.get(id).is_some_and(|task| !task.is_over)
                })
            };
            if let Some(other) = (0..names.len()).find(runs)
                && let Some(holder) = self.holders.get_mut(slot)
                && std::mem::replace(holder, other) == node
                && other != node
            {
                let (slot, on) = (slot.clone(), names[other].clone());
                report(at, Happening::Stays { slot, on });
            }
        }
    }
}

/// Describes the cluster as it is now.
pub(super) fn ending(mut stage: Stage<'_>) -> Ending {
    let warnings = stage.script.warnings.iter().chain(&stage.orders.warnings);
    let mut ending = Ending {
        warnings: warnings.cloned().collect(),
        ..Ending::default()
    };
    for (name, machine) in stage.script.names.iter().zip(&stage.world.machines) {
        let running = machine.tasks.values().filter(|task| task.is_running);
        let mut slots: Vec<_> = running
            .map(|task| (&task.spec.name, task.report.slot))
            .collect();
        slots.sort();
        for (service, slot) in slots {
            ending
                .running
                .entry(name.clone())
                .or_default()
                .push(slot_name(service, slot));
        }
    }
    let world = &mut stage.world;
    let manager = (0..world.machines.len()).find(|node| world.accepts_orders(*node));
    if let Some(view) = manager.and_then(|node| Some(world.machines[node].peer.as_mut()?.view())) {
        let pending = view.pending.iter().filter_map(|one| {
            let service = &view.services.get(&one.service)?.spec.name;
            Some((slot_name(service, one.slot), one.reason.clone()))
        });
        ending.pending = pending.collect();
    }
    ending
}

fn slot_name(service: &str, slot: Slot) -> String {
    match slot {
        Slot::Number(number) => format!("{service}.{number}"),
        Slot::Node(_) => service.to_owned(),
    }
}
