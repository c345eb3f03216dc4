//! Copies that the home stores as snapshots: while the cluster has older nodes, or for a keeper without room for a standby.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use futures_util::future::join_all;
use shoal_api_types::{jobs::Purpose, repository::Repository};
use shoal_membership::NodeId;
use shoal_scheduler::volume::{CopyFailure, SnapshotJob, SnapshotResult, SnapshotWork};

use super::{Copying, note_damage};
use crate::{
    care::Care,
    files::{Fingerprint, SPARE_BYTES},
    locked,
    machine::Machine,
    repository,
    snapshots::{
        capturing::Target,
        keeping::{self, Kept},
        pausing::ReservedVolumes,
        restic::{Restic, Run},
    },
    standbys::origin,
    wire::{self, Request},
};

/// After this time, the fingerprint of files that no longer change is certain.
const SETTLE: Duration = Duration::from_secs(3);

/// For each slot and keeper: the id of the last snapshot, and the files that it has.
#[derive(Default)]
pub(crate) struct Stored(Mutex<BTreeMap<(String, NodeId), (String, Fingerprint)>>);

/// A keeper that needs a new snapshot.
struct Keeper {
    node: NodeId,
    repository: Repository,
    kept: Kept,
    /// The id of its snapshot that the cluster has recorded.
    previous: Option<String>,
}

/// `name`: that of the repositories.
pub(super) async fn take(
    copying: &Copying,
    subject: &ReservedVolumes<'_>,
    name: &str,
    jobs: &[SnapshotJob],
    care: &Care,
    purpose: Option<Purpose>,
) -> Result<Vec<SnapshotResult>, CopyFailure> {
    let machine = &*copying.machine;
    let (job, mut now) = (&jobs[0], subject.fingerprint().await?);
    locked(&copying.stored.0).retain(|(slot, _), _| *slot != job.slot || purpose.is_none());
    if now.hash.is_none() && subject.writers().await?.is_empty() {
        tokio::time::sleep(SETTLE).await;
        now = subject.fingerprint().await?;
    }
    if subject.lacks_engine && now.hash.is_none() {
        return Err(CopyFailure::interruption(
            "files are changing, and the container engine does not answer".to_owned(),
        ));
    }
    let keepers = join_all(jobs.iter().map(|job| get_ready(copying, name, job, &now))).await;

    let mut results = Vec::from_iter(
        keepers
            .iter()
            .map(|keeper| keeper.as_ref().map(|_| None).map_err(Clone::clone)),
    );
    let waiting = Vec::from_iter(
        keepers
            .iter()
            .enumerate()
            .filter_map(|(index, keeper)| Some((index, keeper.as_ref().ok()?.as_ref()?))),
    );
    if waiting.is_empty() {
        return Ok(results);
    }
    let mut targets = Vec::from_iter(waiting.iter().map(|(_, keeper)| {
        Target::new(Restic(machine, &keeper.repository), keeper.kept.is_damaged)
    }));
    let data = job.volumes.iter().map(|one| one.volume.first_used_at).min();
    let mut tags = vec![format!("{}={}", keeping::DATA, data.unwrap_or(0))];
    tags.extend(origin::tag(&now));
    if care.pause_max.is_zero()
        && crate::standbys::rounds::pause_of_dump(machine, job).is_some()
        && !subject.writers().await?.is_empty()
    {
        tags.push(keeping::ONLY_DUMP.to_owned());
    }
    tags.extend(purpose.map(keeping::tag_of));

    let captured = subject.capture_all(&mut targets, care, &tags).await;

    for ((index, keeper), target) in waiting.into_iter().zip(targets) {
        let stored = captured
            .clone()
            .and_then(|files| Ok((target.stored?, files)));
        note_damage(machine, keeper.node, name, target.is_damaged).await;
        keeper
            .tidy(
                machine,
                name,
                stored.as_ref().ok().map(|(id, _)| id.clone()),
            )
            .await;
        results[index] = stored.map(|(id, files)| {
            let snapshot = format!("{name}/{id}");
            locked(&copying.stored.0).insert((job.slot.clone(), keeper.node), (id, files));
            Some(snapshot)
        });
    }
    Ok(results)
}

/// `None`: the job's keeper has these files already.
async fn get_ready(
    copying: &Copying,
    name: &str,
    job: &SnapshotJob,
    now: &Fingerprint,
) -> Result<Option<Keeper>, CopyFailure> {
    let machine = &*copying.machine;
    let SnapshotWork::Take {
        keeper: node,
        ref previous,
        ..
    } = job.work
    else {
        return Ok(None);
    };
    let kept = wire::ask::<Kept>(
        machine,
        node,
        &Request::Kept {
            repository: name.to_owned(),
        },
    )
    .await?;
    let previous = previous
        .as_ref()
        .and_then(|snapshot| repository::split(snapshot).ok());
    let previous = previous
        .map(|(_, id)| id.to_owned())
        .filter(|id| kept.ids.contains(id));
    let last = locked(&copying.stored.0)
        .get(&(job.slot.clone(), node))
        .cloned();
    if last.is_some_and(|(id, then)| Some(id) == previous && then.is_same_as(now)) {
        return Ok(None);
    }
    let (repository, needed) = (
        machine.copies_on(node, name)?,
        now.bytes.saturating_add(SPARE_BYTES),
    );
    // Compression may make the files fit, but a disk that fills up would harm the keeper's own tasks.
    if !kept.exists && kept.free_bytes < needed {
        let (keeper, free, needed) = (
            machine.name_of(node),
            kept.free_bytes >> 20,
            needed.div_ceil(1 << 20),
        );
        return Err(CopyFailure::lasting(format!(
            "{keeper} has {free} MiB free on its disk, but needs {needed} MiB"
        )));
    }
    Restic(machine, &repository)
        .trim_cache(kept.ids.clone())
        .await;
    if !kept.exists {
        Restic(machine, &repository).run(Run::of(["init"])).await?;
    }
    Ok(Some(Keeper {
        node,
        repository,
        kept,
        previous,
    }))
}

impl Keeper {
    /// Lets the keeper delete old snapshots, or end its repair. `new`: the id of the new snapshot, if there is one.
    async fn tidy(&self, machine: &Machine, name: &str, new: Option<String>) {
        let repository = name.to_owned();
        let request = match new {
            Some(snapshot) if self.kept.is_damaged => Request::Repaired {
                repository,
                snapshot,
            },
            new => Request::Tidy {
                repository,
                needed: self.previous.iter().cloned().chain(new).collect(),
                is_full: self.kept.free_bytes < 4 * SPARE_BYTES,
            },
        };
        if let Err(failure) = wire::ask::<()>(machine, self.node, &request).await
            && !failure.is_interruption
        {
            tracing::warn!(repository = %name, keeper = %machine.name_of(self.node), error = %failure.reason, "can't delete the old snapshots of a slot");
        }
    }
}
