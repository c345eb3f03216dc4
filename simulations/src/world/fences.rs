//! The fences of tasks with leases. A fence kills or freezes its task before the lease ends, even if the agent is dead or frozen.

use std::time::Duration;

use shoal_scheduler::{
    peer::Input,
    task::{TaskId, TaskState},
};

use super::World;
use crate::event::EventKind;

/// The error that a fence reports for a task that it has killed. Real fences give the same reason.
const KILLED: &str = "task: killed, because this node could not renew the service's lease";

impl World {
    /// The lease of a task was renewed.
    pub(super) fn extend_task(&mut self, index: usize, id: TaskId, until: Duration) {
        let machine = &mut self.machines[index];
        let may_thaw = machine.peer.as_ref().is_some_and(|peer| peer.may_thaw(id));
        let Some(task) = machine.tasks.get_mut(&id) else {
            return;
        };
        let is_frozen = task.is_frozen();
        let Some(fence) = &mut task.fence else {
            return;
        };
        fence.extend(until);
        if is_frozen && may_thaw && machine.clock.at(self.now).boot < fence.acts_at() {
            (fence.has_frozen, task.is_running) = (false, true);
            tracing::info!(machine = index + 1, task = %id, "a fence has thawed a task");
            self.write_data(index, id);
            self.plan_fence(index, id);
        }
    }

    /// Plans when a task's fence checks the clock. Does nothing if the task has no fence or has ended.
    pub(super) fn plan_fence(&mut self, index: usize, id: TaskId) {
        let machine = &mut self.machines[index];
        let task = machine.tasks.get_mut(&id);
        let task = task.filter(|task| task.is_running || !task.is_over);
        let Some(fence) = task.and_then(|task| task.fence.as_mut()) else {
            return;
        };
        let at = machine.clock.time_after_boot(fence.acts_at()).max(self.now);
        fence.checks_at = at;
        self.schedule(at - self.now, index, EventKind::Fence(id));
    }

    /// Plans anew when the fences of a machine check the clock, because the clock has changed.
    pub(super) fn plan_fences(&mut self, index: usize) {
        let tasks = self.machines[index].tasks.keys().copied();
        for id in tasks.collect::<Vec<_>>() {
            self.plan_fence(index, id);
        }
    }

    /// A fence checks the clock, and kills or freezes the task if the lease was not renewed.
    pub(super) fn check_fence(&mut self, index: usize, id: TaskId) {
        let machine = &mut self.machines[index];
        let boot = machine.clock.at(self.now).boot;
        let Some(task) = machine.tasks.get_mut(&id) else {
            return;
        };
        let has_ended = task.is_over && !task.is_running;
        let fence = task.fence.as_mut().filter(|_| !has_ended);
        let Some(fence) = fence.filter(|fence| fence.checks_at == self.now && !fence.has_frozen)
        else {
            return;
        };
        if boot < fence.acts_at() {
            return self.plan_fence(index, id);
        }
        if task.is_running && !task.is_over && task.spec.freezes_without_lease() {
            (fence.has_frozen, task.is_running) = (true, false);
            tracing::info!(machine = index + 1, task = %id, "a fence has frozen a task");
            // It has written up to this moment.
            return self.write_data(index, id);
        }
        fence.has_killed = true;
        (task.is_running, task.is_over) = (false, true);
        tracing::info!(machine = index + 1, task = %id, "a fence has killed a task");
        // A frozen agent gets this report later.
        let change = Self::change(id, TaskState::Shutdown, KILLED, Some(137));
        self.schedule(
            Duration::ZERO,
            index,
            EventKind::Arrive(Input::Task(change)),
        );
    }
}
