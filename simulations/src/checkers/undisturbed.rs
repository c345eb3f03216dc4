//! While nobody gives orders, no task stops on a machine that no fault has hit, unless another machine takes its slot over.
//!
//! Why: leases and copies must not make a service less available than it is without them.

use std::collections::{BTreeMap, BTreeSet};

use shoal_scheduler::{spec::Availability, task::TaskId};

use super::{Checker, demand::electorate, kept_running::has_successor};
use crate::{World, audit::Exemption};

/// The tasks that each machine ran when it was last checked.
#[derive(Debug, Default)]
pub(super) struct Undisturbed(BTreeMap<usize, BTreeSet<TaskId>>);

impl Checker for Undisturbed {
    fn name(&self) -> &'static str {
        "nothing healthy stops without a fault"
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let (audit, own) = (&world.audit, &world.machines[machine]);
        if audit.drill.is_none() || audit.is_victim(machine) {
            self.0.remove(&machine);
            return Ok(());
        }
        let serving = own.tasks.values().filter(|task| {
            task.is_running && !task.is_over && task.spec.container().command == ["serve"]
        });
        let before = self
            .0
            .insert(machine, serving.map(|task| task.report.id).collect());
        for task in before
            .iter()
            .flatten()
            .filter_map(|id| own.tasks.get(id))
            .filter(|task| task.is_over || task.is_frozen())
        {
            let (report, spec) = (&task.report, &task.spec);
            let is_ordered = own.peer.as_ref().is_some_and(|peer| {
                peer.template_of(report.service) != Some(report.template)
                    || peer
                        .placement()
                        .0
                        .nodes
                        .get(&own.id())
                        .is_some_and(|node| node.availability == Availability::Drain)
            });
            let is_handed_over = spec.container().mounts.is_empty()
                && has_successor(world, machine, &(report.service, report.slot));
            let voters = electorate(world, machine, spec);
            let failed = voters.iter().filter(|one| audit.is_victim(**one)).count();
            let is_outvoted = spec.needs_lease()
                && !voters.contains(&machine)
                && failed > 0
                && failed * 2 >= voters.len();
            if !is_ordered && !is_handed_over && !audit.exempts(Exemption::NoMajority, is_outvoted)
            {
                let mut known = own.peer.iter().flat_map(|peer| peer.local_tasks());
                let why = known
                    .find(|one| one.report.id == report.id)
                    .map_or("", |one| &one.report.message);
                return Err(format!("n{} stopped {}: {why}", machine + 1, spec.name));
            }
        }
        Ok(())
    }
}
