//! Adapters for programs that were written against an earlier release.
#![allow(deprecated, reason = "the adapters use each other")]

use std::{collections::BTreeMap, sync::Arc};

use shoal_scheduler::{task::NetworkId, view::NetworkView};

use crate::{Assignment, Launch};

/// The label of a [`Launch`]'s own copy of the spec that has the labels of its node, as JSON.
const NODE_LABELS: &str = "shoal.node-labels";

impl Launch {
    /// Adds the labels of the task's node, for templates.
    #[deprecated(note = "use `Assignment`")]
    #[must_use]
    pub fn with_node_labels(mut self, labels: &BTreeMap<String, String>) -> Self {
        if *labels != node_labels(&self) {
            Arc::make_mut(&mut self.spec).labels.insert(
                NODE_LABELS.to_owned(),
                serde_json::json!(labels).to_string(),
            );
        }
        self
    }
}

fn node_labels(launch: &Launch) -> BTreeMap<String, String> {
    let json = launch.spec.labels.get(NODE_LABELS);
    json.and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default()
}

impl From<Launch> for Assignment {
    fn from(launch: Launch) -> Self {
        Self {
            node_labels: node_labels(&launch),
            launch,
        }
    }
}

impl From<Assignment> for Launch {
    fn from(assignment: Assignment) -> Self {
        assignment.launch.with_node_labels(&assignment.node_labels)
    }
}

/// The earlier name of `FoundTask`.
#[deprecated(note = "use `FoundTask`")]
pub type Adopted = crate::FoundTask;

/// The earlier name of `LogStream`.
#[deprecated(note = "use `LogStream`")]
pub type Output = crate::LogStream;

/// The earlier name of `files::TaskFilesFolder`.
#[deprecated(note = "use `files::TaskFilesFolder`")]
pub type FileRoom = crate::files::TaskFilesFolder;

/// The earlier name of `shoal_net::directory::LocalNetwork`.
#[deprecated(note = "use `shoal_net::directory::LocalNetwork`")]
pub type LocalNetwork = shoal_net::directory::LocalNetwork;

/// The earlier name of `shoal_net::directory::LocalNetworks`.
#[deprecated(note = "use `shoal_net::directory::LocalNetworks`")]
pub type LocalNetworks = shoal_net::directory::LocalNetworks;

/// The earlier name of `shoal_net::directory::Range`.
#[deprecated(note = "use `shoal_net::directory::Range`")]
pub type Range = shoal_net::directory::Range;

/// The earlier name of `shoal_net::directory::Range6`.
#[deprecated(note = "use `shoal_net::directory::Range6`")]
pub type Range6 = shoal_net::directory::Range6;

/// The earlier name of `shoal_net::directory::Routed`.
#[deprecated(note = "use `shoal_net::directory::Routed`")]
pub type Routed = shoal_net::directory::Routed;

impl crate::docker::EngineClient {
    /// The earlier name of `network_for_container`.
    ///
    /// # Errors
    /// As there.
    #[deprecated(note = "use `network_for_container`")]
    pub async fn guest_network(
        &self,
        wanted: &NetworkView,
    ) -> Result<LocalNetwork, crate::docker::EngineRefusal> {
        self.network_for_container(wanted).await
    }

    /// The earlier name of `other_containers`.
    #[deprecated(note = "use `other_containers`")]
    pub async fn guests(&self, network: NetworkId) -> Option<Vec<String>> {
        self.other_containers(network).await
    }
}
