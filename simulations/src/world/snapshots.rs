//! The snapshots of volumes: agents store them on other machines, restore them, and set replaced data aside.
//!
//! Like a copy, this work trusts the peer. A restore does not check whether the snapshot is the newest one.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use shoal_membership::NodeId;
use shoal_scheduler::{
    peer::{Input, Ticket},
    recovery::{Finding, Holding, KeptRound, LEFT_BEHIND, RoundCost},
    spec::{Copies, ServiceSpec},
    volume::{CopyFailure, SnapshotJob, SnapshotResult, SnapshotWork},
};

use super::World;
use crate::{Contents, audit::TakenCopy, event::EventKind, machine::Origin, runtime::between};

/// That of an app with some megabytes of changing files.
const COST: RoundCost = RoundCost {
    processor: Duration::from_millis(50),
    bytes: 1 << 20,
};
/// A standby remembers so many earlier rounds.
const ANCESTORS_MAX: usize = 17;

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
            SnapshotWork::Take { settings, .. } if self.pauses_too_long(index, job, settings) => {
                Err(self.end_long_pause(index, job))
            }
            SnapshotWork::Take {
                keeper, previous, ..
            } => self.take_snapshot(index, job, (keeper, previous.as_ref()), at_start),
            SnapshotWork::Restore { snapshot, .. } if snapshot == LEFT_BEHIND => {
                self.use_left_files(index, job)
            }
            SnapshotWork::Restore { keeper, snapshot } => {
                self.restore(index, job, keeper, snapshot)
            }
            SnapshotWork::SetAside => self.set_aside(index, job),
        };
        if let (SnapshotWork::Take { .. }, Ok(_), Some(peer)) =
            (&job.work, &result, &mut self.machines[index].peer)
        {
            peer.report_finding(Finding::Cost(job.slot.clone(), COST));
        }
        self.input(index, Input::Snapshot { ticket, result });
    }

    fn pauses_too_long(&self, index: usize, job: &SnapshotJob, settings: &Copies) -> bool {
        let machine = &self.machines[index];
        let running = machine.tasks.values().filter(|task| task.is_running);
        let mut mounts = running.flat_map(|task| &task.spec.container().mounts);
        machine.pauses_too_long
            && !settings.pause_max.is_zero()
            && mounts.any(|mount| (job.volumes.iter()).any(|one| one.volume.name == mount.source))
    }

    /// The jobs of a round share their pause, so the last one tells of it.
    fn end_long_pause(&mut self, index: usize, job: &SnapshotJob) -> CopyFailure {
        let machine = &mut self.machines[index];
        if let Some(peer) = (machine.peer.as_mut()).filter(|_| machine.snapshot_jobs.is_empty()) {
            machine.long_pauses += 1;
            peer.report_finding(Finding::PausedTooLong(job.slot.clone()));
        }
        CopyFailure::lasting("the pause is too short".to_owned())
    }

    /// Tells an agent which rounds its machine keeps.
    pub(super) fn report_rounds(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let Some(peer) = machine.peer.as_mut().filter(|_| !machine.rounds.is_empty()) else {
            return;
        };
        for (slot, (_, round)) in &machine.rounds {
            peer.report_finding(Finding::Kept(slot.clone(), round.clone()));
        }
        self.schedule(Duration::ZERO, index, EventKind::Arrive(Input::Tick));
    }

    /// A real keeper refuses the rounds of a former home. Here, they only descend from nothing.
    fn keep_round(&mut self, (maker, keeper): (usize, usize), slot: &str, snapshot: String) {
        let taken_at = self.machines[maker].clock.at(self.now).wall;
        let rounds = &mut self.machines[keeper].rounds;
        let parent = rounds.remove(slot).filter(|(other, _)| *other == maker);
        let ancestors = (parent.into_iter())
            .flat_map(|(_, one)| [one.snapshot].into_iter().chain(one.ancestors));
        let round = KeptRound {
            snapshot,
            ancestors: ancestors.take(ANCESTORS_MAX).collect(),
            taken_at,
        };
        rounds.insert(slot.to_owned(), (maker, round));
        self.report_rounds(keeper);
    }

    fn use_left_files(&mut self, index: usize, job: &SnapshotJob) -> SnapshotResult {
        let data = self.contents_of(index, job);
        if data.len() < job.volumes.len() || data.values().any(|one| one.holding() != Holding::Left)
        {
            return Err(CopyFailure::lasting("the files have changed".to_owned()));
        }
        Ok(self.machines[index].set_aside.clone())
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
        if self.machines[keeper].refuses_rounds {
            return Err(CopyFailure::interruption(
                "it is still preparing its standby".to_owned(),
            ));
        }
        let name = self.store_snapshot(keeper, data)?;
        self.keep_round((index, keeper), &job.slot, name.clone());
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
        let will_replace = job.work != SnapshotWork::SetAside;
        data.retain(|_, contents| contents.holding().must_be_saved(will_replace));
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
        let (aside, now) = (self.set_aside(index, job)?, self.wall_seconds(index));
        let machine = &mut self.machines[index];
        for volume in job.volumes.iter().map(|one| &one.volume) {
            let writes = data.remove(&volume.name).unwrap_or_default().writes;
            let contents = Contents::arrived(writes, (volume.first_used_at, Origin::Saved), now);
            machine.moved_here.remove(&volume.name);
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
