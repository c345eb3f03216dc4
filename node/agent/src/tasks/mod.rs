//! Converts between the peer's types for tasks and those of the runtimes.

pub(crate) mod credentials;
pub(crate) mod devices;
pub(crate) mod lasting_credentials;
pub(crate) mod local_engine;
pub(crate) mod network_finder;
pub(crate) mod task_files;
pub(crate) mod task_thread;

use std::{net::IpAddr, sync::Arc, time::Duration};

use shoal_host::boot_time;
use shoal_membership::NodeId;
use shoal_net::balancer::TaskAddresses;
use shoal_runtime as runtime;
use shoal_runtime::{Assignment, Change, Fence, Launch, Live, LogLines, LogOptions, Runtime};
use shoal_scheduler::{
    peer::{Adopted, TaskChange, TaskStart},
    task::{TaskId, TaskReport, TaskState},
};

/// The maximum length of a remark on a task, in characters. Every node stores the remark.
const REMARK_MAX: usize = 500;

/// All runtimes of this node. A task goes to the first that takes it.
#[derive(Clone)]
pub(super) struct Runtimes {
    all: Arc<Vec<Box<dyn Runtime>>>,
}

impl Runtimes {
    pub(super) fn new(all: Vec<Box<dyn Runtime>>) -> Self {
        Self { all: Arc::new(all) }
    }

    /// The names of the runtimes that need no container engine.
    pub(super) fn without_engine(&self) -> Vec<String> {
        let all = self.all.iter().map(|runtime| runtime.name());
        all.filter(|name| *name != "docker")
            .map(str::to_owned)
            .collect()
    }

    /// The runtime for a new task. If no runtime takes the task, returns the first, which refuses it with a reason.
    fn for_task(&self, launch: &Launch) -> Option<&dyn Runtime> {
        let mut all = self.all.iter();
        let taker = all.find(|runtime| runtime.takes(launch.spec.container()));
        taker.or_else(|| self.all.first()).map(AsRef::as_ref)
    }

    pub(super) fn prepare(&self, launch: Assignment) {
        if let Some(runtime) = self.for_task(&launch) {
            runtime.prepare_assigned(launch);
        }
    }

    pub(super) fn start(&self, launch: Assignment) {
        if let Some(runtime) = self.for_task(&launch) {
            runtime.start_assigned(launch);
        }
    }

    /// The runtime that knows a task. If no runtime does, returns the first, which reports the task as removed.
    fn of(&self, task: TaskId) -> Option<&dyn Runtime> {
        let mut all = self.all.iter();
        let known = all.find(|runtime| runtime.knows(task));
        known.or_else(|| self.all.first()).map(AsRef::as_ref)
    }

    pub(super) fn stop(&self, task: TaskId) {
        if let Some(runtime) = self.of(task) {
            runtime.stop(task);
        }
    }

    pub(super) fn remove(&self, task: TaskId) {
        if let Some(runtime) = self.of(task) {
            runtime.remove(task);
        }
    }

    /// Passes on that the lease of a task was renewed. If the task has not started yet, this renewal is lost. The next
    /// renewal follows soon.
    pub(super) fn extend(&self, task: TaskId, until: Duration, may_thaw: bool) {
        if let Some(runtime) = self.all.iter().find(|runtime| runtime.knows(task)) {
            match may_thaw {
                true => runtime.thaw(task, until),
                false => runtime.extend(task, until),
            }
        }
    }

    pub(super) fn trouble(&self, task: TaskId) -> Option<String> {
        self.of(task)?.trouble(task)
    }

    /// The address of a task in its own network, if it has one.
    fn address(&self, task: TaskId) -> Option<IpAddr> {
        let known = self.all.iter().find(|runtime| runtime.knows(task));
        known?.address(task)
    }

    pub(super) fn logs(&self, task: TaskId, options: LogOptions) -> Option<LogLines> {
        self.of(task).map(|runtime| runtime.logs(task, options))
    }

    pub(super) async fn last_check(&self, task: TaskId) -> Option<runtime::HealthCheck> {
        self.of(task)?.last_check(task).await
    }

    /// The plain processes that earlier runs of the agent left, running or ended. [`LocalEngine`] finds the containers.
    ///
    /// [`LocalEngine`]: self::local_engine::LocalEngine
    pub(super) async fn adopt(&self, wall: Duration) -> Vec<Adopted> {
        let mut adopted = Vec::new();
        for runtime in self.all.iter() {
            let found = runtime.adopt().await.into_iter();
            adopted.extend(found.map(|one| adopted_task(one, wall)));
        }
        adopted
    }
}

impl TaskAddresses for Runtimes {
    fn of(&self, task: TaskId) -> Option<IpAddr> {
        self.address(task)
    }
}

/// Converts an adopted task for the peer. `wall`: the wall time now.
pub(super) fn adopted_task(found: runtime::FoundTask, wall: Duration) -> Adopted {
    adopted_task_at(found, wall, wall.saturating_sub(boot_time::now()))
}

/// `wall`: the wall time now. `boot`: the wall time at which the machine started.
fn adopted_task_at(found: runtime::FoundTask, wall: Duration, boot: Duration) -> Adopted {
    let runtime::FoundTask { launch, change } = found;
    let state = change.state();
    // A task that still runs was started after the machine's boot, even if its recorded time is earlier because the
    // clock was wrong then.
    let boot = match state.is_terminal() {
        true => Duration::ZERO,
        false => boot,
    };
    let state_at = change.at().map_or(wall, |at| at.clamp(boot, wall));
    let created_at = match launch.created_at {
        Duration::ZERO => state_at,
        created_at => created_at.max(boot),
    };
    let change = task_change(launch.task, change);
    let report = TaskReport {
        id: launch.task,
        service: launch.service,
        service_name: launch.service_name.clone(),
        slot: launch.slot,
        template: launch.template,
        update: launch.update,
        run: launch.run,
        scheduled_for: launch.scheduled_for,
        restarts: launch.restarts,
        retry_after: None,
        image: launch.spec.container().image.clone(),
        desired: if state.is_terminal() {
            TaskState::Shutdown
        } else {
            TaskState::Running
        },
        state,
        created_at,
        state_at,
        // The peer fills this in.
        ran_at: None,
        message: match change.remark.as_str() {
            "" => "adopted".to_owned(),
            remark => format!("adopted; {remark}"),
        },
        error: change.error,
        pid: change.pid,
        exit_code: change.exit_code,
        container: change.container,
        ports: change.ports,
        generic: launch.generic,
        moves: launch.moves,
        lease: launch.fence.map_or(0, |fence| fence.lease),
        addresses: change.addresses,
    };
    Adopted {
        report,
        spec: launch.spec,
    }
}

/// All warnings about a task in one text, for example about limits that can't be enforced. A long text is shortened
/// here. The agent's log has all of it.
fn remark(live: &Live) -> String {
    let text = live.warnings.join("; ");
    match text.char_indices().nth(REMARK_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

/// Converts a runtime's change for the peer.
pub(super) fn task_change(task: TaskId, change: Change) -> TaskChange {
    let (state, at) = (change.state(), change.at());
    let live = change.live().cloned();
    let remark = match &change {
        Change::Fetching { progress } => progress.clone(),
        _ => live.as_ref().map(remark).unwrap_or_default(),
    };
    let (error, exit_code) = match change {
        Change::Exited { code, error, .. } => (error, Some(code)),
        Change::Refused { reason } | Change::EngineLost { reason } => (reason, None),
        Change::Removed => ("the task is gone from this node".to_owned(), None),
        _ => (String::new(), None),
    };
    TaskChange {
        task,
        state,
        at,
        remark,
        error,
        pid: live.as_ref().map(|live| live.pid),
        exit_code,
        container: live
            .as_ref()
            .map(|live| live.container.clone())
            .unwrap_or_default(),
        addresses: live
            .as_ref()
            .map(|live| live.addresses.clone())
            .unwrap_or_default(),
        ports: live.map(|live| live.ports).unwrap_or_default(),
    }
}

/// Converts the peer's request to start a task. `neighbours`: variables that tell a process where other services are.
pub(super) fn launch(
    start: TaskStart,
    node: NodeId,
    node_name: &str,
    neighbours: Vec<(String, String)>,
) -> Launch {
    Launch {
        task: start.report.id,
        service: start.report.service,
        service_name: start.report.service_name,
        slot: start.report.slot,
        node,
        node_name: node_name.to_owned(),
        neighbours,
        files: Default::default(),
        volumes: start.volumes,
        writers: start.writers,
        template: start.report.template,
        update: start.report.update,
        run: start.report.run,
        scheduled_for: start.report.scheduled_for,
        restarts: start.report.restarts,
        moves: start.report.moves,
        generic: start.report.generic,
        created_at: start.report.created_at,
        fence: start.lease.map(|hold| Fence {
            lease: hold.number,
            until: hold.until,
        }),
        spec: start.spec,
    }
}

#[cfg(test)]
mod tests {
    use shoal_scheduler::task::{ServiceId, Slot};

    use super::*;

    const NOON: Duration = Duration::from_secs(43_200);
    const HOURS_AGO: Duration = Duration::from_secs(30_000);
    const BOOT: Duration = Duration::from_secs(20_000);

    fn adopted(change: Change, created_at: Duration) -> TaskReport {
        let launch = Launch {
            task: TaskId(1),
            service: ServiceId(2),
            service_name: "web".into(),
            slot: Slot::Number(1),
            node: NodeId::from_bytes([3; 16]),
            node_name: "pi".into(),
            neighbours: Vec::new(),
            files: Default::default(),
            volumes: Default::default(),
            writers: Default::default(),
            template: 4,
            update: 5,
            run: 0,
            scheduled_for: 0,
            restarts: 0,
            moves: 0,
            generic: Vec::new(),
            created_at,
            fence: None,
            spec: Arc::default(),
        };
        adopted_task_at(runtime::FoundTask { launch, change }, NOON, BOOT).report
    }

    fn running(since: Duration) -> Change {
        Change::Running(Live {
            since,
            ..Live::default()
        })
    }

    #[test]
    fn an_adopted_task_keeps_its_age() {
        let created = HOURS_AGO - Duration::from_secs(1);
        let report = adopted(running(HOURS_AGO), created);
        assert_eq!((report.created_at, report.state_at), (created, HOURS_AGO));
        let exited = Change::Exited {
            code: 1,
            error: String::new(),
            stopped: false,
            at: HOURS_AGO,
        };
        assert_eq!(adopted(exited, created).state_at, HOURS_AGO);
        // Without a creation time, the time of the last change counts.
        assert_eq!(
            adopted(running(HOURS_AGO), Duration::ZERO).created_at,
            HOURS_AGO
        );
        assert_eq!(adopted(Change::Preparing, created).state_at, NOON);
        // The clock was set back after the task had started.
        assert_eq!(adopted(running(NOON * 2), created).state_at, NOON);
        // The clock was not set yet when the task started.
        let in_1970 = adopted(running(Duration::from_secs(60)), Duration::from_secs(50));
        assert_eq!((in_1970.created_at, in_1970.state_at), (BOOT, BOOT));
    }

    #[test]
    fn the_warnings_of_a_task_are_reported_with_its_state() {
        let live = |warnings: &[&str]| Live {
            warnings: warnings.iter().map(ToString::to_string).collect(),
            ..Live::default()
        };
        assert_eq!(remark(&live(&[])), "");
        assert_eq!(remark(&live(&["no a", "no b"])), "no a; no b");
        let long = "\u{e4}".repeat(REMARK_MAX + 1);
        let told = remark(&live(&[&long]));
        assert_eq!(told, format!("{}...", "\u{e4}".repeat(REMARK_MAX)));
        let change = Change::Running(live(&["no a"]));
        assert_eq!(adopted(change.clone(), NOON).message, "adopted; no a");
        assert_eq!(task_change(TaskId(1), change).remark, "no a");
    }

    #[test]
    fn a_change_that_is_reported_late_has_its_own_time() {
        assert_eq!(
            task_change(TaskId(1), running(HOURS_AGO)).at,
            Some(HOURS_AGO)
        );
        assert_eq!(task_change(TaskId(1), Change::Removed).at, None);
    }
}
