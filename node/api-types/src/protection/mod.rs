//! Answers "is my data safe?". `volume ls`, the page, metrics and alarms all show this one answer.
//!
//! It is computed from the view and from the reports of the managers (`report.rs`). This module does no I/O.

mod left_out;
mod report;
mod schedule;
mod status;

pub use self::{
    left_out::{KEEP_ADVICE, LeftOut, left_out, unkept_folders, unnamed_volumes},
    report::{Check, DataState, LastBackup, Report, Saved},
    schedule::{ScheduleState, schedule_secret},
    status::{CopyStatus, Protection, VolumeStatus, copies_possible},
};

/// The label of a service with the number of copies that its stack has asked for. Its image gets as many.
pub const COPIES_LABEL: &str = shoal_scheduler::spec::ServiceSpec::COPIES_LABEL;
