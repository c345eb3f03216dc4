//! Compares what users have ordered with what the machines run. It knows neither plans nor voters.

use std::collections::{BTreeMap, BTreeSet};

use shoal_scheduler::{
    peer::Peer,
    spec::{Availability, ServiceSpec, zone},
    task::{ServiceId, Slot},
    view::ServiceView,
};

use crate::{Machine, World};

/// A service that runs fewer tasks than it should, in the cluster or in one zone.
pub(super) struct Shortage<'a> {
    pub(super) service: &'a ServiceView,
    /// The running machines there.
    pub(super) machines: Vec<usize>,
    /// Those of them that are healthy and take tasks.
    pub(super) hosts: Vec<usize>,
}

impl Shortage<'_> {
    /// Names the service, with the reasons that users see.
    pub(super) fn words(&self, world: &World) -> String {
        let (view, id) = (&world.audit.views[&self.machines[0]], self.service.id);
        let pending = view
            .pending
            .iter()
            .filter(|one| one.service == id)
            .map(|one| &one.reason);
        let tasks = view
            .tasks
            .values()
            .filter(|task| task.report.service == id && !task.report.state.is_terminal());
        let words = BTreeSet::from_iter(pending.chain(tasks.map(|task| &task.report.message)));
        format!("{} lacks a task: {words:?}", self.service.spec.name)
    }
}

pub(super) fn shortages(world: &World) -> Vec<Shortage<'_>> {
    let Some(view) = world
        .audit
        .views
        .values()
        .max_by_key(|view| view.services.len())
    else {
        return Vec::new();
    };
    let is_host = |index: &usize| {
        let machine = &world.machines[*index];
        let is_active = view
            .nodes
            .get(&machine.id())
            .is_some_and(|node| node.spec.availability == Availability::Active);
        is_active && !machine.has_lost_engine() && !machine.has_sick_disk
    };
    let mut all = Vec::new();
    for service in view
        .services
        .values()
        .filter(|one| one.spec.container().command == ["serve"])
    {
        let mut areas: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for index in world.running() {
            areas
                .entry(world.machines[index].area(&service.spec))
                .or_default()
                .push(index);
        }
        // A constraint keeps such services out of the head office.
        areas.remove(&Some(zone::DEFAULT));
        for machines in areas.into_values() {
            let hosts = Vec::from_iter(machines.iter().copied().filter(is_host).filter(|one| {
                !is_shunned(
                    &world.machines[*one],
                    &service.spec,
                    view.services.values().map(|one| &*one.spec),
                )
            }));
            let able = machines
                .iter()
                .map(|index| &world.machines[*index])
                .filter(|one| !one.has_sick_disk || service.spec.copies().is_none());
            let tasks = able
                .flat_map(|one| one.tasks.values())
                .filter(|task| task.is_running && task.report.service == service.id);
            let slots = BTreeSet::from_iter(tasks.map(|task| task.report.slot));
            let is_short = match service.spec.mode.is_global() {
                true => hosts
                    .iter()
                    .any(|host| !slots.contains(&Slot::Node(world.machines[*host].id()))),
                false => (1..=service.spec.mode.slots())
                    .any(|number| !slots.contains(&Slot::Number(number))),
            };
            all.extend(is_short.then_some(Shortage {
                service,
                machines,
                hosts,
            }));
        }
    }
    all
}

/// The members that may vote on the lease of a service on this machine.
pub(super) fn electorate(world: &World, machine: usize, spec: &ServiceSpec) -> Vec<usize> {
    let own = &world.machines[machine];
    let may_vote = |index: &usize| {
        let other = &world.machines[*index];
        let is_manager = || {
            own.peer
                .as_ref()
                .is_some_and(|peer| !peer.registry().trust().is_demoted(&other.id()))
        };
        other.is_member
            && other.zone() == own.area(spec).unwrap_or(zone::DEFAULT)
            && (spec.is_per_zone() || is_manager())
    };
    (0..world.machines.len()).filter(may_vote).collect()
}

/// Whether a person has given a zone new voters by removing at least half of the old ones, although one of these two
/// machines is among them, and still runs out of the other's reach.
pub(super) fn is_given_up(world: &World, one: usize, other: usize, spec: &ServiceSpec) -> bool {
    let voters = electorate(world, one, spec);
    let is_removed = |index: &&usize| world.machines[**index].is_condemned;
    spec.is_per_zone()
        && is_removed(&&one) != is_removed(&&other)
        && (world.links.is_cut(one, other) || world.links.is_cut(other, one))
        && voters.iter().filter(is_removed).count() * 2 >= voters.len()
}

/// Whether a machine has data in the service's volume, and no other machine has gone on with that data.
pub(super) fn has_unrelated_data(world: &World, machine: &Machine, spec: &ServiceSpec) -> bool {
    spec.container().mounts.iter().any(|mount| {
        let others = world
            .machines
            .iter()
            .filter(|other| other.id() != machine.id());
        let mut live = others
            .filter_map(|other| other.contents.get(&mount.source))
            .filter(|data| data.copy_of.is_none());
        machine.contents.get(&mount.source).is_some_and(|own| {
            own.copy_of.is_some() && live.all(|data| data.writes.first() != own.writes.first())
        })
    })
}

/// Whether a machine that is not the service's home has writes that no other machine has. No move may replace them. The
/// rule about data judges whether they were allowed.
pub(super) fn has_diverged_data(world: &World, machine: &Machine, service: ServiceId) -> bool {
    let Some((input, _)) = machine.peer.as_ref().map(|peer| peer.placement()) else {
        return false;
    };
    let mut homes = input
        .homes
        .iter()
        .filter(|(slot, _)| slot.0 == service)
        .peekable();
    let is_elsewhere = homes.peek().is_some() && homes.all(|(_, home)| home.node != machine.id());
    let specs = input.services.get(&service).into_iter();
    let mut mounts = specs.flat_map(|spec| &spec.container().mounts);
    is_elsewhere
        && mounts.any(|mount| {
            let all = world
                .machines
                .iter()
                .filter_map(|one| one.contents.get(&mount.source));
            machine.contents.get(&mount.source).is_some_and(|own| {
                own.copy_of.is_none()
                    && all
                        .filter(|data| data.writes.starts_with(&own.writes))
                        .count()
                        == 1
            })
        })
}

/// Whether a constraint keeps a service of the same stack away from this machine. Those services share their volume.
pub(super) fn is_shunned<'a>(
    machine: &Machine,
    spec: &ServiceSpec,
    mut all: impl Iterator<Item = &'a ServiceSpec>,
) -> bool {
    let constraint = format!("node.id!={}", machine.id());
    all.any(|one| {
        one.stack() == spec.stack()
            && one
                .task_template
                .placement
                .constraints
                .contains(&constraint)
    })
}

/// Whether a service depends on one that no node can run. A cycle is no excuse, because its slots have owners.
pub(super) fn lacks_dependency(world: &World, service: ServiceId) -> bool {
    let mut peers = world.machines.iter().flat_map(|one| &one.peer);
    peers.any(|peer| {
        let (input, plan) = peer.placement();
        let named = |name: &str| input.services.iter().find(|(_, one)| one.name == name);
        input.services.get(&service).is_some_and(|spec| {
            let dependencies = spec.dependencies();
            let mut found = dependencies.iter().filter_map(|one| one.find(spec, named));
            found.any(|(id, _)| plan.pending_reason(*id, Slot::Number(1)).is_some())
        })
    })
}

/// Whether no manager can start new voters for a service. For those of a zone, it must be one that other zones can dial.
pub(super) fn lacks_founder(world: &World, spec: &ServiceSpec) -> bool {
    let can_found = |one: usize| {
        world.accepts_orders(one) && !(spec.is_per_zone() && world.machines[one].is_behind_nat)
    };
    spec.needs_lease() && !world.running().into_iter().any(can_found)
}

/// Whether a service's data is in a mirror of which no running manager has a current replica, or has not got there before its
/// home was lost or demoted.
pub(super) fn lacks_replica(world: &World, service: ServiceId, spec: &ServiceSpec) -> bool {
    let Some(image) = spec.stack() else {
        return false;
    };
    let home_for = |one: usize| {
        Some(
            world.machines[one]
                .peer
                .as_ref()?
                .data_of(service, Slot::Number(1))?
                .0,
        )
    };

    let is_lost = |home| {
        world
            .running()
            .into_iter()
            .all(|one| world.machines[one].id() != home || !world.accepts_orders(one))
    };
    let has_lost_home = || (world.running().into_iter().filter_map(home_for)).any(is_lost);
    let Some(latest) = world
        .audit
        .records
        .get(image)
        .filter(|one| !one.volumes.is_empty())
    else {
        return is_of_mirrored_app(world, spec) && has_lost_home();
    };
    let is_left_out = |peer: &Peer| {
        let services = peer.placement().0.services;
        let mirrored = services.values().filter(|one| one.mirror() == Some(image));
        let mut mounts = mirrored.flat_map(|one| &one.container().mounts);
        mounts.any(|mount| !latest.volumes.contains_key(&mount.source))
    };
    if (world.machines.iter().flat_map(|one| &one.peer)).any(is_left_out) && has_lost_home() {
        return true;
    }
    let is_current = |machine: &Machine| {
        machine
            .disk
            .replicas
            .get(image)
            .is_some_and(|one| one.header.is_current_on(machine.id(), latest))
    };
    !world
        .running()
        .into_iter()
        .any(|one| world.accepts_orders(one) && is_current(&world.machines[one]))
}

/// Whether any service of its stack asks for a mirror. Their data stays together.
pub(super) fn is_of_mirrored_app(world: &World, spec: &ServiceSpec) -> bool {
    let mut peers = world.machines.iter().flat_map(|one| &one.peer);
    spec.stack().is_some()
        && peers.any(|peer| {
            peer.placement()
                .0
                .services
                .values()
                .any(|one| one.mirror() == spec.stack())
        })
}
