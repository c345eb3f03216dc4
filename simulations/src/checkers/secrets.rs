//! In the end, every node that may run a task with a secret can open the secret. Secrets that no running manager can
//! open don't count.
//!
//! Why: when a machine dies, its tasks move to any of these nodes. By then, it is too late to look for a key.

use super::Checker;
use crate::{World, audit::Exemption};

#[derive(Debug)]
pub(super) struct Secrets;

impl Checker for Secrets {
    fn name(&self) -> &'static str {
        "secrets are sealed to all nodes that may need them"
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        for (index, machine) in world.machines.iter().enumerate() {
            let Some(peer) = &machine.peer else { continue };
            for (secret, [held, wanted]) in peer.readers() {
                // Other nodes ignore what a demoted node says about who may open a secret.
                let trust = peer.registry().trust();
                let living = world.running();
                let living = living.iter().map(|one| world.machines[*one].id());
                let mut living = living.filter(|node| !trust.is_demoted(node));
                let is_lost = !living.any(|node| held.contains(&node));
                let lacking = wanted.difference(&held).next();
                if let Some(node) =
                    lacking.filter(|_| !world.audit.exempts(Exemption::SecretLost, is_lost))
                {
                    return Err(format!(
                        "n{}: secret {secret} is not sealed to {node}, which may need it",
                        index + 1
                    ));
                }
            }
        }
        Ok(())
    }
}
