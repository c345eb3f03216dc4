//! What each zone should run, and what it reports.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::{NodeId, ServiceId};

use crate::{
    peer::knowledge::{Knowledge, desired::service::Service},
    placement,
    spec::Availability,
    task::TaskState,
    update::{has_failed, zones::ZoneSeen},
};

/// Whether a node meets the constraints of a service.
pub(crate) fn suits(known: &Knowledge, service: ServiceId, node: &NodeId) -> bool {
    known
        .desired
        .catalog
        .services()
        .get(&service)
        .is_some_and(|one| {
            one.spec.task_template.placement.constraints.is_empty()
                || placement::meets_constraints(&one.spec, *node, &known.placement_node(node))
        })
}

/// The state of a service in each zone. Only a service for each zone wants a number of tasks there.
pub(crate) fn seen<'a>(known: &'a Knowledge, service: &Service) -> BTreeMap<&'a str, ZoneSeen> {
    known
        .desired
        .catalog
        .zones()
        .iter()
        .map(|(zone, nodes)| {
            let seen = ZoneSeen {
                is_reachable: known.nodes.reaches_zone(&known.desired, zone),
                wanted: wanted(known, service, nodes),
                ..reported(known, service, nodes)
            };
            (zone.as_str(), seen)
        })
        .collect()
}

fn is_unreachable(known: &Knowledge, node: &NodeId) -> bool {
    known.nodes.presence.unreachable_since(node).is_some()
}

fn wanted(known: &Knowledge, service: &Service, nodes: &[NodeId]) -> u64 {
    let mut suitable = nodes
        .iter()
        .filter(|node| service.spec.is_per_zone() && suits(known, service.record.id, node));
    let is_active = |node: &NodeId| {
        known
            .desired
            .catalog
            .member(node)
            .is_some_and(|node| node.spec.availability == Availability::Active)
    };
    match service.spec.mode.is_global() {
        true => suitable
            .filter(|node| {
                is_active(node) && (known.is_eligible(node) || is_unreachable(known, node))
            })
            .count() as u64,
        false => suitable.next().map_or(0, |_| service.spec.mode.slots()),
    }
}

fn reported(known: &Knowledge, service: &Service, nodes: &[NodeId]) -> ZoneSeen {
    let own = known
        .tasks
        .own
        .all()
        .filter(|_| nodes.contains(&known.me()))
        .map(|task| (&task.report, task.running_since));
    let reports = nodes.iter().filter_map(|node| {
        known
            .tasks
            .reports
            .get(node)
            .filter(|reports| known.holds(node, reports) || is_unreachable(known, node))
    });
    let others = reports.flat_map(|reports| {
        reports
            .all()
            .map(|task| (&**task, reports.running_since(task)))
    });
    let (mut seen, mut updated, mut failed) =
        (ZoneSeen::default(), BTreeSet::new(), BTreeMap::new());
    for (task, since) in own
        .chain(others)
        .filter(|(task, _)| task.service == service.record.id)
    {
        seen.running += u64::from(task.state == TaskState::Running);
        if task.template != service.template {
            seen.outdated += u64::from(!task.state.is_terminal());
            continue;
        }
        seen.is_touched |= task.update == service.update;
        if task.update == service.update && has_failed(task, service.update_config().monitor()) {
            failed.insert(task.slot, task.id);
            updated.insert(task.slot);
        } else if matches!(task.state, TaskState::Running | TaskState::Complete) {
            updated.insert(task.slot);
            seen.updated_at = seen.updated_at.max(since);
        }
    }
    ZoneSeen {
        updated: updated.len() as u64,
        failed: failed.into_values().collect(),
        ..seen
    }
}
