//! What a node knows: its configuration, the desired state, the other nodes, the tasks and the plan.
//!
//! Each field of [`Knowledge`] is one subject, with a file or a folder of its own here:
//!
//! - `clock.rs`: the time, and the ages that users see.
//! - `life/`: how far this node has come since its start, and whether it stops.
//! - `desired/`: what users want to run, which nodes are members, and whose writes count.
//! - `nodes/`: which nodes are alive, and what they report about themselves.
//! - `tasks/`: the tasks of this node, and those that other nodes report.
//! - `contact/`: with which nodes this node has lost contact.
//! - `plan.rs`: the current plan.
//! - `leased.rs`: the leases of singletons.
//! - `revisions.rs`: what has to be computed again after a change.
//!
//! The other files answer questions that concern several of these. Only this folder has methods of [`Knowledge`] and of
//! its pieces. All others have functions, which take the pieces that they need.
//!
//! Nothing here writes an entry, sends a message or starts a task.

mod branches;
mod breaks;
mod clock;
mod contact;
mod delays;
pub(super) mod desired;
mod eligible;
mod floating;
mod knowing;
pub(super) mod leased;
pub(super) mod life;
pub(super) mod nodes;
mod placing;
pub(super) mod plan;
mod revisions;
pub(super) mod tasks;
mod unprotected;
mod voting_zone;

use std::time::Duration;

use shoal_membership::{NodeId, Now};

use crate::peer::{Config, Memory};
pub(super) use clock::Clock;
pub(super) use contact::Contact;
pub(super) use desired::Desired;
pub(super) use leased::Leased;
pub(super) use life::Life;
pub(super) use nodes::Nodes;
pub(super) use plan::Placing;
pub(super) use revisions::Revisions;
pub(super) use tasks::Tasks;

/// Everything that a node knows about itself and the cluster.
pub(crate) struct Knowledge {
    pub(crate) config: Config,
    pub(crate) clock: Clock,
    pub(crate) life: Life,
    pub(crate) desired: Desired,
    pub(crate) nodes: Nodes,
    pub(crate) tasks: Tasks,
    pub(crate) contact: Contact,
    pub(crate) placing: Placing,
    pub(crate) leased: Leased,
    pub(crate) revisions: Revisions,
}

impl Knowledge {
    /// The state before the disk is processed. With a `snapshot` of the cluster's members, the node starts as if it had
    /// been a member for a long time.
    pub(crate) fn new(
        config: Config,
        memory: &Memory,
        snapshot: Option<&shoal_membership::Snapshot>,
        seed: u64,
        now: Now,
    ) -> Self {
        Self {
            clock: Clock::new(now),
            life: Life::new(&config.timing, memory, snapshot.is_some(), now),
            desired: Desired::new(&config, memory),
            nodes: Nodes::new(&config, memory, snapshot, seed, now),
            tasks: Tasks::new(config.secret.node_id()),
            contact: Contact::default(),
            placing: Placing::default(),
            leased: Leased {
                store: memory.voter.store,
                ..Leased::default()
            },
            revisions: Revisions::default(),
            config,
        }
    }

    /// The id of this node.
    pub(crate) fn me(&self) -> NodeId {
        self.desired.me()
    }

    /// Handles a change of the machine's wall clock. The times of events since the boot are converted to the new clock.
    /// `was`: the time that the clock would show now without the change. `up`: the machine's uptime.
    pub(crate) fn clock_set(&mut self, was: Duration, up: Duration) {
        let change = self.clock.set(was, up);
        self.tasks.own.restate(|at| change.convert(at));
        self.revisions.shown += 1;
    }
}
