//! Runtimes: they run the tasks of this machine, as processes or as containers.
//!
//! The methods that prepare, start, stop and remove a task return at once. Each new state of a task is reported as a
//! [`Change`], on one channel that all runtimes of a node share. The scheduler decides which tasks run, and a runtime
//! never restarts a task. Swarm has the same split between orchestrator and executor.
//!
//! A runtime stores what the agent needs to take over the tasks after a restart.

mod api_sockets;
mod assignment;
mod change;
mod compat;
mod data_dir_place;
pub mod docker;
mod events;
mod fence;
pub mod files;
mod folder_socket;
mod freezer;
mod health_check;
pub mod installation;
mod launch;
pub mod log_position;
mod logs;
mod private_folder;
mod proc_table;
pub mod process;
pub mod sharing;
pub mod template;
mod wish;

use std::{future::Future, net::IpAddr, pin::Pin, time::Duration};

pub use api_sockets::ApiSockets;
pub use assignment::Assignment;
pub use change::{Change, Live};
pub use events::{EventReceiver, Events, RuntimeEvent, events};
pub use fence::Fence;
pub use health_check::HealthCheck;
pub use launch::Launch;
pub use logs::{LogLine, LogLines, LogOptions, LogStream, NoLog};
pub use proc_table::{Process, boot_id};
pub use process::{dispatch, shim_main};
use shoal_scheduler::{spec::ContainerSpec, task::TaskId};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::{Adopted, Output};

/// A future that a trait object can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A task that an earlier run of the agent started, and that this run has taken over.
#[derive(Clone, Debug)]
pub struct FoundTask {
    /// What it was started with.
    pub launch: Launch,
    /// Its current state.
    pub change: Change,
}

/// A way to run tasks. The agent gives each task to the first runtime that [takes](Runtime::takes) it.
///
/// No method blocks. All methods may be called from any thread.
pub trait Runtime: Send + Sync {
    /// The runtime's name, as in `--runtime`: `process` or `docker`.
    fn name(&self) -> &'static str;

    /// Whether this runtime runs tasks with this container spec.
    fn takes(&self, container: &ContainerSpec) -> bool;

    /// Finds the tasks of earlier runs and watches them from then on. Call it once, before
    /// any task is started. Later changes of these tasks are reported on the channel.
    fn adopt(&self) -> BoxFuture<'_, Vec<FoundTask>>;

    /// Whether this runtime is preparing this task, or has started or adopted it and not removed it yet.
    fn knows(&self, task: TaskId) -> bool;

    /// Fetches what a task needs, so that it starts quickly later. Then [`Change::Ready`] or [`Change::Refused`] is
    /// reported, and the runtime forgets the task. [`Self::stop`] ends the preparation.
    fn prepare(&self, launch: Launch);

    /// Starts a task. Does nothing if this runtime knows the task already.
    fn start(&self, launch: Launch);

    /// Like [`Self::prepare`], with the labels of the node.
    fn prepare_assigned(&self, assignment: Assignment) {
        self.prepare(assignment.into());
    }

    /// Like [`Self::start`], with the labels of the node.
    fn start_assigned(&self, assignment: Assignment) {
        self.start(assignment.into());
    }

    /// Stops a task: sends its stop signal, and SIGKILL after its grace period. When it has ended,
    /// [`Change::Exited`] is reported. For an unknown task [`Change::Removed`] is reported.
    fn stop(&self, task: TaskId);

    /// Removes a task with all its files and its log, then reports [`Change::Removed`]. A
    /// running task is stopped first.
    fn remove(&self, task: TaskId);

    /// The lease of a task with a [`Fence`] was renewed. It now ends at this time since boot. Does nothing for other
    /// tasks, and for tasks that this runtime does not know.
    fn extend(&self, task: TaskId, until: Duration);

    /// Like [`Self::extend`]. If its fence has frozen the task, it goes on.
    fn thaw(&self, task: TaskId, until: Duration) {
        self.extend(task, until);
    }

    /// The address at which this machine reaches a container. `None` if the container has no address. Also `None` for a
    /// plain process, which listens on ports of this machine.
    fn address(&self, _task: TaskId) -> Option<IpAddr> {
        None
    }

    /// What is wrong with a task that goes on all the same, for people. If that changes, the task's state is reported again.
    fn trouble(&self, _task: TaskId) -> Option<String> {
        None
    }

    /// The last health check of a task that is not removed yet. `None`: there was none, or its result is not known.
    fn last_check(&self, task: TaskId) -> BoxFuture<'_, Option<HealthCheck>>;

    /// Output of a task that is not removed yet. Empty for an unknown task.
    fn logs(&self, task: TaskId, options: LogOptions) -> LogLines;
}
