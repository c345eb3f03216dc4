//! In the end, another machine has the present data of each volume with copies, if any machine may keep it.
//!
//! Why: a copy that is missing shows only when it is needed.

use super::Checker;
use crate::World;

#[derive(Debug)]
pub(super) struct Copied;

impl Checker for Copied {
    fn name(&self) -> &'static str {
        "data with copies has a current copy"
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let running = world.running();
        for home in &running {
            let machine = &world.machines[*home];
            for spec in machine
                .tasks
                .values()
                .filter(|task| task.is_running)
                .map(|task| &task.spec)
                .filter(|spec| spec.copies().is_some())
            {
                let may_keep = |one: &&usize| {
                    machine.shares_slots(&world.machines[**one], spec)
                        && (spec.is_per_zone() || world.accepts_orders(**one))
                };
                let keepers =
                    Vec::from_iter(running.iter().filter(may_keep).filter(|one| *one != home));
                let volume = &spec.container().mounts[0].source;
                let mut copies = keepers
                    .iter()
                    .flat_map(|one| world.machines[**one].snapshots.values())
                    .filter_map(|all| all.get(volume));
                if may_keep(&home)
                    && !keepers.is_empty()
                    && !copies.any(|copy| copy.writes == machine.contents[volume].writes)
                {
                    return Err(format!(
                        "only n{} has the last writes to {volume}",
                        home + 1
                    ));
                }
            }
        }
        Ok(())
    }
}
