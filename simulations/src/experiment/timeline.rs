//! The schedule of a run: deployments, faults and the ends of faults, ordered by time.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    time::Duration,
};

use rand::{RngExt, SeedableRng};
use rand_xoshiro::SplitMix64;
use shoal_membership::NodeId;

use super::{
    Watch,
    actions::{self, ActiveFault},
};
use crate::{
    World,
    plan::{FaultKind, Plan},
    streams,
};

/// If a machine should start again but is still leaving, how long to wait before the next look.
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// A machine whose join has not succeeded after this time asks again.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// An action of the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Act {
    /// Deploys this service of the plan.
    Deploy(usize),
    /// Gives this service of the plan this one of its updates.
    Update(usize, usize),
    /// Makes this fault of the plan happen. The number counts the fault's repetitions. The time is when the fault was
    /// due.
    Strike(usize, u32, Duration),
    /// Applies this line of the trace.
    Churn(usize),
    /// Ends the active fault with this key.
    Mend(u64),
    /// Asks the next member to admit a machine, if its join is still open.
    RetryJoin(Join),
}

/// A machine that has asked to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Join {
    machine: usize,
    /// A wipe gives the machine another id, and so cancels this join.
    id: NodeId,
    attempts: usize,
}

impl Join {
    fn is_open(self, world: &World) -> bool {
        let machine = &world.machines[self.machine];
        !machine.is_member && machine.id() == self.id
    }
}

/// All actions that are still to come.
#[derive(Debug)]
pub(super) struct Timeline<'a> {
    plan: &'a Plan,
    acts: BinaryHeap<Reverse<(Duration, u64, Act)>>,
    planned: u64,
    /// The faults that have not ended, in the order in which they have happened.
    active: BTreeMap<u64, ActiveFault<'a>>,
    strikes: u64,
    rng: SplitMix64,
    last_change: Option<Duration>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(plan: &'a Plan, seed: u64, begin: Duration) -> Self {
        let mut timeline = Self {
            plan,
            acts: BinaryHeap::new(),
            planned: 0,
            active: BTreeMap::new(),
            strikes: 0,
            rng: SplitMix64::seed_from_u64(streams::faults(seed)),
            last_change: None,
        };
        for (place, service) in plan.services.iter().enumerate() {
            timeline.plan_act(begin + service.at.0, Act::Deploy(place));
            for (number, update) in plan.extras_of(service).updates.iter().enumerate() {
                timeline.plan_act(begin + update.at.0, Act::Update(place, number));
            }
        }
        for (place, fault) in plan.faults.iter().enumerate() {
            timeline.plan_strike(begin + fault.at.0, place, 0);
        }
        for (place, change) in plan.churn.trace.0.iter().enumerate() {
            timeline.plan_act(begin + change.at, Act::Churn(place));
        }
        timeline
    }

    fn plan_act(&mut self, at: Duration, act: Act) {
        self.planned += 1;
        self.acts.push(Reverse((at, self.planned, act)));
    }

    /// Schedules a fault that is due at `due`. If the plan sets a jitter, the fault happens a little later.
    fn plan_strike(&mut self, due: Duration, place: usize, number: u32) {
        let jitter = self.plan.faults[place].jitter.0;
        // Without jitter, draw no random number. An additional number would change the runs of existing plans.
        let late = match jitter.is_zero() {
            true => Duration::ZERO,
            false => jitter.mul_f64(self.rng.random()),
        };
        self.plan_act(due + late, Act::Strike(place, number, due));
    }

    /// When the next action is due.
    pub(super) fn next_at(&self) -> Option<Duration> {
        self.acts.peek().map(|Reverse((at, ..))| *at)
    }

    /// Whether a machine has asked to join, and is not a member yet.
    pub(super) fn has_open_join(&self, world: &World) -> bool {
        let mut acts = self.acts.iter().map(|Reverse((.., act))| act);
        acts.any(|act| matches!(act, Act::RetryJoin(join) if join.is_open(world)))
    }

    /// When the last action other than a retry took place.
    pub(super) fn last_change(&self) -> Option<Duration> {
        self.last_change
    }

    /// Carries out all actions that are due.
    pub(super) fn act(&mut self, world: &mut World, watch: &mut Watch) {
        while self.next_at().is_some_and(|at| at <= world.now()) {
            let Some(Reverse((at, _, act))) = self.acts.pop() else {
                return;
            };
            if !matches!(act, Act::RetryJoin(_)) {
                self.last_change = Some(at);
            }
            match act {
                Act::Deploy(place) => {
                    actions::deploy(world, self.plan, &self.plan.services[place], watch);
                }
                Act::Update(place, number) => {
                    actions::update(world, self.plan, &self.plan.services[place], number, watch)
                }
                Act::Strike(place, number, due) => {
                    self.strike(world, watch, (place, number), at);
                    self.repeat(place, number, due);
                }
                Act::Churn(place) => {
                    actions::change_power(world, self.plan.churn.trace.0[place], watch);
                }
                Act::Mend(key) => self.mend(world, watch, key, at),
                Act::RetryJoin(join) if join.is_open(world) => {
                    actions::join(world, join.machine, |members| join.attempts % members);
                    self.plan_retries(world, &[join.machine], join.attempts + 1);
                }
                Act::RetryJoin(_) => {}
            }
        }
    }

    fn strike(
        &mut self,
        world: &mut World,
        watch: &mut Watch,
        (place, number): (usize, u32),
        at: Duration,
    ) {
        let fault = &self.plan.faults[place];
        let machines = actions::strike(world, self.plan, place, number, &mut self.rng, watch);
        if fault.kind == FaultKind::Join {
            self.plan_retries(world, &machines, 1);
        }
        self.strikes += 1;
        self.active
            .insert(self.strikes, ActiveFault { fault, machines });
        if let Some(lasts) = fault.lasts {
            self.plan_act(at + lasts.0, Act::Mend(self.strikes));
        }
    }

    /// Ends a fault. On machines that are still leaving, it ends later.
    fn mend(&mut self, world: &mut World, watch: &mut Watch, key: u64, at: Duration) {
        let Some(mut ended) = self.active.remove(&key) else {
            return;
        };
        let fault = ended.fault;
        let is_leaving = |machine: &mut usize| actions::is_leaving(world, fault, *machine);
        let machines: Vec<usize> = ended.machines.extract_if(.., is_leaving).collect();
        if !machines.is_empty() {
            self.active.insert(key, ActiveFault { fault, machines });
            self.plan_act(at + LOOK_AGAIN, Act::Mend(key));
        }
        let others: Vec<_> = self.active.values().collect();
        actions::mend(world, self.plan, &ended, &others, watch);
        if fault.kind == FaultKind::Wipe {
            self.plan_retries(world, &ended.machines, 1);
        }
    }

    /// Plans the next attempt of these machines to join. Rivals need no admission.
    fn plan_retries(&mut self, world: &World, machines: &[usize], attempts: usize) {
        for &machine in machines.iter().filter(|_| !world.has_rival()) {
            let id = world.machines[machine].id();
            let retry = Act::RetryJoin(Join {
                machine,
                id,
                attempts,
            });
            self.plan_act(world.now() + JOIN_TIMEOUT, retry);
        }
    }

    fn repeat(&mut self, place: usize, number: u32, due: Duration) {
        let fault = &self.plan.faults[place];
        if number < fault.repeat
            && let Some(every) = fault.every
        {
            self.plan_strike(due + every.0, place, number + 1);
        }
    }
}
