//! Decides which tasks this node should start and stop. It is a pure function that compares the slots that the node
//! owns, the tasks that it runs, and the reports of all other nodes.
//!
//! An owner starts a slot at once if no other node runs it. If another node does, the owner takes the slot over after a
//! hold-down. So no slot waits after a node has failed, and tasks don't move back and forth after a node has returned.
//! A user can give a slot the data that another node has. Then that node takes the slot over without a hold-down, since
//! no plan would give the slot back.
//!
//! By default, the rule is make before break: a node that no longer owns a slot keeps its task until the new owner's
//! task runs. Some services must never run a slot twice, such as those with a single replica. Then the new owner first
//! prepares its task: it fetches the image and all else that takes time. When the new task is ready, the old one stops.
//! When the old one has stopped, the new one starts. Updates on the same node work in the same way.
//!
//! Reports are not enough to guarantee this, because a node may be out of reach. So a task of a singleton also waits
//! for the service's lease. The code here does not know which node holds the lease. But if another node turns out to
//! run the service, a task that waits for the lease is given up. Then this node takes the slot over in the usual way.

mod alone;
mod departing;
mod holddown;
mod local;
mod owned;
mod replacing;
mod restarts;
mod scheduled;
mod yielding;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

pub use alone::Alone;
pub use holddown::HoldDowns;
pub use local::{Held, LocalTask, LocalTasks};
pub use restarts::{Outcome, Restarts};
use shoal_membership::NodeId;
pub(crate) use yielding::REACTION;
pub use yielding::Yields;

use crate::{
    job::Job,
    spec::{ServiceSpec, UpdateOrder},
    task::{ServiceId, Slot, TaskId, TaskState},
    timetable::Due,
};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::Ledger;

/// The reasons for stopping a task that the simulator's checkers tell apart. A report has only their text.
#[doc(hidden)]
pub mod stopped {
    pub const FOR_UPDATE: &str = "replaced by an update";
    pub const FOR_OWNER: &str = "its owner runs it now";
    pub const FOR_SUCCESSOR: &str = "its successor is ready";
}

/// A slot of a service.
pub type SlotKey = (ServiceId, Slot);

/// The time for which a drained node keeps a task that no other node can run.
pub const DRAIN_LIMIT: Duration = Duration::from_secs(120);
/// The time after which a running task counts as settled, so that other nodes rely on it. A task with a health check
/// counts as settled as soon as it is healthy.
pub const SETTLED_AFTER: Duration = Duration::from_secs(5);

/// The properties of a service that reconciling needs.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// The service's spec.
    pub spec: Arc<ServiceSpec>,
    /// Fingerprint of the current task template. A task with another fingerprint is outdated, unless the service is a
    /// job.
    pub template: u64,
    /// The previous spec, and the fingerprint of its task template.
    pub previous: Option<(Arc<ServiceSpec>, u64)>,
    /// Slots in which an update may replace an outdated task. In other slots, such a task stays as long as it runs
    /// well. `None`: all slots.
    pub open: Option<BTreeSet<Slot>>,
    /// Slots that keep the previous spec, because an update stopped before it reached them.
    pub behind: BTreeSet<Slot>,
    /// Whether an outdated task stops before the new one starts. Tasks that move to another node have their own rule:
    /// [`ServiceSpec::moves_stop_first`].
    pub order: UpdateOrder,
    /// The progress of the job. `None`: the service is not a job.
    pub job: Option<Job>,
    /// For a job with a schedule: the run that is due.
    pub due: Option<Due>,
}

impl Wanted {
    /// Whether the slot belongs to a job and all its runs are finished.
    fn is_done(&self, slot: &SlotKey) -> bool {
        self.job.is_some() && self.next_run(slot).is_none()
    }

    fn next_run(&self, slot: &SlotKey) -> Option<u64> {
        match &self.due {
            Some(due) => due.of(slot.1),
            None => self.job.as_ref()?.next(slot.1),
        }
    }

    /// The spec of a task that starts in this slot now, and the fingerprint of its template.
    fn target(&self, slot: &SlotKey) -> (&ServiceSpec, u64) {
        if self.job.is_some() {
            let run = self.next_run(slot).unwrap_or(0);
            return (&self.spec, Job::template(self.template, run));
        }
        match &self.previous {
            Some((spec, template)) if self.behind.contains(&slot.1) => (spec, *template),
            _ => (&self.spec, self.template),
        }
    }

    /// Whether an update may not yet replace an outdated task in this slot.
    fn is_closed(&self, slot: &SlotKey) -> bool {
        self.open
            .as_ref()
            .is_some_and(|open| !open.contains(&slot.1))
    }
}

/// A task of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Elsewhere {
    /// The node that runs the task. It is alive, or its agent has stopped for a short time.
    pub node: NodeId,
    /// Fingerprint of the task's template.
    pub template: u64,
    /// The state of the task.
    pub state: TaskState,
    /// Whether its node wants it to run.
    pub is_wanted: bool,
    /// Whether other nodes can rely on the task: see [`SETTLED_AFTER`].
    pub has_settled: bool,
    /// Whether its node can't keep the task, because the node is drained or about to stop.
    pub must_move: bool,
    /// Whether its node is paused. Then the task stays as it is, even if it is outdated.
    pub is_kept: bool,
    /// Whether its node has reported the task since it last came up. If not, the task may have ended in a reboot.
    pub is_fresh: bool,
}

impl Elsewhere {
    /// Whether the task runs or is about to run, so that no other node needs to start one.
    fn is_live(&self) -> bool {
        self.is_wanted && self.may_run()
    }

    /// Whether the task has not ended. It may have been told to stop.
    fn may_run(&self) -> bool {
        !self.state.is_terminal()
    }
}

/// Everything that the decision depends on.
pub struct Situation<'a> {
    /// Monotonic time.
    pub now: Duration,
    /// This node.
    pub me: NodeId,
    /// Whether this node is paused. Then it keeps its tasks and starts no new ones.
    pub is_paused: bool,
    /// Since when this node is drained (monotonic). `None`: it isn't.
    pub drained_since: Option<Duration>,
    /// If this node is about to stop: when it stops the tasks that are left (monotonic). `None`: it keeps running.
    pub leaves_at: Option<Duration>,
    /// The time in which this node met no other node. `None`: it sees others, or the cluster has no others.
    pub alone: Option<Alone>,
    /// From when on this node may start tasks (monotonic), because it was cut off and has not met all others yet.
    /// `None`: it may start them now.
    pub starts_from: Option<Duration>,
    /// Slots whose last node looks dead but may return. Each has the time until which the other nodes wait (monotonic),
    /// and its last node.
    pub awaited: &'a BTreeMap<SlotKey, (Duration, NodeId)>,
    /// The slots that should exist and that this node owns or runs, with their owners. `None`: no node can run the slot.
    pub slots: &'a BTreeMap<SlotKey, Option<NodeId>>,
    /// All services.
    pub services: &'a BTreeMap<ServiceId, Wanted>,
    /// Whether `slots` comes from a plan without this node's container engine, because that did not answer.
    pub lacks_engine: bool,
    /// Whether a service was part of the plan from which `slots` comes. If not, missing slots mean nothing.
    pub planned: &'a dyn Fn(&ServiceId) -> bool,
    /// Whether a missing service was really removed, given its id and name. While a node fetches the registry again,
    /// the service may just not have arrived yet.
    pub is_removed: &'a dyn Fn(&ServiceId, &str) -> bool,
    /// This node's tasks.
    pub local: &'a LocalTasks,
    /// Tasks that other nodes report. Reports of dead nodes are left out.
    pub elsewhere: &'a BTreeMap<SlotKey, Vec<Elsewhere>>,
    /// The restarts of this node's tasks so far.
    pub restarts: &'a Restarts,
    /// The slots that this node waits to take over, and those that it took over recently.
    pub hold_downs: &'a HoldDowns,
    /// Slots that this node has a reason to yield, each with the time at which the reason began.
    pub yields: &'a Yields,
    /// Whether this node has the local data of a slot.
    pub has_data_of: &'a dyn Fn(&SlotKey) -> bool,
    /// Whether another node ranks above this one for a slot.
    pub outranks_me: &'a dyn Fn(&SlotKey, &NodeId) -> bool,
    /// Whether a manager confirms that a plan has given a slot to another node, which runs it. Plans ignore a task
    /// without this confirmation.
    pub is_confirmed: &'a dyn Fn(&SlotKey, &NodeId) -> bool,
}

impl Situation<'_> {
    /// Whether a task still waits for its lease.
    fn waits_for_lease(&self, task: &LocalTask) -> bool {
        let wanted = self.services.get(&task.report.service);
        let needs_lease = wanted.is_some_and(|wanted| wanted.spec.needs_lease());
        needs_lease && task.starts_at.is_some() && !task.is_held()
    }

    /// Whether a slot is missing only because this node's container engine did not answer. Its task may run well, and
    /// can't be stopped now. When the engine answers, the next plan has the slot again.
    fn waits_for_engine(&self, slot: &SlotKey) -> bool {
        let wanted = self.services.get(&slot.0);
        let is_container = wanted.is_some_and(|wanted| !wanted.spec.container().is_process());
        self.lacks_engine && is_container && matches!(slot.1, Slot::Node(_))
    }

    /// Whether a task should start although its slot has no owner: this node was drained during an update, the slot's
    /// earlier task has stopped or is stopping, and no other node runs the slot. The new task may then run for as long
    /// as the earlier one could have: until [`DRAIN_LIMIT`].
    fn finishes_update(&self, task: &LocalTask) -> bool {
        let slot = task.slot_key();
        let drained_since = self.drained_since;
        let stops_at = drained_since.map(|since| since.saturating_add(DRAIN_LIMIT));
        let others = self.local.live().filter(|other| other.slot_key() == slot);
        let mut others = others.filter(|other| other.report.id != task.report.id);
        let elsewhere = self.elsewhere.get(&slot);
        let runs_elsewhere = elsewhere.is_some_and(|all| all.iter().any(Elsewhere::is_live));
        stops_at.is_some_and(|at| self.now < at)
            && task.held != Held::Returning
            && !runs_elsewhere
            && others.all(LocalTask::is_stopping)
    }
}

/// Something to do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Create a task in this slot, and start it at the given time.
    Start {
        /// The slot.
        slot: SlotKey,
        /// When to start the task (monotonic).
        at: Duration,
        /// Whether another node still runs the slot. False if that node's task is outdated and an update replaces it.
        takes_over: bool,
        /// Whether the task is only prepared then, because another task of the slot has to stop first.
        is_held: bool,
    },
    /// Start a task that was prepared. The slot's other tasks have stopped. A task that has only kept the slot
    /// ([`Held::Returning`]) is prepared first.
    Release {
        /// The task to start or to prepare.
        task: TaskId,
    },
    /// Stop a task.
    Stop {
        /// The task to stop.
        task: TaskId,
        /// The reason, for users.
        why: &'static str,
    },
    /// Start waiting to take over a slot that another node runs.
    Hold {
        /// The slot.
        slot: SlotKey,
    },
}

/// What to do now, and when to decide again if nothing else happens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The actions, in order.
    pub actions: Vec<Action>,
    /// Slots that this node has a reason to yield. It stops their tasks if the reason lasts for a while.
    pub yielding: Vec<SlotKey>,
    /// When to decide again at the latest (monotonic).
    pub look_again_at: Option<Duration>,
}

impl Decision {
    fn stop(&mut self, task: TaskId, why: &'static str) {
        self.actions.push(Action::Stop { task, why });
    }

    fn look_again(&mut self, at: Duration) {
        self.look_again_at = Some(self.look_again_at.map_or(at, |earlier| earlier.min(at)));
    }
}

/// Decides what to do now.
#[must_use]
pub fn reconcile(situation: &Situation<'_>) -> Decision {
    let mut decision = Decision::default();
    departing::decide(situation, &mut decision);
    if situation.leaves_at.is_none() {
        owned::decide(situation, &mut decision);
    }
    decision
}

#[cfg(test)]
mod tests;
