//! Machines whose agent lives, but whose container engine or disk has failed.

use shoal_scheduler::{
    peer::Input,
    recovery::{DiskFault, Finding},
    task::TaskState,
};

use super::World;

impl World {
    /// Gives a machine a working container engine, or kills that with its containers. This outlasts a reboot.
    pub fn set_engine(&mut self, index: usize, works: bool) {
        let machine = &mut self.machines[index];
        let mut facts = machine.facts(index);
        facts.runtimes.retain(|one| one != "docker");
        facts.runtimes.extend(works.then(|| "docker".to_owned()));
        facts.engine_trouble = if works { "" } else { "no answer" }.to_owned();
        machine.facts = Some(Box::new(facts.clone()));
        let lost = machine
            .tasks
            .values()
            .filter(|task| !works && !task.is_over && !task.spec.container().is_process());
        let lost = Vec::from_iter(lost.map(|task| task.report.id));
        self.input(index, Input::Facts(Box::new(facts)));
        for task in lost {
            self.end_task(index, task, TaskState::Orphaned, "no answer");
        }
    }

    /// Fills a machine's disk or frees it, and lets its agent notice that.
    pub(crate) fn set_disk_sick(&mut self, index: usize, is_sick: bool) {
        let machine = &mut self.machines[index];
        (machine.has_sick_disk, machine.disk.is_full) = (is_sick, is_sick);
        let fault = is_sick.then(|| DiskFault {
            volume: None,
            words: "the disk is full".to_owned(),
            is_readable: true,
        });
        if let Some(peer) = &mut machine.peer {
            peer.report_finding(Finding::DiskFaults(Vec::from_iter(fault)));
            self.input(index, Input::Tick);
        }
    }

    /// Repairs a machine's engine and disk, and makes it fast again.
    pub(crate) fn repair(&mut self, index: usize) {
        self.machines[index].mend();
        if self.machines[index].has_sick_disk {
            self.set_disk_sick(index, false);
        }
        if self.machines[index].has_lost_engine() {
            self.set_engine(index, true);
        }
    }
}
