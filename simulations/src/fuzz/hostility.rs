//! The hostile member of a run: when a machine is hacked, when it lies, and when it is removed.
//!
//! If possible, a machine is hacked in the first phase, at the latest at the end of that phase. It lies until the end
//! of the run. Usually it is still a member when all other faults have stopped. The other nodes must see one another
//! and run their own slots nevertheless. Then a person removes the hostile member. It goes on lying, and every rule
//! must hold.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use shoal_scheduler::{
    order::{Order, WriteConcern},
    spec::NodeSpec,
};

use super::{
    Act, Done, Kind, LOOK_EVERY, REST_LASTS, Run, Violation,
    roles::change_role,
    striking::{RUNNING_MIN, is_needed},
};
use crate::{checkers::Happening, hostile, streams};

/// The probability that a machine is hacked, in each step.
const HACKED_SHARE: f64 = 0.1;
/// The probability that a hacked machine is demoted at once.
const DEMOTED_SHARE: f64 = 0.5;
/// The probability that somebody notices and removes the hostile member, each time that it could lie during the first
/// phase.
const NOTICED_SHARE: f64 = 0.01;
/// Once all running machines have seen one another, a hostile member may make one machine look dead to another for at
/// most this long.
const SILENCED_MAX: Duration = Duration::from_secs(20);

impl Run<'_> {
    /// A step of the first phase: a machine is hacked, the hostile member lies, or somebody removes it. Returns what
    /// happened, if anything.
    pub(super) fn hostile_step(&mut self, rng: &mut ChaCha8Rng) -> Option<&'static str> {
        if !self.case.lies.is_any() {
            return None;
        }
        if self.world.hacked_machine().is_none() {
            return (rng.random_bool(HACKED_SHARE) && self.hack(rng)).then_some("hacked");
        }
        if rng.random_bool(NOTICED_SHARE) && self.remove_liar() {
            return Some("hostile member removed");
        }
        self.tell_a_lie(rng)
    }

    fn tell_a_lie(&mut self, rng: &mut ChaCha8Rng) -> Option<&'static str> {
        let lies = self.case.lies.as_slice();
        let lie = lies[rng.random_range(0..lies.len())];
        if !hostile::tell(lie, &mut self.world, rng) {
            return None;
        }
        tracing::info!(lie = lie.name(), "fault: a hostile member lies");
        *self.lies.entry(lie.name()).or_default() += 1;
        Some(lie.name())
    }

    fn hack(&mut self, rng: &mut ChaCha8Rng) -> bool {
        let running = self.world.running();
        let Some(&machine) = running.get(rng.random_range(0..running.len().max(1))) else {
            return false;
        };
        let can_be_removed = running
            .iter()
            .any(|other| *other != machine && self.world.accepts_orders(*other));
        let may = running.len() > RUNNING_MIN && can_be_removed && !is_needed(&self.world, machine);
        if !may || !self.world.hack(machine) {
            return false;
        }
        tracing::info!(machine = machine + 1, "fault: hacked");
        // The rules must not count on what this machine holds.
        self.inform_checkers(&Happening::DiskLost { machine });
        if rng.random_bool(DEMOTED_SHARE) {
            self.demote_liar(machine);
        }
        true
    }

    /// Demotes the hacked machine, as people do with machines that are easily stolen.
    fn demote_liar(&mut self, machine: usize) {
        let node = self.world.machines[machine].id();
        let mut running = self.world.running().into_iter();
        // If the others hear of the demotion before they hear of an admission by this node, the admitted machine has to
        // join again. Simulated machines don't do that.
        let may_demote = |by: &usize| {
            self.world.admissions_are_known() && !self.world.links.is_cut(*by, machine)
        };
        let by = running.find(|one| self.world.accepts_orders(*one));
        let Some(by) = by.filter(may_demote) else {
            return;
        };
        let peer = self.world.machines[by].peer.as_mut();
        let view = peer.map(|peer| peer.view());
        if let Some(known) = view.as_ref().and_then(|view| view.nodes.get(&node)) {
            let order = change_role(known, NodeSpec::WORKER);
            self.world.order_with(by, order, WriteConcern::One);
        }
    }

    /// Tries to hack a machine, if none was hacked in the first phase.
    pub(super) fn hack_at_last(&mut self) {
        let mut rng = ChaCha8Rng::seed_from_u64(streams::late_lie(self.case.seed, u32::MAX));
        let machines = self.world.machines.len();
        for _ in 0..machines {
            if self.case.lies.is_any() && self.world.hacked_machine().is_none() {
                self.hack(&mut rng);
            }
        }
    }

    /// Whether a running agent knows of the hostile member's removal. This can be false after the removal was ordered,
    /// because the order may have been lost with a disk.
    fn is_removal_known(&self) -> bool {
        let running = self.world.running();
        running.iter().any(|one| !self.world.trusts_hacked(*one))
    }

    /// Orders the removal of the hostile member. Returns false if there is no hostile member, if a node already knows
    /// of the removal, or if the order can't be given yet.
    fn remove_liar(&mut self) -> bool {
        let Some(machine) = self.world.hacked_machine() else {
            return false;
        };
        // A node that is fetching the cluster's state refuses orders.
        let is_ready = |one: &usize| {
            let peer = self.world.machines[*one].peer.as_ref();
            self.world.accepts_orders(*one) && peer.is_some_and(|peer| peer.knows_cluster())
        };
        let by = self.world.running().into_iter().find(is_ready);
        let by = by.filter(|_| self.world.admissions_are_known());
        let Some(by) = by.filter(|_| !self.is_removal_known()) else {
            return false;
        };
        tracing::info!(
            machine = machine + 1,
            by = by + 1,
            "the hostile member is removed"
        );
        let node = self.world.machines[machine].id();
        self.world.machines[machine].is_condemned = true;
        let order = Order::RemoveNode { node, force: true };
        self.world.order_with(by, order, WriteConcern::One);
        self.inform_checkers(&Happening::Removed { machine, node });
        true
    }

    /// Lets time pass without faults or orders. Only a hostile member acts, once in each second.
    pub(super) fn calm(&mut self, duration: Duration) -> Result<(), Violation> {
        if self.world.hacked_machine().is_none() {
            return self.pass(duration);
        }
        let end = self.world.now() + duration;
        while self.world.now() < end {
            let (step, kind) = (self.late_lies, Kind::LateLie);
            self.late_lies += 1;
            let act = Act { step, kind };
            if self.case.script.has(act) {
                let stream = streams::late_lie(self.case.seed, step);
                let at = self.world.now();
                let what = self.tell_a_lie(&mut ChaCha8Rng::seed_from_u64(stream));
                let what = what.map(str::to_owned);
                self.acts.extend(what.map(|what| Done { act, at, what }));
            }
            self.pass(LOOK_EVERY.min(end - self.world.now()))?;
        }
        Ok(())
    }

    /// Checks the rules that must hold while the hostile member is still in the cluster, and then removes it.
    pub(super) fn endure(&mut self) -> Result<(), Violation> {
        if self.world.hacked_machine().is_none() {
            return Ok(());
        }
        self.rest_where(|rule| rule.withstands_lies())?;
        let end = self.world.now() + REST_LASTS;
        let mut well_at = self.world.now();
        while self.world.now() < end {
            self.calm(LOOK_EVERY)?;
            let running = self.world.running();
            if self.world.all_see(&running, &running) {
                well_at = self.world.now();
            } else if self.world.now() > well_at + SILENCED_MAX {
                let what = "a running machine looked dead to another one for too long".to_owned();
                return Err(self.violation("a hostile member can't make others look dead", what));
            }
        }
        self.rest_where(|rule| rule.withstands_lies())?;
        while !self.is_removal_known() && !self.remove_liar() {
            self.calm(LOOK_EVERY)?;
        }
        Ok(())
    }
}
