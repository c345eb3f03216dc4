//! The twin: takes an app through the same history under Shoal and under the real Docker Compose, and reports where they differ.
//!
//! A seed draws an app from `parts`, and its [`History`] from `steps`. A lab has one or three machines with Shoal, and a spare
//! one with Compose. After each step, `pair` waits until both sides show the same in every [`Aspect`]. A difference that stays
//! is a fault, unless `accepted` lists it. [`shorten`] drops the steps that a fault does not need.

mod accepted;
mod client;
mod dice;
mod history;
mod home;
mod judge;
mod pair;
mod parts;
mod registry;
mod report;
mod running;
mod shortening;
mod side;
mod starts;
mod steps;

pub use accepted::table_of_differences;
pub use history::{History, SEEDS_PER_LAB, UnknownWord};
pub use home::Engines;
pub use judge::{Aspect, Difference};
pub use report::{Outcome, Report};
pub use running::{Settings, in_labs, run};
pub use shortening::shorten;
