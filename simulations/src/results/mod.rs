//! The results of sweeps on the disk: each run is stored as it finishes, and tables are written for other tools.
//!
//! A folder of results has `manifest.json` (what was run, where and when) and `runs.jsonl` (one line for each run).
//! From these two files, the tables `runs` and `samples` are made, as CSV and as Parquet, and the report.
//! This module runs no experiments and reads no clock.

mod atomically;
mod csv_table;
mod error;
mod figure;
mod journal;
mod kept;
mod manifest;
mod parquet_table;
mod point;
mod record;
mod seeds;
mod table;
mod tables;
mod value;

pub use atomically::Replacement;
pub use error::ResultsError;
pub use figure::{Comparison, Curve, Figure, Shape};
pub use journal::Journal;
pub use kept::{Kept, Run, SeriesHead, SeriesValues};
pub use manifest::{FORMAT, Host, MANIFEST, Manifest, RUNS, State, StoredPlan, Totals};
pub use point::Point;
pub use record::{KeptRun, RunRecord, SAMPLES_MAX, Series};
pub use seeds::SeedRange;
pub use tables::write_tables;
pub use value::{Value, number_text};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::Plan;
