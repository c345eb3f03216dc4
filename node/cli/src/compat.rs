//! Adapters for programs that were written against an earlier release.
#![allow(deprecated, reason = "the adapters use each other")]

/// The earlier name of `Parts`.
#[deprecated(note = "use `Parts`")]
pub type Entry = crate::Parts;
