//! A workload: the tasks of a trace that one run deploys. All times are those of the run, not of the trace.

use std::time::Duration;

use shoal_scheduler::spec::{Mode, ServiceSpec};

/// Processors and memory: the size of a machine, or the reservation of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amount {
    /// Billionths of a core.
    pub nano_cpus: i64,
    /// Bytes of memory.
    pub memory_bytes: i64,
}

impl Amount {
    /// Whether this amount is at most `room`, in both resources.
    #[must_use]
    pub fn fits(self, room: Self) -> bool {
        self.nano_cpus <= room.nano_cpus && self.memory_bytes <= room.memory_bytes
    }

    /// Adds `other` this many times. A negative number subtracts it.
    pub(crate) fn add(&mut self, other: Self, times: i64) {
        let (cpus, memory) = (other.nano_cpus * times, other.memory_bytes * times);
        self.nano_cpus = self.nano_cpus.saturating_add(cpus);
        self.memory_bytes = self.memory_bytes.saturating_add(memory);
    }
}

/// A period in which a task's usage is constant. It begins where the fragment before it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fragment {
    /// The end, counted from the task's first start.
    pub until: Duration,
    /// The usage, in billionths of a core.
    pub nano_cpus: i64,
}

/// A task of a trace. It becomes a service with one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// When the task is ordered, counted from the end of the warm-up.
    pub submitted: Duration,
    /// The time from its first start until it is removed. At most the duration of the run.
    pub lasts: Duration,
    /// What the task reserves.
    pub reserved: Amount,
    /// The cores that the trace gives the task, in billionths. The task uses all of them after its last fragment.
    pub asked_nano_cpus: i64,
    /// Shoal's priority. A task may take the room of a task with a lower number.
    pub priority: i32,
    /// Its usage, in order.
    pub fragments: Vec<Fragment>,
}

impl Task {
    /// The names of all services of a workload begin with this text. The position of the task follows.
    pub const PREFIX: &'static str = "trace-";

    /// The service of the task at this position in its workload.
    #[must_use]
    pub fn spec(&self, position: usize) -> ServiceSpec {
        let mut spec = ServiceSpec {
            name: format!("{}{position}", Self::PREFIX),
            mode: Mode::replicas(1),
            ..ServiceSpec::default()
        };
        if self.priority != 0 {
            let label = ServiceSpec::PRIORITY_LABEL.to_owned();
            spec.labels.insert(label, self.priority.to_string());
        }
        spec.task_template.container_spec.image = "scratch".into();
        spec.task_template.container_spec.command = vec!["serve".into()];
        let reservations = &mut spec.task_template.resources.reservations;
        reservations.nano_cpus = self.reserved.nano_cpus;
        reservations.memory_bytes = self.reserved.memory_bytes;
        spec
    }
}

/// The tasks of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Workload {
    /// The tasks, in the order of their submission.
    pub tasks: Vec<Task>,
    /// The number of selected tasks that were left out because they fit on no machine.
    pub unfit: u64,
    /// The number of rows that were skipped because they are invalid, or because their task takes no time.
    pub rows_skipped: u64,
}

impl Workload {
    /// The share of the tasks' lifetimes that no fragment covers, from 0 to 1.
    #[must_use]
    pub fn usage_unknown_share(&self) -> f64 {
        let (mut unknown, mut all) = (0.0, 0.0);
        for task in &self.tasks {
            let known = task.fragments.last().map(|last| last.until);
            let gap = task.lasts.saturating_sub(known.unwrap_or_default());
            unknown += gap.as_secs_f64();
            all += task.lasts.as_secs_f64();
        }
        unknown / all
    }

    /// The memory that the workload takes, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let of = |task: &Task| size_of::<Task>() + size_of_val(&task.fragments[..]);
        self.tasks.iter().map(of).sum::<usize>() as u64
    }
}
