//! Shares placement plans between all machines, so that the same plan is rarely made twice.
//!
//! A plan depends only on its input, so machines that see the same cluster get the same plan. Without sharing, a
//! thousand machines would make it a thousand times and hold a thousand copies. Only prepared clusters share their
//! plans.

use std::{collections::VecDeque, sync::Arc};

use shoal_scheduler::placement::{Input, Plan, Planner, ReusablePlan};

/// The maximum number of kept plans. While news spreads, machines ask for a few different plans.
const KEPT: usize = 16;

/// Makes the plans of all machines in place of the shipped planner.
pub(crate) trait Rule: std::fmt::Debug + Send + Sync {
    /// Returns the plan for this input.
    fn plan(&self, input: Input) -> Plan;
}

/// The common planner of all machines, with its last plans.
#[derive(Debug, Default)]
pub(crate) struct Plans {
    /// If there is a rule, it makes all plans.
    pub(crate) rule: Option<Box<dyn Rule>>,
    planner: Planner,
    made: VecDeque<ReusablePlan>,
}

impl Plans {
    /// Returns the plan for this input.
    pub(super) fn plan(&mut self, input: Input) -> Arc<Plan> {
        let place = self
            .made
            .iter_mut()
            .position(|made| made.is_valid_for(&input));
        let made = place.and_then(|place| self.made.remove(place));
        let made = made.unwrap_or_else(|| ReusablePlan::new(&mut self.planner, input));
        let plan = made.plan();
        self.made.truncate(KEPT - 1);
        self.made.push_front(made);
        plan
    }
}
