//! What is wrong with machines and slots. The agent turns this into alarms, and the simulator checks that nothing is missing.

use std::time::Duration;

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{ClusterView, NodeStatus, TaskView};
use crate::{
    phrases::{self, Wait},
    task::{ServiceId, Slot, TaskState},
};

/// A slot is in trouble when it has waited for this long.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Something that a person should hear of.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Trouble {
    /// The node is down.
    Down(NodeId),
    /// No node of its zone can be reached.
    Offline(NodeId),
    /// Its container engine does not answer.
    Engine(NodeId),
    /// The slot has no node, or its task lacks a lease, a secret or a config, for this reason.
    Waits(ServiceId, Slot, String),
}

impl ClusterView {
    /// The present troubles. `now` is the wall time since 1970.
    #[must_use]
    pub fn troubles(&self, now: Duration) -> Vec<Trouble> {
        let mut all = Vec::new();
        let ready = self
            .nodes
            .values()
            .filter(|node| node.status == NodeStatus::Ready || node.id == self.this_node);
        let online = std::collections::BTreeSet::from_iter(ready.map(|node| node.spec.zone()));
        for node in self.nodes.values().filter(|node| !node.has_left) {
            // A node that has only just joined has no name yet.
            let is_down = node.status == NodeStatus::Down && !node.hostname.is_empty();
            all.extend(is_down.then_some(Trouble::Down(node.id)));
            all.extend((!online.contains(node.spec.zone())).then_some(Trouble::Offline(node.id)));
            all.extend(
                node.facts
                    .has_lost_engine()
                    .then_some(Trouble::Engine(node.id)),
            );
        }
        let pending = self
            .pending
            .iter()
            .map(|one| (one.service, one.slot, one.reason.as_str()));
        let stuck = self
            .tasks
            .values()
            .filter_map(|task| Some((task.report.service, task.report.slot, task.lack()?)));
        for (service, slot, reason) in pending.chain(stuck) {
            let has_lasted = self
                .pending_since
                .get(&(service, slot))
                .is_some_and(|since| now.saturating_sub(*since) >= WAIT_MAX);
            if has_lasted && Wait::of(reason) != Wait::Move {
                all.push(Trouble::Waits(service, slot, reason.to_owned()));
            }
        }
        all
    }
}

impl TaskView {
    /// Says which lease, secret or config the task waits for. A pull, a move or another service may take long without any fault.
    pub(crate) fn lack(&self) -> Option<&str> {
        let task = Some(&self.report).filter(|task| {
            self.node_is_alive
                && task.desired <= TaskState::Running
                && task.state < TaskState::Starting
        })?;
        let reason = phrases::without_state(&task.message);
        let is_lack = matches!(Wait::of(reason), Wait::Lease | Wait::File);
        (is_lack && !bugs::is_planted(PlantedBug::WaitingTaskUnnoticed)).then_some(reason)
    }
}
