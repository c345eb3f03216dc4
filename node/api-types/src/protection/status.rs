//! Where each volume is, and which copies and backups it has. All times are seconds since 1970.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::{Folder, ServiceSpec, namespace},
    task::{ServiceId, Slot},
    view::{ClusterView, NodeStatus, ServiceView, SnapshotView, harmless},
    volume::{self, SavedVolume},
};

use super::{DataState, LeftOut, Saved, ScheduleState, left_out};

/// The answer of `GET /shoal/v1/protection`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Protection {
    pub volumes: Vec<VolumeStatus>,
    pub left_out: Vec<LeftOut>,
    /// The names of services, each with why its image has too few copies.
    pub image_troubles: Vec<(String, String)>,
    pub schedule: Option<ScheduleState>,
}

/// A volume or folder of a slot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeStatus {
    pub name: String,
    /// The path of the folder for which the volume stands.
    pub folder: Option<String>,
    pub service: String,
    /// Its number, or the name of the node for a global service. The slot of another zone is written as `1@shop-2`.
    pub slot: String,
    pub node: String,
    pub copies_wanted: usize,
    pub copies: Vec<CopyStatus>,
    /// Whether the files had not changed since their copies when the home last looked.
    pub is_unchanged: bool,
    pub backed_up_at: Option<u64>,
    pub is_backup_damaged: bool,
    /// When a good copy or the backup was last read back in full.
    pub verified_at: Option<u64>,
    /// What is wrong with the copies.
    pub trouble: Option<String>,
}

/// A copy on another machine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CopyStatus {
    pub node: String,
    pub taken_at: u64,
    pub verified_at: Option<u64>,
    pub is_damaged: bool,
    pub is_down: bool,
}

impl VolumeStatus {
    /// The copies that could be restored now.
    pub fn good_copies(&self) -> impl Iterator<Item = &CopyStatus> {
        self.copies
            .iter()
            .filter(|copy| !copy.is_damaged && !copy.is_down)
    }

    /// Whether the data would outlive its disk.
    pub fn is_protected(&self) -> bool {
        self.good_copies().next().is_some()
            || (self.backed_up_at.is_some() && !self.is_backup_damaged)
    }
}

impl Protection {
    /// `namespace`: the one that the view shows, if it is not the whole cluster.
    pub fn of(view: &ClusterView, data: &DataState, namespace: Option<&str>, now: u64) -> Self {
        let known = Known {
            view,
            data,
            namespace,
        };
        let mut all = Self {
            schedule: ScheduleState::of(view, data, now),
            ..Self::default()
        };
        for ((service, slot), node) in Self::all_places(view, data) {
            all.volumes.extend(
                view.services
                    .get(&service)
                    .into_iter()
                    .flat_map(|service| known.volumes(service, slot, node)),
            );
        }
        let reports = Vec::from_iter(data.reports.iter().filter(|(node, _)| !known.is_down(node)));
        for service in view.services.values() {
            let declared = reports
                .iter()
                .find_map(|(_, report)| report.image_volumes.get(&service.id));
            all.left_out.extend(left_out(
                view,
                &service.spec,
                declared.map_or(&[], Vec::as_slice),
            ));
            let trouble = reports
                .iter()
                .find_map(|(_, report)| report.image_troubles.get(&service.id));
            all.image_troubles
                .extend(trouble.map(|trouble| (service.spec.name.clone(), harmless(trouble))));
        }
        all
    }

    /// The slots that may have volumes, each with its node.
    pub fn places(view: &ClusterView) -> BTreeSet<((ServiceId, Slot), NodeId)> {
        let global = view.tasks.values().filter(|task| {
            task.report.ran_at.is_some() && matches!(task.report.slot, Slot::Node(_))
        });
        let global = global.map(|task| ((task.report.service, task.report.slot), task.node));
        view.homes
            .iter()
            .map(|(slot, node)| (*slot, *node))
            .chain(global)
            .collect()
    }

    /// The same, with the slots that other zones have of services for each zone.
    pub fn all_places(
        view: &ClusterView,
        data: &DataState,
    ) -> BTreeSet<((ServiceId, Slot), NodeId)> {
        let elsewhere = data
            .volumes
            .iter()
            .filter(|one| !one.is_left && view.other_zone(one.service_id, one.node).is_some());
        elsewhere
            .map(|one| ((one.service_id, one.slot), one.node))
            .chain(Self::places(view))
            .collect()
    }

    /// The volumes with the data of a slot. The anchor of a folder that can't move has none.
    pub fn volumes_of(spec: &ServiceSpec, slot: Slot, node: &str) -> Vec<SavedVolume> {
        let (mut volumes, folders) = (
            volume::saved_volumes(spec, slot, node),
            spec.extras().folders,
        );
        let mounts = spec.container().mounts.iter();
        for anchor in mounts.filter(|mount| {
            folders
                .iter()
                .any(|one| !one.moves && one.anchor == mount.target)
        }) {
            volumes.retain(|one| one.volume.name != anchor.source);
        }
        volumes
    }
}

struct Known<'a> {
    view: &'a ClusterView,
    data: &'a DataState,
    namespace: Option<&'a str>,
}

impl Known<'_> {
    fn name_of(&self, node: &NodeId) -> String {
        self.view
            .nodes
            .get(node)
            .map_or_else(|| node.to_string(), |one| one.hostname.clone())
    }

    fn is_down(&self, node: &NodeId) -> bool {
        self.view
            .nodes
            .get(node)
            .is_none_or(|one| one.status == NodeStatus::Down)
    }

    fn copy(&self, snapshot: &SnapshotView) -> CopyStatus {
        let repository = self.data.repositories.get(&snapshot.id);
        let check =
            repository.and_then(|name| self.data.reports.get(&snapshot.node)?.copies.get(name));
        CopyStatus {
            node: self.name_of(&snapshot.node),
            taken_at: snapshot.taken_at.as_secs(),
            verified_at: check.and_then(|check| check.verified_at),
            is_damaged: check.is_some_and(|check| check.is_damaged),
            is_down: self.is_down(&snapshot.node),
        }
    }

    /// What all volumes of a slot have in common.
    fn of_slot(&self, service: &ServiceView, slot: Slot, node: NodeId) -> VolumeStatus {
        let settings = service.spec.copies();
        let known = self
            .view
            .copies_near(node, service.id, slot)
            .filter(|_| settings.is_some());
        let kept = known.map_or(&[][..], |known| &known.kept);
        let copies = Vec::from_iter(kept.iter().map(|snapshot| self.copy(snapshot)));
        let damage = copies
            .iter()
            .find(|copy| copy.is_damaged)
            .map(|copy| format!("the copy on {} is damaged", copy.node));
        // Of the slots that share their copies, only the first records the troubles.
        let group = self.view.copies.iter().filter(|other| {
            known.is_some_and(|own| own == *other || (!kept.is_empty() && other.kept == kept))
        });
        let troubles = Vec::from_iter(
            damage
                .into_iter()
                .chain(group.flat_map(|one| &one.troubles).next().cloned()),
        );
        let repository = kept
            .first()
            .and_then(|newest| self.data.repositories.get(&newest.id));
        let is_unchanged = repository
            .zip(self.data.reports.get(&node))
            .is_some_and(|(name, report)| report.unchanged.contains(name));
        VolumeStatus {
            service: service.spec.name.clone(),
            slot: if service.spec.mode.is_global() {
                self.name_of(&node)
            } else {
                self.view.slot_on(service.id, slot, node)
            },
            node: self.name_of(&node),
            copies_wanted: settings.map_or(0, |settings| {
                copies_possible(self.view, &service.spec, node).min(settings.count)
            }),
            copies,
            is_unchanged: is_unchanged && troubles.is_empty() && !self.is_down(&node),
            trouble: (!troubles.is_empty()).then(|| troubles.join("; ")),
            ..VolumeStatus::default()
        }
    }

    fn volumes(&self, service: &ServiceView, slot: Slot, node: NodeId) -> Vec<VolumeStatus> {
        let common = self.of_slot(service, slot, node);
        let full = |name: &str| {
            self.namespace
                .map_or_else(|| name.to_owned(), |own| namespace::full_name(own, name))
        };
        let volumes = Protection::volumes_of(&service.spec, slot, &common.node)
            .into_iter()
            .map(|one| {
                let keys = [&format!("{slot}@{}", self.view.zone_of(node)), &common.slot]
                    .map(|slot| Saved::key(&full(&common.service), slot, &full(&one.volume.name)));
                let saved = self
                    .data
                    .reports
                    .values()
                    .filter_map(|report| keys.iter().find_map(|key| report.saved.get(key)))
                    .max_by_key(|saved| saved.at);
                let check = saved.and_then(|saved| self.data.check_of_backups(&saved.repository));
                let verified = common
                    .good_copies()
                    .map(|copy| copy.verified_at)
                    .chain(check.map(|check| check.verified_at));
                VolumeStatus {
                    name: one.volume.name,
                    folder: one.labels.get(Folder::PATH_LABEL).cloned(),
                    backed_up_at: saved.map(|saved| saved.at),
                    is_backup_damaged: check.is_some_and(|check| check.is_damaged),
                    verified_at: verified.max().flatten(),
                    ..common.clone()
                }
            });
        volumes.collect()
    }
}

/// How many other machines could keep a copy of a home's data, whether or not they are up. Data needs one, unless the
/// cluster has no other machine.
pub fn copies_possible(
    view: &ClusterView,
    spec: &shoal_scheduler::spec::ServiceSpec,
    home: NodeId,
) -> usize {
    let others = view
        .nodes
        .values()
        .filter(|node| node.id != home && !node.has_left);
    let least = usize::from(others.clone().next().is_some());
    let keepers = others.filter(|node| {
        if spec.is_per_zone() {
            node.spec.zone() == view.zone_of(home)
        } else {
            !node.is_demoted
        }
    });
    keepers.count().max(least)
}
