//! No node has a condition whose cause is gone. That includes those that only keep an alarm open.
//!
//! Why: an alarm that stays, or that is untrue, teaches people to ignore the next one.

use std::time::Duration;

use shoal_scheduler::{
    condition::{self, Cause, Condition, Subject},
    task::{ServiceId, TaskState},
    view::{ClusterView, PendingSlot, failures::node_name},
};

use super::{Checker, demand::shortages};
use crate::{
    Machine, World,
    runtime::{CRASHES, MISSING},
};

/// A task that has crashed may need this long to count as recovered. Conditions depend on the time only as an argument, so the rule need not wait.
const RECOVERED_WITHIN: Duration = Duration::from_secs(660);

#[derive(Debug)]
pub(super) struct Conditions;

impl Checker for Conditions {
    fn name(&self) -> &'static str {
        "an alarm ends with its cause"
    }

    fn holds_in_drills(&self) -> bool {
        true
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let short = Vec::from_iter(shortages(world).iter().map(|one| one.service.id));
        for (index, view) in &world.audit.views {
            let machine = &world.machines[*index];
            let Some(peer) = &machine.peer else { continue };
            let later = machine.now(world.now()).wall + RECOVERED_WITHIN;
            let all = condition::of_cluster(view, &peer.data_overview(), &[], later);
            let witness = Witness {
                world,
                index: *index,
                view,
                short: &short,
            };
            if let Some(Condition { subject, cause, .. }) =
                all.iter().find(|one| !witness.confirms(one))
            {
                let tasks = tasks_of(view, subject);
                return Err(format!(
                    "n{} says of {subject:?}: {cause:?}. It knows {tasks:?}",
                    index + 1
                ));
            }
        }
        Ok(())
    }
}

/// The tasks of a service that have not ended well, for the error.
fn tasks_of(view: &ClusterView, subject: &Subject) -> Vec<String> {
    let own = (view.tasks.values()).filter(|task| {
        Subject::Service(task.report.service) == *subject
            && ![TaskState::Complete, TaskState::Shutdown].contains(&task.report.state)
    });
    let words = own.map(|task| {
        let (report, node) = (&task.report, node_name(view, task.node));
        let (slot, zone) = (report.slot.to_string(), view.zone_of(task.node));
        format!(
            "{}.{slot:.3} on {node} in {zone}: {}",
            report.service_name, report.state
        )
    });
    words.collect()
}

/// Knows the truth around one machine.
struct Witness<'a> {
    world: &'a World,
    index: usize,
    view: &'a ClusterView,
    /// The services that lack a task.
    short: &'a [ServiceId],
}

impl Witness<'_> {
    fn confirms(&self, condition: &Condition) -> bool {
        let fails = |id: &str, has_fault: fn(&Machine) -> bool| {
            let mut machines = self.world.machines.iter().enumerate();
            let found = machines.find(|(_, one)| one.id().to_string() == id);
            found.is_none_or(|(index, one)| has_fault(one) || !self.reaches(index))
        };
        match &condition.subject {
            Subject::Node(id) => fails(id, |_| false),
            Subject::Engine(id) => fails(id, Machine::has_lost_engine),
            Subject::Disk(id) => fails(id, |one| one.has_sick_disk || one.disk.is_full),
            Subject::State => !self.world.registries_agree(),
            Subject::Service(id) => self.is_unwell(*id, &condition.cause),
            Subject::Restore(..) => true,
            // No simulated machine has other containers, or makes drills.
            _ => false,
        }
    }

    /// Whether another machine runs an agent of this cluster, on a link that works.
    fn reaches(&self, other: usize) -> bool {
        let (world, machine) = (self.world, &self.world.machines[other]);
        let is_cut = |one, two| world.links.is_cut(one, two) || world.links.is_cut(two, one);
        // The news of other zones comes through any machine.
        let needs_all = self.view.is_distant(machine.id());
        let mut all = 0..world.machines.len();
        machine.has_agent()
            && machine.is_member
            && !world.is_hacked(other)
            && !is_cut(self.index, other)
            && !(needs_all
                && all.any(|one| !world.machines[one].has_agent() || is_cut(self.index, one)))
    }

    /// Whether a slot has no owner, or a task that waits to start.
    fn is_stuck(&self, id: ServiceId) -> bool {
        let mut peers = self.world.machines.iter().flat_map(|one| &one.peer);
        peers.any(|peer| {
            let (plan, mut tasks) = (peer.placement().1, peer.local_tasks());
            let is_pending = |one: &PendingSlot| plan.pending_reason(id, one.slot).is_some();
            self.view.pending.iter().any(is_pending)
                || tasks
                    .any(|task| task.report.service == id && task.report.state < TaskState::Running)
        })
    }

    fn is_unwell(&self, id: ServiceId, cause: &Cause) -> bool {
        let Some(service) = self.view.services.get(&id) else {
            return false;
        };
        if let Some(job) = service.job {
            // `jobs` compares these counts with the runs.
            return job.completed == 0
                || job.failed > 0
                || matches!(cause, Cause::Waits { .. } | Cause::Stuck { .. });
        }
        if matches!(cause, Cause::Stuck { .. }) {
            return self.is_stuck(id);
        }
        let running = self.world.running();
        let is_cut_off = running.iter().any(|other| !self.reaches(*other));
        let command = &service.spec.container().command;
        self.short.contains(&id) || *command == [CRASHES] || *command == [MISSING] || is_cut_off
    }
}
