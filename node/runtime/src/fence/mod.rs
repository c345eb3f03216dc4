//! The fence of a task: it kills or freezes the task before its node's lease can end.
//!
//! Only one node at a time may run a singleton. The node has a lease for this, and other nodes wait until the lease has
//! ended. The agent alone can't guarantee that the task ends before: it can be killed, or hang. So the task has a
//! fence, two small processes that know when the lease ends (`shoal __fence`, see `guard`). The agent tells them each
//! renewal.
//!
//! - If the lease was not renewed in time, both processes kill all processes of the task. A container with a lease of data is
//!   frozen instead, until the agent lets it thaw or stops it. If the freeze fails, it is killed.
//! - If one of the two dies, the other one kills the task at once. If both are dead, the agent does so.
//! - The fence also removes a file without which the task can't start (see `folder`). So a start that hangs in the
//!   agent or in the engine fails when it goes on.
//!
//! When systemd or a container engine ends the agent, it may kill all processes in the agent's control group. A fence
//! that can't leave such a group does not start, so the task is refused.
//!
//! A fence has no connection to the container engine, and it writes nothing to a disk, because both can hang.
//!
//! Some cases remain. `SHOAL_LEASE` contains a number that grows with each new holder. With it, a database can refuse
//! an earlier holder.
//! - A machine that was frozen as a whole runs the task for a moment when it continues.
//! - If somebody kills both processes of the fence at the same moment while no agent runs, a container continues.
//! - A system call that hangs in the kernel, such as a write to a broken disk, may still take effect later.

mod deadline;
mod fences;
mod folder;
mod freeze;
mod guard;
mod kill;
mod killed;
mod request;
mod sighted;
mod target;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(super) use self::{
    fences::Fences,
    guard::{refuse, run},
    target::Target,
};

/// The hidden subcommand that makes this binary one of the two processes of a fence.
pub(super) const SUBCOMMAND: &str = "__fence";

/// Says that a task may run only as long as its node has a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// The number of the lease. The task gets it as `SHOAL_LEASE`.
    pub lease: u64,
    /// When the lease ends for this node, as time since boot (`CLOCK_BOOTTIME`). The task is killed before.
    /// [`Runtime::extend`](super::Runtime::extend) changes this time.
    pub until: Duration,
}
