//! Splits an input in two: the services that run in each zone, and all others.
//!
//! A node plans the first kind only for its own zone, from that zone's nodes alone. The plan of the other services must be
//! the same in all zones, so it can't depend on these plans. It leaves room on each node for the node's share of its zone's
//! tasks instead.

use std::{collections::BTreeMap, sync::Arc};

use shoal_scheduler_types::spec::{Mode, ServiceSpec, zone};

use super::{capable::may_run, input::Input};

/// The spec for planning a service in one zone. `None`: the planner's zone does not meet the constraints.
#[must_use]
pub fn in_zone(spec: &ServiceSpec, zone: Option<&str>) -> Arc<ServiceSpec> {
    let mut spec = spec.clone();
    spec.labels
        .insert(zone::LABEL.to_owned(), zone.unwrap_or_default().to_owned());
    Arc::new(spec)
}

fn planned_zone(spec: &ServiceSpec) -> Option<&String> {
    spec.labels.get(zone::LABEL).filter(|_| spec.is_per_zone())
}

/// The input for the cluster and that for the zone. `None`: no service runs in each zone.
pub(super) fn split(input: &Input) -> Option<[Input; 2]> {
    let name = input
        .services
        .values()
        .filter_map(|spec| planned_zone(spec))
        .max()?;
    let [mut cluster, mut own] = [false, true].map(|is_per_zone| {
        let mut part = input.clone();
        part.services
            .retain(|_, spec| planned_zone(spec).is_some() == is_per_zone);
        part.homes
            .retain(|(service, _), _| part.services.contains_key(service));
        part.refusals
            .retain(|(service, ..), _| part.services.contains_key(service));
        part.running = input
            .running
            .iter()
            .map(|(node, slots)| {
                (
                    *node,
                    Arc::new(Vec::from_iter(
                        slots
                            .iter()
                            .copied()
                            .filter(|one| part.services.contains_key(&one.service)),
                    )),
                )
            })
            .filter(|(_, slots)| !slots.is_empty())
            .collect();
        part
    });
    own.nodes = input
        .nodes
        .iter()
        .filter(|(_, node)| zone::of(&node.labels) == name)
        .map(|(id, node)| (*id, node.clone()))
        .collect();
    own.newcomers.retain(|node| own.nodes.contains_key(node));
    for spec in own.services.values_mut() {
        leave_room(&mut cluster, spec);
        let spec = Arc::make_mut(spec);
        if spec
            .labels
            .remove(zone::LABEL)
            .is_some_and(|zone| zone.is_empty())
        {
            spec.mode = Mode::replicas(0);
        }
    }
    Some([cluster, own])
}

fn leave_room(cluster: &mut Input, spec: &ServiceSpec) {
    let reserved = &spec.task_template.resources.reservations;
    if reserved.nano_cpus <= 0 && reserved.memory_bytes <= 0 {
        return;
    }
    let (nodes, mut zones) = (cluster.nodes.clone(), BTreeMap::<_, Vec<_>>::new());
    for (id, node) in nodes.iter().filter(|(id, node)| may_run(spec, **id, node)) {
        zones.entry(zone::of(&node.labels)).or_default().push(id);
    }
    for ids in zones.values() {
        let share = spec
            .mode
            .slots()
            .div_ceil(ids.len() as u64)
            .max(spec.mode.is_global().into());
        let left = |all: i64, each: i64| {
            all.saturating_sub(each.saturating_mul(share.cast_signed()))
                .max(1)
        };
        for id in ids {
            let facts = &mut Arc::make_mut(&mut cluster.nodes[*id]).facts;
            (facts.nano_cpus, facts.memory_bytes) = (
                left(facts.nano_cpus, reserved.nano_cpus),
                left(facts.memory_bytes, reserved.memory_bytes),
            );
        }
    }
}
