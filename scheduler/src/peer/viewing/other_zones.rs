//! The data and jobs that other zones have of services for each zone. A zone is visited again only after a change.

use std::collections::BTreeMap;

use crate::{
    observed::{Record, Topic},
    peer::{
        Knowledge,
        knowledge::desired::zones::is_zoned,
        orders::{
            visit::Visit,
            volume::{listing, moving},
        },
    },
    task::ServiceId,
    view::{ClusterView, CopiesView, JobView, NodeStatus},
    volume::{KnownMove, KnownVolume},
};

/// The digest of a zone's entries, and of each of its nodes the status and the versions of the records about data.
type Revision = (u64, Vec<(NodeStatus, [Option<(u64, u64)>; 2])>);

#[derive(Default)]
pub(in crate::peer) struct Summary {
    based_on: Revision,
    copies: Vec<CopiesView>,
    warnings: Vec<String>,
    pub(in crate::peer) volumes: Vec<KnownVolume>,
    pub(in crate::peer) moves: Vec<KnownMove>,
    pub(super) jobs: BTreeMap<ServiceId, JobView>,
}

/// By the names of the zones.
#[derive(Default)]
pub(in crate::peer) struct OtherZones(pub(in crate::peer) BTreeMap<String, Summary>);

impl OtherZones {
    pub(in crate::peer) fn refresh(&mut self, known: &mut Knowledge) {
        let (mut before, desired) = (std::mem::take(&mut self.0), &known.desired);
        let zones = desired.catalog.zones().keys().filter(|zone| {
            *zone != desired.zone()
                && desired.follows(zone)
                && desired.registry.of_zone(zone).next().is_some()
        });
        for zone in Vec::from_iter(zones.cloned()) {
            let based_on = revision(known, &zone);
            let summary = before.remove(&zone).filter(|one| one.based_on == based_on);
            let summary = summary.unwrap_or_else(|| Summary {
                based_on,
                ..Summary::of(known, &zone)
            });
            self.0.insert(zone, summary);
        }
    }

    pub(super) fn fill_in(&self, view: &mut ClusterView) {
        for zone in self.0.values() {
            view.copies.extend_from_slice(&zone.copies);
            view.warnings.extend_from_slice(&zone.warnings);
            for (id, theirs) in &zone.jobs {
                if let Some(job) = view.services.get_mut(id).and_then(|one| one.job.as_mut()) {
                    job.completed = job.completed.saturating_add(theirs.completed);
                    job.failed = job.failed.saturating_add(theirs.failed);
                }
            }
        }
    }
}

fn revision(known: &Knowledge, zone: &str) -> Revision {
    let nodes = known.desired.catalog.nodes_in(zone).iter().map(|node| {
        let version = |topic| known.nodes.observed.get(node, topic).map(Record::version);
        (
            known.nodes.status_of(&known.clock, node),
            [Topic::DATA, Topic::MOVES].map(version),
        )
    });
    (known.desired.registry.digest_for(zone), nodes.collect())
}

impl Summary {
    fn of(known: &mut Knowledge, zone: &str) -> Self {
        let Ok(visit) = Visit::begin(known, Some(zone)) else {
            return Self::default();
        };
        let (catalog, mut summary) = (&known.desired.catalog, Self::default());
        for (slot, home) in catalog
            .homes()
            .filter(|(slot, _)| catalog.per_zone().contains(&slot.0))
        {
            if let Some((copies, warnings)) =
                super::copies::of_slot(known, &slot, home, &format!("@{zone}"))
            {
                summary.copies.push(copies);
                summary.warnings.extend(warnings);
            }
            summary.moves.extend(moving::move_of(known, &slot));
        }
        summary.volumes = listing::volumes(known);
        // A worker may write any node into its zone's entries.
        summary.volumes.retain(|one| {
            catalog.zone_of(&one.node) == zone
                && is_zoned(catalog.data_slot(&(one.service_id, one.slot)).0)
        });
        summary.copies.retain(|one| {
            one.home
                .is_some_and(|home| catalog.nodes_in(zone).contains(&home))
        });
        let jobs = catalog
            .services()
            .iter()
            .filter(|(_, one)| one.spec.is_per_zone());
        summary.jobs = jobs
            .filter_map(|(id, one)| Some((*id, super::job_view(one)?)))
            .collect();
        visit.end(known);
        summary
    }
}
