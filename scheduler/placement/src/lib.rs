//! Placement: a pure function that decides which node owns which slot.
//!
//! The [`Input`] has all services, the nodes that are alive, the slots that nodes run or refused, and the nodes that
//! hold volumes. The output is an owner for each slot. Placement uses no clock, no earlier plan and no floating point,
//! and its result is the same on all machines. So every node works out the same plan and runs its own part.
//!
//! - Running tasks stay where they are: see `holders.rs`. Newcomers draw their share of them: see `drawing.rs`.
//! - Services that share data or a namespace get one node: see `sharing.rs` and `grouping.rs`.
//! - Score: weighted rendezvous hashing (`score.rs`, `logarithm.rs`)
//! - Caps: a limit for each node's load (`rung.rs`), and even shares of each service (`spread.rs`)
//! - The walk: first global services, then all pairs of slot and node by (priority, score), in three passes (`walk.rs`)
//! - Filters and the reasons that users see: Swarm's (`filter.rs`, `reason.rs`)
//!
//! The expected results are published in `scheduler/vectors/`. A change of any result makes a new version
//! of the function. A cluster uses the lowest [`Version`] of the nodes on its roster.
//!
//! Programs use this crate as `shoal_scheduler::placement`. It is a crate of its own so that releases can optimise it more.

mod allocations;
mod binding;
mod capable;
mod demand;
mod drawing;
mod explain;
mod field;
mod filter;
mod global;
mod grouping;
mod holders;
mod input;
mod keepers;
mod logarithm;
mod nodes;
mod plan;
mod planner;
mod prepared;
mod reason;
mod reuse;
mod rung;
mod score;
mod sharing;
mod shortage;
mod shortlist;
mod spread;
mod walk;
mod zones;

#[cfg(test)]
mod moves;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod samples;
#[cfg(test)]
mod situations;
#[cfg(test)]
mod vectors;

pub use capable::{may_be_drawn, may_run, meets_constraints, takers};
pub use explain::{Explanation, NodeExplanation, explain};
pub use grouping::groups_of;
pub use input::{
    Home, Input, LoadCaps, Node, PLACEMENT_VERSION, PREFERRED_LABEL, RunningSlot, RunningSlots,
    UnknownVersion, Version,
};
pub use keepers::{KEEPERS, keepers};
pub use plan::{AllSlots, Owners, PendingSlot, Plan, SlotCache};
pub use planner::Planner;
pub use prepared::SLOTS_MAX;
pub use reuse::ReusablePlan;
pub use rung::rung;
pub use score::score;
pub use sharing::groups;
pub use shoal_scheduler_types::machine::{Weight, runs_programs_for};
pub use zones::in_zone;

/// Works out the plan for this input. To plan repeatedly, use a [`Planner`]: it makes the same plans faster.
#[must_use]
pub fn plan(input: &Input) -> Plan {
    Planner::default().plan_of(input)
}
