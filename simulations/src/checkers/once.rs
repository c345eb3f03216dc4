//! In the end, every slot that fits on a node runs exactly once, and nothing else runs.
//!
//! Why: this is what people ordered.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::NodeId;
use shoal_scheduler::{
    payload::VolumeMove,
    peer::Peer,
    placement::Input,
    registry::kind,
    spec::Availability,
    task::{ServiceId, Slot},
};

use super::{
    Checker, Happening,
    demand::{
        has_diverged_data, has_unrelated_data, is_shunned, lacks_dependency, lacks_founder,
        lacks_replica,
    },
    forgetful::Forgetful,
};
use crate::{Machine, World, audit::Exemption};

#[derive(Debug, Default)]
pub(super) struct Once {
    forgetful: Forgetful,
}

impl Checker for Once {
    fn name(&self) -> &'static str {
        "every slot runs once"
    }

    fn withstands_lies(&self) -> bool {
        true
    }

    fn heard(&mut self, _: &World, happening: &Happening) {
        self.forgetful.heard(happening);
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let zones = world.running_by_zone();
        if zones.is_empty() {
            return Err("no agent runs".to_owned());
        }
        zones
            .iter()
            .try_for_each(|zone| self.compare(world, &world.machines[zone[0]]))
    }
}

impl Once {
    /// Compares the tasks with the plan of this machine.
    fn compare(&self, world: &World, own: &Machine) -> Result<(), String> {
        let Some(peer) = &own.peer else { return Ok(()) };
        let (input, plan) = peer.placement();
        let mut copies: BTreeMap<(ServiceId, Slot), usize> = plan
            .iter()
            .map(|(service, slot, _)| ((service, slot), 0))
            .collect();
        for machine in &world.machines {
            for task in machine
                .tasks
                .values()
                .filter(|task| task.is_running && own.shares_slots(machine, &task.spec))
            {
                *copies
                    .entry((task.report.service, task.report.slot))
                    .or_default() += 1;
            }
        }
        // The runs of a job end, so none has to run now.
        let jobs: BTreeSet<ServiceId> = peer.jobs().map(|(id, _)| id).collect();
        copies.retain(|(service, _), _| !jobs.contains(service));
        // Only managers can pass the key of a secret on, and start new voters.
        let can_seal =
            |node: &NodeId| is_alive(world, node) && !peer.registry().trust().is_demoted(node);

        let is_excused = |slot: &(ServiceId, Slot), runs: usize| {
            let (audit, liar) = (&world.audit, world.hacked_node());
            let lacks_voters = input
                .services
                .get(&slot.0)
                .is_some_and(|spec| lacks_founder(world, spec));
            // A node may start a task just before it hears that it is paused. No other node confirms that slot, so the plan
            // lacks it. If no other node can run the slot, the task stays.
            let is_kept = plan.pending_reason(slot.0, slot.1).is_some()
                && kept_by_paused(world, &input).any(|kept| kept == *slot);
            // A drained node keeps a task whose data has begun to move, even if no node can take the data any more.
            let is_stranded = input.homes.contains_key(slot)
                && input.services.get(&slot.0).is_some_and(|spec| {
                    !world.machines.iter().any(|one| {
                        let takes_data = input.nodes.get(&one.id()).is_some_and(|node| {
                            node.availability == Availability::Active && !node.is_demoted
                        });
                        takes_data
                            && one.zone() == own.zone()
                            && !has_unrelated_data(world, one, spec)
                            && !has_diverged_data(world, one, slot.0)
                            && !is_shunned(one, spec, input.services.values().map(|one| &**one))
                    })
                });
            // A worker hands no data over, even if it no longer meets the constraints.
            let is_on_worker = input
                .homes
                .get(slot)
                .and_then(|home| input.nodes.get(&home.node))
                .is_some_and(|node| node.is_demoted)
                && input
                    .services
                    .get(&slot.0)
                    .is_some_and(|spec| !spec.is_per_zone());
            // A hostile manager can let each move to it fail.
            let may_move_to_liar = runs == 1
                && input.homes.contains_key(slot)
                && liar.is_some_and(|liar| !peer.registry().trust().is_demoted(&liar));
            audit.exempts(Exemption::DataOfWorker, runs == 1 && is_on_worker)
                || audit.exempts(
                    Exemption::DataStays,
                    runs == 1
                        && (is_stranded
                            || awaits_target(
                                world,
                                peer,
                                input.homes.get(slot).map(|home| home.node),
                            )),
                )
                || audit.exempts(
                    Exemption::Hostile,
                    may_move_to_liar || (liar.is_some() && plan.owner(slot.0, slot.1) == liar),
                )
                || audit.exempts(
                    Exemption::SecretLost,
                    runs <= 1 && peer.without_a_key(&can_seal).any(|id| id == slot.0),
                )
                || audit.exempts(Exemption::NoManager, runs == 0 && lacks_voters)
                || input
                    .services
                    .get(&slot.0)
                    .filter(|_| runs == 0)
                    .is_some_and(|spec| {
                        audit.exempts(Exemption::NoReplica, lacks_replica(world, slot.0, spec))
                            || audit.exempts(
                                Exemption::DataOfWorker,
                                is_on_worker
                                    && is_stranded
                                    && spec
                                        .stack()
                                        .is_some_and(|image| audit.records.contains_key(image)),
                            )
                    })
                || audit.exempts(
                    Exemption::DependencyDown,
                    runs == 0 && lacks_dependency(world, slot.0),
                )
                || audit.exempts(Exemption::Paused, runs == 1 && is_kept)
                || audit.exempts(
                    Exemption::ServiceLost,
                    runs == 1 && self.forgetful.has_lost(world, slot.0),
                )
        };
        let wrong = copies.iter().find_map(|(slot, runs)| {
            let should = usize::from(plan.owner(slot.0, slot.1).is_some());
            (*runs != should && !is_excused(slot, *runs)).then_some((slot, runs, should))
        });
        match wrong {
            None => Ok(()),
            Some((slot, runs, should)) => Err(format!(
                "slot {} of {} runs {runs} times, not {should} ({}): {}",
                slot.1,
                (input.services.get(&slot.0))
                    .map_or_else(|| slot.0.to_string(), |one| one.name.clone()),
                match plan.owner(slot.0, slot.1) {
                    Some(owner) => format!("{} gives it to {owner}", peer.me()),
                    None => (plan.pending_reason(slot.0, slot.1))
                        .unwrap_or("it is not pending")
                        .to_owned(),
                },
                whereabouts(world, slot)
            )),
        }
    }
}

/// Whether a user has ordered a move from this home to a machine that is off. A drain does not overrule that choice.
fn awaits_target(world: &World, peer: &Peer, home: Option<NodeId>) -> bool {
    let registry = peer.registry();
    let mut orders = registry
        .of_kind("default", kind::VOLUME_MOVE)
        .filter_map(|(key, ..)| registry.read_as::<VolumeMove>(key));
    orders.any(|(order, _)| {
        order.from.parse().ok() == home
            && order
                .to
                .parse()
                .is_ok_and(|to| peer.roster().any(|node| node == to) && !is_alive(world, &to))
    })
}

/// The slots that run on paused nodes.
fn kept_by_paused<'a>(
    world: &'a World,
    input: &'a Input,
) -> impl Iterator<Item = (ServiceId, Slot)> + 'a {
    let paused = world.machines.iter().filter(|machine| {
        let node = input.nodes.get(&machine.id());
        node.is_some_and(|node| node.availability == Availability::Pause)
    });
    let tasks = paused.flat_map(|machine| machine.tasks.values());
    tasks
        .filter(|task| task.is_running)
        .map(|task| (task.report.service, task.report.slot))
}

fn is_alive(world: &World, node: &NodeId) -> bool {
    let mut running = world.running().into_iter();
    running.any(|one| world.machines[one].id() == *node)
}

/// The tasks of a slot with their machines, and the moves of its data, for the error.
fn whereabouts(world: &World, slot: &(ServiceId, Slot)) -> String {
    let machines = world.machines.iter().enumerate();
    let tasks = machines.flat_map(|(index, one)| {
        one.peer
            .iter()
            .flat_map(|peer| peer.local_tasks())
            .map(move |task| (index, &task.report))
    });
    let live =
        tasks.filter(|(_, task)| (task.service, task.slot) == *slot && !task.state.is_terminal());
    let live = live
        .map(|(index, task)| format!("n{}: {}: {}", index + 1, task.service_name, task.message));
    let peers = world.machines.iter().flat_map(|one| &one.peer);
    let moves = peers
        .flat_map(Peer::moves)
        .filter(|one| (one.report.service, one.report.slot) == *slot)
        .map(|one| one.words);
    let replicas = (1..).zip(&world.machines).flat_map(|(n, one)| {
        one.disk.replicas.values().map(move |replica| {
            format!(
                "n{n} has a replica at {:?} for {}",
                replica.header.stamp,
                replica.header.current.len()
            )
        })
    });
    let warnings = world
        .machines
        .iter()
        .flat_map(|one| &one.peer)
        .flat_map(|peer| peer.data_overview().warnings());
    Vec::from_iter(
        live.chain(BTreeSet::from_iter(moves.chain(warnings)))
            .chain(replicas),
    )
    .join(", ")
}
