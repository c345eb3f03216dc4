//! Checks where a service's tasks may run at all, regardless of the current state of the cluster.

use shoal_membership::NodeId;
use shoal_scheduler_types::spec::{Availability, Constraint, ServiceSpec};

use super::{
    demand::Demand,
    filter::Filter,
    input::{Input, Node},
};

/// Whether constraints, platform and availability let this node run tasks of this service. Also true for a paused node,
/// which may still have such tasks, and for a node whose engine is not running, since that is temporary.
#[must_use]
pub fn may_run(spec: &ServiceSpec, id: NodeId, node: &Node) -> bool {
    let filter = Filter::of(spec);
    let excluded = filter.compile().exclusion_by_kind(id, node);
    excluded.is_none() && node.availability != Availability::Drain
}

/// Whether nodes that join or return may take over running tasks of this service. They never take over tasks of global
/// services, jobs and singletons, and tasks that use files of their node.
#[must_use]
pub fn may_be_drawn(spec: &ServiceSpec) -> bool {
    Demand::of(spec).may_be_drawn()
}

/// Whether a node meets the constraints of a service.
#[must_use]
pub fn meets_constraints(spec: &ServiceSpec, id: NodeId, node: &Node) -> bool {
    spec.task_template
        .placement
        .constraints
        .iter()
        .all(|text| Constraint::parse(text).is_ok_and(|one| one.is_met_by(id, node)))
}

/// The nodes that take a task of this service now, if they have room.
#[must_use]
#[doc(hidden)]
pub fn takers(input: &Input, spec: &ServiceSpec) -> Vec<NodeId> {
    let filter = Filter::of(spec);
    let filter = filter.compile();
    let able = input
        .nodes
        .iter()
        .filter(|(id, node)| filter.exclusion(**id, node).is_none());
    able.map(|(id, _)| *id).collect()
}
