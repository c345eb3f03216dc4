//! Checks that a plan asks nothing of a rival that only Shoal's agents can do.

use super::{FaultKind, Measure, Plan, Start, units::Share};
use crate::rivals::System;

impl Plan {
    /// # Errors
    /// If a rival runs, and the plan has a setting that the rivals' models lack.
    pub(crate) fn check_rival(&self) -> Result<(), String> {
        use FaultKind as Kind;
        let is_of_shoal = |kind| {
            matches!(
                kind,
                Kind::Leave
                    | Kind::Move
                    | Kind::Wipe
                    | Kind::Remove
                    | Kind::FullDisk
                    | Kind::Damage
                    | Kind::ClockJump
            )
        };
        let runtime = self.runtime.build();
        let lacking = [
            (self.workload.is_some(), "[workload]"),
            (!self.extras().zones.is_empty(), "[[zones]]"),
            (
                self.extras().services.values().any(|one| {
                    !(one.labels.is_empty() && one.constraints.is_empty() && one.updates.is_empty())
                }),
                "labels, constraints and updates of services",
            ),
            (
                self.cluster.start == Start::Joined,
                "cluster.start = \"joined\"",
            ),
            (
                self.cluster.behind_nat != Share::default(),
                "cluster.behind_nat",
            ),
            (
                self.links.duplication != Share::default(),
                "links.duplication",
            ),
            (
                !runtime.pull.end().is_zero() || runtime.crash_share + runtime.reject_share > 0.0,
                "runtime.pull, crash and reject",
            ),
            (
                self.measure.contains(&Measure::Dissemination),
                "the measure dissemination",
            ),
            (
                self.services
                    .iter()
                    .any(|one| one.replicas.is_none() && one.replicas_per_node.is_none()),
                "global services",
            ),
            (
                self.faults.iter().any(|fault| is_of_shoal(fault.kind)),
                "the faults leave, move, wipe, remove, full-disk, damage and clock-jump",
            ),
        ];
        match lacking
            .iter()
            .find(|(is_used, _)| *is_used && self.cluster.system != System::Shoal)
        {
            Some((_, what)) => Err(format!(
                "cluster.system: only shoal supports {what}. Change the plan, or set the system to shoal"
            )),
            None => Ok(()),
        }
    }
}
