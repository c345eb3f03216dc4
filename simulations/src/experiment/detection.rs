//! Measures how fast nodes detect that a machine died, and how often they believe that a healthy machine is dead (a
//! false removal).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_scheduler::peer::Peer;

use super::Measured;
use crate::{Notice, World, plan::FaultKind};

/// For this long after a machine has recovered, nodes may still believe that it is dead.
const AFTERMATH: Duration = Duration::from_secs(30);

/// The death of a machine.
#[derive(Debug)]
struct Death {
    at: Duration,
    /// Machines that ran at that moment and have not noticed the death yet.
    unaware: BTreeSet<usize>,
    noticed: Vec<Duration>,
}

/// All deaths, and the number of false removals.
#[derive(Debug, Default)]
pub(super) struct Detection {
    deaths: BTreeMap<usize, Death>,
    /// The deaths of machines that have returned.
    earlier_deaths: Vec<Death>,
    /// Machines with a fault, each with the time until which nodes may believe that the machine is dead. The time is
    /// `None` while the fault lasts.
    excused_until: BTreeMap<usize, Option<Duration>>,
    false_removals: u64,
}

impl Detection {
    /// Records that a fault hits a machine. While the machine is off, frozen, slow or cut off, false removals of it
    /// and by it don't count. Faults of its disk, clock, address or links are no excuse.
    pub(super) fn record_fault(&mut self, world: &World, machine: usize, kind: FaultKind) {
        if !is_excuse(kind) {
            return;
        }
        self.excused_until.insert(machine, None);
        let dies = matches!(kind, FaultKind::Crash | FaultKind::Kill | FaultKind::Wipe);
        if dies || matches!(kind, FaultKind::Leave | FaultKind::Remove) {
            for death in self.deaths.values_mut() {
                death.unaware.remove(&machine);
            }
        }
        if !dies || !world.machines[machine].has_agent() {
            return;
        }
        let is_leaving = |one: usize| {
            world.machines[one]
                .peer
                .as_ref()
                .is_some_and(Peer::is_stopping)
        };
        let unaware: BTreeSet<usize> = world
            .running()
            .into_iter()
            .filter(|one| *one != machine && !is_leaving(*one))
            .collect();
        let death = Death {
            at: world.now(),
            unaware,
            noticed: Vec::new(),
        };
        self.earlier_deaths
            .extend(self.deaths.insert(machine, death));
    }

    /// Records that a partition has cut these machines off from the others.
    pub(super) fn record_partition(&mut self, machines: &[usize]) {
        self.excused_until
            .extend(machines.iter().map(|machine| (*machine, None)));
    }

    /// Records that a fault has ended on a machine. `others` are the faults that the machine still has.
    pub(super) fn record_recovery(
        &mut self,
        world: &World,
        machine: usize,
        kind: FaultKind,
        mut others: impl Iterator<Item = FaultKind>,
    ) {
        use FaultKind as Kind;
        if matches!(kind, Kind::Crash | Kind::Kill | Kind::Leave | Kind::Wipe) {
            self.earlier_deaths.extend(self.deaths.remove(&machine));
        }
        if is_excuse(kind)
            && !others.any(is_excuse)
            && let Some(until) = self.excused_until.get_mut(&machine)
        {
            *until = Some(world.now() + AFTERMATH);
        }
    }

    pub(super) fn noticed(&mut self, world: &World, notice: Notice) {
        if notice.is_alive {
            return;
        }
        if let Some(death) = self.deaths.get_mut(&notice.about) {
            if death.unaware.remove(&notice.by) {
                death.noticed.push(notice.at - death.at);
            }
            return;
        }
        let is_excused = |machine: &usize| match self.excused_until.get(machine) {
            Some(None) => true,
            Some(Some(until)) => world.now() < *until,
            None => false,
        };
        // False removals of a machine with a fault don't count, nor those by it.
        let is_running = world.machines[notice.about].has_agent();
        if is_running && !is_excused(&notice.about) && !is_excused(&notice.by) {
            self.false_removals += 1;
        }
    }

    /// Reports the times from each death until the first node and until all nodes noticed it.
    pub(super) fn detections(&mut self, measured: &mut Measured) {
        self.earlier_deaths
            .extend(std::mem::take(&mut self.deaths).into_values());
        let seconds = |time: &Duration| time.as_secs_f64();
        let first = self
            .earlier_deaths
            .iter()
            .filter_map(|death| death.noticed.iter().min());
        let first: Vec<f64> = first.map(seconds).collect();
        let known_to_all = self
            .earlier_deaths
            .iter()
            .filter(|death| death.unaware.is_empty());
        let all = known_to_all.filter_map(|death| death.noticed.iter().max());
        let all: Vec<f64> = all.map(seconds).collect();
        measured.measure("deaths", self.earlier_deaths.len() as f64);
        measured.measure(
            "deaths_not_known_to_all",
            (self.earlier_deaths.len() - all.len()) as f64,
        );
        measured.series("first_detected_s", first);
        measured.series("all_detected_s", all);
    }

    /// Reports the number of false removals, in total and per hour of a node.
    pub(super) fn false_removals(&self, measured: &mut Measured, node_hours: f64) {
        measured.measure("false_removals", self.false_removals as f64);
        let rate = self.false_removals as f64 / node_hours;
        measured.measure("false_removals_per_node_hour", rate);
    }
}

/// Whether false removals of a machine with this fault, and those by it, don't count.
const fn is_excuse(kind: FaultKind) -> bool {
    use FaultKind as Kind;
    !matches!(
        kind,
        Kind::Join
            | Kind::Move
            | Kind::FullDisk
            | Kind::Damage
            | Kind::ClockJump
            | Kind::Links
            | Kind::MachineLinks
            | Kind::Uplinks
    )
}
