//! Single faults that hit a healthy cluster, and last. Among random faults, nearly any outage has an excuse. Here, the
//! rules know what must go on.

use std::{collections::BTreeSet, time::Duration};

use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use shoal_scheduler::task::TaskId;

use super::{Feature, Run, Violation, faults::Fault, mending, outages, striking::is_needed};
use crate::{World, audit::Drill, streams};

/// Longer than a lease, the wait before a restore, and the time until the first copy.
const LASTS: Duration = Duration::from_secs(45);
/// If leases exist already, new voters need this long.
const VOTERS_FOLLOW: Duration = Duration::from_secs(25);

impl Run<'_> {
    /// Deploys the apps, and makes the drills.
    pub(super) fn begin(&mut self) -> Result<(), Violation> {
        let mut rng = ChaCha8Rng::seed_from_u64(streams::drills(self.case.seed));
        self.world.runtime.copy = Duration::from_millis(100)..=Duration::from_secs(3);
        let runtime = self.world.runtime.clone();
        (
            self.world.runtime.crash_share,
            self.world.runtime.reject_share,
        ) = (0.0, 0.0);
        if self.deploy(&mut rng)? {
            self.world.audit.drill = Some(Drill {
                victims: Vec::new(),
                is_lossless: true,
            });
            self.rest_where(|rule| rule.holds_in_drills())?;
            self.pass(match self.has(Feature::Copies) {
                true => LASTS * 2,
                false if self.has(Feature::Workers) || self.has(Feature::Zones) => VOTERS_FOLLOW,
                false => Duration::from_secs(rng.random_range(1..30)),
            })?;
        }
        if self.has(Feature::Drills) {
            self.drill(&mut rng)?;
        }
        if self.has(Feature::Breaks) {
            self.cut_home_off(&mut rng)?;
        }
        if self.has(Feature::Projects) {
            self.interrupt_operation(&mut rng)?;
        }
        (self.world.runtime, self.world.audit.drill) = (runtime, None);
        Ok(())
    }

    /// Takes the network from a machine with data: for less than its lease lasts, or until after the restore.
    fn cut_home_off(&mut self, rng: &mut ChaCha8Rng) -> Result<(), Violation> {
        let world = &mut self.world;
        let is_home = |one: &usize| {
            world.machines[*one]
                .tasks
                .values()
                .any(|task| task.is_running && task.spec.freezes_without_lease())
        };
        let Some(home) = world.running().into_iter().find(is_home) else {
            return Ok(());
        };
        tracing::info!(machine = home + 1, "drill: break");
        *self.drills.entry("break").or_default() += 1;
        world.audit.drill = None;
        outages::isolate(world, &[home]);
        self.pass(Duration::from_secs(rng.random_range(5..80)))?;
        self.world.links.mend();
        self.pass(LASTS)
    }

    fn drill(&mut self, rng: &mut ChaCha8Rng) -> Result<(), Violation> {
        let mut faults = [&[Fault::PowerCut; 2], &Fault::of(&self.features)[..]].concat();
        // A reboot does not last.
        faults.retain(|fault| *fault != Fault::Reboot);
        let fault = *faults.choose(rng).expect("there are power cuts");
        let world = &mut self.world;
        // Machines behind NATs meet only through the others, unless they share a zone.
        let mut machines = world.running();
        machines.retain(|one| self.features.contains(&Feature::Zones) || !is_needed(world, *one));
        let Some(machine) = outages::target(world, &machines, rng) else {
            return Ok(());
        };
        let victims = match fault {
            Fault::Blackout | Fault::DeadSwitch => outages::zone_of(world, machine),
            Fault::DeadUplink => Vec::new(),
            _ => vec![machine],
        };
        tracing::info!(machine = machine + 1, "drill: {}", fault.name());
        *self.drills.entry(fault.name()).or_default() += 1;
        world.write_everywhere();
        world.audit.drill = Some(Drill {
            victims: victims.clone(),
            is_lossless: fault != Fault::PowerCut,
        });
        let lasting = match fault {
            Fault::DeadSwitch => tasks_with_copies(world),
            _ => BTreeSet::new(),
        };
        self.hit(fault, machine);
        self.pass(LASTS)?;
        if matches!(fault, Fault::Blackout | Fault::DeadSwitch) {
            // One machine is back later than the others.
            self.world.links.mend();
            outages::isolate(&mut self.world, &[machine]);
            victims
                .into_iter()
                .filter(|_| fault == Fault::Blackout)
                .for_each(|one| self.world.boot(one));
            self.pass(Duration::from_secs(rng.random_range(0..60)))?;
        } else {
            self.rest_where(|rule| rule.holds_in_drills())?;
        }
        mending::mend_all(&mut self.world);
        self.world.forget_old_addresses();
        self.pass(LASTS)?;
        self.rest_where(|rule| rule.holds_in_drills())?;
        match lasting.difference(&tasks_with_copies(&self.world)).next() {
            Some(task) => Err(self.violation(
                "a task with copies outlasts an outage of the switch",
                format!("task {task} does not run any more"),
            )),
            None => Ok(()),
        }
    }
}

/// Those that run. A replica may take a mirrored one over at any time.
fn tasks_with_copies(world: &World) -> BTreeSet<TaskId> {
    let all = world
        .machines
        .iter()
        .flat_map(|machine| machine.tasks.values());
    let running = all.filter(|task| {
        task.is_running && task.spec.freezes_without_lease() && task.spec.mirror().is_none()
    });
    running.map(|task| task.report.id).collect()
}
