//! A singleton never runs twice, and the numbers of its leases grow.
//!
//! Why: people choose singletons for programs that must not run on two sides of a partition, such as a database. Each
//! task knows the number of its lease. If it sends the number with its writes, the receiver can refuse the writes of
//! earlier tasks.
//!
//! There is one exception. An old copy of a disk lacks the latest votes. If the voters have changed since the copy
//! was made, its node still votes as one of the earlier voters, until it meets a node that knows the new ones. The
//! checker allows a second task during this time. After any disk was set back, it no longer checks the numbers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_scheduler::{lease::Voters, task::TaskId};

use super::{Checker, Happening, demand::is_given_up};
use crate::{Machine, SimTask, World, audit::Exemption};

/// A lease that outdated voters have granted ends within this time.
const LEASE_MAX: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct Singletons {
    /// The running tasks of singletons on each machine when it was last checked.
    running: BTreeMap<usize, BTreeSet<TaskId>>,
    /// For each service, the highest number of a lease with which a task ran, and the task's machine.
    highest: BTreeMap<(String, Option<String>), (u64, usize)>,
    /// Machines whose disks were set back.
    set_back: BTreeSet<usize>,
    /// Until this time, a lease that outdated voters have granted may be valid.
    excused_until: Option<Duration>,
}

impl Checker for Singletons {
    fn name(&self) -> &'static str {
        "a singleton never runs twice"
    }

    fn heard(&mut self, _world: &World, happening: &Happening) {
        if let Happening::DiskSetBack { machine } = happening {
            self.set_back.insert(*machine);
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let mut set_back = self.set_back.iter();
        if set_back.any(|index| is_misled(world, &world.machines[*index])) {
            self.excused_until = Some(world.now() + LEASE_MAX);
        }
        let now: BTreeSet<TaskId> = running(world, machine).map(|(id, _)| *id).collect();
        let before = self.running.insert(machine, now).unwrap_or_default();
        for (id, task) in running(world, machine).filter(|(id, _)| !before.contains(id)) {
            self.started(world, machine, id, task)?;
        }
        Ok(())
    }
}

impl Singletons {
    fn started(
        &mut self,
        world: &World,
        machine: usize,
        id: &TaskId,
        task: &SimTask,
    ) -> Result<(), String> {
        let name = &task.spec.name;
        let is_second = |(other, copy): (&TaskId, &SimTask)| other != id && copy.spec.name == *name;
        let own = &world.machines[machine];
        let mut machines = (0..world.machines.len())
            .filter(|other| own.shares_slots(&world.machines[*other], &task.spec));
        let second = machines.find(|index| running(world, *index).any(is_second));
        let is_excused = self.excused_until.is_some_and(|until| world.now() < until);
        if let Some(other) = second
            && !world.audit.exempts(Exemption::OldVotes, is_excused)
            && !world.audit.exempts(
                Exemption::RemovedVoters,
                is_given_up(world, other, machine, &task.spec),
            )
        {
            return Err(format!(
                "n{} started {name}, which still runs on n{}",
                machine + 1,
                other + 1
            ));
        }
        let number = task.report.lease;
        let key = (name.clone(), own.area(&task.spec).map(str::to_owned));
        let (highest, by) = self.highest.get(&key).copied().unwrap_or_default();
        let is_next = number > highest || (number == highest && machine == by);
        // Old copies of disks may lack numbers that were used.
        if !is_next
            && !world
                .audit
                .exempts(Exemption::OldVotes, !self.set_back.is_empty())
        {
            return Err(format!(
                "n{} started {name} with lease {number}, but n{} had lease {highest} before",
                machine + 1,
                by + 1
            ));
        }
        self.highest.insert(key, (number, machine));
        Ok(())
    }
}

fn running(world: &World, machine: usize) -> impl Iterator<Item = (&TaskId, &SimTask)> {
    let tasks = world.machines[machine].tasks.iter();
    tasks.filter(|(_, task)| task.is_running && task.spec.is_singleton())
}

/// Whether a machine believes that it votes, although the disk of another machine knows newer voters.
fn is_misled(world: &World, machine: &Machine) -> bool {
    let Some(known) = voters(machine) else {
        return false;
    };
    let (me, store) = (machine.id(), machine.disk.voter().store);
    let mut own = known.all().into_iter();
    let is_voter = own.any(|voter| (voter.node, voter.store) == (me, store));
    let mut others = world.machines.iter().filter_map(voters);
    is_voter && others.any(|voters| voters.is_newer_than(known))
}

/// The voters that a machine's disk knows.
fn voters(machine: &Machine) -> Option<&Voters> {
    machine.disk.voter().voters.as_ref()
}
