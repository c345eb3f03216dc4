//! In the end, each operation of an app has finished or was rolled back.
//!
//! Why: its client may be gone, and the app takes no other order meanwhile.

use super::Checker;
use crate::{World, audit::Exemption};

#[derive(Debug)]
pub(super) struct Operations;

impl Checker for Operations {
    fn name(&self) -> &'static str {
        "every operation ends"
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let running = world.running();
        let mut apps = running
            .iter()
            .flat_map(|one| &world.machines[*one].peer)
            .flat_map(|peer| peer.apps().iter());
        match apps.find_map(|(name, record)| {
            record
                .operation
                .as_ref()
                .map(|one| format!("{}: {}", one.activity(), one.words(name)))
        }) {
            Some(words)
                if !world.audit.exempts(
                    Exemption::NoManager,
                    !running.iter().any(|one| world.accepts_orders(*one)),
                ) =>
            {
                Err(words)
            }
            _ => Ok(()),
        }
    }
}
