//! Updates never stop more slots of a service than its `Parallelism` allows, counted among nodes that see each other.
//! This holds at any moment and under all faults. In the end, no update is under way, except if it waits for a slot
//! that no node can run or that a paused node keeps. All nodes agree on the state of each update.
//!
//! Why: a service is updated in steps so that the remaining slots keep serving. Slots that the service no longer has,
//! and slots of nodes that were drained or paused meanwhile, don't count. Until its removal, a hostile member can speed
//! an update up, by claiming that it runs slots in the new version.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::{NodeId, codec};
use shoal_scheduler::{
    observed::Topic,
    peer::Peer,
    placement::Input,
    reconcile::{LocalTask, stopped},
    spec::Availability,
    task::{ServiceId, Slot, TaskId, TaskReport, TaskState},
    update::Stage,
};

use super::{Checker, demand::lacks_founder};
use crate::{World, audit::Exemption};

/// The slots that an update has stopped and that have not run since.
#[derive(Debug, Default)]
pub(super) struct Updates {
    /// The tasks on each machine that an update was seen to replace.
    replaced: BTreeMap<usize, BTreeSet<TaskId>>,
    /// The stopped slots, each with the machine that stopped it.
    down: BTreeMap<ServiceId, BTreeMap<Slot, usize>>,
}

impl Checker for Updates {
    fn name(&self) -> &'static str {
        "an update stops no more slots than its parallelism"
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let Some(peer) = &world.machines[machine].peer else {
            return Ok(());
        };
        // A job that is updated starts its runs again at once, so it doesn't count.
        let replaced = peer.local_tasks().filter(|task| {
            task.is_stopping()
                && task.report.run == 0
                && task.report.message.starts_with(stopped::FOR_UPDATE)
        });
        let known = self.replaced.entry(machine).or_default();
        let mut touched = BTreeSet::new();
        for task in replaced {
            let ran = known.insert(task.report.id) && task.report.ran_at.is_some();
            if ran && !runs_elsewhere(peer, &task.report) {
                let slots = self.down.entry(task.report.service).or_default();
                slots.insert(task.report.slot, machine);
                touched.insert(task.report.service);
            }
        }
        if self.down.is_empty() {
            return Ok(());
        }
        self.forget_what_runs(world);
        if world.trusts_hacked(machine) {
            return Ok(());
        }
        for service in touched {
            let down = self.down.get(&service).into_iter().flatten();
            // Slots that another node has stopped count only if the two see each other.
            let is_known = |(_, by): &(&Slot, &usize)| {
                let other = &world.machines[**by];
                **by == machine
                    || (peer.sees_alive(&other.id())
                        && other
                            .peer
                            .as_ref()
                            .is_none_or(|other| other.sees_alive(&peer.me())))
            };
            let is_wanted = |(slot, _): &(&Slot, &usize)| peer.wants(service, **slot);
            // The simulator can't see what a hostile member does with its slots.
            let liar = world.hacked_node();
            let is_hostile_slot =
                |slot: Slot| liar.is_some() && peer.placement().1.owner(service, slot) == liar;
            let own = &world.machines[machine];
            let spec = own
                .tasks
                .values()
                .find(|task| task.report.service == service)
                .map(|task| &task.spec);
            let down = down.filter(|(_, by)| {
                spec.is_none_or(|spec| own.shares_slots(&world.machines[**by], spec))
            });
            let down = down.filter(is_known).filter(is_wanted);
            let down = down.filter(|(slot, _)| !is_hostile_slot(**slot));
            let is_apart = |by: usize| {
                let mut others = world.machines[by].peer.iter();
                (world.links.is_cut(by, machine) || world.links.is_cut(machine, by))
                    && others.any(|other| other.template_of(service) != peer.template_of(service))
            };
            let (down, by): (Vec<Slot>, Vec<usize>) = down.map(|(slot, by)| (*slot, *by)).unzip();
            let peers = world
                .machines
                .iter()
                .filter_map(|machine| machine.peer.as_ref());
            let limits = peers.filter_map(|peer| peer.parallelism_of(service));
            // 0 means no limit.
            let limit = limits
                .map(|limit| if limit == 0 { u64::MAX } else { limit })
                .max();
            let exceeds = |slots: usize| limit.is_some_and(|limit| slots as u64 > limit);
            let near = by.into_iter().filter(|by| !is_apart(*by));
            if exceeds(down.len())
                && !world
                    .audit
                    .exempts(Exemption::CutUnnoticed, !exceeds(near.count()))
            {
                return Err(format!(
                    "an update has stopped {} slots of {service}, the last on n{}: {down:?}",
                    down.len(),
                    machine + 1,
                ));
            }
        }
        Ok(())
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let mut stages: BTreeMap<ServiceId, Stage> = BTreeMap::new();
        for (index, machine) in world.machines.iter().enumerate() {
            let Some(peer) = &machine.peer else { continue };

            for (service, stage) in peer.update_stages() {
                if stage.goes_on() && !may_wait(world, service) {
                    return Err(format!(
                        "n{}: the update of {} is {}",
                        index + 1,
                        peer.placement()
                            .0
                            .services
                            .get(&service)
                            .map_or("a service", |spec| &spec.name),
                        stage.as_str()
                    ));
                }
                let other = stages.entry(service).or_insert(stage);
                if *other != stage {
                    return Err(format!(
                        "the update of {service} is {} on one node and {} on another",
                        other.as_str(),
                        stage.as_str()
                    ));
                }
            }
        }
        Ok(())
    }
}

/// An update waits for slots that fit on no node, as on Swarm, and for slots that a paused node keeps. Only a manager can
/// record its end.
fn may_wait(world: &World, service: ServiceId) -> bool {
    let managers = Vec::from_iter(
        world
            .running()
            .into_iter()
            .filter(|one| world.accepts_orders(*one)),
    );
    let can_seal = |node: &NodeId| {
        managers
            .iter()
            .any(|one| world.machines[*one].id() == *node)
    };
    let waits_on = |peer: &Peer| {
        let (input, plan) = peer.placement();
        // Other rules judge whether a mirror should have left a worker.
        let is_on_worker = input.homes.iter().any(|(slot, home)| {
            slot.0 == service && peer.registry().trust().is_demoted(&home.node)
        });
        peer.without_a_key(&can_seal)
            .any(|waiting| waiting == service)
            || plan.pending.iter().any(|slot| slot.service == service)
            || is_kept_by_a_paused_node(&input, service)
            || input.services.get(&service).is_some_and(|spec| {
                super::demand::lacks_replica(world, service, spec)
                    || (is_on_worker && super::demand::is_of_mirrored_app(world, spec))
            })
    };
    let lacks_voters = world.machines.iter().flat_map(|one| &one.peer).any(|peer| {
        peer.placement()
            .0
            .services
            .get(&service)
            .is_some_and(|spec| lacks_founder(world, spec))
    });
    world
        .audit
        .exempts(Exemption::NoManager, managers.is_empty() || lacks_voters)
        || world.audit.exempts(
            Exemption::UpdateWaits,
            world
                .machines
                .iter()
                .flat_map(|one| &one.peer)
                .any(waits_on),
        )
}

fn is_kept_by_a_paused_node(input: &Input, service: ServiceId) -> bool {
    let paused = input.nodes.iter();
    let mut paused = paused.filter(|(_, node)| node.availability == Availability::Pause);
    paused.any(|(node, _)| {
        let mut running = input
            .running
            .get(node)
            .into_iter()
            .flat_map(|slots| slots.iter());
        running.any(|running| running.service == service)
    })
}

/// Whether another node runs the slot of this task, as far as this node knows. Then the slot stays up without the task.
fn runs_elsewhere(peer: &Peer, task: &TaskReport) -> bool {
    let is_copy = |other: &TaskReport| {
        (other.service, other.slot) == (task.service, task.slot)
            && other.state == TaskState::Running
            && other.desired < TaskState::Shutdown
    };
    let mut others = peer.roster().filter(|node| *node != peer.me());
    others.any(|node| {
        let whole = peer
            .observed()
            .get(&node, Topic::ZONE_TASKS)
            .filter(|_| peer.follows(peer.zone_of(&node)));
        let record = peer
            .observed()
            .get(&node, Topic::TASKS)
            .into_iter()
            .chain(whole)
            .max_by_key(|one| one.incarnation);
        let record = record.filter(|_| peer.sees_alive(&node));
        let tasks = record.and_then(|one| codec::decode_known::<TaskReport>(&one.body).ok());
        tasks.is_some_and(|tasks| tasks.iter().any(is_copy))
    })
}

impl Updates {
    fn forget_what_runs(&mut self, world: &World) {
        for machine in &world.machines {
            for task in machine
                .tasks
                .values()
                .filter(|task| task.is_running && !task.is_over)
            {
                if let Some(slots) = self.down.get_mut(&task.report.service) {
                    slots.remove(&task.report.slot);
                }
            }
            // If a task of the new spec has failed, its slot is down because of the failure, not because of the update.
            let tasks = machine.peer.iter().flat_map(|peer| {
                let is_new = |task: &&LocalTask| {
                    peer.template_of(task.report.service) == Some(task.report.template)
                };
                peer.local_tasks().filter(is_new)
            });
            for task in tasks {
                let has_failed = matches!(
                    task.report.state,
                    TaskState::Failed | TaskState::Rejected | TaskState::Complete
                );
                if let Some(slots) = self
                    .down
                    .get_mut(&task.report.service)
                    .filter(|_| has_failed)
                {
                    slots.remove(&task.report.slot);
                }
            }
        }
        let peers = || world.machines.iter().filter_map(|one| one.peer.as_ref());
        self.down.retain(|service, slots| {
            slots.retain(|slot, _| peers().any(|peer| peer.wants(*service, *slot)));
            !slots.is_empty()
        });
    }
}
