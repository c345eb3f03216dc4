//! The section `[[zones]]`: groups of machines that share an uplink.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use serde::Deserialize;
use shoal_scheduler::spec::zone;

use super::{Links, Plan};
use crate::links::Nat;

/// One zone, or several of the same kind.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ZonePlan {
    /// The name. With `count`, the zones are `NAME-1`, `NAME-2` and so on.
    pub name: String,
    /// The number of such zones.
    pub count: Option<usize>,
    /// The number of machines in each.
    pub nodes: usize,
    /// The router of each.
    #[serde(default)]
    pub nat: Nat,
    /// The links to all machines outside. The default is `[links]`.
    pub uplink: Option<Links>,
    /// The labels of the nodes.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Whether the nodes are not told their zone. Only the network has this shape then.
    #[serde(default)]
    pub untold: bool,
}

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
    fn nodes_in_zones(&self) -> usize {
        self.zones
            .iter()
            .map(|zone| zone.nodes.saturating_mul(zone.count.unwrap_or(1)))
            .fold(0, usize::saturating_add)
    }

    pub(crate) fn sites(&self) -> impl Iterator<Item = Site<'_>> {
        let mut end = self.cluster.nodes.saturating_sub(self.nodes_in_zones());
        self.zones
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
            .zones
            .iter()
            .any(|zone| zone.nodes == 0 || zone.count == Some(0))
        {
            return Err("nodes and count must be at least 1".to_owned());
        }
        if self.nodes_in_zones() > self.cluster.nodes {
            return Err(format!(
                "they have {} machines, but cluster.nodes is {}",
                self.nodes_in_zones(),
                self.cluster.nodes
            ));
        }
        if !self.zones.is_empty() && (self.cluster.behind_nat.0 > 0.0 || self.placement.is_some()) {
            return Err("they can't be used with cluster.behind_nat or [placement]".to_owned());
        }
        let mut names = BTreeSet::new();
        for site in self.sites() {
            site.plan.uplink.as_ref().map(Links::build).transpose()?;
            if site.machines.start == 0 && site.plan.nat != Nat::None {
                return Err("all nodes join through machine 1, so it can't be behind a NAT: raise cluster.nodes".to_owned());
            }
            if !names.insert(zone::parse(&site.name).map_err(|error| error.to_string())?) {
                return Err(format!("two have the name {}", site.name));
            }
        }
        match self
            .faults
            .iter()
            .filter_map(|fault| fault.zone.as_ref())
            .find(|name| !names.contains(*name))
        {
            Some(name) => Err(format!("a fault names {name:?}, which does not exist")),
            None => Ok(()),
        }
    }
}
