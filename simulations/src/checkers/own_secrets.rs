//! A task gets the secrets that its service refers to by id, or it does not start. A box that was always a worker can't
//! open the secret of another shop.
//!
//! Why: two sides of a partition may give two secrets the same name. The password of the other side's database is worse
//! than no password.

use std::collections::BTreeMap;

use super::Checker;
use crate::{World, zone_secret};

/// The number of tasks that each machine had when it was last checked.
#[derive(Debug, Default)]
pub(super) struct OwnSecrets(BTreeMap<usize, usize>);

impl Checker for OwnSecrets {
    fn name(&self) -> &'static str {
        "a task gets the secrets that its service names"
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        for (machine, number) in world
            .machines
            .iter()
            .zip(1..)
            .filter(|(one, _)| one.joins_as_worker)
        {
            let Some(peer) = machine
                .peer
                .as_ref()
                .filter(|peer| peer.registry().trust().changes_of_authority(&peer.me()) <= 1)
            else {
                continue;
            };
            let readers = peer.readers();
            let can_open = |zone: &&str| {
                readers
                    .get(&zone_secret::value_of(zone))
                    .is_some_and(|[held, _]| held.contains(&peer.me()))
            };
            if let Some(zone) = world
                .machines
                .iter()
                .map(|one| one.zone())
                .filter(|zone| *zone != machine.zone())
                .find(can_open)
            {
                return Err(format!("n{number} can open the secret of {zone}"));
            }
        }
        Ok(())
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let tasks = &world.machines[machine].tasks;
        if self.0.insert(machine, tasks.len()) == Some(tasks.len()) {
            return Ok(());
        }
        for task in tasks.values() {
            let named = task.spec.container().secrets.iter();
            let mut named = named
                .filter_map(|one| one.secret_id.parse().ok())
                .map(|id| match id {
                    zone_secret::ID => zone_secret::value_of(world.machines[machine].zone()),
                    id => id,
                });
            if let Some(lacking) = named.find(|id| !task.files.contains(id)) {
                return Err(format!(
                    "n{}: a task of {} needs secret {lacking}, but got {:?}",
                    machine + 1,
                    task.report.service_name,
                    task.files
                ));
            }
        }
        Ok(())
    }
}
