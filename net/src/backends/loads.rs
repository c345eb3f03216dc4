//! Counts the connections from this node to each task and each other node, and remembers recent failures.

use std::{
    collections::BTreeMap,
    hash::Hash,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use shoal_membership::NodeId;
use tokio::time::Instant;

use crate::directory::Backend;

/// A task or node that could not be reached is tried after the others for this time. The time doubles with each further
/// failure: a task that has just started will listen in a moment, but a dead task won't.
const FAILED_FOR_MIN: Duration = Duration::from_millis(250);
const FAILED_FOR_MAX: Duration = Duration::from_secs(8);

/// The tasks of a suspected node are tried after the others for this time. The time is long enough for most suspicions
/// to be refuted or confirmed. The tasks of a dead node are not tried at all.
const SUSPECTED_FOR: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Load {
    connections: usize,
    failed_at: Option<Instant>,
    suspected_at: Option<Instant>,
    /// Failures in a row.
    failures: u32,
    /// When the task was last chosen: a number that grows with each choice. On a tie, the task that was chosen longest
    /// ago comes first.
    turn: u64,
}

impl Load {
    /// Whether the task or node could not be reached lately, or is suspected to be dead.
    fn has_failed(&self) -> bool {
        let times = 1_u32 << self.failures.saturating_sub(1).min(16);
        let failed_for = (FAILED_FOR_MIN * times).min(FAILED_FOR_MAX);
        self.failed_at.is_some_and(|at| at.elapsed() < failed_for) || self.is_suspected()
    }

    fn is_suspected(&self) -> bool {
        self.suspected_at
            .is_some_and(|at| at.elapsed() < SUSPECTED_FOR)
    }

    fn record_failure(&mut self) {
        self.failed_at = Some(Instant::now());
        self.failures = self.failures.saturating_add(1);
    }

    fn record_success(&mut self) {
        (self.failed_at, self.failures) = (None, 0);
        self.suspected_at = None;
    }
}

#[derive(Debug, Default)]
struct Held {
    tasks: BTreeMap<Backend, Load>,
    nodes: BTreeMap<NodeId, Load>,
    turns: u64,
}

/// The loads of all tasks and nodes. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Loads {
    held: Arc<Mutex<Held>>,
}

/// Counts a connection to a task until this is dropped.
#[derive(Debug)]
pub(crate) struct Counted {
    loads: Loads,
    backend: Backend,
    /// The node that the connection goes to: the task's own node, or a relay.
    by: NodeId,
}

/// How good a choice a task is. The smallest rank is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Rank {
    has_failed: bool,
    connections: usize,
    is_far: bool,
    turn: u64,
}

impl Loads {
    fn held(&self) -> MutexGuard<'_, Held> {
        // A panic can't leave the data half changed, so a poisoned lock is safe to use.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The rank of a task, as seen from this node.
    pub(crate) fn rank(&self, backend: &Backend, me: NodeId) -> Rank {
        let held = self.held();
        let (task, node) = (held.tasks.get(backend), held.nodes.get(&backend.node));
        let is_far = backend.node != me;
        let both = [task, node];
        Rank {
            has_failed: both.into_iter().flatten().any(Load::has_failed),
            connections: task.map_or(0, |task| task.connections),
            is_far,
            turn: task.map_or(0, |task| task.turn),
        }
    }

    /// Counts a new connection to a task.
    pub(crate) fn count(&self, backend: &Backend) -> Counted {
        self.count_by(backend, backend.node)
    }

    /// Counts a new connection to a task through the node `by`.
    pub(crate) fn count_by(&self, backend: &Backend, by: NodeId) -> Counted {
        let mut held = self.held();
        held.turns += 1;
        let turn = held.turns;
        let task = held.tasks.entry(*backend).or_default();
        task.connections += 1;
        task.turn = turn;
        held.nodes.entry(by).or_default().connections += 1;
        drop(held);
        Counted {
            loads: self.clone(),
            backend: *backend,
            by,
        }
    }

    /// Records that a task could not be reached. Its node may be fine.
    pub(crate) fn record_task_failure(&self, task: &Backend) {
        self.held().tasks.entry(*task).or_default().record_failure();
    }

    /// Records that a node could not be reached.
    pub(crate) fn record_node_failure(&self, node: NodeId) {
        self.held().nodes.entry(node).or_default().record_failure();
    }

    /// Records that other nodes suspect that `node` is dead.
    pub(crate) fn suspect(&self, node: NodeId) {
        let mut held = self.held();
        held.nodes.entry(node).or_default().suspected_at = Some(Instant::now());
    }

    /// Records that a task accepted a connection. Forgets the failures of the task and its node, and any suspicion that
    /// the node is dead.
    pub(crate) fn record_success(&self, backend: &Backend) {
        let mut held = self.held();
        if let Some(task) = held.tasks.get_mut(backend) {
            task.record_success();
        }
        if let Some(node) = held.nodes.get_mut(&backend.node) {
            node.record_success();
        }
    }

    /// Forgets tasks and nodes that are gone and have no connections left.
    pub(crate) fn keep(
        &self,
        has_task: impl Fn(&Backend) -> bool,
        has_node: impl Fn(NodeId) -> bool,
    ) {
        let mut held = self.held();
        held.tasks
            .retain(|task, load| load.connections > 0 || has_task(task));
        held.nodes
            .retain(|node, load| load.connections > 0 || has_node(*node));
    }
}

impl Counted {
    /// The node that runs the task.
    pub(crate) fn node(&self) -> NodeId {
        self.backend.node
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut held = self.loads.held();
        if let Some(task) = held.tasks.get_mut(&self.backend) {
            task.connections = task.connections.saturating_sub(1);
        }
        if let Some(node) = held.nodes.get_mut(&self.by) {
            node.connections = node.connections.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use shoal_membership::TaskId;

    use super::*;

    const ME: NodeId = NodeId::from_bytes([1; 16]);
    const OTHER: NodeId = NodeId::from_bytes([2; 16]);

    fn backend(task: u128, node: NodeId) -> Backend {
        Backend {
            task: TaskId(task),
            node,
        }
    }

    #[tokio::test]
    async fn a_rank_has_the_open_connections_and_recent_failures() {
        let loads = Loads::default();
        let (one, two) = (backend(1, ME), backend(2, OTHER));
        let rank = |backend: &Backend| loads.rank(backend, ME);
        let first = loads.count(&one);
        let second = loads.count(&one);
        assert_eq!((rank(&one).connections, rank(&one).has_failed), (2, false));
        loads.record_task_failure(&two);
        assert!(rank(&two).has_failed);
        assert!(!rank(&backend(3, OTHER)).has_failed);
        let same_id = backend(2, ME);
        assert!(
            !rank(&same_id).has_failed,
            "the same id, but another node's task"
        );
        loads.record_node_failure(OTHER);
        assert!(
            rank(&backend(3, OTHER)).has_failed,
            "all tasks of the failed node"
        );
        loads.record_success(&two);
        assert!(!rank(&backend(3, OTHER)).has_failed);
        loads.suspect(OTHER);
        assert!(
            rank(&backend(3, OTHER)).has_failed,
            "other nodes suspect it"
        );
        let third = loads.count(&two);
        loads.record_success(&two);
        assert!(!rank(&two).has_failed);
        loads.record_task_failure(&two);
        drop((first, third));
        loads.keep(|_| false, |_| false);
        assert_eq!(
            rank(&one).connections,
            1,
            "a task with a connection is kept"
        );
        assert!(!rank(&two).has_failed, "other tasks are forgotten");
        drop(second);
        assert_eq!(rank(&one).connections, 0);
    }
}
