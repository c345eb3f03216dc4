//! The results of the rule for a whole cluster, as drivers and the API get them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;

use super::{Drill, Step};
use crate::{app::Updates, maintenance::Maintenance, task::ServiceId, view::ClusterView};

/// What happens to the data of a cluster, and what endangers it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct DataOverview {
    /// The data that gets copies.
    pub copied: Vec<CopiedData>,
    /// The services to whose data another container may write, each with a warning.
    pub other_writers: Vec<(ServiceId, String)>,
    /// Whether all nodes know the settings `together` and `pause_share`.
    pub can_copy_together: bool,
    /// The last drills of the apps.
    pub drills: Vec<Drill>,
    /// The updates of images, by the names of the apps. Only drivers get this.
    #[serde(skip)]
    pub updates: BTreeMap<String, Updates>,
    /// The upgrades and reboots of machines. Only drivers get this.
    #[serde(skip)]
    pub maintenance: Maintenance,
    /// The warning that other nodes have held another state of the cluster for minutes. Only drivers get this.
    #[serde(skip)]
    pub disagreement: Option<String>,
    /// Only drivers get this.
    #[doc(hidden)]
    #[serde(skip)]
    pub planned: PlannedWork,
    /// For the data of this node, by its name: the keepers that have its last round. They must not wait while others catch up.
    #[doc(hidden)]
    #[serde(skip)]
    pub current_keepers: BTreeMap<String, BTreeSet<NodeId>>,
}

/// The work in progress that interrupts apps on purpose.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PlannedWork {
    /// The machines that reboot, or are being upgraded.
    pub machines: BTreeSet<NodeId>,
    /// The services whose data moves, or whose app has an operation.
    pub services: BTreeSet<ServiceId>,
}

impl PlannedWork {
    /// Whether it may keep a service from running, or from getting its copies.
    #[must_use]
    pub fn explains(&self, view: &ClusterView, service: ServiceId) -> bool {
        self.services.contains(&service) || self.machines.iter().any(|one| !view.is_distant(*one))
    }
}

/// Volumes of one node that are copied and restored as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[non_exhaustive]
pub struct CopiedData {
    /// The slot after which its snapshots are named, such as `db.1`.
    pub name: String,
    /// The services that write to it.
    pub services: Vec<ServiceId>,
    /// The names of the volumes.
    pub volumes: Vec<String>,
    /// The id of the node that has it.
    pub home: String,
    /// What happens to it now.
    pub step: Step,
    /// The same for users, with advice.
    pub words: String,
    /// The id of the copy that a user could restore. `None`: there is none, or the present data can be read.
    pub restorable: Option<String>,
    /// When a restore begins by itself if its home stays away, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restores_at: Option<u64>,
    /// The id of the node that would get it. `None`: its home is healthy, or no node can take it.
    pub standby: Option<String>,
    /// Whether its tasks may still run on a home that is only cut off.
    pub may_still_run: bool,
    /// Whether its tasks can't run until most voters are back, or replaced.
    pub lacks_voters: bool,
    /// Whether another app uses it, too, so that it does not leave its home by itself.
    #[serde(default)]
    pub is_tied: bool,
    /// Whether its last restore was one that no user has ordered.
    #[serde(default)]
    pub has_failed_over: bool,
    /// Whether it waits because no other machine has room for it.
    #[serde(default)]
    pub lacks_room: bool,
    /// Whether its home has stopped for a reboot, and is expected back.
    #[serde(default)]
    pub awaits_reboot: bool,
    /// Whether its tasks are frozen, because their leases have ended.
    #[serde(default)]
    pub is_frozen: bool,
    /// The time between two copies, if long pauses have made it longer than its setting.
    pub slowed_to: Option<Duration>,
    /// While rounds come more often than they are recorded: the time of writes that its newest copies lack at most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_within: Option<Duration>,
    /// `None`: it is not mirrored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorState>,
}

/// How well mirrored volumes are protected now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct MirrorState {
    /// The names of the other machines that are up and have all flushed writes.
    pub replicas: Vec<String>,
    /// Their number, with the home if it is up.
    pub disks: usize,
    /// What is missing, for users.
    pub trouble: Option<String>,
}

impl std::fmt::Display for MirrorState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "mirrored on {} of {} disks",
            self.disks,
            crate::mirror::REPLICAS
        )
    }
}

impl DataOverview {
    /// Keeps only what concerns some services.
    pub fn retain(&mut self, is_wanted: impl Fn(&ServiceId) -> bool) {
        self.copied
            .retain(|one| one.services.iter().any(&is_wanted));
        self.drills.retain(|drill| is_wanted(&drill.service));
        self.other_writers.retain(|(service, _)| is_wanted(service));
    }

    /// The state of the mirror with this volume.
    #[must_use]
    pub fn mirror_of(&self, volume: &str) -> Option<&MirrorState> {
        self.copied
            .iter()
            .filter(|one| one.volumes.iter().any(|name| name == volume))
            .find_map(|one| one.mirror.as_ref())
    }

    /// All that users should know.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let failing = self.copied.iter().filter(|one| one.step != Step::Stay);
        let failing = failing.map(|one| format!("{}: {}", one.name, one.words));
        let slowed = self.copied.iter().filter_map(|one| {
            let every = crate::spec::quantity::short_text(one.slowed_to?);
            let advice = if one.mirror.is_some() { "" } else { " With --mirror, a failover loses nothing." };
            Some(format!("{} is copied only every {every}, because its changing files are too large or too many for a short pause. A restore may lose that much.{advice} To copy more often, give --copy-every, or raise the volume's pause_share", one.name))
        });
        let writers = self.other_writers.iter().map(|(_, words)| words.clone());
        let mirrors = self.copied.iter().filter_map(|one| {
            Some(format!(
                "mirror of {}: {}",
                one.name,
                one.mirror.as_ref()?.trouble.as_ref()?
            ))
        });
        failing
            .chain(mirrors)
            .chain(writers)
            .chain(slowed)
            .collect()
    }
}
