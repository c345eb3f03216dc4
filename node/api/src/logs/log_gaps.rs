//! Reports logs that can't be read, for example because their node is down. The client still gets all other logs.
//!
//! Docker has a separate stream for errors of the engine, but its client stops at the first error. So the report is a
//! line in the task's log, on standard error.

use std::collections::BTreeSet;

use shoal_host::wall_time;
use shoal_membership::NodeId;
use shoal_runtime::LogStream;
use shoal_scheduler::view::{ClusterView, NodeStatus};

use crate::backend::log_source::{LogTarget, TaskLogLine};

/// The reason in the report for a node that is down.
pub(crate) const DOWN: &str = "it is down";

/// The nodes and reasons that one answer has reported already.
#[derive(Default)]
pub(crate) struct Gaps(BTreeSet<(NodeId, String)>);

impl Gaps {
    /// Returns a line that reports why a log is missing. None if the same reason was already reported for this node.
    pub(crate) fn report(
        &mut self,
        view: &ClusterView,
        target: LogTarget,
        reason: &str,
    ) -> Option<TaskLogLine> {
        let is_new = self.0.insert((target.node, reason.to_owned()));
        is_new.then(|| {
            let node = view.nodes.get(&target.node);
            let name = node.map_or(target.node.to_string(), |node| node.hostname.clone());
            TaskLogLine {
                node: target.node,
                task: target.task,
                service: target.service,
                at: wall_time::now(),
                stream: LogStream::Stderr,
                line: format!("shoal: logs on {name} are missing: {reason}").into(),
            }
        })
    }
}

/// Whether a node is down or offline. If so, its logs are not requested, because waiting for them would delay all others.
pub(crate) fn is_down(view: &ClusterView, node: &NodeId) -> bool {
    let node = view.nodes.get(node);
    node.is_some_and(|node| node.status == NodeStatus::Down || view.is_offline(node.id))
}
