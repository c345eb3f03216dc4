//! The types that placement and the rest of the scheduler share: specs, tasks and machines.
//!
//! Programs use them through `shoal_scheduler`. Items with `#[doc(hidden)]`, here and in `shoal_placement`, are public
//! only for the scheduler itself, and any release may change them.

pub mod data_refusal;
pub mod generic;
pub mod harmless;
pub mod machine;
#[doc(hidden)]
pub mod phrases;
pub mod spec;
pub mod task;
