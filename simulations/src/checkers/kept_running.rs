//! Once the faults have been over for a minute, no slot loses its last running task.
//!
//! Why: make before break. A task is moved only when its successor runs, so without faults there is no reason for a
//! gap. There are these exceptions:
//! - If a slot must never run twice, its task stops when the successor is ready to start.
//! - In updates, the old task stops first by default, as in Swarm. An update that was ordered during the faults may
//!   reach a node after their end.
//! - The removal of a service may arrive late, too.
//! - A shutdown that began during the faults may wait for successors for longer than a minute, and then ends without them.
//! - Singletons stop if most voters are gone for good, and tasks with data while it moves. `undisturbed` judges these.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_scheduler::{
    peer::Peer,
    reconcile::stopped,
    registry::{Key, kind},
    spec::ServiceSpec,
    task::{ServiceId, Slot, TaskId, TaskReport, TaskState},
};

use super::{Checker, Happening};
use crate::{
    World,
    runtime::{CRASHES, ENDS},
};

/// For this long, nodes may still act on what they believed during the last fault.
const AFTERMATH: Duration = Duration::from_secs(60);

type SlotKey = (ServiceId, Slot);
/// A running task: its slot, its id, and the template that it was made from.
type RunningTask = (SlotKey, TaskId, u64);

/// The running tasks of each slot, once the aftermath is over.
#[derive(Debug, Default)]
pub(super) struct KeptRunning {
    since: Option<Duration>,
    copies: BTreeMap<usize, BTreeSet<RunningTask>>,
    /// Tasks that were stopped for a good reason. They are recorded because the reason may be gone when the task has
    /// ended: the update was rolled back, the successor that was ready has failed, or the hostile member that owned the
    /// slot was removed.
    excused: BTreeSet<TaskId>,
    counts: BTreeMap<SlotKey, usize>,
    /// The machines that were shutting down when the faults ended, each with its life.
    shutting_down: BTreeMap<usize, u64>,
}

impl Checker for KeptRunning {
    fn name(&self) -> &'static str {
        "a running slot keeps running"
    }

    fn heard(&mut self, world: &World, happening: &Happening) {
        if matches!(happening, Happening::Quiet) {
            self.since = Some(world.now() + AFTERMATH);
            let machines = world.machines.iter().enumerate();
            let stopping = machines.filter(|(_, one)| one.peer.iter().any(Peer::is_stopping));
            self.shutting_down = stopping.map(|(index, one)| (index, one.life)).collect();
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        if self.since.is_none_or(|since| world.now() < since) {
            return Ok(());
        }
        if self.copies.is_empty() {
            for index in 0..world.machines.len() {
                self.look(world, index)?;
            }
        }
        self.look(world, machine)
    }
}

impl KeptRunning {
    fn look(&mut self, world: &World, machine: usize) -> Result<(), String> {
        if let Some(peer) = &world.machines[machine].peer {
            let excused = peer.local_tasks().filter(|task| {
                let (report, slot) = (&task.report, task.slot_key());
                let is_yielded = |why: &str| report.message == why && !report.state.is_terminal();
                let to_a_liar = || is_hostile_slot(world, peer, &slot);
                report.message.starts_with(stopped::FOR_UPDATE)
                    || is_removed(peer, report)
                    || self.shutting_down.get(&machine) == Some(&world.machines[machine].life)
                    || (is_yielded(stopped::FOR_OWNER) && to_a_liar())
                    || (is_yielded(stopped::FOR_SUCCESSOR)
                        && (has_successor(world, machine, &slot) || to_a_liar()))
            });
            self.excused.extend(excused.map(|task| task.report.id));
        }
        let tasks = world.machines[machine].tasks.values();
        let copy =
            |report: &TaskReport| ((report.service, report.slot), report.id, report.template);
        let now: BTreeSet<RunningTask> = tasks
            .filter(|task| task.is_running && !ends_by_itself(&task.spec))
            .filter(|task| !task.spec.is_singleton() && task.spec.container().mounts.is_empty())
            .map(|task| copy(&task.report))
            .collect();
        let before = self.copies.entry(machine).or_default();
        if *before == now {
            return Ok(());
        }
        for (slot, ..) in now.difference(before) {
            *self.counts.entry(*slot).or_default() += 1;
        }
        let gone: Vec<RunningTask> = before.difference(&now).copied().collect();
        *before = now;
        for (slot, id, template) in gone {
            let count = self.counts.entry(slot).or_default();
            *count = count.saturating_sub(1);
            let peer = world.machines[machine].peer.as_ref();
            let known = peer.and_then(|peer| peer.template_of(slot.0));
            let is_excused =
                known.is_some_and(|known| known != template) || self.excused.contains(&id);
            if *count == 0 && !is_excused && is_wanted(world, machine, &slot) {
                return Err(format!(
                    "n{} stopped the last task of slot {} of {}",
                    machine + 1,
                    slot.1,
                    slot.0
                ));
            }
        }
        Ok(())
    }
}

/// Whether a user has removed the task's service. The plan still has its slots for a moment.
fn is_removed(peer: &Peer, task: &TaskReport) -> bool {
    let entry = || {
        peer.registry()
            .entry(&Key::of(kind::SERVICE, &task.service_name))
    };
    peer.template_of(task.service).is_none() && entry().is_some()
}

/// Whether the tasks of this service end by themselves. They don't count: an update to a failing command may reach a
/// slot long after the faults, when a node has room for it at last.
fn ends_by_itself(spec: &ServiceSpec) -> bool {
    let command = spec.container().command.first();
    command.is_some_and(|command| [CRASHES, ENDS].contains(&command.as_str()))
}

/// Whether another machine has a task in this slot that is ready to start, or has started.
pub(super) fn has_successor(world: &World, machine: usize, slot: &SlotKey) -> bool {
    let own = &world.machines[machine];
    let spec = own
        .tasks
        .values()
        .find(|task| task.report.service == slot.0)
        .map(|task| &task.spec);
    let others = world.machines.iter().enumerate();
    let others = others.filter(|(index, other)| {
        *index != machine && spec.is_none_or(|spec| own.shares_slots(other, spec))
    });
    let mut tasks = others
        .filter_map(|(_, other)| other.peer.as_ref())
        .flat_map(Peer::local_tasks);
    tasks.any(|task| {
        let state = task.report.state;
        task.slot_key() == *slot && state >= TaskState::Ready && !state.is_terminal()
    })
}

/// Whether the hostile member owns the slot in this node's plan. The simulator can't see which slots that member runs.
fn is_hostile_slot(world: &World, peer: &Peer, slot: &SlotKey) -> bool {
    let liar = world.hacked_node();
    liar.is_some() && peer.placement().1.owner(slot.0, slot.1) == liar
}

/// Whether the slot should run: the plan of at least one running agent has a node for it. If the machine's own agent
/// runs, its plan must have a node for the slot, too, and this node must not be the hostile member.
///
/// A drained node stops a task that fits on no other node, and it decides so by its own plan. Other nodes may just have
/// found a node for the slot, for example after the updated service was refused everywhere. For a global service, only
/// the machine's own plan counts, because its task stops at once.
fn is_wanted(world: &World, machine: usize, slot: &SlotKey) -> bool {
    let own = world.machines[machine].peer.as_ref();
    let has_owner = |peer: &Peer| peer.placement().1.owner(slot.0, slot.1).is_some();
    if own.is_some_and(|peer| !has_owner(peer) || is_hostile_slot(world, peer, slot)) {
        return false;
    }
    let machines = match slot.1 {
        Slot::Node(_) => &world.machines[machine..=machine],
        Slot::Number(_) => &world.machines[..],
    };
    let mut peers = machines.iter().filter_map(|machine| machine.peer.as_ref());
    peers.any(has_owner)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_membership::Profile;
    use shoal_scheduler::order::Order;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn tasks_may_stop_when_the_removal_of_their_service_arrives_late() {
        let mut world = World::cluster(3, Profile::Lan, 1);
        let spec = json!({
            "Name": "web",
            "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
            "Mode": {"Global": {}},
        });
        let spec_json = spec.to_string();
        world.order(0, Order::CreateService { spec_json });
        world.run_for(SECOND * 10);
        world.links.partition(&[2], &[0, 1]);
        let view = world.machines[2].peer.as_mut().unwrap().view();
        let service = *view.services.keys().next().unwrap();
        world.order(2, Order::RemoveService { service });
        // The tasks end before their nodes have the next plan.
        world
            .machines
            .iter_mut()
            .for_each(|one| one.planning = SECOND);
        let mut checker = KeptRunning::default();
        checker.heard(&world, &Happening::Quiet);
        for tasks in [2, 0] {
            let end = world.now() + AFTERMATH * 2;
            while let Some(machine) = world.next_event(end) {
                checker.after_event(&world, machine).unwrap();
            }
            assert_eq!(world.running_tasks("web").len(), tasks);
            world.links.mend();
        }
    }

    #[test]
    fn a_node_may_stop_its_task_for_a_hostile_owner_that_is_then_removed() {
        let mut world = World::cluster(3, Profile::Lan, 1);
        world.cut_power(2);
        world.run_for(SECOND * 10);
        let spec = json!({
            "Name": "web",
            "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
            "Mode": {"Replicated": {"Replicas": 9}},
        });
        let spec_json = spec.to_string();
        world.order(0, Order::CreateService { spec_json });
        world.run_for(SECOND * 10);
        // The old task stops before any node can start the slot again.
        world.runtime.stop = SECOND * 2..=SECOND * 2;
        world.runtime.start = SECOND * 4..=SECOND * 4;
        world.boot(2);
        world.run_for(SECOND * 10);
        assert!(world.hack(2), "it runs");
        let mut checker = KeptRunning::default();
        checker.heard(&world, &Happening::Quiet);
        let (mut is_removed, end) = (false, world.now() + SECOND * 200);
        while let Some(machine) = world.next_event(end) {
            checker.after_event(&world, machine).unwrap();
            let peer = world.machines[machine].peer.as_ref();
            let yields = peer.is_some_and(|peer| {
                let mut tasks = peer.local_tasks();
                tasks.any(|task| task.report.message == stopped::FOR_OWNER)
            });
            if yields && !is_removed {
                let node = world.machines[2].id();
                world.order(0, Order::RemoveNode { node, force: true });
                is_removed = true;
            }
        }
        assert!(is_removed, "no node stopped a task");
    }
}
