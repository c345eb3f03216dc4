//! Tasks in the simulation: how they are prepared, start, run, fail and stop.

use std::time::Duration;

use shoal_scheduler::{
    peer::{Input, TaskChange, TaskStart},
    task::{TaskId, TaskState},
    volume::{self, ExistingVolume, VolumeUse},
};

use super::World;
use crate::{
    Fence, SimTask,
    event::EventKind,
    machine::facts_of,
    runtime::{Course, MISSING, between},
};

impl World {
    /// Pulls the image of a task that will start later.
    pub(super) fn prepare_task(&mut self, index: usize, start: &TaskStart) {
        let container = start.spec.container();
        let state = match container.command.first().is_some_and(|it| it == MISSING) {
            true => TaskState::Rejected,
            false => TaskState::Ready,
        };
        let machine = &mut self.machines[index];
        let needs_pull = self.runtime.pull.end() > &Duration::ZERO
            && machine.images.insert(container.image.clone());
        let pull = match needs_pull {
            true => between(&self.runtime.pull, &mut machine.rng),
            false => Duration::ZERO,
        };
        self.schedule(pull, index, EventKind::Prepared(start.report.id, state));
    }

    pub(super) fn task_is_prepared(&mut self, index: usize, id: TaskId, state: TaskState) {
        let error = match state {
            TaskState::Rejected => "No such image",
            _ => "",
        };
        self.report(index, id, state, error, None);
    }

    pub(super) fn start_task(&mut self, index: usize, start: TaskStart) {
        let id = start.report.id;
        tracing::debug!(machine = index + 1, service = start.spec.name, task = %id, "task starts");
        let machine = &mut self.machines[index];
        let image = start.spec.container().image.clone();
        let command = start
            .spec
            .container()
            .command
            .first()
            .cloned()
            .unwrap_or_default();
        let needs_pull = self.runtime.pull.end() > &Duration::ZERO && machine.images.insert(image);
        let course =
            self.runtime
                .course((&start.spec.name, &command), needs_pull, &mut machine.rng);
        let task = SimTask {
            files: start.files.iter().map(|file| file.id).collect(),
            volumes: start.volumes,
            writers: start.writers,
            fence: start.lease.map(Fence::new),
            ..SimTask::new(start.report, start.spec)
        };
        machine.tasks.insert(id, task);
        self.plan_fence(index, id);
        let mut then = |delay, state| self.schedule(delay, index, EventKind::Runtime(id, state));
        match course {
            Course::Runs(delay) => then(delay, TaskState::Running),
            Course::Rejected(delay) => then(delay, TaskState::Rejected),
            Course::Ends(runs, ends) => {
                then(runs, TaskState::Running);
                then(ends, TaskState::Complete);
            }
            Course::Fails(runs, fails) => {
                then(runs, TaskState::Running);
                then(fails, TaskState::Failed);
            }
        }
    }

    pub(super) fn stop_task(&mut self, index: usize, id: TaskId) {
        let machine = &mut self.machines[index];
        let Some(task) = machine.tasks.get_mut(&id) else {
            return;
        };
        tracing::debug!(machine = index + 1, service = task.spec.name, task = %id, "task stops");
        task.is_over = true;
        let delay = between(&self.runtime.stop, &mut machine.rng);
        self.schedule(delay, index, EventKind::Runtime(id, TaskState::Complete));
    }

    pub(super) fn task_changes(&mut self, index: usize, id: TaskId, state: TaskState) {
        let has_lost_engine = self.machines[index].has_lost_engine();
        let Some(task) = self.machines[index].tasks.get_mut(&id) else {
            return;
        };
        let is_late = match state {
            TaskState::Complete => false,
            _ => task.is_over,
        };
        if is_late {
            return;
        }
        match state {
            TaskState::Failed => self.end_task(index, id, state, "task: non-zero exit (1)"),
            TaskState::Rejected => self.end_task(index, id, state, "No such image"),
            TaskState::Running if has_lost_engine && !task.spec.container().is_process() => {
                self.end_task(index, id, TaskState::Orphaned, "no answer")
            }
            TaskState::Running => match self.mount_volumes(index, id) {
                Some(refusal) => self.end_task(index, id, TaskState::Rejected, &refusal),
                None => {
                    if let Some(task) = self.machines[index].tasks.get_mut(&id) {
                        task.is_running = true;
                    }
                    self.write_data(index, id);
                    self.report(index, id, state, "", None);
                }
            },
            _ => {
                task.is_over |= state == TaskState::Complete;
                if std::mem::take(&mut task.is_running) {
                    self.write_data(index, id);
                }
                let exit_code = (state == TaskState::Complete).then_some(0);
                self.report(index, id, state, "", exit_code);
            }
        }
    }

    /// Gives a task its volumes, and creates those that the machine lacks. Returns why the task must not start, if an
    /// existing volume belongs to another slot.
    fn mount_volumes(&mut self, index: usize, id: TaskId) -> Option<String> {
        let machine = &mut self.machines[index];
        let (task, node) = (machine.tasks.get(&id)?, facts_of(index).hostname);
        let (spec, slot) = (task.spec.clone(), task.report.slot);
        let mounts = spec.container().mounts.iter();
        for mount in mounts.filter(|mount| volume::is_owned(&spec, mount)) {
            let name = mount.source.as_str();
            if machine
                .contents
                .get(name)
                .is_some_and(|data| data.origin == crate::machine::Origin::Mirrored)
            {
                return Some(format!("the mirror of volume {name} is not mounted"));
            }
            let uses_it = |task: &SimTask| {
                let mut mounts = task.spec.container().mounts.iter();
                task.is_running && mounts.any(|mount| mount.source == name)
            };
            let Some(creator) = machine.volumes.get(name) else {
                machine.volumes.insert(name.to_owned(), spec.clone());
                continue;
            };
            let existing = ExistingVolume {
                source: name,
                service: Some(&creator.name),
                stack: creator.stack(),
                writer: task.writers.get(name).map(String::as_str),
                is_shared: machine.tasks.values().any(uses_it),
            };
            if volume::use_of(existing, &spec, slot, &task.volumes) == VolumeUse::Refused {
                let owner = existing.owner().unwrap_or_default();
                return Some(volume::refusal(name, owner, &spec, slot, &node));
            }
        }
        None
    }

    /// Ends a task as if it had ended by itself, with this state and error.
    pub fn end_task(&mut self, index: usize, id: TaskId, state: TaskState, error: &str) {
        if let Some(task) = self.machines[index].tasks.get_mut(&id) {
            (task.is_running, task.is_over) = (false, true);
        }
        self.report(index, id, state, error, None);
    }

    fn report(
        &mut self,
        index: usize,
        task: TaskId,
        state: TaskState,
        error: &str,
        exit_code: Option<i32>,
    ) {
        tracing::debug!(machine = index + 1, %task, ?state, error, "task changes");
        let change = Self::change(task, state, error, exit_code);
        self.input(index, Input::Task(change));
    }

    /// The change of a task that a runtime reports.
    pub(super) fn change(
        task: TaskId,
        state: TaskState,
        error: &str,
        exit_code: Option<i32>,
    ) -> TaskChange {
        TaskChange {
            task,
            state,
            at: None,
            remark: String::new(),
            error: error.into(),
            pid: Some(1),
            exit_code,
            container: String::new(),
            ports: Vec::new(),
            addresses: Vec::new(),
        }
    }
}
