//! A task on a simulated machine, and the fence of a singleton's task.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_scheduler::{
    lease::Hold,
    peer::Adopted,
    spec::ServiceSpec,
    task::{FileId, TaskReport, TaskState},
};

/// A fence kills its task this long before the lease ends, as real fences do.
const MARGIN: Duration = Duration::from_millis(250);

/// A task that runs or ran on a machine.
#[derive(Clone, Debug)]
pub struct SimTask {
    /// The report with which the task was started.
    pub report: TaskReport,
    /// The spec of its service.
    pub spec: Arc<ServiceSpec>,
    /// The secrets and configs that the task got.
    pub files: Vec<FileId>,
    /// The volumes on the machine that belonged to the task's slot when the task was started.
    pub volumes: BTreeSet<String>,
    /// Other volumes that may exist on the machine, each with the service that had written to it last.
    pub writers: BTreeMap<String, String>,
    /// Whether the task runs now.
    pub is_running: bool,
    /// Whether the task was told to stop or has ended. It will not run again.
    pub is_over: bool,
    /// The fence that ends the task if the lease is not renewed. Only tasks of singletons have a fence.
    pub fence: Option<Fence>,
}

impl SimTask {
    /// A task that does not run yet, and has no files, volumes or fence.
    pub(crate) fn new(report: TaskReport, spec: Arc<ServiceSpec>) -> Self {
        Self {
            report,
            spec,
            files: Vec::new(),
            volumes: BTreeSet::new(),
            writers: BTreeMap::new(),
            is_running: false,
            is_over: false,
            fence: None,
        }
    }

    /// Whether its fence has frozen it, so that it may go on later.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        !self.is_over && self.fence.as_ref().is_some_and(|fence| fence.has_frozen)
    }

    /// Reports a task of an earlier run of the agent as the runtime for Docker would. A task that has ended is reported
    /// as failed, or as shut down if its fence killed it.
    pub(crate) fn adopted(&self, wall: Duration) -> Adopted {
        let mut report = self.report.clone();
        let was_fenced = self.fence.as_ref().is_some_and(|fence| fence.has_killed);
        report.state = match self.is_running || self.is_frozen() {
            true => TaskState::Running,
            false if !self.is_over => TaskState::Preparing,
            false if was_fenced => TaskState::Shutdown,
            false => TaskState::Failed,
        };
        if report.state != TaskState::Running {
            report.state_at = wall;
        }
        Adopted {
            report,
            spec: self.spec.clone(),
        }
    }
}

/// The fence of a task. It runs beside the agent, and has the machine's clock.
#[derive(Clone, Debug)]
pub struct Fence {
    /// The end of the lease, in time since the machine's boot.
    until: Duration,
    /// When the fence checks the clock next. Checks that were planned for another time do nothing.
    pub(crate) checks_at: Duration,
    /// Whether the fence has killed the task.
    pub(crate) has_killed: bool,
    /// Whether it has frozen the task, which then neither runs nor is over.
    pub(crate) has_frozen: bool,
}

impl Fence {
    pub(crate) fn new(hold: Hold) -> Self {
        Self {
            until: hold.until,
            checks_at: Duration::ZERO,
            has_killed: false,
            has_frozen: false,
        }
    }

    /// When the fence kills the task, in time since the machine's boot.
    pub(crate) fn acts_at(&self) -> Duration {
        self.until.saturating_sub(MARGIN)
    }

    /// Records that the lease was renewed until this time.
    pub(crate) fn extend(&mut self, until: Duration) {
        self.until = self.until.max(until);
    }
}
