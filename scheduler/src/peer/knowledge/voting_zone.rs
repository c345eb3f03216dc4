//! Chooses the zone of the cluster's voters. While its uplink is down, only that zone gets the cluster's leases.
//!
//! That is the centre, which all zones can dial. But a service that may run in only one zone gains nothing from voters elsewhere.
//! So that zone gets them, if it has a manager, and more services with leases depend on it than on any other.

use std::collections::BTreeMap;

use super::Knowledge;
use crate::{placement::meets_constraints, spec::ServiceSpec, task::Slot};

fn needs_voters(spec: &ServiceSpec) -> bool {
    !spec.is_per_zone() && spec.needs_lease()
}

impl Knowledge {
    pub(crate) fn voting_zone(&self) -> &str {
        self.voting_zone_with(None)
    }

    /// `new`: a service that is about to be created or updated.
    fn voting_zone_with(&self, new: Option<&ServiceSpec>) -> &str {
        let (catalog, centre) = (&self.desired.catalog, self.desired.catalog.centre());
        if catalog.zones().len() < 2 {
            return centre;
        }
        let managers = |zone: &str| {
            let nodes = catalog.nodes_in(zone).iter();
            nodes
                .filter(|node| !self.desired.registry.trust().is_demoted(node))
                .count()
        };
        let stored = catalog
            .services()
            .iter()
            .filter(|(_, one)| new.is_none_or(|new| new.name != one.spec.name));
        let stored = stored.map(|(id, one)| (&*one.spec, catalog.home(&(*id, Slot::Number(1)))));
        let (mut counts, mut possible) = (BTreeMap::<&str, usize>::new(), vec![centre]);
        for (spec, home) in stored
            .chain(new.map(|spec| (spec, None)))
            .filter(|(spec, _)| needs_voters(spec))
        {
            let only = self.only_zone_of(spec);
            possible.extend(only.filter(|zone| managers(zone) > 0));
            let of_data = || Some(catalog.zone_of(&home?.node.parse().ok()?));
            *counts
                .entry(only.or_else(of_data).unwrap_or(centre))
                .or_default() += 1;
        }
        let best = possible
            .into_iter()
            .max_by_key(|zone| (counts.get(zone), managers(zone), *zone == centre, *zone));
        best.unwrap_or(centre)
    }

    /// The zone to which the constraints of a service confine it.
    fn only_zone_of(&self, spec: &ServiceSpec) -> Option<&str> {
        let mut suitable = self.desired.catalog.zones().iter().filter(|(_, nodes)| {
            nodes
                .iter()
                .any(|id| meets_constraints(spec, *id, &self.placement_node(id)))
        });
        let (first, _) = suitable.next()?;
        suitable.next().is_none().then_some(first.as_str())
    }

    /// A warning if a service may run in only one zone, but its leases come from another.
    pub(crate) fn distant_voters_warning(&self, spec: &ServiceSpec) -> Option<String> {
        let only = needs_voters(spec).then(|| self.only_zone_of(spec))??;
        let voting = self.voting_zone_with(Some(spec));
        (only != voting).then(|| format!(
            "service {} gets its lease from zone {voting}, so it stops while the uplink of zone {only} is down. To prevent that, create it with the label shoal.per=zone", spec.name))
    }
}
