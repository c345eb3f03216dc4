//! The jobs for the operations of apps: snapshots before a change, and restores that users have ordered.

use std::collections::BTreeMap;

use shoal_scheduler::{
    app::{AppJob, DataSnapshot, JobOutput, JobResult, Part},
    peer::{Input, Ticket},
    recovery::Step,
    volume::{CopyFailure, SnapshotJob, SnapshotWork, saved_volumes},
};

use super::World;
use crate::{event::EventKind, runtime::between};

impl World {
    pub(super) fn begin_app_jobs(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let Some(peer) = &mut machine.peer else {
            return;
        };
        let wanted = Vec::from_iter(peer.app_jobs().map(|(ticket, _)| (machine.life, ticket)));
        let before = std::mem::replace(&mut machine.app_jobs, wanted.clone());
        for (_, ticket) in wanted.into_iter().filter(|job| !before.contains(job)) {
            let time = between(&self.runtime.copy, &mut self.machines[index].rng);
            self.schedule(time, index, EventKind::AppJob(ticket));
        }
    }

    pub(super) fn finish_app_job(&mut self, index: usize, ticket: Ticket) {
        let job = self.machines[index]
            .peer
            .as_mut()
            .and_then(|peer| Some(peer.app_jobs().find(|job| job.0 == ticket)?.1.clone()));
        let result = match job {
            None => return,
            Some(AppJob::Snapshot(services)) => self.snapshot_app(index, &services),
            Some(AppJob::Fetch(part)) => self.fetch_part(index, part),
            Some(AppJob::Place(part)) => self.place_part(index, &part),
            Some(_) => Ok(JobOutput::Done),
        };
        if let Some(peer) = &mut self.machines[index].peer {
            peer.finish_app_job(ticket, result);
        }
        self.input(index, Input::Tick);
    }

    fn reach_engine(&self, from: usize, node: &str) -> Result<usize, CopyFailure> {
        let node = node
            .parse()
            .map_err(|_| CopyFailure::lasting("there is no such node".to_owned()))?;
        Some(self.reach(from, &node)?)
            .filter(|to| !self.machines[*to].has_lost_engine())
            .ok_or_else(|| CopyFailure::interruption("the engine does not answer".to_owned()))
    }

    /// Two other machines get each snapshot, or else its home.
    fn snapshot_app(&mut self, index: usize, services: &[String]) -> JobResult {
        let peer = self.machines[index]
            .peer
            .as_mut()
            .expect("its agent has the job");
        let (view, mut overview, mut made) = (peer.view(), peer.data_overview(), Vec::new());
        overview.retain(|id| {
            view.services
                .get(id)
                .is_some_and(|one| services.contains(&one.spec.name))
        });
        for copied in overview.copied {
            let home = self.reach_engine(index, &copied.home)?;
            let mut data = self.machines[home].contents.clone();
            data.retain(|name, _| copied.volumes.contains(name));
            if !matches!(copied.step, Step::Stay | Step::Alone) || data.len() < copied.volumes.len()
            {
                return Err(CopyFailure::lasting(copied.words));
            }
            let others = view
                .nodes
                .values()
                .filter(|node| !node.is_demoted)
                .filter_map(|node| self.reach(home, &node.id).ok());
            let mut keepers = Vec::from_iter(others.filter(|keeper| *keeper != home).take(2));
            keepers.extend(keepers.is_empty().then_some(home));
            let ids = keepers
                .into_iter()
                .map(|keeper| self.store_snapshot(keeper, data.clone()))
                .collect::<Result<_, _>>()?;
            made.push(DataSnapshot::new(copied.name, ids));
        }
        for ((service, slot), node) in &view.homes {
            let spec = view.services.get(service).map(|one| &one.spec);
            let Some(spec) =
                spec.filter(|spec| services.contains(&spec.name) && spec.copies().is_none())
            else {
                continue;
            };
            let (home, volumes) = (
                self.reach_engine(index, &node.to_string())?,
                saved_volumes(spec, *slot, ""),
            );
            let mut data = self.machines[home].contents.clone();
            data.retain(|name, _| volumes.iter().any(|one| one.volume.name == *name));
            let ids = vec![self.store_snapshot(home, data)?];
            made.push(DataSnapshot::new(format!("{}.{slot}", spec.name), ids));
        }
        Ok(JobOutput::Snapshots(made))
    }

    fn fetch_part(&mut self, index: usize, mut part: Part) -> JobResult {
        let (target, mut volumes) = (self.reach_engine(index, &part.node)?, BTreeMap::new());
        for keeper in self
            .machines
            .iter()
            .filter(|one| self.reach(target, &one.id()).is_ok())
        {
            if let Some((name, data)) = part
                .ids
                .iter()
                .find_map(|id| keeper.snapshots.get_key_value(id))
            {
                part.copies.insert(keeper.id().to_string(), name.clone());
                volumes.clone_from(data);
            }
        }
        part.volumes
            .retain(|one| volumes.contains_key(&one.volume.name));
        match part.volumes.is_empty() {
            true => Err(CopyFailure::lasting(
                "no machine that is up has the snapshot".to_owned(),
            )),
            false => Ok(JobOutput::Fetched(part.into())),
        }
    }

    /// This fetches the snapshot again, which an agent does only after an interruption.
    fn place_part(&mut self, index: usize, part: &Part) -> JobResult {
        let target = self.reach_engine(index, &part.node)?;
        let mut copies = part
            .copies
            .iter()
            .filter_map(|(keeper, name)| Some((keeper.parse().ok()?, name)));
        let found = copies.find(|(keeper, name)| {
            self.reach(target, keeper)
                .is_ok_and(|at| self.machines[at].snapshots.contains_key(*name))
        });
        let (keeper, snapshot) = found.ok_or_else(|| {
            CopyFailure::interruption("no keeper of the snapshot can be reached".to_owned())
        })?;
        let job = SnapshotJob {
            slot: part.slot(),
            volumes: part.volumes.clone(),
            work: SnapshotWork::Restore {
                keeper,
                snapshot: snapshot.clone(),
            },
        };
        let aside = self.restore(target, &job, &keeper, snapshot)?;
        for name in part.names() {
            let writes = self.machines[target].contents[&name].writes.clone();
            self.audit.chosen.push((name, writes, self.now));
        }
        Ok(JobOutput::Placed(aside))
    }
}
