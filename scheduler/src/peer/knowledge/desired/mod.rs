//! The desired state: what users want to run, and which nodes are members.
//!
//! The registry holds the signed entries, and the catalog holds the same entries decoded (`catalog.rs`, `service.rs`,
//! `files.rs`). `authority.rs` says whose writes count, and `subnets.rs` which addresses networks have.
//!
//! Nothing here knows which nodes are alive, or where tasks run.

pub(in crate::peer) mod apps;
mod authority;
pub(in crate::peer) mod catalog;
pub(crate) mod copies;
pub(in crate::peer) mod files;
mod footprints;
pub(in crate::peer) mod groups;
mod heard;
mod homes;
pub(in crate::peer) mod quotas;
pub(in crate::peer) mod runs;
pub(in crate::peer) mod service;
mod subnets;
mod templates;
pub(in crate::peer) mod zones;

use serde::{Serialize, de::DeserializeOwned};
use shoal_membership::NodeId;
use shoal_membership::ServiceId;
use std::{collections::BTreeSet, time::Duration};

use crate::{
    payload::rewritten,
    peer::{Config, Memory},
    registry::{Key, Registry},
    spec::Availability,
    view::harmless,
};
use catalog::Catalog;

/// The desired state, as this node knows it.
pub(crate) struct Desired {
    pub(crate) registry: Registry,
    /// The decoded entries of the registry.
    pub(crate) catalog: Catalog,
    /// The root digests that each peer sent last. They show which peers have the same state.
    pub(crate) heard: heard::Heard,
    /// Whether the generation for the writes of this run has been chosen. See `replication/restored.rs`.
    pub(crate) has_generation: bool,
    /// Whether this node was removed from the cluster.
    pub(crate) was_removed: bool,
    /// See `knowledge/branches.rs`.
    pub(crate) branches: BTreeSet<String>,
    /// When this node has changed its zone, as long as it may lack the entries of the new one (monotonic).
    pub(crate) entered_zone_at: Option<Duration>,
}

impl Desired {
    /// The state before the disk is processed.
    pub(crate) fn new(config: &Config, memory: &Memory) -> Self {
        let (generation, counter) = memory.author;
        Self {
            registry: Registry::new(config.cluster, config.secret.clone(), generation, counter),
            catalog: Catalog::default(),
            heard: heard::Heard::default(),
            has_generation: false,
            was_removed: false,
            branches: BTreeSet::new(),
            entered_zone_at: None,
        }
    }

    /// The id of this node.
    pub(crate) fn me(&self) -> NodeId {
        self.registry.author().node
    }

    /// The new payload of an entry. Fields that this version doesn't know are kept.
    pub(crate) fn json_over<T: Serialize + DeserializeOwned>(
        &self,
        key: &Key,
        new: &T,
    ) -> Option<Vec<u8>> {
        let written = self.registry.read(key);
        let old = written
            .as_ref()
            .and_then(|one| one.write.payload.as_deref());
        Some(rewritten(old.unwrap_or_default(), new))
    }

    /// The name of a node, or else its id.
    pub(crate) fn name_for_people(&self, node: &NodeId) -> String {
        let name = self.catalog.name_of(node).map(harmless);
        name.unwrap_or_else(|| node.to_string())
    }

    /// The zone of this node, or the one that it visits: see `orders/visit.rs`.
    pub(crate) fn zone(&self) -> &str {
        self.catalog.viewpoint(&self.me())
    }

    /// Whether a node is in another zone.
    pub(crate) fn is_distant(&self, node: &NodeId) -> bool {
        self.catalog.zones().len() > 1 && self.catalog.zone_of(node) != self.zone()
    }

    /// The nodes of this node's zone, itself included.
    pub(crate) fn neighbours(&self) -> &[NodeId] {
        self.catalog.nodes_in(self.zone())
    }

    /// Whether a node may keep copies of a service's data, and take the data over.
    pub(crate) fn may_keep_data(&self, node: &NodeId, service: ServiceId) -> bool {
        match self.catalog.per_zone().contains(&service) {
            true => !self.is_distant(node),
            false => !self.registry.trust().is_demoted(node),
        }
    }

    pub(crate) fn is_paused(&self, node: &NodeId) -> bool {
        let roster = self.catalog.roster();
        let node = roster.get(node);
        node.is_some_and(|one| one.spec.availability == Availability::Pause)
    }

    /// Whether the registry has facts about another node, and not only its admission.
    pub(crate) fn knows_another(&self) -> bool {
        let me = self.me();
        let mut roster = self.catalog.roster().iter();
        roster.any(|(id, node)| *id != me && !node.facts.hostname.is_empty())
    }
}
