//! The last failure of each slot, and what it means.

pub use shoal_scheduler::view::failures::{
    Failure, all, counted, is_believed, node_name, slot_name,
};
pub(crate) use shoal_scheduler::view::failures::{REASON_MAX, in_zone};

#[cfg(test)]
pub(super) mod tests;
