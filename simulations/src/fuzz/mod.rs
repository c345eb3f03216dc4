//! Fuzzing: a random cluster gets random orders and faults. Then the faults stop, and the cluster must recover.
//!
//! A run begins with the apps of its [features](Feature), and a single fault (`drills.rs`). Two phases follow.
//! The first phase tests safety: faults and orders come at random, and rules are checked after every event. The second
//! phase tests liveness: the faults stop, and every rule must hold within 5 minutes (as in TigerBeetle's VOPR). A seed
//! gives the same run on every computer, byte for byte. A run that fails can be [shortened](minimise).

mod apps;
mod data_life;
mod disputes;
mod drills;
mod faults;
mod features;
mod hostility;
mod household;
mod mending;
mod minimise;
mod orders;
mod outages;
mod owners;
mod projects;
mod remedies;
mod roles;
mod rounds;
mod script;
mod shapes;
mod striking;
mod voters;

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use shoal_membership::Profile;
use shoal_scheduler::task::TaskId;

use self::{
    faults::{Fault, Struck},
    orders::Orders,
};
pub use self::{
    features::Feature,
    minimise::{Shortened, minimise},
    script::{Act, Kind, Script},
};
use crate::{
    World,
    audit::{Drill, Exemption},
    checkers::{self, Checker, Happening},
    hostile::Lies,
    lan::Lan,
    streams,
};

/// The first phase lasts at least this long, except in a shortened run.
const TROUBLE: Duration = Duration::from_secs(600);
/// The minimum number of orders in a run, except in a shortened run.
const ORDERS_MIN: u32 = 20;
/// The minimum number of different kinds of fault in a run, except in a shortened run.
const KINDS_MIN: usize = 5;
/// After the last fault, all rules must hold within this time.
const REST_MAX: Duration = Duration::from_secs(300);
/// After the recovery, the cluster runs on for this time, and then all rules must hold again. By then, all tasks that
/// had to move have moved. The same is repeated after a node was drained or activated.
const REST_LASTS: Duration = Duration::from_secs(60);
/// How often the rules are checked during the recovery.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often the keepers of floating addresses act.
const LAN_STEP: Duration = Duration::from_millis(100);

/// The minimum number of machines in a cluster.
pub const MACHINES_MIN: usize = 2;
/// The maximum number of machines in a cluster.
pub const MACHINES_MAX: usize = 50;

/// A run to make: its seed, and which of its acts take place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Case {
    /// The seed.
    pub seed: u64,
    /// The number of machines, 2 to 50. If this is `None`, the seed decides.
    pub machines: Option<usize>,
    /// Which acts take place.
    pub script: Script,
    /// The kinds of false messages that a hostile member sends. If there are none, the run has no hostile member.
    pub lies: Lies,
}

impl Case {
    /// The whole run of this seed.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        Self {
            seed,
            machines: None,
            script: Script::Whole,
            lies: Lies::default(),
        }
    }

    /// The same run with a hostile member that sends these kinds of false messages.
    #[must_use]
    pub fn with(self, lies: Lies) -> Self {
        Self { lies, ..self }
    }
}

/// An act that took place in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Done {
    /// The act.
    pub act: Act,
    /// When it took place, since the beginning of the run.
    pub at: Duration,
    /// What happened, in a few words, such as the name of a fault or how much time passed.
    pub what: String,
}

/// A rule that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the rule.
    pub rule: &'static str,
    /// How the rule was broken.
    pub what: String,
    /// When it was broken, since the beginning of the run.
    pub at: Duration,
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// The number of machines.
    pub machines: usize,
    /// The number of orders that were given.
    pub orders: u32,
    /// How often each kind of fault happened.
    pub faults: BTreeMap<&'static str, u32>,
    /// How often the hostile member sent each kind of false message.
    pub lies: BTreeMap<&'static str, u32>,
    /// The number of events.
    pub events: u64,
    /// The virtual time that passed.
    pub virtual_time: Duration,
    /// A hash of all events. Equal runs have equal hashes.
    pub trace: u64,
    /// The first broken rule, if any.
    pub violation: Option<Violation>,
    /// The acts that took place before the end, in order. Faults that found no target are left out.
    pub acts: Vec<Done>,
}

/// Runs a seed until its end, or until a rule is broken.
#[must_use]
pub fn run(seed: u64) -> Report {
    run_case(&Case::of(seed))
}

/// Runs a case until its end, or until a rule is broken.
#[must_use]
pub fn run_case(case: &Case) -> Report {
    explore(case, &Feature::drawn(case)).report
}

/// The result of a run, and what the run has covered.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Exploration {
    /// The result.
    pub report: Report,
    /// How often each kind of fault has hit the healthy cluster.
    pub drills: BTreeMap<&'static str, u32>,
    /// Each exemption from the rules, with whether the run has needed it.
    pub exemptions: BTreeMap<&'static str, bool>,
}

/// Runs a case with these features.
#[must_use]
pub fn explore(case: &Case, features: &[Feature]) -> Exploration {
    let mut run = Run::new(case, features.iter().copied().collect());
    let phases = AssertUnwindSafe(|| {
        if !matches!(
            features,
            [Feature::Memory | Feature::Rounds | Feature::DataLife]
        ) {
            run.begin()?;
            run.trouble()?;
            run.quiet()?;
        }
        if run.has(Feature::Memory) {
            household::run(case.seed)?;
        }
        if run.has(Feature::Projects) {
            remedies::run(case.seed)?;
        }
        if run.has(Feature::DataLife) {
            data_life::run(case.seed)?;
        }
        match run.has(Feature::Rounds) {
            true => rounds::run(case.seed),
            false => Ok(()),
        }
    });
    let result = catch_unwind(phases).unwrap_or_else(|panic| {
        Err(run.violation(
            "no node panics",
            panic.downcast_ref().cloned().unwrap_or_default(),
        ))
    });
    Exploration {
        drills: run.drills,
        exemptions: run.world.audit.exemptions(),
        report: Report {
            seed: case.seed,
            machines: run.world.machines.len(),
            orders: run.orders.given,
            faults: run.faults,
            lies: run.lies,
            events: run.world.traffic.events,
            virtual_time: run.world.now(),
            trace: run.world.trace,
            violation: result.err(),
            acts: run.acts,
        },
    }
}

/// Whether a case draws both removals and demotions.
pub(crate) fn has_removals_and_demotions(case: &Case, features: &[Feature]) -> bool {
    features.contains(&Feature::Roles)
        && (Run::new(case, features.iter().copied().collect()).kinds).contains(&Fault::Removal)
}

struct Run<'a> {
    case: &'a Case,
    world: World,
    features: features::Features,
    lan: Option<Lan>,
    drills: BTreeMap<&'static str, u32>,
    /// When the owners last looked after their machines.
    tended_at: Duration,
    /// The machines that were told to reboot, each with the run of its agent that has announced it.
    rebooting: BTreeMap<usize, u64>,
    orders: Orders,
    checkers: Vec<Box<dyn Checker + Send>>,
    /// The kinds of fault that can happen in this run.
    kinds: Vec<Fault>,
    faults: BTreeMap<&'static str, u32>,
    lies: BTreeMap<&'static str, u32>,
    /// For how many seconds the hostile member has acted since the other faults stopped.
    late_lies: u32,
    /// When a running agent last saw enough voters for leases.
    voters_seen_at: Duration,
    acts: Vec<Done>,
}

impl<'a> Run<'a> {
    fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    fn new(case: &'a Case, features: features::Features) -> Self {
        let seed = case.seed;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // Most people have small clusters, and most bugs show there. Large clusters find the rest.
        let drawn = match rng.random_range(0..100) {
            0..80 => rng.random_range(3..8),
            80..96 => rng.random_range(8..17),
            _ => rng.random_range(17..=MACHINES_MAX),
        };
        let drawn = match features.first() {
            Some(Feature::Pair) => 2,
            // Each probe through a relay costs signatures.
            Some(Feature::Nat | Feature::Zones) => drawn.min(9),
            _ => drawn,
        };
        let machines = case.machines.unwrap_or(drawn);
        let machines = machines.clamp(MACHINES_MIN, MACHINES_MAX);
        let profile = if rng.random_bool(0.8) {
            Profile::Lan
        } else {
            Profile::Edge
        };
        let mut kinds = Fault::ALL.to_vec();
        let leave_out = rng.random_range(0..=kinds.len() - KINDS_MIN);
        for _ in 0..leave_out {
            kinds.swap_remove(rng.random_range(0..kinds.len()));
        }
        kinds.extend(Fault::of(&features));
        let world = shapes::world(machines, profile, seed, &features, &mut rng);
        Self {
            case,
            features,
            lan: None,
            drills: BTreeMap::new(),
            tended_at: Duration::ZERO,
            rebooting: BTreeMap::new(),
            world,
            orders: Orders::default(),
            checkers: match case.lies.is_any() {
                true => checkers::beside_a_liar(),
                false => checkers::all(),
            },
            kinds,
            faults: BTreeMap::new(),
            lies: BTreeMap::new(),
            late_lies: 0,
            voters_seen_at: Duration::ZERO,
            acts: Vec::new(),
        }
    }

    /// The first phase: faults and orders.
    fn trouble(&mut self) -> Result<(), Violation> {
        let mut passed = Duration::ZERO;
        for step in 0..script::STEPS_MAX {
            let has_lasted = passed >= TROUBLE;
            let is_over = match self.case.script.steps() {
                Some(steps) => step >= steps,
                None => {
                    has_lasted && self.orders.given >= ORDERS_MIN && self.faults.len() >= KINDS_MIN
                }
            };
            if is_over {
                break;
            }
            // This cluster may have no target for the selected kinds of fault. So allow all kinds.
            if has_lasted {
                self.kinds = [&Fault::ALL[..], &Fault::of(&self.features)].concat();
            }
            passed += self.step(step)?;
        }
        Ok(())
    }

    /// Makes one step of the first phase. Returns how long the step lasts if its pause takes place.
    fn step(&mut self, step: u32) -> Result<Duration, Violation> {
        let mut pause = Duration::ZERO;
        self.world.back_up();
        self.world.write_everywhere();
        for kind in Kind::ALL {
            if kind == Kind::LateLie {
                continue;
            }
            let act = Act { step, kind };
            let stream = streams::step(self.case.seed, step, kind as u64);
            let mut rng = ChaCha8Rng::seed_from_u64(stream);
            if kind == Kind::Pause {
                pause = Duration::from_millis(rng.random_range(0..20_000));
                // Faults should also hit the few seconds of a move or a restore.
                if self
                    .world
                    .machines
                    .iter()
                    .any(|one| !one.contents.is_empty())
                    && rng.random_bool(0.25)
                {
                    pause /= 5;
                }
            }
            if !self.case.script.has(act) {
                continue;
            }
            let at = self.world.now();
            let what = match kind {
                Kind::Strike => self.strike(&mut rng).map(str::to_owned),
                Kind::Mend => {
                    mending::mend_some(&mut self.world, &mut rng);
                    Some("mend".to_owned())
                }
                Kind::Order => {
                    let given = self.orders.give(&mut self.world, &self.features, &mut rng);
                    given.then(|| "order".to_owned())
                }
                Kind::Lie => self.hostile_step(&mut rng).map(str::to_owned),
                Kind::Pause => Some(format!("{:.3} s pass", pause.as_secs_f64())),
                Kind::LateLie => None,
            };
            self.acts.extend(what.map(|what| Done { act, at, what }));
            if kind == Kind::Pause {
                self.pass(pause)?;
            }
        }
        Ok(pause)
    }

    /// Makes a random fault happen with a probability of 60 %. Returns its name, or `None` if nothing happened.
    fn strike(&mut self, rng: &mut ChaCha8Rng) -> Option<&'static str> {
        if !rng.random_bool(0.6) {
            return None;
        }
        let fault = self.kinds[rng.random_range(0..self.kinds.len())];
        let struck = if Fault::ALL.contains(&fault) {
            fault.strike(&mut self.world, rng)?
        } else {
            let machine = outages::target(&self.world, &self.world.running(), rng)?;
            tracing::info!(machine = machine + 1, "fault: {}", fault.name());
            self.hit(fault, machine);
            Struck::Visibly
        };
        *self.faults.entry(fault.name()).or_default() += 1;
        match struck {
            Struck::Visibly => {}
            Struck::DiskLost(machine) => self.inform_checkers(&Happening::DiskLost { machine }),
            Struck::DiskSetBack(machine) => {
                self.inform_checkers(&Happening::DiskSetBack { machine });
            }
            Struck::Removed(machine, node) => {
                self.inform_checkers(&Happening::Removed { machine, node });
            }
        }
        Some(fault.name())
    }

    /// The second phase: the faults stop, and all rules must hold in the end. The only orders remove a hostile member,
    /// replace lost voters, promote a third manager, and drain or activate a node.
    fn quiet(&mut self) -> Result<(), Violation> {
        self.hack_at_last();
        mending::mend_all(&mut self.world);
        self.voters_seen_at = self.world.now();
        self.inform_checkers(&Happening::Quiet);
        self.tended_at = self.world.now();
        self.endure()?;
        match self.rest() {
            Err(violation) if self.lacks_arbiter(&violation) => return Ok(()),
            result => result?,
        }
        self.calm(REST_LASTS)?;
        self.rest()?;
        // From now on, tasks move only because of this order.
        let stream = streams::step(self.case.seed, script::STEPS_MAX, 0);
        let mut rng = ChaCha8Rng::seed_from_u64(stream);
        self.orders.move_tasks(&mut self.world, &mut rng);
        self.calm(REST_LASTS)?;
        self.rest()?;
        let before = running_tasks(&self.world);
        match self.keep_still() {
            Err(violation)
                if self.world.audit.exempts(
                    Exemption::LateHandover,
                    violation.rule == checkers::QUIET && running_tasks(&self.world) != before,
                ) =>
            {
                self.keep_still()
            }
            result => result,
        }
    }

    /// Lets time pass in which nothing healthy may stop, and the cluster must be quiet.
    fn keep_still(&mut self) -> Result<(), Violation> {
        self.inform_checkers(&Happening::Still);
        self.world.audit.drill = Some(Drill {
            victims: Vec::new(),
            is_lossless: true,
        });
        self.calm(REST_LASTS)?;
        // A node may have just taken a slot over after its hold-down.
        self.rest()
    }

    /// Lets time pass until all rules hold, but at most for [`REST_MAX`].
    fn rest(&mut self) -> Result<(), Violation> {
        self.rest_where(|_| true)
    }

    /// Like [`Self::rest`], but only for the rules that `counts` selects.
    fn rest_where(&mut self, counts: impl Fn(&dyn Checker) -> bool) -> Result<(), Violation> {
        let end = self.world.now() + REST_MAX;
        loop {
            self.calm(LOOK_EVERY)?;
            if self.world.audit.drill.is_none() {
                self.replace_lost_voters();
                self.promote_third_manager();
                self.tend_machines();
            }
            let used = *self.world.audit.used.get_mut();
            match self.is_at_rest(&counts) {
                Ok(()) => return Ok(()),
                Err(violation) if self.world.now() >= end => return Err(violation),
                // Exemptions count only if the rules hold with them.
                Err(_) => *self.world.audit.used.get_mut() = used,
            }
        }
    }

    fn is_at_rest(&mut self, counts: &impl Fn(&dyn Checker) -> bool) -> Result<(), Violation> {
        self.world.audit.views.clear();
        for checker in self.checkers.iter().filter(|one| counts(one.as_ref())) {
            if checker.holds_in_drills() && self.world.audit.views.is_empty() {
                let machines = self.world.machines.iter_mut().enumerate();
                self.world.audit.views = machines
                    .filter_map(|(index, one)| Some((index, one.peer.as_mut()?.view())))
                    .collect();
            }
            checker
                .at_rest(&self.world)
                .map_err(|what| self.violation(checker.name(), what))?;
        }
        Ok(())
    }

    /// Lets time pass, and checks the rules after every event.
    fn pass(&mut self, duration: Duration) -> Result<(), Violation> {
        let mut left = duration;
        while !left.is_zero() {
            let step = if self.lan.is_some() {
                left.min(LAN_STEP)
            } else {
                left
            };
            left -= step;
            self.handle_events(self.world.now() + step)?;
            if let Some(Err(wrong)) = self
                .lan
                .as_mut()
                .map(|lan| lan.follow(&mut self.world, step))
            {
                return Err(self.violation(
                    "one machine of a LAN has the floating address",
                    wrong.to_string(),
                ));
            }
        }
        Ok(())
    }

    fn handle_events(&mut self, until: Duration) -> Result<(), Violation> {
        while let Some(machine) = self.world.next_event(until) {
            for index in 0..self.checkers.len() {
                let checker = &mut self.checkers[index];
                let name = checker.name();
                if let Err(what) = checker.after_event(&self.world, machine) {
                    return Err(self.violation(name, what));
                }
            }
            while let Some((machine, key)) = self.orders.hear(&mut self.world) {
                self.inform_checkers(&Happening::Acknowledged { machine, key });
            }
        }
        Ok(())
    }

    fn inform_checkers(&mut self, happening: &Happening) {
        for checker in &mut self.checkers {
            checker.heard(&self.world, happening);
        }
    }

    fn violation(&self, rule: &'static str, what: String) -> Violation {
        Violation {
            rule,
            what,
            at: self.world.now(),
        }
    }
}

fn running_tasks(world: &World) -> Vec<TaskId> {
    let tasks = world.machines.iter().flat_map(|one| one.tasks.values());
    tasks
        .filter(|task| task.is_running)
        .map(|task| task.report.id)
        .collect()
}
