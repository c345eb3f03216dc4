//! The section `[[zones]]`: groups of machines that share an uplink.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use shoal_scheduler::spec::zone;

use super::{Links, Plan, Which, extras::ZonePlan};
use crate::links::Nat;

pub(crate) struct Site<'a> {
    pub(crate) name: String,
    pub(crate) machines: Range<usize>,
    pub(crate) plan: &'a ZonePlan,
}

impl Site<'_> {
    pub(crate) fn labels(&self) -> BTreeMap<String, String> {
        self.plan
            .labels
            .clone()
            .into_iter()
            .chain((!self.plan.untold).then(|| (zone::LABEL.to_owned(), self.name.clone())))
            .collect()
    }
}

impl Plan {
    pub(crate) fn sites(&self) -> impl Iterator<Item = Site<'_>> {
        let mut end = self
            .cluster
            .nodes
            .saturating_sub(self.extras().nodes_in_zones());
        self.extras()
            .zones
            .iter()
            .flat_map(|plan| (1..=plan.count.unwrap_or(1)).map(move |number| (plan, number)))
            .map(move |(plan, number)| {
                end += plan.nodes;
                Site {
                    name: plan
                        .count
                        .map_or_else(|| plan.name.clone(), |_| format!("{}-{number}", plan.name)),
                    machines: end - plan.nodes..end,
                    plan,
                }
            })
    }

    pub(super) fn check_zones(&self) -> Result<(), String> {
        if self
            .extras()
            .zones
            .iter()
            .any(|zone| zone.nodes == 0 || zone.count == Some(0))
        {
            return Err("nodes and count must be at least 1".to_owned());
        }
        if self.extras().nodes_in_zones() > self.cluster.nodes {
            return Err(format!(
                "they have {} machines, but cluster.nodes is {}",
                self.extras().nodes_in_zones(),
                self.cluster.nodes
            ));
        }
        if !self.extras().zones.is_empty()
            && (self.cluster.behind_nat.0 > 0.0 || self.placement.is_some())
        {
            return Err("they can't be used with cluster.behind_nat or [placement]".to_owned());
        }
        let mut names = BTreeSet::new();
        for site in self.sites() {
            site.plan.uplink.as_ref().map(Links::build).transpose()?;
            if site.plan.labels.contains_key(zone::LABEL) {
                return Err(format!("labels can't set {}: use name", zone::LABEL));
            }
            if site.machines.start == 0 && site.plan.nat != Nat::None {
                return Err("all nodes join through machine 1, so it can't be behind a NAT: raise cluster.nodes".to_owned());
            }
            if !names.insert(zone::parse(&site.name).map_err(|error| error.to_string())?) {
                return Err(format!("two have the name {}", site.name));
            }
        }
        let of_faults = &self.extras().fault_zones;
        if of_faults
            .keys()
            .any(|place| self.faults[*place].machines != Which::Count(1))
        {
            return Err("a fault has both zone and machines: use only one of them".to_owned());
        }
        let first = self
            .extras()
            .services
            .values()
            .filter_map(|one| one.labels.get("shoal.first_zones"));
        let first = first
            .flat_map(|list| list.split(','))
            .map(str::trim)
            .filter(|name| !["", zone::DEFAULT].contains(name));
        match first
            .chain(of_faults.values().map(String::as_str))
            .find(|name| !names.contains(*name))
        {
            Some(name) => Err(format!(
                "a fault or a service names {name:?}, which does not exist. With count, the names are NAME-1 and so on"
            )),
            None => Ok(()),
        }
    }
}
