//! Finds the remedies to offer.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::bugs::{self, PlantedBug};

use crate::{
    recovery::{CopiedData, DataOverview, DrillSource, Recovery, Remedy},
    spec::Availability,
    view::{ClusterView, NodeStatus},
};

/// The remedies that the cluster would accept now, and that would change something.
#[must_use]
pub fn remedies(view: &ClusterView, overview: &DataOverview) -> BTreeSet<Remedy> {
    let failed = overview.drills.iter().filter(|one| one.failure.is_some());
    let drills = failed.filter_map(|drill| {
        Some(Remedy::Drill {
            app: view.app_of(drill.service)?.to_owned(),
            is_of_backup: drill.source == DrillSource::Backup,
        })
    });
    let all = recoveries(view, overview).chain(activations(view));
    all.chain(drills).collect()
}

fn recoveries(view: &ClusterView, overview: &DataOverview) -> impl Iterator<Item = Remedy> {
    let mut apps = BTreeMap::<&str, Vec<CopiedData>>::new();
    for data in &overview.copied {
        let service = data.services.first().and_then(|id| view.services.get(id));
        // A person can't replace the voters of a zone.
        let service = service.filter(|one| !(one.spec.is_per_zone() && data.lacks_voters));
        if let Some(app) = service.and_then(|one| view.app_of(one.id)) {
            apps.entry(app).or_default().push(data.clone());
        }
    }
    apps.into_iter().filter_map(|(app, all)| {
        let recovery = Recovery::of(&all, true).ok()?;
        (!recovery.changes_nothing()).then(|| Remedy::Recover {
            app: app.to_owned(),
            force: all.iter().any(CopiedData::needs_force)
                && !bugs::is_planted(PlantedBug::RemedyRefused),
        })
    })
}

/// For the machines that have the data of a waiting slot, but take no tasks.
fn activations(view: &ClusterView) -> impl Iterator<Item = Remedy> {
    let homes = (view.pending.iter()).filter_map(|one| view.homes.get(&(one.service, one.slot)));
    let nodes = homes.filter_map(|home| view.nodes.get(home));
    let paused = nodes.filter(|node| {
        node.status == NodeStatus::Ready && node.spec.availability == Availability::Pause
    });
    paused.map(|node| Remedy::Activate {
        machine: node.hostname.clone(),
    })
}
