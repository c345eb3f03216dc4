//! Which news cross an uplink.
//!
//! A branch is a zone whose links all lead to managers of the head office. It gets neither the tasks nor the data entries
//! that other zones have of services for each zone. So its traffic does not grow with the fleet. Any other zone gets
//! everything, because it may be the only way between two zones.
//!
//! Both ends of a link work this out from what all zones get. If they disagree, their digests differ, and a sync settles it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use super::{Desired, Knowledge, desired::catalog::Node};
use crate::{
    gossip::{Heartbeat, ZoneDigests},
    observed::{KeptRecord, Topic},
    spec::zone,
};

/// A neighbour may be as new in the zone as this node. After this time, it is believed all the same.
const NEIGHBOURS_COUNT_AFTER: Duration = Duration::from_secs(60);

impl Desired {
    pub(crate) fn is_branch(&self) -> bool {
        !self.branches.is_empty() && self.branches.contains(self.catalog.zone_of(&self.me()))
    }

    /// Whether this node gets all news of a zone.
    pub(crate) fn follows(&self, zone: &str) -> bool {
        !self.is_branch() || zone == self.zone()
    }

    pub(crate) fn is_in_head_office(&self, node: &NodeId) -> bool {
        self.catalog.is_head_office(self.catalog.zone_of(node))
    }

    pub(crate) fn manages_fleet(&self, node: &NodeId) -> bool {
        self.is_in_head_office(node)
            && self.catalog.member(node).is_some()
            && !self.registry.trust().is_demoted(node)
    }

    /// The branch to whose news the exchange with a peer is limited. `None`: the two exchange everything.
    pub(crate) fn scope_with(&self, peer: &NodeId) -> Option<&str> {
        // A node whose version is not known yet may lack branches.
        let has_level = |node: &std::sync::Arc<Node>| node.facts.feature_level >= zone::FLEET_LEVEL;
        if self.branches.is_empty() || !self.catalog.member(peer).is_some_and(has_level) {
            return None;
        }
        let (own, theirs) = (self.zone(), self.catalog.zone_of(peer));
        [(own, theirs), (theirs, own)]
            .into_iter()
            .find(|(one, other)| self.branches.contains(*one) && self.catalog.is_head_office(other))
            .map(|(branch, _)| branch)
    }

    /// The digest of the entries that this node exchanges with a peer.
    pub(crate) fn root_for(&self, peer: &NodeId) -> u64 {
        self.scope_with(peer)
            .map_or(self.registry.digests().root(), |zone| {
                self.registry.digest_for(zone)
            })
    }

    /// Whether a peer had the same entries when it was last heard.
    pub(crate) fn agrees_with(&self, peer: &NodeId) -> bool {
        self.heard
            .get(peer)
            .is_some_and(|heard| heard.desired == self.root_for(peer))
    }

    /// Notes whether a peer that was just heard shows that this node has the entries of its new zone.
    pub(crate) fn note_arrival(&mut self, peer: &NodeId, now: Duration) {
        if let Some(since) = self.entered_zone_at
            && self.agrees_with(peer)
            && (self.is_distant(peer) || now >= since + NEIGHBOURS_COUNT_AFTER)
        {
            self.entered_zone_at = None;
        }
    }
}

impl Knowledge {
    /// The branches, by the links that nodes report.
    pub(crate) fn find_branches(&self) -> BTreeSet<String> {
        let (desired, catalog, observed) =
            (&self.desired, &self.desired.catalog, &self.nodes.observed);
        let zones = catalog
            .zones()
            .keys()
            .filter(|zone| catalog.is_fleet() && !catalog.is_head_office(zone));
        let (mut branches, mut offices) = (BTreeSet::from_iter(zones.cloned()), BTreeMap::new());
        for (node, hub) in catalog
            .roster()
            .keys()
            .flat_map(|node| observed.hubs_of(node).map(move |hub| (node, hub)))
        {
            for (near, far) in [(node, hub), (hub, node)] {
                let (zone, other) = (catalog.zone_of(near), catalog.zone_of(far));
                if zone != other
                    && !(desired.manages_fleet(far)
                        && *offices.entry(zone).or_insert(other) == other)
                {
                    branches.remove(zone);
                }
            }
        }
        branches
    }

    /// The digests of what this node exchanges with a peer.
    pub(crate) fn heartbeat_for(&self, peer: &NodeId) -> Heartbeat {
        match self.desired.scope_with(peer) {
            None => self.nodes.heartbeat(&self.desired),
            Some(zone) => Heartbeat {
                desired: self.desired.registry.digest_for(zone),
                observed: self
                    .nodes
                    .observed
                    .digest_for(self.desired.catalog.nodes_in(zone)),
            },
        }
    }

    pub(crate) fn digests_for(&self, zone: &str) -> ZoneDigests {
        ZoneDigests {
            desired: self.desired.registry.digests_for(zone),
            observed: self
                .nodes
                .observed
                .digests_for(self.desired.catalog.nodes_in(zone)),
        }
    }

    /// The record that counts of the two that a node may have on a subject. A branch may still hold records of other zones,
    /// but they are outdated.
    pub(crate) fn record_of(
        &self,
        node: &NodeId,
        [common, of_zone]: [Topic; 2],
    ) -> Option<&KeptRecord> {
        let (desired, observed) = (&self.desired, &self.nodes.observed);
        let whole = observed
            .kept(node, of_zone)
            .filter(|_| desired.follows(desired.catalog.zone_of(node)));
        let both = observed.kept(node, common).into_iter().chain(whole);
        both.max_by_key(|kept| kept.record().incarnation)
    }
}
