//! The data in volumes: tasks write to it, and agents copy it to other machines.
//!
//! A copy trusts its peer: it does not check whether tasks still write. So a mistake of the peer loses a write.

use shoal_scheduler::{
    peer::{Input, VolumeCopy},
    recovery::FileState,
    task::TaskId,
    volume::{CopyFailure, CopyNews, MovedVolume},
};

use super::World;
use crate::{Contents, event::EventKind, machine::Origin, runtime::between};

impl World {
    /// Lets all running tasks write to their volumes, if their disks have room.
    pub(crate) fn write_everywhere(&mut self) {
        for index in 0..self.machines.len() {
            let machine = &self.machines[index];
            let running = machine
                .tasks
                .values()
                .filter(|task| task.is_running && !machine.disk.is_full);
            for task in Vec::from_iter(running.map(|task| task.report.id)) {
                self.write_data(index, task);
            }
        }
    }

    /// Lets a task write to its volumes.
    pub(super) fn write_data(&mut self, index: usize, id: TaskId) {
        let spec = self.machines[index]
            .tasks
            .get(&id)
            .map(|task| task.spec.clone());
        let mounts = spec.iter().flat_map(|spec| &spec.container().mounts);
        for mount in mounts.filter(|mount| mount.is_local_data()) {
            if !self.mirror_write(index, &mount.source, id) {
                continue;
            }
            let now = self.wall_seconds(index);
            let contents = self.machines[index]
                .contents
                .entry(mount.source.clone())
                .or_default();
            contents.writes.push(id);
            (contents.copy_of, contents.changed_at) = (None, now);
        }
    }

    pub(super) fn wall_seconds(&self, index: usize) -> u64 {
        self.machines[index].clock.at(self.now).wall.as_secs()
    }

    pub(super) fn begin_copy(&mut self, index: usize, copy: Box<VolumeCopy>) {
        let machine = &mut self.machines[index];
        machine.copying = Some(copy.ticket);
        let time = between(&self.runtime.copy, &mut machine.rng);
        let time = if copy.is_last { time / 10 } else { time };
        self.schedule(time, index, EventKind::Copied(copy));
    }

    pub(super) fn finish_copy(&mut self, index: usize, copy: &VolumeCopy) {
        let ticket = copy.ticket;
        if self.machines[index].copying == Some(ticket) {
            let news = self
                .copy(index, copy)
                .map_or_else(CopyNews::Failed, |()| CopyNews::Done);
            self.input(index, Input::Copy { ticket, news });
        }
    }

    fn copy(&mut self, from: usize, copy: &VolumeCopy) -> Result<(), CopyFailure> {
        let broken = || CopyFailure::interruption("the connection broke".to_owned());
        let to = self.indexes.get(&copy.to).copied();
        let to = to.filter(|to| self.machines[*to].peer.is_some() && !self.links.is_cut(from, *to));
        let to = to.ok_or_else(broken)?;
        if self.machines[to].disk.is_full {
            return Err(CopyFailure::lasting("the disk is full".to_owned()));
        }
        for volume in &copy.volumes {
            let (name, source) = (&volume.name, &self.machines[from]);
            let (Some(creator), Some(contents)) =
                (source.volumes.get(name), source.contents.get(name))
            else {
                return Err(CopyFailure::lasting(format!("volume {name} is missing")));
            };
            let creator = creator.clone();
            let contents = Contents::arrived(
                contents.writes.clone(),
                (volume.first_used_at, Origin::Sent),
                self.wall_seconds(to),
            );
            let target = &mut self.machines[to];
            if target.contents.get(name).is_some_and(|there| {
                let is_same_data = there.copy_of == contents.copy_of;
                there.origin != Origin::Mirrored && !there.holding().yields_to_move(is_same_data)
            }) {
                return Err(CopyFailure::lasting(format!(
                    "volume {name} has other data"
                )));
            }
            if copy.is_last {
                target.moved_here.insert(name.clone());
                target.volumes.insert(name.clone(), creator);
                target.contents.insert(name.clone(), contents);
            }
        }
        // The copies may be in place although the answer is lost.
        match self.links.is_cut(to, from) {
            true => Err(broken()),
            false => Ok(()),
        }
    }

    pub(super) fn mark_outdated(&mut self, index: usize, volumes: &[MovedVolume], origin: Origin) {
        let at = self.wall_seconds(index);
        for volume in volumes {
            if let Some(contents) = self.machines[index].contents.get_mut(&volume.name) {
                (contents.copy_of, contents.origin) = (Some(volume.first_used_at), origin);
                contents.marked = FileState {
                    at,
                    ..contents.state()
                };
            }
        }
    }
}
