//! In the end, a machine has no task of a removed service, not even an ended one.
//!
//! Why: the container of an ended task keeps its name and its volumes in use. So the next deployment fails, also with Compose.

use super::{Checker, Happening, forgetful::Forgetful};
use crate::{World, audit::Exemption};

#[derive(Debug, Default)]
pub(super) struct Cleared {
    forgetful: Forgetful,
}

impl Checker for Cleared {
    fn name(&self) -> &'static str {
        "tasks of removed services are gone"
    }

    fn heard(&mut self, _: &World, happening: &Happening) {
        self.forgetful.heard(happening);
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        for (index, machine) in world.machines.iter().enumerate() {
            let Some(peer) = &machine.peer else { continue };
            // Without another node, it can't know that it has not missed the service.
            let mut others = peer.roster().filter(|node| *node != peer.me()).peekable();
            if others.peek().is_some() && !others.any(|node| peer.sees_alive(&node)) {
                continue;
            }
            let mut tasks = machine.tasks.values().map(|task| &task.report);
            let is_removed = |service| {
                peer.template_of(service).is_none()
                    && !(world.audit).exempts(
                        Exemption::ServiceLost,
                        self.forgetful.has_lost(world, service),
                    )
            };
            if let Some(task) = tasks.find(|task| is_removed(task.service)) {
                let (number, service) = (index + 1, &task.service_name);
                return Err(format!("n{number} keeps task {} of {service}", task.id));
            }
        }
        Ok(())
    }
}
