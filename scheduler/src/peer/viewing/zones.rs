//! What users see of zones.

use super::{
    super::{knowledge::Knowledge, planning::zones},
    other_zones::OtherZones,
};
use crate::{
    peer::knowledge::desired::service::Service,
    phrases,
    spec::zone,
    update::zones::ZoneSeen,
    view::{ClusterView, JobView, ServiceInZone, ZoneView, harmless},
};

const NAMED_MAX: usize = 10;

/// The state of a service in the zones in which this node knows it.
fn seen<'a>(
    known: &'a Knowledge,
    service: &Service,
) -> std::collections::BTreeMap<&'a str, ZoneSeen> {
    let mut all = zones::seen(known, service);
    all.retain(|zone, _| !service.spec.is_per_zone() || known.desired.follows(zone));
    all
}

/// Whether a zone lacks tasks of the current spec, or runs of a job. `done`: what it has recorded of that job.
fn is_behind(service: &Service, seen: &ZoneSeen, done: Option<JobView>) -> bool {
    let mode = &service.spec.mode;
    if !mode.is_job() {
        return seen.is_behind() || !seen.failed.is_empty() && seen.running < seen.wanted;
    }
    let runs = if mode.is_global() {
        seen.wanted
    } else {
        mode.completions() * seen.wanted.min(1)
    };
    service.timetable.is_none() && done.map_or(0, |job| job.completed) < runs
}

pub(in crate::peer) fn all(known: &Knowledge, others: &OtherZones) -> Vec<ZoneView> {
    let (me, catalog, nodes) = (known.me(), &known.desired.catalog, &known.nodes);
    let services = Vec::from_iter(
        catalog
            .services()
            .values()
            .filter(|one| !one.spec.mode.is_job() || one.spec.is_per_zone())
            .map(|one| (one, seen(known, one))),
    );
    catalog
        .zones()
        .iter()
        .map(|(name, members)| {
            let alive = members
                .iter()
                .filter(|node| **node == me || nodes.presence.is_alive(node));
            let lost_at = members
                .iter()
                .filter(|node| nodes.presence.was_heard(node))
                .filter_map(|node| nodes.presence.unreachable_since(node))
                .max();
            let bytes = members.iter().filter_map(|node| {
                if *node == me {
                    Some(nodes.uplinks.bytes)
                } else {
                    Some(nodes.observed.zone_report(node)?.uplink_bytes)
                }
            });
            let pending = Vec::from_iter(
                alive
                    .clone()
                    .flat_map(|node| nodes.observed.pending_of(node)),
            );
            let done = |job: &Service| match name == known.desired.zone() {
                true => super::job_view(job),
                false => others.0.get(name)?.jobs.get(&job.record.id).copied(),
            };
            let services = services.iter().filter_map(|(service, all)| {
                let seen = all
                    .get(name.as_str())
                    .filter(|seen| seen.wanted + seen.running + seen.outdated > 0)?;
                Some(ServiceInZone {
                    name: service.spec.name.clone(),
                    running: seen.running,
                    wanted: seen.wanted,
                    is_behind: is_behind(service, seen, done(service)),
                    pending: pending
                        .iter()
                        .find(|one| one.service == service.record.id)
                        // Placement knows no copies, so its advice may lose data.
                        .map(|one| harmless(phrases::without_release(&one.reason)))
                        .unwrap_or_default(),
                })
            });
            ZoneView {
                name: name.clone(),
                nodes: members.len(),
                is_watched: known.desired.follows(name) || catalog.is_head_office(name),
                is_split: nodes.uplinks.split.contains(name),
                silent_for: lost_at
                    .filter(|_| !nodes.reaches_zone(&known.desired, name))
                    .map(|at| known.clock.now.monotonic.saturating_sub(at)),
                uplink_bytes: bytes.fold(0, u64::saturating_add),
                services: services.collect(),
                alive: alive.count(),
                voters: Vec::new(),
            }
        })
        .collect()
}

fn listed<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    let names = Vec::from_iter(names);
    match names.len() {
        0 => None,
        1..=NAMED_MAX => Some(names.join(", ")),
        all => Some(format!(
            "{} and {} more",
            names[..NAMED_MAX].join(", "),
            all - NAMED_MAX
        )),
    }
}

pub(super) fn fill_in(known: &Knowledge, view: &mut ClusterView) {
    let catalog = &known.desired.catalog;
    if let Some(name) = known.config.labels.get(zone::LABEL) {
        let older = view
            .nodes
            .values()
            .filter(|node| node.facts.lacks_level(zone::LEVEL))
            .map(|node| node.hostname.as_str());
        view.warnings.extend(listed(older).map(|older| {
            format!("this node enters zone {name} when all nodes support zones: upgrade {older}")
        }));
    }
    if !catalog.uses_zones() {
        return;
    }
    let offline = catalog
        .zones()
        .keys()
        .map(String::as_str)
        .filter(|zone| !known.nodes.reaches_zone(&known.desired, zone));
    view.warnings.extend(
        listed(offline).map(|zones| format!("these zones are offline: {zones}. See shoal zone ls")),
    );
    view.warnings.extend(known.nodes.uplinks.split.iter().map(|zone| format!("some nodes of zone {zone} can't reach each other, so its tasks may run twice. If a node stands elsewhere: shoal node update --zone")));
    for (service, shown) in catalog.services().values().zip(view.services.values_mut()) {
        if !service.spec.is_per_zone() && service.unfinished().is_none() {
            continue;
        }
        let all = seen(known, service);
        if service.spec.is_per_zone() {
            let done = shown
                .job
                .filter(|_| service.spec.mode.is_global() && service.timetable.is_none());
            shown.desired_tasks = all
                .values()
                .map(|seen| seen.wanted)
                .sum::<u64>()
                .saturating_sub(done.map_or(0, |job| job.completed));
            // A worker needs the images and networks before a neighbour fails.
            for node in view
                .nodes
                .values_mut()
                .filter(|node| node.is_demoted && zones::suits(known, shown.id, &node.id))
            {
                node.placed.insert(shown.id);
            }
        }
        let Some(update) = shown
            .update
            .as_mut()
            .filter(|update| !update.stage.is_over())
        else {
            continue;
        };
        for (is_reachable, word) in [(true, "; zones behind"), (false, phrases::ZONES_OFFLINE)] {
            let behind = all
                .iter()
                .filter(|(_, seen)| seen.is_behind() && seen.is_reachable == is_reachable)
                .map(|(zone, _)| *zone);
            update
                .message
                .extend(listed(behind).map(|zones| format!("{word}: {zones}")));
        }
    }
}
