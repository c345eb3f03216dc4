//! Tasks: ids, states, and the report that a node publishes about each of its tasks.
//!
//! The states are Swarm's (`api/types.proto`). A task's state only moves forward.

mod running_slots;

pub use running_slots::{RunningSlot, RunningSlots, running_slots};

use std::{fmt, net::Ipv4Addr, time::Duration};

use serde::{Deserialize, Serialize};
pub use shoal_membership::identity::{FileId, NetworkId, ServiceId, TaskId};
use shoal_membership::{numbered, ranked};

use crate::{generic::Assigned, spec::Protocol};

/// A place for one task of a service: a number from 1, or a node if the service is global. A newer version may add
/// other kinds of slots. Reports about these are skipped when they are read.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode,
)]
pub enum Slot {
    /// Slot `1..=replicas` of a replicated service.
    Number(u64),
    /// The slot of a global service on the node with this id.
    Node(shoal_membership::NodeId),
}

impl Slot {
    /// `None`: it is the slot of a global service.
    #[must_use]
    pub const fn number(self) -> Option<u64> {
        match self {
            Self::Number(number) => Some(number),
            Self::Node(_) => None,
        }
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Node(node) => node.fmt(f),
        }
    }
}

/// The state of a task, in the order in which a task passes through the states. The numbers are Swarm's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TaskState {
    /// Created.
    New = 0,
    /// Waits for a node.
    Pending = 64,
    /// A node was chosen.
    Assigned = 192,
    /// The node has accepted the task.
    Accepted = 256,
    /// The node fetches what the task needs, such as its image.
    Preparing = 320,
    /// Ready to start.
    Ready = 384,
    /// Started, but not yet healthy.
    Starting = 448,
    /// Running. If the task has a health check, it is healthy.
    Running = 512,
    /// Ended by itself with exit status 0.
    Complete = 576,
    /// Was stopped.
    Shutdown = 640,
    /// Ended with an error.
    Failed = 704,
    /// The node could not run it.
    Rejected = 768,
    /// It is being removed.
    Remove = 800,
    /// Its container engine was lost before it could start. On Swarm: its node is gone.
    Orphaned = 832,
}

ranked!(TaskState {
    0 New,
    10 Pending,
    20 Assigned,
    30 Accepted,
    40 Preparing,
    50 Ready,
    60 Starting,
    70 Running,
    80 Complete,
    90 Shutdown,
    100 Failed,
    110 Rejected,
    120 Remove,
    130 Orphaned,
});

impl TaskState {
    /// Whether the task has ended, successfully or not.
    #[must_use]
    pub fn is_terminal(self) -> bool {
        self > Self::Running
    }

    /// Swarm's name of the state.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Pending => "pending",
            Self::Assigned => "assigned",
            Self::Accepted => "accepted",
            Self::Preparing => "preparing",
            Self::Ready => "ready",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Complete => "complete",
            Self::Shutdown => "shutdown",
            Self::Failed => "failed",
            Self::Rejected => "rejected",
            Self::Remove => "remove",
            Self::Orphaned => "orphaned",
        }
    }
}

impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// A port of a task, and the port on the task's node that leads to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskPort {
    /// The port that the task listens on, as its service names it (`target`).
    pub target: u16,
    /// The port on the node. 0: none, since the image exposes the port but the service doesn't publish it.
    pub host: u16,
    /// TCP, UDP or SCTP.
    pub protocol: Protocol,
}

numbered!(TaskPort { 1 target, 2 host, 3 protocol });

/// The maximum number of addresses of one task that other nodes read.
pub const ADDRESSES_MAX: usize = 16;

/// An address of a task that is the same on all machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskAddress {
    /// The network.
    pub network: NetworkId,
    /// The address of the task's container on that network.
    pub address: Ipv4Addr,
}

numbered!(TaskAddress { 1 network required, 2 address required });

/// The beginning of the remark on a task whose image is on its way.
pub const FETCHING: &str = crate::phrases::FETCHING;

/// The maximum number of tasks that a node reports to the others, ended ones included.
pub const REPORTED_MAX: usize = 2_048;

/// One task, as its node reports it to all others. Wall times are since 1970-01-01 UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskReport {
    /// The id of the task.
    pub id: TaskId,
    /// The service that it belongs to.
    pub service: ServiceId,
    /// Name of the service when the task was created.
    pub service_name: String,
    /// The slot that it runs in.
    pub slot: Slot,
    /// Fingerprint of its task template (`ServiceSpec::template_hash`).
    pub template: u64,
    /// Identifies the update that created the task: the service's last write at that time. For a job: the write that
    /// asked for the current runs. 0: the task has the previous spec, because the update was paused.
    pub update: u64,
    /// The number of the run if the service is a job without a schedule, from 1. Otherwise 0.
    pub run: u64,
    /// The image of the task template.
    pub image: String,
    /// The state that its node wants it to reach: `running` or `shutdown`. `ready` while the task waits for its restart
    /// delay, or until the slot's old task has stopped.
    pub desired: TaskState,
    /// The state that it is in.
    pub state: TaskState,
    /// When it was created.
    pub created_at: Duration,
    /// When it entered this state.
    pub state_at: Duration,
    /// When it started to run (and was healthy, if it has a health check). `None`: it never ran.
    pub ran_at: Option<Duration>,
    /// A short message about the state, such as `started`.
    pub message: String,
    /// What went wrong. Empty: nothing.
    pub error: String,
    /// Process id on its node, while it runs.
    pub pid: Option<u32>,
    /// Exit status, if it has ended. 128 + the signal's number if a signal ended it.
    pub exit_code: Option<i32>,
    /// The container's id on its engine. For a process: the task's id.
    pub container: String,
    /// Its ports.
    pub ports: Vec<TaskPort>,
    /// The generic resources that it got when it was started.
    pub generic: Vec<Assigned>,
    /// How many times the slot had moved to another node when the task was created. If several nodes run the slot after
    /// a partition, the lowest number stays.
    pub moves: u64,
    /// For a singleton: the number of the lease with which it was started. Otherwise 0.
    pub lease: u64,
    /// Its addresses. A network is missing if the task's machine can't have the network's subnet.
    pub addresses: Vec<TaskAddress>,
    /// For a job with a schedule: the time of the run, in seconds since 1970. Otherwise 0.
    pub scheduled_for: u64,
    /// How many times its node had restarted the slot with this template when the task was created.
    pub restarts: u64,
    /// If it has ended: how long after that its node tries again. `None`: the node has planned no other try.
    pub retry_after: Option<Duration>,
}

impl TaskReport {
    /// Whether another program has stopped the task's container. As on Docker, its process id is 0 then. The task keeps its
    /// slot, its lease and its secrets, so that the container can start again.
    #[must_use]
    pub fn is_halted(&self) -> bool {
        self.state >= TaskState::Running && self.pid == Some(0)
    }

    /// Whether the engine calls the task's container unhealthy, and the task goes on all the same.
    #[must_use]
    pub fn is_unhealthy(&self) -> bool {
        !self.state.is_terminal() && crate::phrases::is_unhealthy(&self.message)
    }

    /// A running task of which nothing else is known.
    #[must_use]
    pub fn running(id: TaskId, service: ServiceId, slot: Slot) -> Self {
        Self {
            id,
            service,
            service_name: String::new(),
            slot,
            template: 0,
            update: 0,
            run: 0,
            image: String::new(),
            desired: TaskState::Running,
            state: TaskState::Running,
            created_at: Duration::ZERO,
            state_at: Duration::ZERO,
            ran_at: None,
            message: String::new(),
            error: String::new(),
            pid: None,
            exit_code: None,
            container: String::new(),
            ports: Vec::new(),
            generic: Vec::new(),
            moves: 0,
            lease: 0,
            addresses: Vec::new(),
            scheduled_for: 0,
            restarts: 0,
            retry_after: None,
        }
    }
}

numbered!(TaskReport {
    1 id required,
    2 service required,
    3 service_name,
    4 slot required,
    5 template,
    6 update,
    7 run,
    8 image,
    9 desired,
    10 state,
    11 created_at,
    12 state_at,
    13 ran_at,
    14 message,
    15 error,
    16 pid,
    17 exit_code,
    18 container,
    19 ports,
    20 generic,
    21 moves,
    22 lease,
    23 addresses,
    24 scheduled_for,
    25 restarts,
    26 retry_after,
});
