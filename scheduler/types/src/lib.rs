//! The types that placement and the rest of the scheduler share: specs, tasks and machines.
//!
//! Programs use them through `shoal_scheduler`.

pub mod data_refusal;
pub mod generic;
pub mod harmless;
pub mod machine;
pub mod spec;
pub mod task;
