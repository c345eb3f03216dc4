//! Faults that hit a whole zone, or only a machine's engine or disk.

use rand::{RngExt, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

use super::{Run, faults::Fault};
use crate::{World, checkers::Happening};

/// One of these machines. Those that write to volumes are more likely.
pub(super) fn target(world: &World, machines: &[usize], rng: &mut ChaCha8Rng) -> Option<usize> {
    let is_home = |one: &usize| {
        world.machines[*one]
            .contents
            .values()
            .any(|data| data.copy_of.is_none())
    };
    let homes = Vec::from_iter(machines.iter().copied().filter(is_home));
    match !homes.is_empty() && rng.random_bool(0.4) {
        true => homes.choose(rng).copied(),
        false => machines
            .get(rng.random_range(0..machines.len().max(1)))
            .copied(),
    }
}

/// The machines in the zone of this one.
pub(super) fn zone_of(world: &World, machine: usize) -> Vec<usize> {
    let all = 0..world.machines.len();
    all.filter(|one| world.machines[*one].zone() == world.machines[machine].zone())
        .collect()
}

pub(super) fn isolate(world: &mut World, machines: &[usize]) {
    let others = Vec::from_iter((0..world.machines.len()).filter(|one| !machines.contains(one)));
    world.links.partition(machines, &others);
}

impl Run<'_> {
    /// Makes a power cut or one of [`Fault::of`] happen to a machine or to its zone.
    pub(super) fn hit(&mut self, fault: Fault, machine: usize) {
        let zone = zone_of(&self.world, machine);
        match fault {
            Fault::Reboot => {
                self.world.machines[machine]
                    .peer
                    .iter_mut()
                    .for_each(|peer| {
                        peer.report_finding(shoal_scheduler::recovery::Finding::Reboots)
                    });
                self.rebooting
                    .insert(machine, self.world.machines[machine].life);
                self.world.leave(machine);
            }
            Fault::DeadEngine => self.world.set_engine(machine, false),
            Fault::SickDisk => self.world.set_disk_sick(machine, true),
            Fault::DeadUplink => isolate(&mut self.world, &zone),
            Fault::DeadSwitch => zone
                .into_iter()
                .for_each(|one| isolate(&mut self.world, &[one])),
            Fault::Blackout => {
                for one in self
                    .world
                    .running()
                    .into_iter()
                    .filter(|one| zone.contains(one))
                {
                    self.hit(Fault::PowerCut, one);
                }
            }
            _ => {
                if self.world.cut_power(machine) {
                    self.inform_checkers(&Happening::DiskLost { machine });
                }
            }
        }
    }
}
