//! Reads the records about zones, and makes digests that leave out those of other zones.

use shoal_membership::NodeId;

use super::{KeptRecord, Observed, Refusal, Topic, kept::Content, zone::ZoneReport};
use crate::registry::{DigestTree, Leaf};

impl Observed {
    pub(crate) fn zone_report(&self, node: &NodeId) -> Option<&ZoneReport> {
        match self.kept(node, Topic::ZONE)?.content() {
            Content::Zone(report) => Some(report),
            _ => None,
        }
    }

    /// The hubs of a node that have not reported it as lost.
    pub(crate) fn hubs_of(&self, node: &NodeId) -> impl Iterator<Item = &NodeId> {
        let named = self
            .zone_report(node)
            .into_iter()
            .flat_map(|report| &report.hubs);
        named.filter(move |hub| {
            self.zone_report(hub)
                .is_some_and(|report| report.lost.binary_search(node).is_err())
        })
    }

    pub(crate) fn kept(&self, node: &NodeId, topic: Topic) -> Option<&KeptRecord> {
        self.records.get(&(*node, topic))
    }

    /// The slots that a node reports as pending in its zone.
    pub(crate) fn pending_of(&self, node: &NodeId) -> Vec<Refusal> {
        let incarnation = self
            .get(node, Topic::ZONE)
            .map_or(0, |record| record.incarnation);
        let record = self
            .get(node, Topic::ZONE_PENDING)
            .filter(|record| record.incarnation >= incarnation);
        let mut all: Vec<Refusal> = record
            .and_then(|one| shoal_membership::codec::decode_known(&one.body).ok())
            .unwrap_or_default();
        all.truncate(ZoneReport::PENDING_MAX);
        all.extend(
            self.zone_report(node)
                .into_iter()
                .flat_map(|report| report.pending.clone()),
        );
        all
    }

    /// A digest of the records that a branch with these nodes gets.
    pub(crate) fn digest_for(&self, nodes: &[NodeId]) -> u64 {
        let own = nodes
            .iter()
            .flat_map(|node| Topic::OF_ZONE.map(|topic| self.kept(node, topic)));
        own.flatten()
            .fold(self.common, |sum, kept| sum ^ kept.digests().1)
    }

    /// The digests of the same records.
    pub(crate) fn digests_for(&self, nodes: &[NodeId]) -> DigestTree<KeptRecord> {
        let mut tree = self.digests.clone();
        for ((node, topic), kept) in &self.records {
            if topic.is_of_zone() && !nodes.contains(node) {
                tree.remove(kept.digests().0);
            }
        }
        tree
    }
}
