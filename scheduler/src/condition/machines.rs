//! The conditions of machines: they are down, their engines or disks fail, or they disagree.

use super::{Cause, Condition, Subject};
use crate::{
    recovery::DataOverview,
    view::{ClusterView, NodeStatus, NodeView, Trouble, ZoneView},
};

pub(super) fn all(
    view: &ClusterView,
    overview: &DataOverview,
    zones: &[ZoneView],
    troubles: &[Trouble],
) -> Vec<Condition> {
    let mut all = Vec::new();
    for node in view.nodes.values().filter(|node| !node.has_left) {
        let (id, machine) = (|| node.id.to_string(), || node.hostname.clone());
        let zone = node.spec.zone();
        let is_watched = zones.iter().all(|one| one.is_watched || one.name != zone);
        let is_offline = is_watched && troubles.contains(&Trouble::Offline(node.id));
        let absences = [
            is_offline.then(|| Cause::Offline {
                zone: zone.to_owned(),
                machine: machine(),
            }),
            (troubles.contains(&Trouble::Down(node.id)))
                .then(|| Cause::Down { machine: machine() }),
            // After a restart, this node has not heard of the others yet.
            (node.status != NodeStatus::Ready).then_some(Cause::Unproven),
        ];
        let engine = (troubles.contains(&Trouble::Engine(node.id)))
            .then(|| Cause::EngineDown { machine: machine() });
        let own = (absences.into_iter().flatten())
            .map(|cause| Condition::new(Subject::Node(id()), cause))
            .chain(engine.map(|cause| Condition::new(Subject::Engine(id()), cause)));
        all.extend(own.map(|one| one.planned_if(overview.planned.machines.contains(&node.id))));
        all.extend(disk(node).map(|cause| Condition::new(Subject::Disk(id()), cause)));
    }
    let words = overview.disagreement.clone();
    all.extend(words.map(|words| Condition::new(Subject::State, Cause::Disagreement { words })));
    all
}

fn disk(node: &NodeView) -> Option<Cause> {
    let machine = || node.hostname.clone();
    let full = node.facts.full_disks.first().map(|folder| Cause::DiskFull {
        machine: machine(),
        folder: folder.clone(),
    });
    full.or_else(|| {
        Some(Cause::DiskFault {
            words: node.disk_trouble()?.to_owned(),
            machine: machine(),
        })
    })
}
