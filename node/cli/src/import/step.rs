//! One service of the Swarm, and how it has to move.

use std::collections::BTreeSet;

use serde_json::Value;
use shoal_api_types::objects::Service;
use shoal_scheduler::{
    spec::{Mount, MountType, PublishMode, ServiceSpec},
    volume,
};

use super::swarm::Places;
use crate::format::words::counted;

/// One service of the Swarm.
pub(super) struct Step {
    /// Its id in the Swarm.
    pub(super) id: String,
    /// Its spec in the Swarm, as it is while it runs there.
    pub(super) original: Value,
    /// Its spec for Shoal, with the names but not the ids of secrets and configs.
    pub(super) for_shoal: Value,
    pub(super) spec: ServiceSpec,
    /// Where its tasks and their data are.
    pub(super) places: Places,
    /// The service of this name in Shoal.
    pub(super) in_shoal: Option<Service>,
    /// Why it stays where it is, although that is no error.
    pub(super) remark: Option<&'static str>,
    /// Why it can't move.
    pub(super) obstacle: Option<String>,
}

impl Step {
    pub(super) fn will_move(&self) -> bool {
        self.remark.is_none() && self.obstacle.is_none()
    }

    /// The volumes and folders of its machines that it mounts.
    fn mounts(&self) -> impl Iterator<Item = &Mount> {
        self.spec
            .container()
            .mounts
            .iter()
            .filter(|mount| mount.is_of_node() && !self.spec.gets_cluster_socket(mount))
    }

    fn has_host_ports(&self) -> bool {
        self.spec
            .ports()
            .iter()
            .any(|port| port.publish_mode == PublishMode::Host)
    }

    /// Whether its tasks must start on the machines where they are.
    pub(super) fn stays_in_place(&self) -> bool {
        self.mounts().next().is_some() || self.has_host_ports()
    }

    /// Whether the old tasks must stop before the new ones start.
    pub(super) fn stops_first(&self) -> bool {
        let writes = |mount: &Mount| {
            !mount.read_only
                && mount.kind != MountType::Tmpfs
                && !mount.source.is_empty()
                && !self.spec.gets_cluster_socket(mount)
        };
        let is_on_host = self
            .spec
            .task_template
            .networks
            .iter()
            .any(|network| network.target == "host");
        self.spec.container().mounts.iter().any(writes) || self.has_host_ports() || is_on_host
    }

    /// Whether Shoal has to be told where the data of each slot is.
    pub(super) fn has_homes(&self) -> bool {
        !self.spec.mode.is_global()
            && self
                .spec
                .container()
                .mounts
                .iter()
                .any(|mount| volume::is_owned(&self.spec, mount))
    }

    pub(super) fn words(&self, (from, to): (&str, &str)) -> String {
        let tasks = match self.spec.mode.is_global() {
            true => "global".to_owned(),
            false => counted(&self.spec.mode.slots().to_string(), "replica"),
        };
        let mut words = match self.stops_first() {
            true => format!("{tasks}; stops on {from}, then starts on {to}"),
            false => format!("{tasks}; starts on {to}, then stops on {from}"),
        };
        let join = |names: BTreeSet<&str>| names.into_iter().collect::<Vec<_>>().join(", ");
        if self.stays_in_place() && !self.places.is_empty() {
            words += &format!(
                "; stays on {}",
                join(self.places.values().map(String::as_str).collect())
            );
            words.extend(self.mounts().next().map(|_| {
                format!(
                    ", with {}",
                    join(self.mounts().map(|mount| mount.source.as_str()).collect())
                )
            }));
        }
        let is_anonymous =
            |mount: &Mount| mount.kind == MountType::Volume && mount.source.is_empty();
        if self.spec.container().mounts.iter().any(is_anonymous) {
            words += "; loses the data in its anonymous volumes";
        }
        words
    }
}
