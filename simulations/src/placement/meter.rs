//! Sums up over time how much of the machines is reserved and used.

use std::time::Duration;

use crate::traces::Amount;

/// What a machine runs now.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    pub(super) size: Amount,
    pub(super) is_up: bool,
    pub(super) tasks: i64,
    pub(super) reserved: Amount,
    /// The usage that its tasks ask for, in billionths of a core. This may be more than the machine has.
    pub(super) demand: i128,
}

/// A quantity that is summed over the machines. Processors are in billionths of a core, memory is in bytes.
#[derive(Clone, Copy, Debug)]
enum Sum {
    Cpus,
    Memory,
    ReservedCpus,
    ReservedMemory,
    FreeCpus,
    BusyMachines,
    BusyCpus,
    Demand,
    Unserved,
    Overbooked,
}

const SUMS: usize = Sum::Overbooked as usize + 1;

impl Load {
    /// What the machine adds to each [`Sum`], in their order.
    fn terms(&self) -> [i128; SUMS] {
        let (is_up, is_busy) = (i128::from(self.is_up), i128::from(self.tasks > 0));
        let cpus = i128::from(self.size.nano_cpus);
        [
            is_up * cpus,
            is_up * i128::from(self.size.memory_bytes),
            self.reserved.nano_cpus.into(),
            self.reserved.memory_bytes.into(),
            is_up * (cpus - i128::from(self.reserved.nano_cpus)).max(0),
            is_busy,
            is_busy * cpus,
            self.demand,
            (self.demand - cpus).max(0),
            i128::from(!self.reserved.fits(self.size)),
        ]
    }
}

/// The loads of all machines, and their integrals over time. A change takes the same time for any number of machines.
#[derive(Debug, Default)]
pub(super) struct Meter {
    loads: Vec<Load>,
    sums: [i128; SUMS],
    integrals: [f64; SUMS],
    /// The same integrals, over the times at which a task waited for a machine.
    while_waiting: [f64; SUMS],
    now: Duration,
}

impl Meter {
    /// Empty machines of these sizes, which are off.
    pub(super) fn new(sizes: &[Amount]) -> Self {
        let load = |size: &Amount| Load {
            size: *size,
            ..Load::default()
        };
        Self {
            loads: sizes.iter().map(load).collect(),
            ..Self::default()
        }
    }

    pub(super) fn now(&self) -> Duration {
        self.now
    }

    pub(super) fn loads(&self) -> &[Load] {
        &self.loads
    }

    pub(super) fn change(&mut self, machine: usize, change: impl FnOnce(&mut Load)) {
        let load = &mut self.loads[machine];
        let before = load.terms();
        change(load);
        for ((sum, before), after) in self.sums.iter_mut().zip(before).zip(load.terms()) {
            *sum += after - before;
        }
    }

    /// Lets the time pass with the current loads.
    pub(super) fn pass(&mut self, until: Duration, is_any_waiting: bool) {
        let seconds = until.saturating_sub(self.now).as_secs_f64();
        self.now = self.now.max(until);
        for (place, sum) in self.sums.iter().enumerate() {
            self.integrals[place] += *sum as f64 * seconds;
            if is_any_waiting {
                self.while_waiting[place] += *sum as f64 * seconds;
            }
        }
    }

    /// The measures, by name. A share of nothing is NaN.
    pub(super) fn measures(&self) -> [(&'static str, f64); 8] {
        let of = |sum: Sum| self.integrals[sum as usize];
        let waiting = |sum: Sum| self.while_waiting[sum as usize];
        let (reserved, served) = (of(Sum::ReservedCpus), of(Sum::Demand) - of(Sum::Unserved));
        let memory = of(Sum::ReservedMemory) / of(Sum::Memory);
        let free = waiting(Sum::FreeCpus) / waiting(Sum::Cpus);
        let busy = of(Sum::BusyMachines) / self.now.as_secs_f64();
        [
            ("cpu_reserved_share", reserved / of(Sum::Cpus)),
            ("memory_reserved_share", memory),
            ("packing_density", reserved / of(Sum::BusyCpus)),
            ("machines_in_use", busy),
            ("cpu_free_while_waiting_share", free),
            ("overbooked_machine_seconds_s", of(Sum::Overbooked)),
            ("cpu_used_share", served / of(Sum::Cpus)),
            ("cpu_unserved_share", of(Sum::Unserved) / of(Sum::Demand)),
        ]
    }
}
