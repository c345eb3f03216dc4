//! The entries that belong to one zone, and digests that leave out those of other zones.

use std::sync::Arc;

use imbl::OrdMap;
use shoal_membership::NodeId;

use super::{Admission, DigestTree, Entry, JoinTerms, Key, Registry, Signed, Stamp, kind};
use crate::spec::NodeSpec;

/// The XOR of the leaves of the entries that all nodes hold, and of those of each zone.
#[derive(Clone, Debug, Default)]
pub(super) struct Sums {
    common: u64,
    zones: OrdMap<String, u64>,
}

impl Sums {
    /// Adds a leaf, or takes it out again.
    pub(super) fn toggle(&mut self, key: &Key, leaf: u64) {
        let Some(zone) = key.zone() else {
            self.common ^= leaf;
            return;
        };
        let sum = self.zones.remove(zone).unwrap_or(0) ^ leaf;
        if sum != 0 {
            self.zones.insert(zone.to_owned(), sum);
        }
    }
}

impl Registry {
    /// A digest of the entries that belong to no zone.
    #[must_use]
    pub fn common_digest(&self) -> u64 {
        self.sums.common
    }

    /// A digest of these and of the entries of one zone.
    pub(crate) fn digest_for(&self, zone: &str) -> u64 {
        self.sums.common ^ self.sums.zones.get(zone).unwrap_or(&0)
    }

    /// The digests of the same entries.
    pub(crate) fn digests_for(&self, zone: &str) -> DigestTree {
        let mut tree = self.digests.clone();
        for (digest, key) in &self.keys_by_digest {
            if key.zone().is_some_and(|other| other != zone) {
                tree.remove(*digest);
            }
        }
        tree
    }

    pub(crate) fn of_zone<'a>(
        &'a self,
        zone: &'a str,
    ) -> impl Iterator<Item = (&'a Key, &'a Entry)> {
        self.entries
            .range(Key::system(kind::ZONE_DATA, format!("{zone}."))..)
            .take_while(move |(key, _)| key.namespace == "system" && key.zone() == Some(zone))
    }

    /// The writes about a zone's data that count: those of managers, and of the zone's own workers.
    pub(crate) fn believed_of_zone<'a>(
        &'a self,
        zone: &'a str,
    ) -> impl Iterator<Item = (&'a Key, Arc<Signed>)> {
        let winners = self
            .of_zone(zone)
            .filter_map(|(key, entry)| Some((key, entry.winner()?)));
        winners.filter(move |(_, signed)| {
            let author = signed.write.author.node;
            !self.trust.is_demoted(&author) || self.zone_of(author) == zone
        })
    }

    /// The least stamp for a write about a zone's data, with the write's number. Stamps order these writes, because each
    /// node has its own keys. The logical clock can't do that: it ignores workers.
    pub(super) fn next_stamp_in(&self, zone: &str, number: u64) -> Option<Stamp> {
        let stamps = self.believed_of_zone(zone).map(|(_, one)| one.write.stamp);
        Some(Stamp {
            millis: stamps.max()?.millis.saturating_add(1),
            count: u32::try_from(number).unwrap_or(u32::MAX),
        })
    }

    /// The zone of a present or former member.
    fn zone_of(&self, node: NodeId) -> String {
        let first = || {
            self.read_as::<Admission>(&Key::system(kind::MEMBER, node.to_string()))
                .map(|(admission, signed)| {
                    JoinTerms::of(&admission, signed.write.payload.as_deref()).first_spec()
                })
        };
        let spec = self
            .read_as::<NodeSpec>(&Key::of(kind::NODE, node.to_string()))
            .map(|(spec, _)| spec);
        spec.or_else(first).unwrap_or_default().zone().to_owned()
    }
}
