//! Machines: their facts and weights, and whether they meet a constraint or run an image.

mod constraint;
mod facts;
mod node;
mod platform;
mod weight;

pub use facts::NodeFacts;
pub use node::Node;
pub use platform::{is_supported, runs_programs_for};
pub use weight::Weight;
