//! A new primary has all flushed writes to a mirrored volume, even if the old one is gone for good. The exception is a fork,
//! which the rule about data judges. In the end, all managers that could have a current replica have one.
//!
//! Why: a mirror promises just that.

use std::collections::{BTreeMap, BTreeSet};

use shoal_scheduler::{
    mirror::{REPLICAS, Record},
    task::TaskId,
};

use super::{Checker, Happening};
use crate::{World, audit::Exemption};

#[derive(Debug, Default)]
pub(super) struct Mirrored {
    /// The flushed writes of each volume, with the header of their primary.
    flushed: BTreeMap<String, (Record, Vec<TaskId>)>,
    /// The volumes that have had no such write since a disk was set back. Its voter may have forgotten the record.
    set_back: BTreeSet<String>,
    /// The images of demoted primaries, each with whether no other replica was current when the primary heard of its demotion.
    was_alone: BTreeMap<(usize, String), bool>,
}

impl Mirrored {
    fn note_demotion(&mut self, world: &World, index: usize) {
        let machine = &world.machines[index];
        if world.accepts_orders(index) {
            self.was_alone.retain(|(at, _), _| *at != index);
        } else if machine.has_agent() {
            for (image, replica) in &machine.disk.replicas {
                let is_alone = replica.header.current.iter().eq([&machine.id()]);
                (self.was_alone.entry((index, image.clone()))).or_insert(is_alone);
            }
        }
    }
}

impl Checker for Mirrored {
    fn name(&self) -> &'static str {
        "a mirror loses no flushed write"
    }

    fn heard(&mut self, _: &World, happening: &Happening) {
        if let Happening::DiskSetBack { .. } = happening {
            self.set_back = self.flushed.keys().cloned().collect();
        }
    }

    fn after_event(&mut self, world: &World, index: usize) -> Result<(), String> {
        let machine = &world.machines[index];
        self.note_demotion(world, index);
        for (image, volume) in machine
            .helpers
            .iter()
            .flat_map(|(image, helper)| helper.attached.iter().map(move |volume| (image, volume)))
        {
            let (header, writes) = (
                &machine.disk.replicas[image].header,
                &machine.contents[volume].writes,
            );
            let (before, flushed) = self.flushed.entry(volume.clone()).or_default();
            let is_deposed = header.stamp.term < before.stamp.term;
            let is_right = match is_deposed {
                true => flushed.starts_with(writes) || before.has_forked_from(header),
                false => writes.starts_with(flushed) || header.has_forked_from(before),
            };
            if !is_right
                && !world
                    .audit
                    .exempts(Exemption::HomeForgotten, self.set_back.contains(volume))
            {
                return Err(format!(
                    "n{} has {} writes to {volume}, which don't continue the {} flushed ones",
                    index + 1,
                    writes.len(),
                    flushed.len()
                ));
            }
            if !is_deposed {
                if writes != flushed {
                    self.set_back.remove(volume);
                }
                (*before, *flushed) = (header.clone(), writes.clone());
            }
        }
        // Outside of its mirror, a volume may be restored from a copy.
        for replica in machine.disk.replicas.values() {
            self.flushed.retain(|volume, (before, _)| {
                replica.header.stamp < before.stamp || replica.header.volumes.contains_key(volume)
            });
        }
        Ok(())
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let managers = world
            .running()
            .into_iter()
            .filter(|one| world.accepts_orders(*one))
            .count();
        for (index, machine) in world.machines.iter().enumerate() {
            for (image, _) in machine
                .helpers
                .iter()
                .filter(|(_, helper)| !helper.attached.is_empty())
            {
                let all = world
                    .machines
                    .iter()
                    .filter_map(|other| other.disk.replicas.get(image));
                let count = all
                    .filter(|other| other.files == machine.disk.replicas[image].files)
                    .count();
                // Managers take no data from a worker.
                let is_stranded = self.was_alone.get(&(index, image.clone())) == Some(&true);
                if count < managers.min(REPLICAS)
                    && !world.audit.exempts(Exemption::DataOfWorker, is_stranded)
                {
                    return Err(format!(
                        "only {count} machines have the writes of n{} to {image}",
                        index + 1
                    ));
                }
            }
        }
        Ok(())
    }
}
