//! Knows which machines have lost entries, and so may keep the tasks of services that nobody knows any more.

use std::collections::BTreeSet;

use shoal_scheduler::{
    registry::{Key, kind},
    task::ServiceId,
};

use super::Happening;
use crate::World;

#[derive(Debug, Default)]
pub(super) struct Forgetful(BTreeSet<usize>);

impl Forgetful {
    pub(super) fn heard(&mut self, happening: &Happening) {
        if let Happening::DiskLost { machine } | Happening::DiskSetBack { machine } = happening {
            self.0.insert(*machine);
        }
    }

    /// Whether the only node runs a service of which it has lost all entries.
    pub(super) fn has_lost(&self, world: &World, service: ServiceId) -> bool {
        let [only] = world.running()[..] else {
            return false;
        };
        let machine = &world.machines[only];
        let mut tasks = (machine.tasks.values()).filter(|task| task.report.service == service);
        self.0.contains(&only)
            && tasks.any(|task| {
                let key = Key::of(kind::SERVICE, &task.spec.name);
                (machine.peer.iter()).any(|peer| peer.registry().entry(&key).is_none())
            })
    }
}
