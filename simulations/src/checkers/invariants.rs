//! The state of each peer is consistent after each event.
//!
//! Why: otherwise a bug shows only much later, far from its cause.

use super::Checker;
use crate::World;

#[derive(Debug)]
pub(super) struct Invariants;

impl Checker for Invariants {
    fn name(&self) -> &'static str {
        "each node keeps its invariants"
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let broken = world.machines[machine]
            .peer
            .as_ref()
            .and_then(|peer| peer.broken_invariant());
        broken.map_or(Ok(()), |name| {
            Err(format!("n{} breaks this: {name}", machine + 1))
        })
    }
}
