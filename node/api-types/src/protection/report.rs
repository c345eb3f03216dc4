//! What each manager tells all nodes about its copies and backups. All times are seconds since 1970.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;
use shoal_scheduler::{
    peer::Peer,
    registry::kind,
    task::ServiceId,
    volume::{CopyRecord, KnownVolume},
};

/// The payload of an entry of kind `data-report`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Report {
    /// The checks of the repositories for copies on this node, by their names.
    pub copies: BTreeMap<String, Check>,
    /// The checks of repositories for backups, by their ids.
    pub backups: BTreeMap<String, Check>,
    /// The repositories for copies that had all data of this node's slot in the last round.
    pub unchanged: BTreeSet<String>,
    /// The last backup of each volume that this node has ordered, by [`Saved::key`].
    pub saved: BTreeMap<String, Saved>,
    pub scheduled: LastBackup,
    /// The volumes that the images of this node's tasks declare.
    pub image_volumes: BTreeMap<ServiceId, Vec<String>>,
    /// Why this node lacks the images that it should keep.
    pub image_troubles: BTreeMap<ServiceId, String>,
}

/// How far a repository has been read back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Check {
    /// The number of parts in this pass through the repository, and how many of them are read.
    pub parts: u32,
    pub parts_read: u32,
    /// When the last part was read.
    pub at: u64,
    /// When the last whole pass ended without finding damage.
    pub verified_at: Option<u64>,
    pub is_damaged: bool,
}

/// The backup of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Saved {
    pub at: u64,
    /// The id of the repository.
    pub repository: String,
}

impl Saved {
    /// `slot`: its number, or the name of the node for a global service. For a service for each zone, `@ZONE` follows a number.
    pub fn key(service: &str, slot: &str, volume: &str) -> String {
        format!("{service}/{slot}/{volume}")
    }
}

/// The last scheduled backup of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LastBackup {
    /// The id of the schedule's secret.
    pub schedule: String,
    /// When it began, in seconds since 1970.
    pub at: u64,
    /// Empty if there is no backup.
    pub id: String,
    /// Empty if the backup is complete.
    pub trouble: String,
    /// The interval of the schedule, in seconds.
    pub every: u64,
}

/// What the registry says about data, beyond the view.
#[derive(Clone, Debug, Default)]
pub struct DataState {
    pub volumes: Vec<KnownVolume>,
    pub reports: BTreeMap<NodeId, Report>,
    /// The name of the repository of each recorded copy, by the id of its snapshot.
    pub repositories: BTreeMap<String, String>,
}

impl DataState {
    pub fn of(peer: &Peer) -> Self {
        let registry = peer.registry();
        let reports =
            registry
                .of_kind("system", kind::DATA_REPORT)
                .filter_map(|(key, _, signed)| {
                    let node = Some(signed.write.author.node)
                        .filter(|node| key.name == node.to_string())?;
                    Some((node, registry.read_as::<Report>(key)?.0))
                });
        let of_zones = |kind: &'static str| {
            let all = registry.of_kind("system", kind::ZONE_DATA);
            all.filter(move |(key, ..)| key.name.split('.').nth(1) == Some(kind))
        };
        // A worker is believed only about its own copies.
        let of_workers = of_zones(kind::DATA_REPORT).filter_map(|(key, _, signed)| {
            let node = signed.write.author.node;
            let counts =
                registry.trust().is_demoted(&node) && key.zone() == Some(peer.zone_of(&node));
            counts.then_some((node, registry.read_as::<Report>(key)?.0))
        });
        let mut reports = BTreeMap::from_iter(reports);
        for (node, theirs) in of_workers {
            let report = reports.entry(node).or_default();
            (report.copies, report.unchanged) = (theirs.copies, theirs.unchanged);
        }
        let elsewhere = peer.data_of_other_zones().flat_map(|(volumes, _)| volumes);
        let repositories = of_zones(kind::VOLUME_COPY)
            .chain(registry.of_kind("system", kind::VOLUME_COPY))
            .filter_map(|(key, ..)| {
                let (record, _) = registry.read_as::<CopyRecord>(key)?;
                let (repository, id) = record.snapshot.rsplit_once('/')?;
                Some((id.to_owned(), repository.to_owned()))
            });
        Self {
            volumes: peer
                .volumes()
                .into_iter()
                .chain(elsewhere.cloned())
                .collect(),
            reports,
            repositories: repositories.collect(),
        }
    }

    /// The latest check of the repository for backups with this id.
    pub fn check_of_backups(&self, repository: &str) -> Option<&Check> {
        let checks = self
            .reports
            .values()
            .filter_map(|report| report.backups.get(repository));
        checks.max_by_key(|check| check.at)
    }
}
