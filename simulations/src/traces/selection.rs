//! Selects the tasks of a run from the rows of a trace: by a window of time, by a sample, and by the machines' sizes.

use std::{path::PathBuf, time::Duration};

use serde::Deserialize;
use xxhash_rust::xxh3::xxh3_64;

use super::{Amount, Task, Workload};

/// The maximum number of tasks of a run. Placement handles at most this many slots.
const TASKS_MAX: usize = shoal_scheduler::placement::SLOTS_MAX;
/// The smallest reservation of memory that Shoal accepts, as Docker does.
const MEMORY_BYTES_MIN: i64 = 4 << 20;
/// The number of seconds in a day.
pub(super) const DAY_S: f64 = 86_400.0;

/// The format of a workload trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// A folder with `tasks.parquet` and `fragments.parquet`.
    Opendc,
    /// The SQLite database of the Azure Trace for Packing 2020.
    AzurePacking,
}

/// A workload trace, and the part of it that a run uses. `[workload]` of a plan describes the fields.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    pub(crate) format: Format,
    pub(crate) path: PathBuf,
    pub(crate) from: Duration,
    /// The duration of the run. The window of the trace is `speed` times as long.
    pub(crate) duration: Duration,
    pub(crate) speed: f64,
    pub(crate) sample: f64,
    pub(crate) cpu_reserved: f64,
    /// The sizes of the machines, at least one.
    pub(crate) sizes: Vec<Amount>,
    pub(crate) skips_bad_rows: bool,
    pub(crate) reads_fragments: bool,
    pub(crate) time_unit: Option<Duration>,
    pub(crate) duration_unit: Option<Duration>,
    pub(crate) memory_unit: Option<u64>,
    pub(crate) machine_type: Option<i64>,
}

impl Selection {
    /// The unit of a column of durations in seconds. `declared_s`: the unit that its file names.
    pub(super) fn duration_unit_s(&self, declared_s: Option<f64>) -> f64 {
        let given = self.duration_unit.or(self.time_unit);
        let given_s = given.map(|unit| unit.as_secs_f64());
        declared_s.or(given_s).unwrap_or(1e-3)
    }
}

/// A task, as a trace has it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) id: i64,
    /// Seconds since the trace's time 0. Negative if the task ran before.
    pub(super) start_s: f64,
    /// Infinite if the trace does not know the end.
    pub(super) lasts_s: f64,
    /// `None` if the trace says that the task can't run on these machines.
    pub(super) asked: Option<Amount>,
    pub(super) priority: i32,
}

/// Collects the selected tasks. Its memory is bounded for any number of rows.
#[derive(Debug)]
pub(super) struct Selector<'a> {
    pub(super) selection: &'a Selection,
    pub(super) workload: Workload,
    /// The number of selected tasks, including those beyond [`TASKS_MAX`].
    selected: u64,
    /// The number of selected tasks that ask for some memory, but for less than [`MEMORY_BYTES_MIN`].
    tiny: u64,
    last_start_s: f64,
}

impl<'a> Selector<'a> {
    pub(super) fn new(selection: &'a Selection) -> Self {
        Self {
            selection,
            workload: Workload::default(),
            selected: 0,
            tiny: 0,
            last_start_s: 0.0,
        }
    }

    /// Counts an invalid row if such rows are skipped. Otherwise returns the error.
    pub(super) fn bad_row(&mut self, number: u64, what: &str) -> Result<(), String> {
        self.workload.rows_skipped += 1;
        match self.selection.skips_bad_rows {
            true => Ok(()),
            false => Err(format!(
                "row {number}: {what}; correct the row, or set workload.skip_bad_rows = true"
            )),
        }
    }

    /// Converts seconds of the trace to time of the run. The result is at most the duration of the run.
    pub(super) fn run_time(&self, trace_s: f64) -> Duration {
        let longest = self.selection.duration;
        let time = Duration::try_from_secs_f64(trace_s.max(0.0) / self.selection.speed);
        time.map_or(longest, |time| time.min(longest))
    }

    /// The seconds that a task has already run when the window begins.
    pub(super) fn age_s(&self, row: &Row) -> f64 {
        (self.selection.from.as_secs_f64() - row.start_s).max(0.0)
    }

    /// Keeps the task if it is selected, and returns its position.
    pub(super) fn offer(&mut self, row: &Row) -> Option<usize> {
        let selection = self.selection;
        self.last_start_s = self.last_start_s.max(row.start_s);
        let submitted = self.run_time(row.start_s - selection.from.as_secs_f64());
        let left_s = row.lasts_s - self.age_s(row);
        // The sample depends only on the id. So all seeds get the same tasks, and a larger sample contains a smaller.
        let lot = (xxh3_64(&row.id.to_le_bytes()) >> 11) as f64 / (1_u64 << 53) as f64;
        if submitted >= selection.duration || lot >= selection.sample {
            return None;
        }
        if left_s <= 0.0 {
            // Count only tasks of duration 0. The others have ended before the window.
            self.workload.rows_skipped += u64::from(self.age_s(row) == 0.0);
            return None;
        }
        let reserved = row.asked.map(|asked| self.reservation(asked));
        let fits = |reserved: &Amount| selection.sizes.iter().any(|size| reserved.fits(*size));
        let Some((asked, reserved)) = row.asked.zip(reserved.filter(fits)) else {
            self.workload.unfit += 1;
            return None;
        };
        self.selected += 1;
        self.tiny += u64::from((1..MEMORY_BYTES_MIN).contains(&asked.memory_bytes));
        let position = self.workload.tasks.len();
        (position < TASKS_MAX).then(|| {
            self.workload.tasks.push(Task {
                submitted,
                lasts: self.run_time(left_s),
                reserved,
                asked_nano_cpus: asked.nano_cpus,
                priority: row.priority,
                fragments: Vec::new(),
            });
            position
        })
    }

    fn reservation(&self, asked: Amount) -> Amount {
        Amount {
            nano_cpus: (asked.nano_cpus as f64 * self.selection.cpu_reserved) as i64,
            memory_bytes: asked.memory_bytes.max(MEMORY_BYTES_MIN),
        }
    }

    /// Checks the selected tasks, after all rows were offered.
    pub(super) fn check(&self) -> Result<(), String> {
        let (selected, unfit) = (self.selected, self.workload.unfit);
        let is_opendc = self.selection.format == Format::Opendc;
        if selected > TASKS_MAX as u64 {
            let percent = 90.0 * self.selection.sample * TASKS_MAX as f64 / selected as f64;
            return Err(format!(
                "{selected} tasks are selected, but a run may have at most {TASKS_MAX}: shorten the duration, or \
                 set workload.sample = \"{percent:.4} %\""
            ));
        }
        if is_opendc && unfit > selected {
            return Err(format!(
                "{unfit} of {} tasks fit on no machine: set larger workload.machines, or set \
                 workload.memory_unit if mem_capacity is not in kB",
                unfit + selected
            ));
        }
        if is_opendc && self.selection.memory_unit.is_none() && self.tiny > selected / 2 {
            return Err(format!(
                "{} of {selected} tasks ask for less than 4 MiB, so mem_capacity does not seem to be in kB: set \
                 workload.memory_unit, for example to \"1 MB\"",
                self.tiny
            ));
        }
        if selected == 0 {
            return Err(format!(
                "no task is selected ({unfit} fit on no machine, and the last task begins at {:.3} d): change \
                 workload.from, workload.sample or the duration",
                self.last_start_s / DAY_S
            ));
        }
        Ok(())
    }

    /// The workload. The rows of a trace may have any order, so this sorts the tasks.
    pub(super) fn finish(mut self) -> Workload {
        self.workload.tasks.sort_by_key(|task| task.submitted);
        self.workload
    }
}
