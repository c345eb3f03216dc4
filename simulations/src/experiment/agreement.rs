//! Measures the time from the last action until all nodes agree, and continue to agree until the end of the run. Nodes
//! agree if they see one another, consider every stopped agent dead, and hold the same registry.

use std::time::Duration;

use super::{Measured, Timeline};
use crate::{
    Machine, World,
    plan::{Measure, Plan},
};

/// How often the cluster is checked, and so the precision of the time.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The moment since which all nodes agree.
#[derive(Debug)]
pub(super) struct Agreement {
    is_wanted: bool,
    since: Option<Duration>,
    looked_at: Duration,
}

impl Agreement {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            is_wanted: plan.measure.contains(&Measure::Convergence),
            since: None,
            looked_at: Duration::ZERO,
        }
    }

    pub(super) fn next_look(&self, now: Duration) -> Option<Duration> {
        self.is_wanted.then_some(now + LOOK_EVERY)
    }

    /// Checks whether all nodes agree. Agreement from before the last action does not count.
    pub(super) fn look(&mut self, world: &World, timeline: &Timeline<'_>) {
        let now = world.now();
        if !self.is_wanted || now < self.looked_at + LOOK_EVERY {
            return;
        }
        self.looked_at = now;
        let last_change = timeline.last_change();
        let is_old = |since: &Duration| last_change.is_some_and(|change| *since < change);
        if self.since.as_ref().is_some_and(is_old) {
            self.since = None;
        }
        let running = world.running();
        let is_stopped = |machine: &Machine| machine.is_member && !machine.has_agent();
        let mut stopped = (0..world.machines.len()).filter(|one| is_stopped(&world.machines[*one]));
        let is_seen = |machine: usize| running.iter().any(|by| world.all_see(&[*by], &[machine]));
        let agree = world.registries_agree()
            && world.all_see(&running, &running)
            && !stopped.any(is_seen)
            && !timeline.has_open_join(world);
        self.since = agree.then(|| self.since.unwrap_or(now));
    }

    /// Reports the time. It is NaN if the nodes did not agree at the end, or if nothing has happened.
    pub(super) fn conclude(&self, last_change: Option<Duration>, measured: &mut Measured) {
        if self.is_wanted {
            let took = self
                .since
                .zip(last_change)
                .map(|(since, change)| since.saturating_sub(change).as_secs_f64());
            measured.measure("converged_s", took.unwrap_or(f64::NAN));
        }
    }
}
