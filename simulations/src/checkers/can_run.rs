//! A service runs all its tasks as long as a healthy machine may run them.
//!
//! Why: other rules compare the tasks with the plan, so they miss a plan that gives up too early.

use shoal_membership::NodeId;
use shoal_scheduler::{peer::Peer, spec::Availability};

use super::{
    Checker,
    demand::{
        Shortage, electorate, has_diverged_data, has_unrelated_data, lacks_dependency,
        lacks_founder, lacks_replica, shortages,
    },
};
use crate::{Machine, World, audit::Exemption, machine::Origin};

#[derive(Debug)]
pub(super) struct CanRun;

impl Checker for CanRun {
    fn name(&self) -> &'static str {
        "what can run, runs"
    }

    fn holds_in_drills(&self) -> bool {
        true
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let Some(short) = shortages(world)
            .into_iter()
            .find(|one| !one.hosts.is_empty() && !is_excused(world, one))
        else {
            return Ok(());
        };
        Err(format!(
            "n{} is healthy, but {}",
            short.hosts[0] + 1,
            short.words(world)
        ))
    }
}

fn is_excused(world: &World, short: &Shortage<'_>) -> bool {
    let (audit, spec, host) = (&world.audit, &short.service.spec, short.hosts[0]);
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
    let lacks_key = world.machines[host].peer.iter().any(|peer| {
        peer.without_a_key(&can_seal)
            .any(|id| id == short.service.id)
    });
    let voters = electorate(world, host, spec);
    let failed = voters
        .iter()
        .map(|one| &world.machines[*one])
        .filter(|one| !one.has_agent() || one.has_sick_disk)
        .count();
    audit.exempts(Exemption::SecretLost, lacks_key)
        || audit.exempts(Exemption::NoManager, lacks_founder(world, spec))
        || audit.exempts(
            Exemption::NoMajority,
            spec.needs_lease() && failed > 0 && failed * 2 >= voters.len(),
        )
        || why_stranded(world, short).is_some_and(|why| audit.exempts(why, true))
        || audit.exempts(
            Exemption::NoReplica,
            lacks_replica(world, short.service.id, spec),
        )
        || audit.exempts(Exemption::OldData, has_only_old_data(world, short))
        || audit.exempts(
            Exemption::DependencyDown,
            lacks_dependency(world, short.service.id),
        )
}

/// Whether each host that may get data has a leftover of the volume from which the present data, if there is any, does not descend. Data that a
/// restore has replaced is not the present data, even if the machine with the restored data is lost.
fn has_only_old_data(world: &World, short: &Shortage<'_>) -> bool {
    let (spec, has_lost_machine) = (
        &short.service.spec,
        !world.former_ids.is_empty() || world.hacked_machine().is_some(),
    );
    let has_home = |peer: &Peer| {
        peer.placement().0.homes.iter().any(|(slot, home)| {
            slot.0 == short.service.id && !world.former_ids.contains_key(&home.node)
        })
    };
    let has_old_data = |host: &Machine| {
        let has_leftover = spec.container().mounts.iter().any(|mount| {
            host.contents
                .get(&mount.source)
                .is_some_and(|data| data.origin == Origin::Left)
        });
        let is_old = has_unrelated_data(world, host, spec)
            || (has_leftover && !host.peer.iter().any(has_home));
        (has_lost_machine && is_old) || has_diverged_data(world, host, short.service.id)
    };
    // No data moves to a worker, except inside its zone.
    let may_get_data = |host: &&usize| {
        spec.is_per_zone()
            || world.accepts_orders(**host)
            || !world.machines[**host].peer.iter().any(has_home)
    };
    let mut heirs = short.hosts.iter().filter(may_get_data).peekable();
    heirs.peek().is_some() && heirs.all(|host| has_old_data(&world.machines[*host]))
}

/// Why the service's data is on no host, and may not go to one by itself.
fn why_stranded(world: &World, short: &Shortage<'_>) -> Option<Exemption> {
    let spec = &short.service.spec;
    let volume = &spec.container().mounts.first()?.source;
    let area = (0..world.machines.len())
        .filter(|one| world.machines[*one].shares_slots(&world.machines[short.hosts[0]], spec));
    let data = |one: &usize| world.machines[*one].contents.get(volume);
    let mut homes = Vec::from_iter(
        area.clone()
            .filter(|one| data(one).is_some_and(|data| data.copy_of.is_none())),
    );
    let is_unwritten = homes.is_empty();
    // Data that has moved is a copy until a task writes to it.
    homes.extend(
        area.filter(|one| {
            is_unwritten && data(one).is_some_and(|data| data.origin != Origin::Left)
        }),
    );
    let view = &world.audit.views[&short.hosts[0]];
    // Data that a restore has replaced binds no task, wherever it is.
    let recorded = view
        .homes
        .iter()
        .filter(|(slot, _)| slot.0 == short.service.id);
    let recorded = Vec::from_iter(recorded.map(|(_, node)| *node));
    let is_recorded = |index: &usize| recorded.contains(&world.machines[*index].id());
    if homes.iter().any(is_recorded) {
        homes.retain(is_recorded);
    }
    let node = |index: &usize| view.nodes.get(&world.machines[*index].id());
    // Workers neither hand data over nor get any, except inside their zone.
    let is_trusted =
        |index: &usize| spec.is_per_zone() || node(index).is_some_and(|node| !node.is_demoted);
    let has_heir = short.hosts.iter().any(is_trusted);
    let why_stuck = |home: &usize| {
        let machine = &world.machines[*home];
        let has_failed = !machine.has_agent() || machine.has_lost_engine() || machine.has_sick_disk;
        let is_paused =
            node(home).is_some_and(|node| node.spec.availability == Availability::Pause);
        let is_restored = spec.copies().is_some_and(|one| one.restore_after.is_some());
        [
            (has_failed && !is_restored, Exemption::DataStranded),
            (is_paused, Exemption::HomePaused),
            (!has_heir || !is_trusted(home), Exemption::DataOfWorker),
        ]
        .into_iter()
        .find_map(|(applies, why)| (applies && !short.hosts.contains(home)).then_some(why))
    };
    let has_manager = world.running().iter().any(|one| world.accepts_orders(*one));
    homes
        .iter()
        .find_map(why_stuck)
        .or_else(|| (is_unwritten && !(has_heir && has_manager)).then_some(Exemption::DataOfWorker))
}
