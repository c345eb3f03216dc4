//! The snapshots of volumes: agents store them on other machines, restore them, and set replaced data aside.
//!
//! Like a copy, this work trusts the peer. A restore does not check whether the snapshot is the newest one.

use std::{collections::BTreeMap, sync::Arc};

use shoal_membership::NodeId;
use shoal_scheduler::{
    peer::{Input, Ticket},
    spec::ServiceSpec,
    volume::{CopyFailure, SnapshotJob, SnapshotResult, SnapshotWork},
};

use super::World;
use crate::{Contents, audit::TakenCopy, event::EventKind, machine::Origin, runtime::between};

impl World {
    pub(super) fn begin_snapshot(&mut self, index: usize, ticket: Ticket, job: Box<SnapshotJob>) {
        let data = self.contents_of(index, &job);
        let machine = &mut self.machines[index];
        machine.snapshot_jobs.insert(ticket, data);
        let time = between(&self.runtime.copy, &mut machine.rng);
        self.schedule(time, index, EventKind::Snapshot(ticket, job));
    }

    pub(super) fn cancel_snapshot(&mut self, index: usize, ticket: Ticket) {
        self.machines[index].snapshot_jobs.remove(&ticket);
    }

    pub(super) fn finish_snapshot(&mut self, index: usize, ticket: Ticket, job: &SnapshotJob) {
        let Some(at_start) = self.machines[index].snapshot_jobs.remove(&ticket) else {
            return;
        };
        let result = match &job.work {
            SnapshotWork::Take {
                keeper, previous, ..
            } => self.take_snapshot(index, job, (keeper, previous.as_ref()), at_start),
            SnapshotWork::Restore { keeper, snapshot } => {
                self.restore(index, job, keeper, snapshot)
            }
            SnapshotWork::SetAside => self.set_aside(index, job),
        };
        self.input(index, Input::Snapshot { ticket, result });
    }

    pub(super) fn reach(&self, from: usize, node: &NodeId) -> Result<usize, CopyFailure> {
        let is_linked = |to: usize| !self.links.is_cut(from, to) && !self.links.is_cut(to, from);
        let to = self.indexes.get(node).copied();
        let to =
            to.filter(|to| self.machines[*to].peer.is_some() && (*to == from || is_linked(*to)));
        to.ok_or_else(|| CopyFailure::interruption("the connection broke".to_owned()))
    }

    fn contents_of(&self, index: usize, job: &SnapshotJob) -> BTreeMap<String, Contents> {
        let names = job.volumes.iter().map(|one| &one.volume.name);
        let found = names
            .filter_map(|name| self.machines[index].contents.get_key_value(name))
            .filter(|(_, data)| data.origin != Origin::Mirrored);
        found
            .map(|(name, data)| (name.clone(), data.clone()))
            .collect()
    }

    pub(super) fn store_snapshot(
        &mut self,
        index: usize,
        data: BTreeMap<String, Contents>,
    ) -> Result<String, CopyFailure> {
        let machine = &mut self.machines[index];
        if machine.disk.is_full {
            return Err(CopyFailure::lasting("the disk is full".to_owned()));
        }
        let name = format!("n{}s{}", index + 1, machine.snapshots.len());
        machine.snapshots.insert(name.clone(), data);
        Ok(name)
    }

    fn take_snapshot(
        &mut self,
        index: usize,
        job: &SnapshotJob,
        (keeper_node, previous): (&NodeId, Option<&String>),
        at_start: BTreeMap<String, Contents>,
    ) -> SnapshotResult {
        let (keeper, data) = (
            self.reach(index, keeper_node)?,
            self.contents_of(index, job),
        );
        if data.len() < job.volumes.len() {
            return Err(CopyFailure::lasting("a volume is missing".to_owned()));
        }
        if previous.and_then(|name| self.machines[keeper].snapshots.get(name)) == Some(&data) {
            return Ok(None);
        }
        let name = self.store_snapshot(keeper, data)?;
        let at = self.now();
        tracing::debug!(name, slot = job.slot, "a copy is stored");
        let copies = at_start.into_iter().map(|(volume, data)| TakenCopy {
            volume,
            writes: data.writes,
            maker: index,
            keeper,
            keeper_node: *keeper_node,
            at,
        });
        self.audit.copies.extend(copies);
        Ok(Some(name))
    }

    fn set_aside(&mut self, index: usize, job: &SnapshotJob) -> SnapshotResult {
        let mut data = self.contents_of(index, job);
        data.retain(
            |_, contents| match contents.copy_of.map(|_| contents.origin) {
                None | Some(Origin::Sent) => true,
                Some(Origin::Left) => job.work != SnapshotWork::SetAside,
                Some(Origin::Saved | Origin::Mirrored) => false,
            },
        );
        data.retain(|name, _| {
            self.machines[index]
                .helpers
                .values()
                .all(|helper| !helper.attached.contains(name))
        });
        let tasks = self.machines[index].tasks.values();
        let mut mounts = tasks
            .filter(|task| task.is_running || task.is_frozen())
            .flat_map(|task| &task.spec.container().mounts);
        if mounts.any(|mount| mount.is_local_data() && data.contains_key(&mount.source)) {
            return Err(CopyFailure::interruption(
                "a container uses the volume".to_owned(),
            ));
        }
        if !data.is_empty() {
            self.machines[index].set_aside = Some(self.store_snapshot(index, data)?);
            let volumes: Vec<_> = job.volumes.iter().map(|one| one.volume.clone()).collect();
            self.mark_outdated(index, &volumes, Origin::Saved);
        }
        Ok(self.machines[index].set_aside.clone())
    }

    pub(super) fn restore(
        &mut self,
        index: usize,
        job: &SnapshotJob,
        keeper: &NodeId,
        snapshot: &str,
    ) -> SnapshotResult {
        let data = self.machines[self.reach(index, keeper)?]
            .snapshots
            .get(snapshot)
            .cloned();
        let data = data.filter(|_| !self.machines[index].disk.is_full);
        let mut data = data.ok_or_else(|| {
            CopyFailure::lasting("the snapshot is gone, or the disk is full".to_owned())
        })?;
        let aside = self.set_aside(index, job)?;
        let machine = &mut self.machines[index];
        for volume in job.volumes.iter().map(|one| &one.volume) {
            let contents = Contents {
                copy_of: Some(volume.first_used_at),
                origin: Origin::Saved,
                ..data.remove(&volume.name).unwrap_or_default()
            };
            let creator = ServiceSpec {
                name: volume.service.clone(),
                ..ServiceSpec::default()
            };
            machine
                .volumes
                .insert(volume.name.clone(), Arc::new(creator));
            machine.contents.insert(volume.name.clone(), contents);
        }
        Ok(aside)
    }
}
