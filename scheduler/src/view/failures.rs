//! Finds the last failure of each slot, and says in words what it means.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{ClusterView, ServiceView, TaskView};
use crate::task::{ServiceId, Slot, TaskReport, TaskState};

/// After several crashes, a slot has recovered when its task has run twice as long as the last one, within these limits.
pub(crate) const RECOVERY_MIN: Duration = Duration::from_secs(10);
const RECOVERY_MAX: Duration = Duration::from_secs(600);

/// The maximum length of a reason, in characters.
#[doc(hidden)]
pub const REASON_MAX: usize = 600;

/// The last failure of a slot.
#[derive(Clone, Copy)]
pub struct Failure<'a> {
    /// The service of the slot.
    pub service: &'a ServiceView,
    /// The task that has ended, or was refused.
    pub task: &'a TaskView,
    /// The task that the slot has now.
    pub successor: Option<&'a TaskView>,
    /// How many times the slot was restarted.
    pub restarts: u64,
    /// Whether the slot has not recovered yet.
    pub is_failing: bool,
}

/// The last failure of each slot that has had one. `now` is wall time since 1970.
pub fn all(view: &ClusterView, now: Duration) -> BTreeMap<(ServiceId, Slot), Failure<'_>> {
    in_zone(view, None, now)
}

/// Like [`all`]. With a zone, only its tasks count.
#[doc(hidden)]
pub fn in_zone<'a>(
    view: &'a ClusterView,
    zone: Option<&str>,
    now: Duration,
) -> BTreeMap<(ServiceId, Slot), Failure<'a>> {
    let mut slots: BTreeMap<_, Vec<&TaskView>> = BTreeMap::new();
    for task in view.tasks.values().filter(|task| {
        may_run(view, task) && zone.is_none_or(|zone| view.zone_of(task.node) == zone)
    }) {
        let zone = view
            .services
            .get(&task.report.service)
            .filter(|one| one.spec.is_per_zone())
            .map(|_| view.zone_of(task.node));
        slots
            .entry((task.report.service, task.report.slot, zone))
            .or_default()
            .push(task);
    }
    let failures = slots
        .into_iter()
        .filter_map(|((service, slot, zone), tasks)| {
            // The status of a single command is a matter for whoever has typed it.
            let known = view
                .services
                .get(&service)
                .filter(|one| !one.spec.is_one_off())?;
            let exists = !matches!(slot, Slot::Number(number) if number > known.spec.mode.slots());
            let mut failure = of_slot(known, &tasks, now).filter(|_| exists)?;
            // Nothing follows a failure in a slot that is no longer needed, as on a drained machine.
            failure.is_failing = failure.is_failing
                && (failure.successor.is_some() || !lacks_nothing(view, known, zone));
            Some(((service, slot), failure))
        });
    // Of the zones that have a slot, one in which it still fails counts.
    let mut failures = Vec::from_iter(failures);
    failures.sort_by_key(|(_, failure)| failure.is_failing);
    failures.into_iter().collect()
}

/// Whether a service runs all its tasks, or has done its work. `zone`: the one that counts, if the service runs in each.
fn lacks_nothing(view: &ClusterView, service: &ServiceView, zone: Option<&str>) -> bool {
    if let Some(job) = service.job {
        return job.completed > 0 && job.failed == 0;
    }
    let running = view.tasks.values().filter(|task| {
        (task.report.service, task.report.state) == (service.id, TaskState::Running)
            && is_believed(view, task)
            && zone.is_none_or(|zone| view.zone_of(task.node) == zone)
    });
    let slots = BTreeSet::from_iter(running.map(|task| task.report.slot));
    slots.len() as u64 >= service.desired_tasks
}

/// Whether the task's node is alive, and may run its service.
pub fn is_believed(view: &ClusterView, task: &TaskView) -> bool {
    task.node_is_alive && may_run(view, task)
}

/// A worker could report tasks of any service.
fn may_run(view: &ClusterView, task: &TaskView) -> bool {
    view.nodes
        .get(&task.node)
        .is_some_and(|node| node.may_use(task.report.service))
}

fn of_slot<'a>(
    service: &'a ServiceView,
    tasks: &[&'a TaskView],
    now: Duration,
) -> Option<Failure<'a>> {
    let has_failed = |task: &&TaskView| match task.report.state {
        TaskState::Failed | TaskState::Rejected => true,
        // Exit code 0 is a failure only if the restart policy restarts the task.
        TaskState::Complete => service.job.is_none() && task.report.retry_after.is_some(),
        _ => false,
    };
    let all = || tasks.iter().copied().filter(|task| task.node_is_alive);
    let task = all()
        .filter(has_failed)
        .max_by_key(|task| task.report.state_at)?;
    let live = all().filter(|task| !task.report.state.is_terminal());
    let successor = live.max_by_key(|task| (task.report.state, task.report.created_at));
    // An agent that has restarted counts anew.
    let crashes = all()
        .filter(has_failed)
        .filter(|one| one.report.state != TaskState::Rejected && service.is_current(&one.report));
    let counted = (crashes.count() as u64).saturating_sub(u64::from(successor.is_none()));
    let restarts = successor.unwrap_or(task).report.restarts.max(counted);
    // A later task has succeeded, or has run until it was stopped or its machine died.
    let is_over = |later: &TaskView| match later.report.state {
        TaskState::Complete | TaskState::Shutdown => {
            later.report.ran_at.is_some() || later.report.exit_code.is_some()
        }
        state => state == TaskState::Running && !later.node_is_alive,
    };
    let is_last = !tasks
        .iter()
        .any(|other| other.report.state_at > task.report.state_at && is_over(other));
    let has_recovered = successor.is_some_and(|successor| {
        let needed = match task.report.state {
            TaskState::Rejected => Duration::ZERO,
            _ if restarts <= 1 => RECOVERY_MIN,
            _ => life(&task.report)
                .saturating_mul(2)
                .clamp(RECOVERY_MIN, RECOVERY_MAX),
        };
        // A crash after a long run is no crash loop.
        life(&task.report) >= RECOVERY_MAX
            || successor
                .report
                .ran_at
                .is_some_and(|since| now.abs_diff(since) >= needed)
    });
    Some(Failure {
        service,
        task,
        successor,
        restarts,
        is_failing: service.is_current(&task.report) && is_last && !has_recovered,
    })
}

/// How long an ended task has lived. One that never became healthy counts from its creation.
fn life(report: &TaskReport) -> Duration {
    report
        .state_at
        .saturating_sub(report.ran_at.unwrap_or(report.created_at))
}

impl Failure<'_> {
    /// Why the task has ended.
    pub fn reason(&self) -> String {
        self.whole_reason().chars().take(REASON_MAX).collect()
    }

    fn whole_reason(&self) -> String {
        let report = &self.task.report;
        // The engine's error names all the layers through which it has passed.
        if let Some((_, error)) = report.error.split_once(" exec: \"") {
            return format!(
                "its command can't be started: \"{}",
                error.trim_end_matches(": unknown")
            );
        }
        let Some(code) = report.exit_code else {
            return report.error.clone();
        };
        // Docker's errors read `task: non-zero exit (137): CAUSE`.
        let cause = report
            .error
            .split_once("): ")
            .map_or("", |(_, cause)| cause);
        match (code, cause) {
            _ if report.error.ends_with("unhealthy container") => {
                "its health check failed, so it was stopped".to_owned()
            }
            (_, cause) if cause.starts_with("out of memory") => format!("it ran {cause}"),
            (0, _) if report.error.is_empty() => {
                "its program ended without an error, but a service must keep running".to_owned()
            }
            (code, "") if report.error.starts_with("task: non-zero") => meaning(code),
            (_, "") => report.error.clone(),
            (_, cause) => cause.to_owned(),
        }
    }

    /// When the next task starts (wall time since 1970). `None`: it has started, or there is none.
    #[doc(hidden)]
    pub fn next_try(&self) -> Option<Duration> {
        let has_started = self
            .successor
            .is_some_and(|task| task.report.desired == TaskState::Running);
        let report = &self.task.report;
        report
            .retry_after
            .filter(|_| !has_started)
            .map(|after| report.state_at.saturating_add(after))
    }

    /// Whether the restart policy allows no more tasks.
    #[doc(hidden)]
    pub fn has_given_up(&self) -> bool {
        self.successor.is_none()
            && self.task.report.retry_after.is_none()
            && self.task.report.state == TaskState::Failed
    }

    /// Two lines for people: the state of the slot, and how its last task ended.
    pub fn lines(&self, view: &ClusterView, now: Duration) -> [String; 2] {
        let report = &self.task.report;
        let (slot, node) = (
            slot_name(view, self.service, report.slot),
            node_name(view, self.task.node),
        );
        let next = match self.next_try() {
            Some(at) if at > now => format!(
                "; next try in {}",
                span(at - now + Duration::from_millis(999))
            ),
            Some(_) => "; next try now".to_owned(),
            None if self.has_given_up() && self.service.spec.schedule().is_some() => {
                "; it runs again by its schedule".to_owned()
            }
            None if self.has_given_up() => "; its restart policy allows no more tries".to_owned(),
            None if self.successor.is_some() => "; a new task has started".to_owned(),
            None => String::new(),
        };
        let restarts = counted(self.restarts, "restart");
        let state = match report.state {
            _ if !self.service.is_current(report) => {
                format!("{slot} failed before the last update or rollback")
            }
            _ if !self.is_failing => format!("{slot} has failed earlier: {restarts}"),
            TaskState::Rejected => format!("{slot} can't start{next}"),
            _ if self.service.job.is_some() => format!("{slot} has failed: {restarts}{next}"),
            _ => format!("{slot} does not stay up: {restarts}{next}"),
        };
        let (ago, reason) = (span(now.saturating_sub(report.state_at)), self.reason());
        // A task is created before its restart delay, so that time says nothing about its life.
        let lived = match report.ran_at {
            None => " during its start".to_owned(),
            Some(at) if at == report.created_at => String::new(),
            Some(_) => format!(", after running for {}", span(life(report))),
        };
        let end = match report
            .exit_code
            .filter(|_| !report.error.starts_with("starting container failed"))
        {
            Some(code) => {
                format!("  It ended {ago} ago on {node}{lived}, with exit code {code}: {reason}")
            }
            None => format!("  It failed {ago} ago on {node}: {reason}"),
        };
        [state, end]
    }
}

/// What an exit code usually means. Shells and engines report 128 + N for a program that signal N has ended.
fn meaning(code: i32) -> String {
    let words = match code {
        126 => "a command can't be run: check its permissions, and that it fits the processor",
        127 => "a command was not found",
        132 => "it used an instruction that this processor lacks (SIGILL)",
        134 => "it aborted itself (SIGABRT)",
        137 => "it was killed (SIGKILL)",
        139 => "it crashed with a segmentation fault (SIGSEGV)",
        143 => "it was told to stop (SIGTERM)",
        129..=192 => return format!("signal {} ended it", code - 128),
        255 => "its program reported an error, or its machine or Docker was restarted",
        _ => "its program reported an error",
    };
    words.to_owned()
}

/// The name of a node, or its id if that is not known.
pub fn node_name(view: &ClusterView, node: shoal_membership::NodeId) -> String {
    let name = view.nodes.get(&node).map(|node| node.hostname.clone());
    name.filter(|name| !name.is_empty())
        .unwrap_or_else(|| node.to_string())
}

/// `web.2`, or `agent.pi-1` for a global service.
pub fn slot_name(view: &ClusterView, service: &ServiceView, slot: Slot) -> String {
    match slot {
        Slot::Number(number) => format!("{}.{number}", service.spec.name),
        Slot::Node(node) => format!("{}.{}", service.spec.name, node_name(view, node)),
    }
}

/// A number with its noun: `1 restart`, `2 restarts`.
pub fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn span(time: Duration) -> String {
    match time.as_secs() {
        0 => "less than a second".to_owned(),
        seconds @ ..120 => counted(seconds, "second"),
        seconds @ ..7_200 => counted(seconds / 60, "minute"),
        seconds => counted(seconds / 3_600, "hour"),
    }
}
