//! Tasks of a singleton that were started before the service became a singleton. They have no lease, so nothing ends
//! them if their node is cut off. The service's next task waits until they have certainly ended.
//!
//! A node that can't be reached may still run such a task. The wait then ends when the node is back, or when a user
//! removes it. After a very long silence, the others evict the node, and that ends the wait, too.

use shoal_membership::NodeId;

use super::{Knowledge, tasks::reports::Reports};
use crate::{
    observed::Phase,
    spec::ServiceSpec,
    task::{TaskId, TaskReport, TaskState},
};

/// Whether this is a running task of the service with this name that has no lease.
fn is_unprotected(task: &TaskReport, service_name: &str) -> bool {
    let runs = matches!(task.state, TaskState::Starting | TaskState::Running);
    runs && task.lease == 0 && task.service_name == service_name
}

impl Knowledge {
    /// Why a singleton's new task has to wait for a task without a lease. `None`: there is no such task.
    pub(crate) fn waits_for_unprotected(&self, id: TaskId) -> Option<String> {
        let service_name = self.tasks.own.get(&id)?.report.service_name.as_str();
        let mut own = self.tasks.own.live().map(|task| &task.report);
        let runs_here = own.any(|task| task.id != id && is_unprotected(task, service_name));
        let node = match runs_here {
            true => self.me(),
            false => self.with_unprotected(service_name).next()?,
        };
        let name = self.desired.name_for_people(&node);
        let is_reachable = runs_here || self.nodes.presence.is_alive(&node);
        Some(match is_reachable {
            true => format!(
                "waits until {name} has stopped the service's earlier task, which was started without a lease"
            ),
            false => format!(
                "waits for {name}, which can't be reached and may still run the service's earlier task without a lease \
                 (if {name} is off for good: shoal node rm {name})"
            ),
        })
    }

    /// Warnings for a user who makes a service a singleton.
    pub(crate) fn unprotected_warnings(&self, spec: &ServiceSpec) -> Vec<String> {
        let service = &spec.name;
        if !spec.is_singleton() {
            return Vec::new();
        }
        let warning = |node: NodeId| {
            let name = self.desired.name_for_people(&node);
            if !self.nodes.presence.is_alive(&node) {
                return Some(format!(
                    "{name} can't be reached and may still run {service}. So {service} starts only when {name} is back. \
                     If {name} is off for good, remove it: shoal node rm {name}"
                ));
            }
            self.desired.is_paused(&node).then(|| {
                format!(
                    "{name} is paused, so it keeps its present task of {service}, which has no lease. If {name} fails, \
                     no other node runs {service}. To prevent this: shoal node update --availability active {name}"
                )
            })
        };
        self.with_unprotected(service).filter_map(warning).collect()
    }

    /// The other nodes that may still run a task of this service without a lease.
    fn with_unprotected(&self, service_name: &str) -> impl Iterator<Item = NodeId> {
        let runs_one = move |node: &NodeId, reports: &Reports| {
            let mut tasks = reports.tasks.iter();
            tasks.any(|task| is_unprotected(task, service_name) && self.believes(node, task))
        };
        let reports = self.tasks.reports.iter();
        let nodes =
            reports.filter(move |(node, one)| self.may_still_run(node, one) && runs_one(node, one));
        nodes.map(|(node, _)| *node)
    }

    /// Whether a node may still run the tasks that it last reported.
    fn may_still_run(&self, node: &NodeId, reports: &Reports) -> bool {
        match self.nodes.presence.is_alive(node) {
            true => self.holds(node, reports),
            false => {
                self.desired.catalog.roster().contains_key(node)
                    && self.nodes.phase_of(&self.clock, node) != Phase::Leaving
            }
        }
    }

    /// Whether a report about a task counts. Otherwise, a hostile node could stop any singleton by reporting a task
    /// with the singleton's name.
    fn believes(&self, node: &NodeId, task: &TaskReport) -> bool {
        let service = self.desired.catalog.services().get(&task.service);
        let has_name = service.is_none_or(|service| service.spec.name == task.service_name);
        has_name && self.is_believed_to_run(node, &(task.service, task.slot))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        peer::samples::{at, knowledge, meet, put, ran_since},
        registry::{Key, kind},
    };

    /// A node that waits to start the service `web`, and another one that reports a task of it with this lease.
    fn with_task_elsewhere(lease: u64) -> (Knowledge, NodeId) {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(100, 100));
        let other = meet(&mut known, 2);
        let mut next = ran_since(2, 0);
        next.report.state = TaskState::Preparing;
        known.tasks.own.insert(next);
        let task = TaskReport {
            lease,
            ..ran_since(9, 0).report
        };
        let reports = Reports {
            incarnation: 1,
            tasks: vec![Arc::new(task)].into(),
            ..Reports::default()
        };
        known.tasks.set_reports(other, reports);
        (known, other)
    }

    fn waits(known: &Knowledge) -> Option<String> {
        known.waits_for_unprotected(TaskId(2))
    }

    #[test]
    fn a_task_waits_for_tasks_from_before_the_service_was_a_singleton() {
        let (known, _) = with_task_elsewhere(7);
        assert_eq!(waits(&known), None);
        let (mut known, _) = with_task_elsewhere(0);
        assert!(waits(&known).unwrap().contains("has stopped"));
        known.tasks.reports.clear();
        assert_eq!(waits(&known), None);
        known.tasks.own.insert(ran_since(3, 0));
        assert!(waits(&known).unwrap().contains("has stopped"));
    }

    #[test]
    fn a_task_waits_for_a_node_that_can_not_be_reached_until_the_node_is_removed() {
        let (mut known, other) = with_task_elsewhere(0);
        known.nodes.presence.down(other, known.clock.now.monotonic);
        assert!(waits(&known).unwrap().contains("shoal node rm"));
        let label = (ServiceSpec::SINGLETON_LABEL.to_owned(), "true".to_owned());
        let mut spec = ServiceSpec {
            name: "web".into(),
            labels: [label].into(),
            ..ServiceSpec::default()
        };
        let warnings = known.unprotected_warnings(&spec);
        assert!(warnings[0].contains("may still run web"), "{warnings:?}");
        spec.labels.clear();
        assert!(known.unprotected_warnings(&spec).is_empty());
        let removal = format!("{other}.{}", known.me());
        let removal = Key::system(kind::REVOCATION, removal);
        put(&mut known, removal, Some(b"{}".to_vec()));
        assert_eq!(waits(&known), None);
    }

    #[test]
    fn a_demoted_node_can_not_stop_a_singleton_by_a_false_report() {
        let (mut known, other) = with_task_elsewhere(0);
        let (key, payload) = known.desired.registry.demotion_of(other, 1);
        put(&mut known, key, Some(payload));
        assert_eq!(waits(&known), None, "no manager has given it the slot");
    }
}
