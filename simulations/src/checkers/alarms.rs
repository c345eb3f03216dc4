//! If a drill kills a machine, its engine or its disk, or a service lacks a task for whatever reason, a running node says so in the end.
//!
//! Why: the exemptions of the other rules leave a matter to a person, who has to hear of it.

use shoal_scheduler::{task::TaskState, view::Trouble};

use super::{Checker, demand::shortages};
use crate::World;

#[derive(Debug)]
pub(super) struct Alarms;

impl Checker for Alarms {
    fn name(&self) -> &'static str {
        "lasting trouble raises an alarm"
    }

    fn holds_in_drills(&self) -> bool {
        true
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let views = &world.audit.views;
        let troubles_on =
            |index: &usize| views[index].troubles(world.machines[*index].now(world.now()).wall);
        let all = Vec::from_iter(views.keys().flat_map(troubles_on));
        for (index, machine) in world
            .machines
            .iter()
            .enumerate()
            .filter(|(index, one)| one.is_member && world.audit.is_victim(*index))
        {
            let names_disk = || {
                let mut nodes = views
                    .values()
                    .filter_map(|view| view.nodes.get(&machine.id()));
                nodes.any(|node| node.disk_trouble().is_some())
            };
            let is_missed = match machine.has_agent() {
                true if machine.has_sick_disk => !names_disk(),
                true => machine.has_lost_engine() && !all.contains(&Trouble::Engine(machine.id())),
                false => {
                    !all.contains(&Trouble::Down(machine.id()))
                        && !all.contains(&Trouble::Offline(machine.id()))
                }
            };
            if is_missed {
                return Err(format!("no node reports the failure of n{}", index + 1));
            }
        }
        for short in shortages(world) {
            let id = short.service.id;
            let reports = |index: &usize| {
                let view = &views[index];
                troubles_on(index)
                    .iter()
                    .any(|one| matches!(one, Trouble::Waits(service, ..) if *service == id))
                    || view.tasks.values().any(|task| {
                        task.report.service == id
                            && task.report.state == TaskState::Rejected
                            && short.service.is_current(&task.report)
                    })
                    || view.copies.iter().any(|one| {
                        view.services[&one.service].spec.stack() == short.service.spec.stack()
                            && !one.troubles.is_empty()
                    })
            };
            if !short.machines.iter().any(reports) {
                return Err(format!("no node reports that {}", short.words(world)));
            }
        }
        Ok(())
    }
}
