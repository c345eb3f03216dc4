//! Once the faults have been over for a minute, no second task starts in a slot that must never run twice.
//!
//! Why: two copies of a bot send each message twice. During faults, nodes can't always know what others run. After
//! that, the old task has to stop first. A hostile member may claim that it runs any slot, so the rule does not
//! apply to runs with a hostile member.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_scheduler::task::TaskId;

use super::{Checker, Happening};
use crate::{SimTask, World, audit::Exemption};

/// For this long, nodes may still act on what they believed during the last fault.
const AFTERMATH: Duration = Duration::from_secs(60);

/// With the profile `edge`, the pause between two dials of a missing node can be this much longer.
const REDIAL_MARGIN: Duration = Duration::from_secs(84);

/// The running tasks of each machine when it was last checked.
#[derive(Debug, Default)]
pub(super) struct Alone {
    since: Option<Duration>,
    running: BTreeMap<usize, BTreeSet<TaskId>>,
}

impl Checker for Alone {
    fn name(&self) -> &'static str {
        "a task that must be alone starts after the old one has stopped"
    }

    fn heard(&mut self, world: &World, happening: &Happening) {
        if matches!(happening, Happening::Quiet) {
            self.since = Some(world.now() + AFTERMATH);
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let is_quiet = self.since.is_some_and(|since| world.now() >= since);
        if !is_quiet || world.hacked_machine().is_some() {
            return Ok(());
        }
        let now: BTreeSet<TaskId> = running(world, machine).map(|(id, _)| *id).collect();
        let Some(before) = self.running.insert(machine, now) else {
            return Ok(());
        };
        let started = running(world, machine).filter(|(id, _)| !before.contains(id));
        for (id, task) in started.filter(|(_, task)| task.spec.moves_stop_first()) {
            let slot = (task.report.service, task.report.slot);
            let is_second = |(other, copy): (&TaskId, &SimTask)| {
                other != id && (copy.report.service, copy.report.slot) == slot
            };
            let mut machines = (0..world.machines.len()).filter(|other| {
                world.machines[machine].shares_slots(&world.machines[*other], &task.spec)
            });
            if let Some(other) = machines.find(|index| {
                running(world, *index).any(is_second)
                    && !self.is_out_of_sight(world, machine, *index)
            }) {
                return Err(format!(
                    "n{} started slot {} of {}, which still runs on n{}",
                    machine + 1,
                    slot.1,
                    task.report.service_name,
                    other + 1
                ));
            }
        }
        Ok(())
    }
}

impl Alone {
    /// Whether a node can't know what another machine runs: it has dropped that one's admission, or has not found it again.
    fn is_out_of_sight(&self, world: &World, machine: usize, other: usize) -> bool {
        let Some(peer) = world.machines[machine]
            .peer
            .as_ref()
            .filter(|_| machine != other)
        else {
            return false;
        };
        let (node, trust) = (world.machines[other].id(), peer.registry().trust());
        let is_early = self
            .since
            .is_some_and(|since| world.now() < since + REDIAL_MARGIN);
        world.audit.exempts(
            Exemption::VoidWrite,
            trust.has_demoted() && trust.key_of(&node).is_none() && !trust.is_revoked(&node),
        ) || world
            .audit
            .exempts(Exemption::NotFoundYet, is_early && !peer.sees_alive(&node))
    }
}

fn running(world: &World, machine: usize) -> impl Iterator<Item = (&TaskId, &SimTask)> {
    let tasks = world.machines[machine].tasks.iter();
    tasks.filter(|(_, task)| task.is_running)
}
