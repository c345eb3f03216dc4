//! What the agents do in [rounds](shoal_scheduler::maintenance): they fetch packages, restart and reboot.
//!
//! The decisions are the shipped code's. [`Maintainers`] carries them out, and compares each with what the machines really do.

use std::{collections::BTreeMap, time::Duration};

use shoal_scheduler::{
    maintenance::{Round, Step, WeekTime},
    peer::Input,
    turn::{Action, Machine, Maintainer, Progress, Supply},
};

use crate::World;

/// How often each agent decides.
pub const PACE: Duration = Duration::from_secs(5);
/// After this time, all others of its zone know that a machine is off or cut off.
const NOTICED: Duration = Duration::from_secs(60);

/// A step that has begun against a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Breach {
    /// The rule.
    pub rule: &'static str,
    /// The machine and its step.
    pub what: String,
}

/// One machine's part.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Driver {
    /// How many steps of rounds it has begun. Scheduled reboots don't count.
    pub steps: u32,
    /// Whether it has the package.
    pub has_package: bool,
    /// Whether its new agent does not come up.
    pub is_broken: bool,
    /// Whether its system asks for a reboot.
    pub wants_reboot: bool,
    /// How long a step keeps its agent away, at least.
    pub downtime: Duration,
    maintainer: Maintainer,
    boots: u32,
    /// Whether it has begun a step of a round, or a power cut has done the reboot for which it was next.
    has_had_turn: bool,
    /// The last step that it has begun.
    step: Option<Step>,
    /// Whether its agent is away for that step.
    is_in_step: bool,
    /// When its agent returns.
    returns_at: Option<Duration>,
    /// When it last ran, and reached all others of its zone.
    seen_at: Duration,
}

/// The drivers of all machines of a world.
#[derive(Debug)]
#[non_exhaustive]
pub struct Maintainers {
    /// One for each machine.
    pub drivers: Vec<Driver>,
    /// How often a package has crossed the uplink of each zone.
    pub crossings: BTreeMap<String, u32>,
    /// The machines of each zone.
    zones: BTreeMap<String, Vec<usize>>,
}

impl Maintainers {
    /// Only the first machine has the package.
    #[must_use]
    pub fn new(world: &World) -> Self {
        let (mut drivers, mut zones) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (index, machine) in world.machines.iter().enumerate() {
            zones
                .entry(machine.zone().to_owned())
                .or_default()
                .push(index);
            drivers.push(Driver {
                has_package: index == 0,
                seen_at: world.now(),
                ..Driver::default()
            });
        }
        Self {
            drivers,
            crossings: BTreeMap::new(),
            zones,
        }
    }

    /// Lets time pass.
    ///
    /// # Errors
    /// If a machine begins a step against a rule.
    pub fn run_for(&mut self, world: &mut World, time: Duration) -> Result<(), Breach> {
        for _ in 0..time.as_secs() / PACE.as_secs() {
            world.run_for(PACE);
            for index in 0..self.drivers.len() {
                self.drive(world, index)?;
            }
        }
        Ok(())
    }

    /// Cuts the power of a machine. It returns after `downtime`.
    pub fn cut_power(&mut self, world: &mut World, index: usize, downtime: Duration) {
        if world.machines[index].peer.is_some() {
            let driver = &mut self.drivers[index];
            (driver.boots, driver.wants_reboot) = (driver.boots + 1, false);
            driver.returns_at = Some(world.now() + downtime);
            world.cut_power(index);
        }
    }

    fn neighbours<'a>(
        &'a self,
        world: &World,
        index: usize,
    ) -> impl Iterator<Item = usize> + use<'a> {
        let all = &self.zones[world.machines[index].zone()];
        all.iter().copied().filter(move |one| *one != index)
    }

    fn drive(&mut self, world: &mut World, index: usize) -> Result<(), Breach> {
        let now = world.now();
        let is_cut_off = self
            .neighbours(world, index)
            .all(|one| world.links.is_cut(index, one));
        let driver = &mut self.drivers[index];
        if driver.returns_at.take_if(|at| *at <= now).is_some() {
            (driver.maintainer, driver.is_in_step) = (Maintainer::default(), false);
            world.boot(index);
            return Ok(());
        }
        let Some(peer) = world.machines[index].peer.as_mut() else {
            return Ok(());
        };
        if !is_cut_off {
            driver.seen_at = now;
        }
        let (view, data) = (peer.view(), peer.data_overview());
        let report = data.maintenance.reports.get(&view.this_node);
        let machine = driver.machine(now, report.and_then(|one| one.step.as_ref()));
        let step = report.and_then(|one| one.step.as_ref());
        driver.has_had_turn |=
            machine.progress == Progress::Done && step.is_some_and(|step| step.round > 0);
        for action in driver.maintainer.poll(&view, &data, &machine) {
            match action {
                Action::Record(finding) => {
                    if let Some(peer) = &mut world.machines[index].peer {
                        peer.report_finding(finding);
                    }
                    world.input(index, Input::Tick);
                }
                Action::Fetch(_) => self.fetch(world, index),
                Action::Begin(step) => {
                    self.check(world, index, &step, Round::of(&view.spec).as_ref())?;
                    self.begin(world, index, step);
                    break;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn fetch(&mut self, world: &World, index: usize) {
        let offers = |one: usize| {
            self.drivers[one].has_package
                && world.machines[one].peer.is_some()
                && !world.links.is_cut(one, index)
        };
        if self.drivers[index].has_package || self.neighbours(world, index).any(offers) {
            self.drivers[index].has_package = true;
        } else if self.neighbours(world, 0).chain([0]).any(offers) {
            let zone = world.machines[index].zone().to_owned();
            *self.crossings.entry(zone).or_default() += 1;
            self.drivers[index].has_package = true;
        }
    }

    fn check(
        &self,
        world: &World,
        index: usize,
        step: &Step,
        round: Option<&Round>,
    ) -> Result<(), Breach> {
        let (now, own) = (world.now(), &self.drivers[index]);
        let near = || self.neighbours(world, index).map(|one| &self.drivers[one]);
        let first = round.and_then(|round| round.first_zone.as_deref());
        let first = first.filter(|zone| step.round > 0 && *zone != world.machines[index].zone());
        let mut ahead = first.into_iter().flat_map(|zone| &self.zones[zone]);
        let rules = [
            (
                "one machine of a zone takes its turn at a time",
                near().any(|one| one.is_in_step),
            ),
            (
                "no turn begins while its zone lacks a machine",
                near().any(|one| now > one.seen_at + NOTICED),
            ),
            (
                "each machine takes one turn",
                step.round > 0 && own.steps > 0,
            ),
            (
                "a turn needs its package",
                step.package.is_some() && !own.has_package,
            ),
            (
                "the first zone goes ahead",
                ahead.any(|one| !self.drivers[*one].has_had_turn || self.drivers[*one].is_broken),
            ),
            (
                "the first failure stops a zone",
                step.round > 0 && near().any(|one| one.is_broken && one.steps > 0),
            ),
        ];
        let broken = rules.into_iter().find(|(_, is_broken)| *is_broken);
        broken.map_or(Ok(()), |(rule, _)| {
            Err(Breach {
                rule,
                what: format!("n{} begins {step:?}", index + 1),
            })
        })
    }

    fn begin(&mut self, world: &mut World, index: usize, step: Step) {
        tracing::info!(machine = index + 1, ?step, "a turn begins");
        let (is_reboot, driver) = (step.package.is_none(), &mut self.drivers[index]);
        driver.steps += u32::from(step.round > 0);
        driver.has_had_turn |= step.round > 0;
        (driver.step, driver.is_in_step) = (Some(step), true);
        let downtime = driver.downtime;
        if is_reboot {
            self.cut_power(world, index, downtime);
        } else {
            driver.returns_at = Some(world.now() + downtime);
            world.kill_agent(index);
        }
    }
}

impl Driver {
    /// What the agent knows of its machine, if its report has this step.
    fn machine(&self, now: Duration, step: Option<&Step>) -> Machine {
        let mut machine = Machine::default();
        (machine.now, machine.time) = (now, WeekTime::at(now, 0));
        (machine.boot, machine.wants_reboot) = (self.boots.to_string(), self.wants_reboot);
        if self.has_package {
            machine.supply = Supply::Ready;
        }
        machine.progress = match step {
            // Any boot counts as the reboot.
            Some(step) if step.package.is_none() && step.boot != machine.boot => Progress::Done,
            Some(step) if self.step.as_ref() != Some(step) => Progress::Open,
            Some(_) if self.is_broken => {
                Progress::Failed("its new agent does not start".to_owned())
            }
            Some(_) => Progress::Done,
            None => Progress::Open,
        };
        machine
    }
}
