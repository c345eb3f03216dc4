//! Processes changes that the runtimes report about this node's tasks.

use std::time::Duration;

use super::{Running, preparing};
use crate::{
    observed::Refusal,
    peer::{
        Effect, Knowledge, Outbox, TaskChange,
        knowledge::{Desired, Tasks},
        members::introducing,
        outbox::publishing,
    },
    phrases,
    placement::PREFERRED_LABEL,
    reconcile::{Outcome, SlotKey},
    task::{TaskId, TaskReport, TaskState},
    view::NodeFacts,
    volume,
};

/// How often a node checks whether a slot that it refuses still has another owner.
const STEERED_REFUSAL: Duration = Duration::from_secs(10);

impl Running {
    pub(crate) fn task_changed(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        mut change: TaskChange,
    ) {
        let (now, wall) = (known.clock.now.monotonic, known.clock.now.wall);
        if change.state == TaskState::Rejected {
            change.error =
                refusal_for_users(&known.desired, &known.tasks, change.task, change.error);
        }
        if change.state == TaskState::Ready {
            return preparing::task_is_ready(known, out, change.task);
        }
        if has_started(change.state) {
            self.record_home(known, out, change.task);
        }
        let Some(task) = known.tasks.own.get_mut(&change.task) else {
            // If the runtime doesn't have the task either, there is nothing to remove.
            if change.state.is_terminal() && change.state != TaskState::Remove {
                out.effects.push_back(Effect::Remove(change.task));
            } else if change.state == TaskState::Running {
                stop_stray(out, change.task);
            }
            return;
        };
        if task.report.state.is_terminal() && change.state == TaskState::Running {
            return stop_stray(out, change.task);
        }
        let was_stopping = task.is_stopping();
        let state = state_to_report(change.state, was_stopping);
        self.measuring.note_change(&task.report, change.state, now);
        let at = change.at.map_or(wall, |at| at.min(wall));
        if !task.advance(state, &message_with(state, &change.remark), at) {
            if !was_stopping && report_container(&mut task.report, &change) {
                report_progress(&mut task.report, &change);
                publishing::own_tasks_changed(known, out);
            } else if !was_stopping && report_progress(&mut task.report, &change) {
                publishing::tell_own_tasks(known, out);
            }
            return;
        }
        report_process(&mut task.report, &change, state);
        // If the task had to be killed because its lease ended, its runtime says so although the task was told to stop.
        if !was_stopping || change.state == TaskState::Shutdown {
            task.report.error.clone_from(&change.error);
        }
        if state == TaskState::Running {
            task.running_since = Some(now);
            task.report.ran_at = Some(at);
            self.restarts.forget_refusals(&task.slot_key());
        }
        if state.is_terminal() {
            task.report.desired = TaskState::Shutdown;
            let (slot, template) = (task.slot_key(), task.report.template);
            if !was_stopping {
                self.task_ended(known, out, slot, template, state, &change);
                self.report_retry(known, change.task);
            }
        }
        publishing::own_tasks_changed(known, out);
    }

    /// Counts the restart after an ended task, and adds to its report when this node tries the slot again.
    fn report_retry(&mut self, known: &mut Knowledge, id: TaskId) {
        let Some(task) = known.tasks.own.get_mut(&id) else {
            return;
        };
        let (slot, template) = (task.slot_key(), task.report.template);
        self.restarts.count(&task.report);
        if !self.restarts.has_finished(&slot, template) {
            let at = self.restarts.next_start(&slot, template);
            task.report.retry_after = Some(at.saturating_sub(known.clock.now.monotonic));
        }
    }

    /// Processes new facts about this node. If a container engine has come up or answers again, the node withdraws its
    /// refusals, and tries the refused slots at once.
    pub(crate) fn facts_changed(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        facts: NodeFacts,
    ) {
        let before = &known.config.facts;
        let answers_again = facts.engine_trouble.is_empty() && !before.engine_trouble.is_empty();
        let can_start_more = answers_again || facts.runtimes.len() > before.runtimes.len();
        // While its engine did not answer, this node has kept the tasks of global services. Even so, it takes its share
        // of the other tasks now.
        known.placing.has_returned |= before.has_lost_engine() && !facts.has_lost_engine();
        if can_start_more {
            self.withdraw_refusals(known, out);
        }
        introducing::facts_changed(&known.desired, &mut known.config, out, facts);
    }

    /// Lets this node try its refused slots again, because a cause is gone.
    pub(crate) fn withdraw_refusals(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        if !known.tasks.refusals.is_empty() {
            for slot in std::mem::take(&mut known.tasks.refusals).keys() {
                self.restarts.forget_refusals(slot);
            }
            publishing::refusals_changed(&mut known.revisions, out);
            self.look_again_at = Some(known.clock.now.monotonic);
        }
    }

    /// Handles a task that ended without being stopped. If this node can't run it, the node refuses the slot for a
    /// while. Otherwise the restart policy decides what follows.
    fn task_ended(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        slot: SlotKey,
        template: u64,
        state: TaskState,
        change: &TaskChange,
    ) {
        let now = known.clock.now.monotonic;
        if matches!(state, TaskState::Rejected | TaskState::Orphaned) {
            let wait = self.restarts.refused(slot, template, now);
            let reason = change.error.clone();
            tracing::debug!(service = %slot.0, slot = %slot.1, %reason, "refusing a slot");
            let refusal = Refusal {
                service: slot.0,
                slot: slot.1,
                template,
                reason,
            };
            known
                .tasks
                .refusals
                .insert(slot, (refusal, now.saturating_add(wait)));
            publishing::refusals_changed(&mut known.revisions, out);
            return;
        }
        // The task has lost its lease, which is not its fault.
        if state == TaskState::Shutdown && self.singletons.contains_key(&change.task) {
            return;
        }
        let Some(spec) = self.specs.get(&change.task) else {
            return;
        };
        let outcome = match state {
            TaskState::Complete => Outcome::Completed,
            TaskState::Shutdown => Outcome::Stopped,
            _ => Outcome::Failed,
        };
        let policy = spec.restart_policy();
        self.restarts.ended(slot, template, outcome, &policy, now);
        self.note_run(known, out, change.task);
    }
}

/// The reason why this node refuses a task. If the node is the home of the task's slot, the reason says how to
/// release the slot.
fn refusal_for_users(desired: &Desired, tasks: &Tasks, task: TaskId, reason: String) -> String {
    let task = tasks.own.get(&task).filter(|task| {
        let home = desired.catalog.home(&task.slot_key());
        home.is_some_and(|home| home.node == desired.me().to_string())
    });
    match task.map(|task| &task.report) {
        Some(report) => volume::with_release(&reason, &report.service_name, report.slot),
        None => reason,
    }
}

pub(super) fn withdraw_refusals(known: &mut Knowledge, out: &mut Outbox) {
    let now = known.clock.now.monotonic;
    let before = known.tasks.refusals.len();
    for (slot, (_, until)) in known
        .tasks
        .refusals
        .iter_mut()
        .filter(|(_, (_, until))| *until <= now)
    {
        // Otherwise its app would draw the task here again and again, and each attempt may stop it.
        let input = &known.placing.input;
        let is_steered = input
            .services
            .get(&slot.0)
            .is_some_and(|spec| spec.labels.contains_key(PREFERRED_LABEL));
        let owner = known.placing.slots.get(slot).copied().flatten();
        if is_steered && owner.is_some_and(|owner| owner != known.desired.me()) {
            *until = now + STEERED_REFUSAL;
        }
    }
    known.tasks.refusals.retain(|_, (_, until)| *until > now);
    if known.tasks.refusals.len() != before {
        tracing::debug!("this node no longer refuses a slot");
        publishing::refusals_changed(&mut known.revisions, out);
    }
}

/// Stops a task that runs although this node had given it up. This happens if the agent restarted while the task
/// was being started. Its slot has another task by now, or gets one.
fn stop_stray(out: &mut Outbox, task: TaskId) {
    tracing::warn!(%task, "a task that was given up runs after all: stopping it");
    out.effects.push_back(Effect::Stop(task));
}

/// The state to report for a task that the runtime reports in the state `found`.
fn state_to_report(found: TaskState, was_stopping: bool) -> TaskState {
    // A task that disappeared without being stopped has failed.
    let found = match found {
        TaskState::Remove => TaskState::Failed,
        found => found,
    };
    match was_stopping && found.is_terminal() {
        true => TaskState::Shutdown,
        false => found,
    }
}

/// A task counts as `Starting` as soon as its runtime has it. This adds what the runtime reports until the task runs: how far
/// its image is, and then its container, addresses and ports. Returns whether the report has changed.
fn report_progress(report: &mut TaskReport, change: &TaskChange) -> bool {
    let is_under_way = |state| matches!(state, TaskState::Preparing | TaskState::Starting);
    if !is_under_way(report.state) || !is_under_way(change.state) {
        return false;
    }
    let before = report.clone();
    if phrases::is_fetching(&change.remark) {
        report.message = format!("preparing; {}", change.remark);
    } else if phrases::is_fetching(&report.message) {
        message_of(report.state).clone_into(&mut report.message);
    }
    if !change.container.is_empty() {
        report.container.clone_from(&change.container);
        report.addresses.clone_from(&change.addresses);
        report.ports.clone_from(&change.ports);
    }
    *report != before
}

/// Other programs can stop, start and replace the container of a task that goes on, and its health can change. Returns whether
/// the report has changed.
fn report_container(report: &mut TaskReport, change: &TaskChange) -> bool {
    if report.state.is_terminal() || change.container.is_empty() {
        return false;
    }
    let before = report.clone();
    report.error.clone_from(&change.error);
    if report.is_unhealthy() != phrases::is_unhealthy(&change.remark) {
        report.message = message_with(report.state, &change.remark);
    }
    if report.state == TaskState::Running {
        report_process(report, change, TaskState::Running);
    }
    // The container starts with its addresses again, so no other task may get them.
    if report.is_halted() {
        report.addresses.clone_from(&before.addresses);
    }
    *report != before
}

/// Copies what is known about the task's process or container to its report.
fn report_process(report: &mut TaskReport, change: &TaskChange, state: TaskState) {
    report.pid = change.pid.filter(|_| !state.is_terminal());
    report.exit_code = change.exit_code.or(report.exit_code);
    if !change.container.is_empty() {
        report.container.clone_from(&change.container);
    }
    if !change.ports.is_empty() {
        report.ports.clone_from(&change.ports);
    }
    // An ended task has no address, and another task may get the one that it had.
    report.addresses.clone_from(&change.addresses);
}

/// Whether a task in this state has started, and so may have written data.
fn has_started(state: TaskState) -> bool {
    use TaskState::{Complete, Failed, Running, Starting};
    matches!(state, Starting | Running | Complete | Failed)
}

fn message_with(state: TaskState, remark: &str) -> String {
    match remark {
        "" => message_of(state).to_owned(),
        remark => format!("{}; {remark}", message_of(state)),
    }
}

fn message_of(state: TaskState) -> &'static str {
    match state {
        TaskState::Preparing => "preparing",
        TaskState::Starting => "starting",
        TaskState::Running => "started",
        TaskState::Complete => "finished",
        TaskState::Shutdown => "shutdown",
        TaskState::Rejected | TaskState::Orphaned => "rejected",
        _ => "ended",
    }
}
