//! A home's rounds: the regular ones, and those of a move.

use std::{
    collections::BTreeMap,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use shoal_membership::NodeId;
use shoal_scheduler::{
    peer::VolumeCopy,
    volume::{CopyFailure, SnapshotJob, SnapshotResult, SnapshotWork, short_id},
};
use shoal_standby::{Pass, Round};
use tokio::time::{sleep, timeout};

use super::{Standbys, mirror_snapshot::MirrorSnapshot, promoting::Descent, session::Session};
use crate::{
    care::Care,
    locked,
    machine::Machine,
    snapshots::pausing::{ReservedVolumes, long_pause, restarted},
    wire::RoundOffer,
};

/// After a pass that has read less than this, or took less than this time, the last one will be short, too.
const SHORT: (u64, Duration) = (8 << 20, Duration::from_secs(2));
const PASSES_MAX: usize = 4;
/// After this time, the versions of files that no longer change are certain.
const SETTLE: Duration = Duration::from_secs(3);
const WAIT_MAX: Duration = Duration::from_secs(120);

impl Session<'_> {
    /// Sends most changes while the tasks run. If the files hold still, the last pass shows that, and no pause is needed.
    pub(crate) async fn catch_up(&mut self) -> Result<(), CopyFailure> {
        for _ in 0..PASSES_MAX {
            let (began, found) = (Instant::now(), self.pass(Pass::Ahead).await?);
            if !found.has_changes
                || (found.fingerprint.is_none()
                    && (found.bytes_read < SHORT.0 || began.elapsed() < SHORT.1))
            {
                break;
            }
        }
        Ok(())
    }
}

impl<'a> ReservedVolumes<'a> {
    /// Also returns for each keeper whether it has room. `is_patient`: see [`RoundOffer`].
    async fn connect(
        &self,
        standbys: &'a Standbys,
        (name, data): (&str, u64),
        keepers: &[NodeId],
        rate: u64,
        is_patient: bool,
    ) -> Result<(Session<'a>, Vec<Result<bool, CopyFailure>>), CopyFailure> {
        let Descent { round, aliases } = Descent::of(&self.snapshots.machine, super::slot_of(name));
        let mut session =
            Session::new(&self.snapshots.machine, name, self.volumes.clone(), aliases);
        session.baselines = Some(&standbys.baselines);
        if self.is_moving {
            session.exclusions.clear();
        }
        let may_move = self
            .snapshots
            .machine
            .has_planned_work(super::slot_of(name));
        for exclusions in session.exclusions.values_mut() {
            exclusions.spares_copies = may_move;
        }
        let offer = RoundOffer {
            name: name.to_owned(),
            bytes: session.bytes(keepers).await?,
            data,
            continues: round,
            is_patient,
            is_awaited: self.is_awaited,
        };
        let welcomes = session.connect(keepers, &offer, rate).await;
        Ok((session, welcomes))
    }

    /// Makes the last pass of a session that has caught up. Returns whether all files are from one moment.
    pub(crate) async fn complete(
        &self,
        session: &mut Session<'_>,
        limit: Duration,
    ) -> Result<bool, CopyFailure> {
        let must_meet = self.seat.is_some() && !limit.is_zero();
        // The tasks of an update are about to start here again.
        let service = super::slot_of(&session.name)
            .rsplit_once('.')
            .unwrap_or_default()
            .0;
        let may_settle = !must_meet
            && !self.is_awaited
            && !self.snapshots.machine.is_stopped_for_snapshot(service);
        if may_settle && session.outcome.has_changes && self.writers().await?.is_empty() {
            // A former home can then tell that it has nothing newer than this round.
            sleep(SETTLE).await;
            session.pass(Pass::Whole).await?;
            session.pass(Pass::Whole).await?;
        }
        if !must_meet && !session.outcome.has_changes {
            return Ok(true);
        }
        if self.lacks_engine {
            return Err(CopyFailure::interruption(
                "files are changing, and the container engine does not answer".to_owned(),
            ));
        }

        if let Some(frozen) = self
            .frozen(!must_meet && !session.outcome.spans_devices)
            .await
        {
            let passed = session
                .pass_through(frozen.volumes.clone(), Pass::Uncertain)
                .await;
            let _ = tokio::task::spawn_blocking(move || drop(frozen)).await;
            return passed.map(|_| true);
        }
        if limit.is_zero() {
            return session.pass(Pass::Whole).await.map(|_| false);
        }
        if let Some(snapshot) = MirrorSnapshot::prepare(self, &session.outcome) {
            match snapshot.take(limit).await {
                Ok(top) => return snapshot.send(&top, session).await.map(|()| true),
                Err(failure) if must_meet || *locked(&self.paused_for) >= limit => {
                    return Err(failure);
                }
                Err(failure) => {
                    tracing::warn!(error = %failure.reason, "a mirrored app is paused for a whole pass")
                }
            }
        }
        // Only many changes need that folder.
        let paused = Pass::Paused(
            self.snapshots
                .machine
                .scratch_folder()
                .unwrap_or_else(|_| self.snapshots.machine.data_dir.clone()),
        );
        let passed = self
            .while_paused(limit, async { timeout(limit, session.pass(paused)).await })
            .await?;
        passed
            .ok_or_else(restarted)?
            .map_err(|_| long_pause(limit))?
            .map(|_| true)
    }

    /// Sends most changes to the keepers of these jobs, without a pause. Their next round builds on that.
    pub(crate) async fn send_ahead(
        &self,
        standbys: &'a Standbys,
        name: &str,
        jobs: &[SnapshotJob],
        care: &Care,
    ) -> Result<(), CopyFailure> {
        let keepers = Vec::from_iter(recorded_copies(jobs).into_keys());
        let (mut session, _) = self
            .connect(
                standbys,
                (name, data_of(jobs)),
                &keepers,
                care.rate_max,
                true,
            )
            .await?;
        if !session.keepers().is_empty() {
            session.catch_up().await?;
        }
        session.finish(None).await;
        Ok(())
    }

    /// Makes a round for the keepers of these jobs. The result lacks those that have no room for a standby. `is_wanted`: even
    /// if nothing has changed.
    pub(crate) async fn round(
        &self,
        standbys: &'a Standbys,
        name: &str,
        jobs: &[SnapshotJob],
        care: &Care,
        is_wanted: bool,
    ) -> Result<BTreeMap<NodeId, SnapshotResult>, CopyFailure> {
        let (recorded, data) = (recorded_copies(jobs), data_of(jobs));
        let keepers = Vec::from_iter(recorded.keys().copied());
        let (mut session, welcomes) = self
            .connect(standbys, (name, data), &keepers, care.rate_max, false)
            .await?;
        session.recorded = recorded
            .values()
            .flatten()
            .map(|copy| short_id(copy))
            .collect();
        let mut results = BTreeMap::from_iter(
            keepers
                .into_iter()
                .zip(welcomes)
                .filter_map(|(node, welcome)| Some((node, Err(welcome.err()?)))),
        );
        if !session.keepers().is_empty() {
            session.catch_up().await?;
        }
        let is_recorded = |(node, round): &(NodeId, Option<Round>)| {
            round.as_ref().is_some_and(|round| {
                !round.has_only_dump && recorded[node] == Some(format!("{name}/{}", round.id))
            })
        };
        let mut round = None;
        if session
            .keepers()
            .iter()
            .any(|keeper| is_wanted || session.outcome.has_changes || !is_recorded(keeper))
        {
            if let Some(command) = &care.before {
                self.run_command(command).await?;
                session.catch_up().await?;
            }
            let is_consistent = self.complete(&mut session, care.pause_max).await?;
            round.insert(session.new_round(data)).has_only_dump =
                !is_consistent && pause_of_dump(&self.snapshots.machine, &jobs[0]).is_some();
        }
        // A disk may have gone in the middle.
        if !self.are_in_place().await? {
            return Err(restarted());
        }
        let is_new = round.is_some();
        *locked(&self.last_round) = Some((session.cost(), session.outcome.fingerprint));
        results.extend(session.finish(round).await.into_iter().map(|(node, id)| {
            (
                node,
                id.map(|id| is_new.then_some(format!("{name}/{}", id?))),
            )
        }));
        Ok(results)
    }
}

/// The keepers of some jobs, each with the copy that the cluster has recorded for it.
fn recorded_copies(jobs: &[SnapshotJob]) -> BTreeMap<NodeId, Option<String>> {
    jobs.iter()
        .filter_map(|job| match &job.work {
            SnapshotWork::Take {
                keeper, previous, ..
            } => Some((*keeper, previous.clone())),
            _ => None,
        })
        .collect()
}

/// See [`Round::data`].
fn data_of(jobs: &[SnapshotJob]) -> u64 {
    jobs.iter()
        .flat_map(|job| &job.volumes)
        .map(|one| one.volume.first_used_at)
        .min()
        .unwrap_or(0)
}

/// The longest pause, if the volumes have a command that dumps their data.
pub(crate) fn pause_of_dump(machine: &Machine, job: &SnapshotJob) -> Option<Duration> {
    let view = machine.view.borrow();
    let mut specs = view.services.values().map(|one| &one.spec).filter(|spec| {
        job.volumes
            .iter()
            .any(|one| one.volume.service == spec.name)
    });
    specs
        .find_map(|spec| spec.copies().filter(|copies| copies.before.is_some()))
        .map(|copies| copies.pause_max)
}

/// The name of the standby that the target of a move keeps of its volumes.
pub(crate) fn standby_for(machine: &Machine, copy: &VolumeCopy) -> Option<String> {
    let (view, data) = (machine.view.borrow().clone(), machine.data.borrow().clone());
    let slot = machine
        .overview
        .borrow()
        .copied
        .iter()
        .find(|one| {
            one.home == view.this_node.to_string()
                && copy
                    .volumes
                    .iter()
                    .all(|moved| one.volumes.contains(&moved.name))
        })?
        .name
        .clone();
    let kept = view
        .copies
        .iter()
        .flat_map(|one| &one.kept)
        .filter(|one| one.node == copy.to && machine.uses_standbys());
    kept.filter_map(|one| data.repositories.get(&one.id))
        .find(|name| super::slot_of(name) == slot)
        .cloned()
}

/// What a round for a move has achieved.
pub(crate) enum Moved {
    NoRoom,
    Mostly,
    /// With the id of the round.
    Wholly(String),
}

pub(crate) async fn for_move(
    standbys: &Standbys,
    name: &str,
    copy: &VolumeCopy,
    tell_progress: &(impl Fn(u64, u64) + Sync),
) -> Result<Moved, CopyFailure> {
    let mut subject = ReservedVolumes::reserve(
        &standbys.snapshots,
        &Vec::from_iter(copy.volumes.iter().map(|one| one.name.clone())),
        WAIT_MAX,
    )
    .await?;
    (subject.is_moving, subject.is_awaited) = (true, copy.is_last);
    let data = copy
        .volumes
        .iter()
        .map(|one| one.first_used_at)
        .min()
        .unwrap_or(0);
    let (mut session, mut welcomes) = subject
        .connect(
            standbys,
            (name, data),
            &[copy.to],
            copy.rate_max,
            !copy.is_last,
        )
        .await?;
    if !welcomes.remove(0)? {
        return Ok(Moved::NoRoom);
    }
    if copy.is_last {
        session.pass(Pass::Whole).await?;
        let round = subject
            .are_in_place()
            .await?
            .then(|| session.new_round(data))
            .ok_or_else(restarted)?;
        return Ok(Moved::Wholly(
            session.finish_one(Some(round)).await?.unwrap_or_default(),
        ));
    }
    let (progress, bytes) = (session.progress.clone(), session.bytes(&[]).await?);
    let telling = async {
        loop {
            tell_progress(progress.load(Relaxed).min(bytes), bytes);
            sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        caught_up = async { session.pass(Pass::Whole).await?; session.catch_up().await } => caught_up?,
        () = telling => {}
    }
    session.finish_one(None).await.map(|_| Moved::Mostly)
}
