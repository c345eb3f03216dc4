//! Chooses the task that a connection goes to.

mod loads;

use shoal_membership::{NodeId, ServiceId};

pub(crate) use self::loads::{Counted, Loads};
use crate::directory::{Backend, Directory};

/// The next task to try for a service, without those in `tried`: the one with the fewest connections from this node,
/// and on a tie a task of this node. Tasks that failed recently come later, and tasks of nodes at their connection
/// limit come last.
pub(crate) fn next(
    directory: &Directory,
    loads: &Loads,
    service: ServiceId,
    tried: &[Backend],
) -> Option<Backend> {
    let backends = directory.backends.get(&service).into_iter().flatten();
    let is_untried = |backend: &&Backend| !tried.contains(backend);
    let untried = backends.filter(is_untried).copied();
    best(untried, directory.this_node, loads)
}

/// Returns `task` if clients may still connect to its own virtual address.
pub(crate) fn only(directory: &Directory, task: Backend) -> Option<Backend> {
    let known = directory.tasks.get(&task)?;
    let answers = task.node == directory.this_node || directory.is_ready(task.node);
    (known.has_address && answers).then_some(task)
}

fn best(backends: impl Iterator<Item = Backend>, me: NodeId, loads: &Loads) -> Option<Backend> {
    backends.min_by_key(|backend| loads.rank(backend, me))
}

#[cfg(test)]
mod tests {
    use shoal_membership::TaskId;

    use super::*;

    #[tokio::test]
    async fn the_task_with_the_fewest_connections_is_first_and_failed_tasks_are_last() {
        let (me, other) = (NodeId::from_bytes([1; 16]), NodeId::from_bytes([2; 16]));
        let backends = [(1, other), (2, other), (3, me)].map(|(task, node)| Backend {
            task: TaskId(task),
            node,
        });
        let loads = Loads::default();
        let best = |all: &[Backend]| best(all.iter().copied(), me, &loads).unwrap().task.0;
        assert_eq!(best(&backends), 3, "the local task wins a tie");
        let _busy = loads.count(&backends[2]);
        assert_ne!(best(&backends), 3, "the local task has a connection now");
        loads.record_task_failure(&backends[0]);
        assert_eq!(best(&backends), 2);
        loads.record_node_failure(other);
        assert_eq!(best(&backends), 3, "all tasks of the failed node come last");
        // On a tie, the task that was chosen longest ago comes first.
        drop(loads.count(&backends[1]));
        loads.record_task_failure(&backends[1]);
        assert_eq!(best(&backends[..2]), 1);
    }
}
