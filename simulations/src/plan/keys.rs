//! The keys of a plan's file, and their defaults.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::{
    ChurnPlan, Cluster, ComparisonPlan, Disks, FailuresPlan, FigurePlan, Links, Measure,
    PlacementPlan, Plan, Protocol, RuntimePlan, SweepPlan, WorkloadPlan,
    extras::{Extras, ServiceExtras, ZonePlan},
    faults::{FaultKeys, ServiceKeys},
    ten_seconds,
    units::Time,
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub(super) struct PlanKeys {
    title: String,
    #[serde(default)]
    about: String,
    #[serde(default = "ten_seconds")]
    warm_up: Time,
    #[serde(default)]
    duration: Time,
    measure: BTreeSet<Measure>,
    #[serde(default)]
    cluster: Cluster,
    #[serde(default)]
    links: Links,
    #[serde(default)]
    zones: Vec<ZonePlan>,
    #[serde(default)]
    disks: Disks,
    #[serde(default)]
    runtime: RuntimePlan,
    #[serde(default)]
    protocol: Protocol,
    #[serde(default)]
    services: Vec<ServiceKeys>,
    #[serde(default)]
    faults: Vec<FaultKeys>,
    #[serde(default)]
    churn: ChurnPlan,
    workload: Option<WorkloadPlan>,
    failures: Option<FailuresPlan>,
    placement: Option<PlacementPlan>,
    #[serde(default)]
    sweep: SweepPlan,
    #[serde(default)]
    figures: Vec<FigurePlan>,
    #[serde(default)]
    comparisons: Vec<ComparisonPlan>,
}

impl From<PlanKeys> for Plan {
    fn from(mut keys: PlanKeys) -> Self {
        let services = keys.services.iter().map(|one| {
            (
                one.name.clone(),
                ServiceExtras {
                    labels: one.labels.clone(),
                    constraints: one.constraints.clone(),
                    updates: one.updates.clone(),
                    tasks: one.tasks,
                },
            )
        });
        let fault_zones = keys
            .faults
            .iter()
            .enumerate()
            .filter_map(|(place, one)| Some((place, one.zone.clone()?)));
        keys.sweep.extras = Extras {
            zones: keys.zones,
            services: services.collect(),
            fault_zones: fault_zones.collect(),
        };
        if keys.cluster.nodes == 0 && !keys.sweep.extras.zones.is_empty() {
            keys.cluster.nodes = keys.sweep.extras.nodes_in_zones().saturating_add(1);
        }
        Self {
            title: keys.title,
            about: keys.about,
            warm_up: keys.warm_up,
            duration: keys.duration,
            measure: keys.measure,
            cluster: keys.cluster,
            links: keys.links,
            disks: keys.disks,
            runtime: keys.runtime,
            protocol: keys.protocol,
            services: keys.services.into_iter().map(Into::into).collect(),
            faults: keys.faults.into_iter().map(Into::into).collect(),
            churn: keys.churn,
            workload: keys.workload,
            failures: keys.failures,
            placement: keys.placement,
            sweep: keys.sweep,
            figures: keys.figures,
            comparisons: keys.comparisons,
        }
    }
}
