//! Tells whether a plan is also the plan for another input, without making it again. The simulator uses this.
//!
//! After a deployment, each node has heard of different running slots, so all nodes have different inputs. A running
//! slot is placed before the others. If it runs on its owner, it takes room that it would have taken anyway. That changes
//! nothing, unless the slot got its room under looser caps than other slots.

use std::sync::Arc;

use rustc_hash::FxHashMap;
use shoal_membership::NodeId;

use super::{Input, Plan, Planner, RunningSlot, RunningSlots};

/// A plan with its input.
#[derive(Debug)]
pub struct ReusablePlan {
    input: Input,
    plan: Arc<Plan>,
    /// Whether the plan stays the same if more slots run on their owners.
    is_stable: bool,
    /// For each node, the last two lists of slots that were found to fit the plan. No result depends on this cache.
    fitting: FxHashMap<NodeId, [RunningSlots; 2]>,
}

impl ReusablePlan {
    /// Makes the plan for this input.
    pub fn new(planner: &mut Planner, input: Input) -> Self {
        let (plan, is_uniform) = planner.plan_and_uniformity(&input);
        Self {
            is_stable: is_uniform && input.newcomers.is_empty() && input.homes.is_empty(),
            input,
            plan: Arc::new(plan),
            fitting: FxHashMap::default(),
        }
    }

    /// The plan.
    #[must_use]
    pub fn plan(&self) -> Arc<Plan> {
        self.plan.clone()
    }

    /// Whether this input certainly gives the same plan.
    pub fn is_valid_for(&mut self, input: &Input) -> bool {
        let Input {
            version,
            load_caps,
            services,
            nodes,
            refusals,
            homes,
            running,
            newcomers,
        } = &self.input;
        *version == input.version
            && *load_caps == input.load_caps
            && *services == input.services
            && *refusals == input.refusals
            && *homes == input.homes
            && *newcomers == input.newcomers
            && (nodes.ptr_eq(&input.nodes) || *nodes == input.nodes)
            && (*running == input.running || self.is_stable && self.only_adds_planned_slots(input))
    }

    /// Whether all slots that ran still run, and living nodes run only their own slots.
    fn only_adds_planned_slots(&mut self, input: &Input) -> bool {
        let ran = &self.input.running;
        let fits = |(node, slots): (&NodeId, &RunningSlots)| {
            let fitting = self.fitting.entry(*node).or_default();
            if fitting.iter().any(|one| Arc::ptr_eq(one, slots)) || !input.nodes.contains_key(node)
            {
                return true;
            }
            let is_own = |one: &RunningSlot| self.plan.owner(one.service, one.slot) == Some(*node);
            let before = ran.get(node).map_or(&[][..], |slots| slots);
            let fits = slots.iter().all(is_own)
                && before.iter().all(|one| slots.binary_search(one).is_ok());
            if fits {
                *fitting = [slots.clone(), fitting[0].clone()];
            }
            fits
        };
        ran.keys().all(|node| input.running.contains_key(node)) && input.running.iter().all(fits)
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;
    use crate::{
        plan,
        samples::{any_input, input, run, run_all, service},
    };

    #[test]
    fn a_plan_is_reused_after_its_tasks_have_started() {
        let mut input = input(10, [service(30), service(3)]);
        let mut made = ReusablePlan::new(&mut Planner::default(), input.clone());
        run_all(&mut input, &made.plan());
        assert!(made.is_valid_for(&input));
    }

    fn cluster_with_room() -> impl Strategy<Value = Input> {
        (1..8_u64, vec(1..20_u64, 1..5))
            .prop_map(|(nodes, replicas)| input(nodes, replicas.into_iter().map(service)))
    }

    proptest! {
        #[test]
        fn a_reused_plan_is_the_same_as_a_new_one(
            mut input in prop_oneof![any_input(), cluster_with_room()],
            steps in vec((vec(any::<bool>(), 31), 0..8_u8), 4),
        ) {
            (input.homes, input.newcomers) = Default::default();
            let mut all = Vec::new();
            for (starts, step) in steps {
                all.push(ReusablePlan::new(&mut Planner::default(), input.clone()));
                let last = plan(&input);
                let first_node = input.nodes.keys().next().copied();
                match (step, first_node) {
                    (0, _) => input.running.clear(),
                    (1, Some(node)) => drop(input.nodes.remove(&node)),
                    _ => {}
                }
                for ((service, slot, owner), starts) in last.iter().zip(starts.iter().cycle()) {
                    let node = first_node.filter(|_| step == 2).unwrap_or(owner);
                    if *starts && !input.runs(&node, (service, slot)) {
                        run(&mut input, node, (service, slot));
                    }
                }
                let new = plan(&input);
                for made in &mut all {
                    prop_assert!(!made.is_valid_for(&input) || *made.plan() == new);
                }
            }
        }
    }
}
