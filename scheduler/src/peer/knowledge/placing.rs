//! A node as placement sees it.

use std::sync::Arc;

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::Knowledge;
use crate::{
    placement,
    spec::{Availability, ServiceSpec, zone},
};

impl Knowledge {
    pub(crate) fn placement_node(&self, id: &NodeId) -> Arc<placement::Node> {
        let Some(node) = self.desired.catalog.roster().get(id) else {
            return Arc::default();
        };
        let addresses = self.nodes.addresses_of(id);
        let mut labels = node.spec.labels.clone();
        if self.desired.catalog.uses_zones() {
            labels.insert(zone::LABEL.to_owned(), node.spec.zone().to_owned());
        }
        // An unreachable node keeps its slots. If most zones are on this side, it gets no new ones.
        let is_cut_off = self.nodes.uplinks.majority_since.is_some()
            && self.nodes.presence.unreachable_since(id).is_some();
        if bugs::is_planted(PlantedBug::CapFromLiveAverage) {
            let own_load = self.live_slots_of(&self.me()).len();
            let weight = match *id == self.me() {
                true => 1,
                false => 1 + 3 * own_load,
            };
            labels.insert("shoal.weight".into(), weight.to_string());
        }
        Arc::new(placement::Node {
            hostname: self
                .desired
                .name_for_constraints(id, &node.facts.hostname)
                .to_owned(),
            addresses: addresses.iter().map(|address| address.ip()).collect(),
            labels,
            facts: node.facts.clone(),
            availability: match node.spec.availability {
                Availability::Active if is_cut_off => Availability::Pause,
                other => other,
            },
            is_demoted: self.desired.registry.trust().is_demoted(id),
        })
    }

    /// Warns about a service for each zone that no zone can run: it has no slots, so no pending task would show that. Also
    /// warns about a scheduled job whose runs cost traffic in all zones.
    pub(crate) fn zone_warning(&self, spec: &ServiceSpec) -> Option<String> {
        let (catalog, name) = (&self.desired.catalog, &spec.name);
        if !spec.is_per_zone() {
            return (catalog.is_fleet() && spec.schedule().is_some()).then(|| {
                format!("each run of {name} causes traffic on the uplinks of all zones. To avoid that, add the label shoal.per=zone")
            });
        }
        let mut nodes = catalog.zones().values().flatten();
        let suits = |id: &NodeId| placement::meets_constraints(spec, *id, &self.placement_node(id));
        (!nodes.any(suits))
            .then(|| format!("no node meets the constraints of {name}, so it runs in no zone yet"))
    }
}
