//! What only the owner of a machine can do, once the faults are over.

use std::{collections::BTreeSet, time::Duration};

use shoal_scheduler::{
    order::{Command, Order, WriteConcern},
    recovery::{Obstacle, Step},
    view::CopiesView,
};

use super::{
    Feature, Run,
    disputes::{left_behind, lone_rebel},
};
use crate::audit::Exemption;
use crate::{World, checkers::Happening};

const EVERY: Duration = Duration::from_secs(30);

impl Run<'_> {
    /// A shutdown may end after all faults were mended. The other nodes rightly wait for a reboot, and for a zone that is offline.
    fn boot_awaited(&mut self) {
        for index in 0..self.world.machines.len() {
            let (all, machine) = (&self.world.machines, &self.world.machines[index]);
            let reboots = (self.rebooting.get(&index)).is_some_and(|life| machine.life == life + 1);
            if reboots || !(all.iter()).any(|one| one.zone() == machine.zone() && one.has_agent()) {
                self.world.boot(index);
            }
        }
    }

    /// Resets machines whose admission the managers refuse, and removes nodes whose machines were wiped.
    pub(super) fn tend_machines(&mut self) {
        if self.world.now() < self.tended_at + EVERY {
            return;
        }
        self.tended_at = self.world.now();
        // Agents make views all the time. Only then do they notice since when a slot has waited.
        self.world
            .machines
            .iter_mut()
            .flat_map(|one| &mut one.peer)
            .for_each(|peer| drop(peer.view()));
        self.boot_awaited();
        for machine in outsiders(&self.world) {
            tracing::info!(
                machine = machine + 1,
                "a person resets a machine that is no member"
            );
            self.world.audit.exempts(Exemption::Reset, true);
            self.world.wipe(machine);
            self.inform_checkers(&Happening::DiskLost { machine });
        }
        self.tend_projects();
        // Only volumes and the voters of zones wait for such a node.
        if ![
            Feature::Zones,
            Feature::Copies,
            Feature::Volumes,
            Feature::Projects,
        ]
        .into_iter()
        .any(|one| self.has(one))
        {
            return;
        }
        let world = &mut self.world;
        let Some(by) = world
            .running()
            .into_iter()
            .find(|one| world.accepts_orders(*one))
        else {
            return;
        };
        start_without_lost_data(world, by);
        // An evicted node is still a member.
        let is_member = |node: &_| {
            let mut trusts = world.machines[by]
                .peer
                .iter()
                .map(|peer| peer.registry().trust());
            trusts.any(|trust| trust.key_of(node).is_some() && !trust.is_revoked(node))
        };
        let wiped = world.former_ids.keys().copied();
        for node in Vec::from_iter(wiped.filter(|node| is_member(node) && world.registries_agree()))
        {
            tracing::info!(%node, "a person removes a node whose machine was wiped");
            world.audit.exempts(Exemption::Removal, true);
            world.order(by, Order::RemoveNode { node, force: true });
        }
    }
}

/// Releases the slots that wait for data whose machine was removed, and of which no member has a copy or a replica.
fn start_without_lost_data(world: &mut World, by: usize) {
    let running = world.machines.iter().filter(|one| one.has_agent());
    let mirrored = BTreeSet::from_iter(running.flat_map(|one| one.disk.replicas.keys().cloned()));
    for zone in world.running_by_zone() {
        let Some(peer) = &mut world.machines[zone[0]].peer else {
            continue;
        };
        let (view, overview) = (peer.view(), peer.data_overview());
        let homes = view.copies.iter().filter_map(|one| one.home);
        let removed =
            BTreeSet::from_iter(homes.filter(|home| peer.registry().trust().is_revoked(home)));
        let is_lost = |copies: &&CopiesView| {
            let Some(service) = view.services.get(&copies.service) else {
                return false;
            };
            let mut own = (overview.copied.iter()).filter(|one| one.services.contains(&service.id));
            copies.kept.is_empty()
                && copies.home.is_some_and(|home| removed.contains(&home))
                && view.homes.get(&(copies.service, copies.slot)) == copies.home.as_ref()
                && view.pending.iter().any(|one| one.service == service.id)
                && own.any(|one| {
                    matches!(
                        one.step,
                        Step::Blocked(Obstacle::NoCopy | Obstacle::NoReplica)
                    )
                })
                && service
                    .spec
                    .stack()
                    .is_none_or(|app| !mirrored.contains(app))
        };
        for lost in Vec::from_iter(view.copies.iter().filter(is_lost)) {
            let spec = &view.services[&lost.service].spec;
            tracing::info!(
                service = spec.name,
                "a person starts a service without its lost data"
            );
            world.audit.exempts(Exemption::EmptyStart, true);
            let (now, mounts) = (world.now(), spec.container().mounts.iter());
            let chosen = mounts.map(|mount| (mount.source.clone(), Vec::new(), now));
            world.audit.chosen.extend(chosen);
            let order = Order::ReleaseVolume {
                service: lost.service,
                slot: lost.slot,
                force: false,
            };
            let command = match spec.is_per_zone() {
                true => Command::InZone(view.zone_of(view.this_node).to_owned(), order),
                false => order.into(),
            };
            world.command(by, command, WriteConcern::One);
        }
    }
}

/// The machines that must be reset. One that a demoted node has admitted may never hear that this node has dropped the admission.
fn outsiders(world: &World) -> BTreeSet<usize> {
    let running = world.running();
    let is_unknown = |one: &usize| {
        let id = world.machines[*one].id();
        let others = running
            .iter()
            .filter(|other| *other != one)
            .flat_map(|other| &world.machines[*other].peer);
        running.len() > 2
            && others.map(|peer| peer.registry().trust()).all(|trust| {
                trust.has_demoted() && trust.key_of(&id).is_none() && !trust.is_revoked(&id)
            })
    };
    running
        .iter()
        .copied()
        .filter(is_unknown)
        .chain(world.unadmitted())
        .chain(lone_rebel(world))
        .chain(left_behind(world))
        .collect()
}
