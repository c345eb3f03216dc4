//! The life of one app's data on a small cluster: it is taken down, moved, restored and returned to its folder, in any order.
//!
//! Each event has one fault at a random moment, so the manual's promise for it must hold without any excuse.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use shoal_membership::Profile;
use shoal_scheduler::{
    order::{Command, Order, WriteConcern},
    peer::Peer,
    task::{Slot, TaskId},
};

use super::{Case, Feature, Run, Violation, mending};
use crate::{World, project::Project, streams};

const APP: Project = Project("shop");
const SERVICE: &str = "shop_db";
/// The machine with the app's folder.
const OWNER: usize = 0;
const EVENTS: usize = 3;

const STOP_LOSES_NOTHING: &str = "an orderly stop loses no write";
const MOVE_LOSES_NOTHING: &str = "a move loses no write";
const DEATH_LOSES_LITTLE: &str = "a death loses at most ten seconds of writes";
const PAUSES_ARE_RARE: &str = "an app is not paused in vain again and again";
const RETURNS: &str = "data returns to its folder";

const SECOND: Duration = Duration::from_secs(1);
const LOSS_MAX: usize = 10;
/// Long enough for the copies on a machine that has just returned.
const SETTLE: Duration = Duration::from_secs(90);
/// Longer than the wait for a machine that boots, and for a second attempt at a return.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// All clocks are so far ahead that one of them can be a year behind.
const YEAR: Duration = Duration::from_secs(366 * 86_400);

struct Life<'a> {
    run: Run<'a>,
    rng: ChaCha8Rng,
}

pub(super) fn run(seed: u64) -> Result<(), Violation> {
    let mut rng = ChaCha8Rng::seed_from_u64(streams::drills(!seed));
    let case = Case {
        machines: Some(rng.random_range(3..=5)),
        ..Case::of(seed)
    };
    let mut life = Life {
        run: Run::new(&case, [Feature::Projects].into()),
        rng,
    };
    life.set_up()?;
    for _ in 0..EVENTS {
        match life.rng.random_range(0..3) {
            0 => life.down_and_shut_down()?,
            1 => life.move_and_lose_target()?,
            _ => life.cut_power_and_return()?,
        }
        life.bring_home()?;
    }
    Ok(())
}

fn place(world: &World) -> Option<usize> {
    world.running_tasks(SERVICE).first().map(|task| task.0)
}

fn writes(world: &World, machine: usize) -> Vec<TaskId> {
    let contents = world.machines[machine].contents.get(SERVICE);
    contents.map(|one| one.writes.clone()).unwrap_or_default()
}

impl Life<'_> {
    fn set_up(&mut self) -> Result<(), Violation> {
        let machines = self.run.world.machines.len();
        self.run.world = World::new(machines, Profile::Lan, self.run.case.seed);
        let world = &mut self.run.world;
        (0..machines).for_each(|machine| world.set_engine(machine, true));
        world.runtime.copy = SECOND / 10..=SECOND * 3;
        (world.runtime.crash_share, world.runtime.reject_share) = (0.0, 0.0);
        for machine in &mut world.machines {
            machine.clock.ahead = YEAR;
        }
        world.found_with(machines);
        self.pass(SETTLE)?;
        self.bring_home()
    }

    fn command(&mut self, machine: usize, command: impl FnOnce(&mut Peer) -> Option<Command>) {
        let world = &mut self.run.world;
        if let Some(command) = world.machines[machine].peer.as_mut().and_then(command) {
            world.command(machine, command, WriteConcern::One);
        }
    }

    fn order_move(&mut self, to: usize) {
        let node = Some(self.run.world.machines[to].id());
        self.command(OWNER, |peer| {
            let view = peer.view();
            let service = view
                .services
                .values()
                .find(|one| one.spec.name == SERVICE)?;
            let order = Order::MoveVolume {
                service: service.id,
                slot: Slot::Number(1),
                node,
                rate_max: 0,
            };
            Some(order.into())
        });
    }

    /// Lets time pass, while the app writes once a second.
    fn pass(&mut self, time: Duration) -> Result<(), Violation> {
        let end = self.run.world.now() + time;
        while self.run.world.now() < end {
            self.run.world.write_everywhere();
            self.run.world.report_departures();
            self.run.pass(SECOND.min(end - self.run.world.now()))?;
        }
        Ok(())
    }

    fn pass_up_to(&mut self, seconds: u64) -> Result<(), Violation> {
        let millis = self.rng.random_range(0..=seconds * 1_000);
        self.pass(Duration::from_millis(millis))
    }

    /// `missed`: what is wrong if it never holds.
    fn until(
        &mut self,
        (rule, missed): (&'static str, &str),
        holds: impl Fn(&World) -> bool,
    ) -> Result<(), Violation> {
        let end = self.run.world.now() + WAIT_MAX;
        while !holds(&self.run.world) {
            if self.run.world.now() > end {
                return Err(self.run.violation(rule, missed.to_owned()));
            }
            self.run.world.report_departures();
            self.run.pass(SECOND / 2)?;
        }
        Ok(())
    }

    /// Waits until the app runs on another machine than the dead one, and checks that it has these writes.
    fn expect_heir(
        &mut self,
        rule: &'static str,
        dead: usize,
        promised: &[TaskId],
    ) -> Result<(), Violation> {
        let heir = |world: &World| place(world).filter(|machine| *machine != dead);
        self.until((rule, "the app does not run again"), |world| {
            heir(world).is_some()
        })?;
        let heir = heir(&self.run.world).unwrap_or(dead);
        let found = writes(&self.run.world, heir);
        let kept = found
            .iter()
            .zip(promised)
            .take_while(|(one, other)| one == other);
        match promised.len() - kept.count() {
            0 => Ok(()),
            lost => Err(self
                .run
                .violation(rule, format!("n{} lacks {lost} writes", heir + 1))),
        }
    }

    /// Ends with a healthy cluster, in which the app runs on its folder and has its copies.
    fn bring_home(&mut self) -> Result<(), Violation> {
        mending::mend_all(&mut self.run.world);
        self.run.world.forget_old_addresses();
        self.pass(SETTLE / 3)?;
        self.command(OWNER, |peer| {
            let is_down = peer.view().services.is_empty();
            is_down.then(|| APP.up_with_folder(peer))
        });
        self.pass(SETTLE / 3)?;
        if place(&self.run.world) != Some(OWNER) {
            self.order_move(OWNER);
        }
        let missed = (RETURNS, "the app does not run on its folder");
        self.until(missed, |world| place(world) == Some(OWNER))?;
        self.pass(SETTLE)
    }

    /// From now on, the app gets a copy only while it is stopped.
    fn outgrow_pauses(&mut self) -> Result<(), Violation> {
        tracing::info!("event: rounds need too long a pause");
        let owner = &mut self.run.world.machines[OWNER];
        (owner.pauses_too_long, owner.long_pauses) = (true, 0);
        self.pass(SETTLE * 3)?;
        match self.run.world.machines[OWNER].long_pauses {
            0..=2 => Ok(()),
            count => Err((self.run).violation(PAUSES_ARE_RARE, format!("{count} times"))),
        }
    }

    fn down_and_shut_down(&mut self) -> Result<(), Violation> {
        if self.run.case.seed.is_multiple_of(3) {
            self.outgrow_pauses()?;
        }
        tracing::info!("event: down, and a shutdown");
        let by = self.rng.random_range(0..self.run.world.machines.len());
        self.command(by, |peer| Some(APP.down(peer)));
        self.until((STOP_LOSES_NOTHING, "the app does not stop"), |world| {
            place(world).is_none()
        })?;
        self.pass_up_to(4)?;
        self.run.world.leave(OWNER);
        let missed = (STOP_LOSES_NOTHING, "the shutdown does not end");
        self.until(missed, |world| !world.machines[OWNER].has_agent())?;
        let all = writes(&self.run.world, OWNER);
        self.run.world.machines[OWNER].pauses_too_long = false;
        self.pass(SECOND * 10)?;
        self.command(1, |peer| Some(APP.up_with_folder(peer)));
        self.expect_heir(STOP_LOSES_NOTHING, OWNER, &all)
    }

    /// The other keepers may fail to take the round before the move.
    fn move_and_lose_target(&mut self) -> Result<(), Violation> {
        let machines = self.run.world.machines.len();
        let (target, are_slow) = (
            self.rng.random_range(1..machines),
            self.rng.random_bool(0.5),
        );
        tracing::info!(
            target = target + 1,
            are_slow,
            "event: a move, and the death of its target"
        );
        for other in (1..machines).filter(|other| are_slow && *other != target) {
            self.run.world.machines[other].refuses_rounds = true;
        }
        self.pass_up_to(10)?;
        self.order_move(target);
        self.until((MOVE_LOSES_NOTHING, "the move does not end"), |world| {
            place(world) == Some(target)
        })?;
        let all = writes(&self.run.world, OWNER);
        self.pass_up_to(3)?;
        self.run.hit(super::Fault::PowerCut, target);
        for machine in &mut self.run.world.machines {
            machine.refuses_rounds = false;
        }
        self.expect_heir(MOVE_LOSES_NOTHING, target, &all)
    }

    fn cut_power_and_return(&mut self) -> Result<(), Violation> {
        tracing::info!("event: a power cut, and a boot with a wrong clock");
        self.pass_up_to(60)?;
        self.run.hit(super::Fault::PowerCut, OWNER);
        let all = writes(&self.run.world, OWNER);
        self.expect_heir(DEATH_LOSES_LITTLE, OWNER, &all[..all.len() - LOSS_MAX])?;
        self.pass_up_to(60)?;
        let behind = Duration::from_secs(1 << self.rng.random_range(0..26));
        self.run.world.machines[OWNER].clock.ahead = YEAR.saturating_sub(behind);
        mending::mend_all(&mut self.run.world);
        self.pass_up_to(60)?;
        self.run.world.machines[OWNER].clock.ahead = YEAR;
        self.until((RETURNS, "the data stays away"), |world| {
            place(world) == Some(OWNER)
        })
    }
}
