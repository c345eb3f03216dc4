//! Makes the copies of a slot for several keepers.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use shoal_api_types::repository::Repository;
use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::Finding,
    spec::Copies,
    volume::{CopyFailure, SnapshotJob, SnapshotResult, SnapshotWork},
};

use super::{
    capturing::Target,
    keeping::{self, Kept},
    note_damage, origin,
    pausing::{LONG_PAUSE, ReservedVolumes},
    restic::{Restic, Run},
    restoring,
};
use crate::{
    Shared,
    care::Care,
    files::{Fingerprint, SPARE_BYTES},
    locked, repository, wire,
    wire::Request,
};

/// How long a copy waits while a backup reads the same volumes.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// While new data gets more files, its first copy waits for at most this time.
const SETUP_WAIT_MAX: Duration = Duration::from_secs(30);
/// Data counts as new for this long.
const NEW_FOR: Duration = Duration::from_secs(120);
/// After this time, the fingerprint of files that no longer change is certain.
const SETTLE: Duration = Duration::from_secs(3);

/// A snapshot that has paused its tasks for as long as it may, and has failed. The next one would probably do the same.
/// So there is none for a while, unless a user allows a longer pause.
#[derive(Clone)]
pub(crate) struct LongPause {
    failure: CopyFailure,
    pause_max: Duration,
    at: Instant,
    /// This doubles with each failure.
    wait: Duration,
}

impl LongPause {
    const WAIT_MIN: Duration = Duration::from_secs(600);
    const WAIT_MAX: Duration = Duration::from_secs(6 * 3_600);
}

/// A user's request that the next copies of a slot fulfil.
pub(crate) struct Waiting {
    pub(crate) purpose: shoal_api_types::jobs::Purpose,
    pub(crate) seat: Option<crate::wire::Seat>,
    pub(crate) reply: tokio::sync::oneshot::Sender<Vec<SnapshotResult>>,
}

/// A keeper that needs a new snapshot.
struct Keeper {
    node: NodeId,
    repository: Repository,
    kept: Kept,
    /// The id of its snapshot that the cluster has recorded.
    previous: Option<String>,
}

/// `jobs` differ only in their keepers, and are not empty.
pub(super) async fn take(
    shared: &Shared,
    jobs: &[SnapshotJob],
    settings: &Copies,
) -> Vec<SnapshotResult> {
    let slot = &jobs[0].slot;
    let last = locked(&shared.long_pauses).get(slot).cloned();
    let request = locked(&shared.requests)
        .remove(slot)
        .filter(|one| !one.reply.is_closed());
    let last = last.filter(|last| last.pause_max == settings.pause_max && request.is_none());
    if let Some(last) = last.as_ref().filter(|last| last.at.elapsed() < last.wait) {
        return vec![Err(last.failure.clone()); jobs.len()];
    }
    // The parts of a user's snapshot wait for each other.
    let _permit = match request {
        Some(_) => None,
        None => Some(shared.snapshots.acquire().await),
    };
    let results = take_now(shared, jobs, settings, request.as_ref())
        .await
        .unwrap_or_else(|failure| vec![Err(failure); jobs.len()]);
    let mut failures = results.iter().filter_map(|result| result.as_ref().err());
    if let Some(request) = request {
        // The user may have gone.
        let _ = request.reply.send(results.clone());
    }
    if failures.clone().any(may_be_of_disk) {
        let names = jobs[0].volumes.iter().map(|one| one.volume.name.clone());
        crate::watching::look_for_bad_files(shared, names.collect()).await;
    }
    if let Some(failure) = failures.find(|failure| failure.reason.starts_with(LONG_PAUSE)) {
        let wait = last.map_or(LongPause::WAIT_MIN, |last| {
            (last.wait * 2).min(LongPause::WAIT_MAX)
        });
        let pause = LongPause {
            failure: failure.clone(),
            pause_max: settings.pause_max,
            at: Instant::now(),
            wait,
        };
        locked(&shared.long_pauses).insert(slot.clone(), pause);
    } else if results.iter().any(Result::is_ok) {
        locked(&shared.long_pauses).remove(slot);
    }
    results
}

/// restic and rsync report errors only as text.
fn may_be_of_disk(failure: &CopyFailure) -> bool {
    let reason = failure.reason.to_lowercase();
    [
        "input/output error",
        "structure needs cleaning",
        "bad message",
    ]
    .iter()
    .any(|words| reason.contains(words))
}

/// Reserves the volumes of a job.
async fn reserve<'a>(
    shared: &'a Shared,
    job: &SnapshotJob,
) -> Result<ReservedVolumes<'a>, CopyFailure> {
    let mut names = Vec::new();
    for one in &job.volumes {
        match shared.volume(&one.volume.name).await {
            Ok(None) if one.is_former => continue,
            Ok(Some(found)) if one.is_former && !found.contents().exists() => continue,
            Ok(Some(found)) => restoring::note_copied(&found.data),
            _ => {}
        }
        names.push(one.volume.name.clone());
    }
    let mut subject = ReservedVolumes::reserve(shared, &names, WAIT_MAX).await?;
    let (service, _) = job.slot.rsplit_once('.').unwrap_or_default();
    subject.prefers_shadow = shared
        .view
        .borrow()
        .services
        .values()
        .any(|one| one.spec.name == service && one.spec.pause_percent().is_some());
    Ok(subject)
}

/// The fingerprint of the files, once a set-up that no health check tells of seems over, and stopped tasks are still.
async fn settled(
    subject: &ReservedVolumes<'_>,
    job: &SnapshotJob,
    is_requested: bool,
) -> Result<Fingerprint, CopyFailure> {
    let is_new = |one: &shoal_scheduler::volume::SavedVolume| {
        shoal_host::wall_time::now().abs_diff(Duration::from_millis(one.volume.first_used_at))
            < NEW_FOR
    };
    let is_first = !is_requested
        && matches!(job.work, SnapshotWork::Take { previous: None, .. })
        && job.volumes.iter().all(is_new);
    let (began, mut now) = (Instant::now(), subject.fingerprint().await?);
    let mut waits = is_first || subject.writers().await?.is_empty();
    while waits && now.hash.is_none() {
        tokio::time::sleep(SETTLE).await;
        let before = std::mem::replace(&mut now, subject.fingerprint().await?);
        waits = is_first && now.entries != before.entries && began.elapsed() < SETUP_WAIT_MAX;
    }
    match subject.lacks_engine && now.hash.is_none() {
        true => Err(CopyFailure::interruption(
            "files are changing, and the container engine does not answer".to_owned(),
        )),
        false => Ok(now),
    }
}

async fn take_now(
    shared: &Shared,
    jobs: &[SnapshotJob],
    settings: &Copies,
    request: Option<&Waiting>,
) -> Result<Vec<SnapshotResult>, CopyFailure> {
    let job = &jobs[0];
    let name = format!("{}/{}", shared.current_key(&job.slot).await?, job.slot);
    let mut subject = reserve(shared, job).await?;
    if let Some(request) = request {
        subject.seat.clone_from(&request.seat);
        locked(&shared.stored).retain(|(slot, _), _| *slot != job.slot);
    }
    let now = settled(&subject, job, request.is_some()).await?;
    let keepers = join_all(jobs.iter().map(|job| get_ready(shared, &name, job, &now))).await;
    shared.update_report(|report| {
        report.unchanged.remove(&name);
        report.unchanged.extend(
            keepers
                .iter()
                .all(|keeper| matches!(keeper, Ok(None)))
                .then(|| name.clone()),
        );
    });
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
        Target::new(Restic(shared, &keeper.repository), keeper.kept.is_damaged)
    }));
    let data = job.volumes.iter().map(|one| one.volume.first_used_at).min();
    let mut tags = vec![format!("{}={}", keeping::DATA, data.unwrap_or(0))];
    tags.extend(origin::tag(&now));
    tags.extend(request.map(|one| keeping::tag_of(one.purpose)));
    let care = Care::of(Some(settings.clone()), Duration::ZERO);
    let captured = subject.capture_all(&mut targets, &care, &tags).await;
    let pause = *locked(&subject.paused_for);
    drop(subject);
    tracing::debug!(slot = %job.slot, ?pause, "tasks were paused for a copy");
    shared.tell(Finding::Paused(job.slot.clone(), pause)).await;
    for ((index, keeper), target) in waiting.into_iter().zip(targets) {
        let stored = captured
            .clone()
            .and_then(|files| Ok((target.stored?, files)));
        note_damage(shared, keeper.node, &name, stored.as_ref().err()).await;
        keeper
            .tidy(
                shared,
                &name,
                stored.as_ref().ok().map(|(id, _)| id.clone()),
            )
            .await;
        results[index] = stored.map(|(id, files)| {
            let snapshot = format!("{name}/{id}");
            locked(&shared.stored).insert((job.slot.clone(), keeper.node), (id, files));
            Some(snapshot)
        });
    }
    Ok(results)
}

/// `None`: the job's keeper has these files already.
async fn get_ready(
    shared: &Shared,
    name: &str,
    job: &SnapshotJob,
    now: &Fingerprint,
) -> Result<Option<Keeper>, CopyFailure> {
    let SnapshotWork::Take {
        keeper: node,
        ref previous,
        ..
    } = job.work
    else {
        return Ok(None);
    };
    let kept = wire::ask::<Kept>(
        shared,
        node,
        &Request::Kept {
            repository: name.to_owned(),
        },
    )
    .await;
    note_damage(shared, node, name, kept.as_ref().err()).await;
    let kept = kept?;
    let previous = previous
        .as_ref()
        .and_then(|snapshot| repository::split(snapshot).ok());
    let previous = previous
        .map(|(_, id)| id.to_owned())
        .filter(|id| kept.ids.contains(id));
    let last = locked(&shared.stored)
        .get(&(job.slot.clone(), node))
        .cloned();
    if last.is_some_and(|(id, then)| Some(id) == previous && then.is_same_as(now)) {
        return Ok(None);
    }
    let (repository, needed) = (
        shared.copies_on(node, name)?,
        now.bytes.saturating_add(SPARE_BYTES),
    );
    // Compression may make the files fit, but a disk that fills up would harm the keeper's own tasks.
    if !kept.exists && kept.free_bytes < needed {
        let (keeper, free, needed) = (
            shared.name_of(node),
            kept.free_bytes >> 20,
            needed.div_ceil(1 << 20),
        );
        return Err(CopyFailure::lasting(format!(
            "{keeper} has {free} MiB free on its disk, but needs {needed} MiB"
        )));
    }
    Restic(shared, &repository)
        .trim_cache(kept.ids.clone())
        .await;
    if !kept.exists {
        Restic(shared, &repository).run(Run::of(["init"])).await?;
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
    async fn tidy(&self, shared: &Shared, name: &str, new: Option<String>) {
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
        if let Err(failure) = wire::ask::<()>(shared, self.node, &request).await
            && !failure.is_interruption
        {
            tracing::warn!(repository = %name, keeper = %shared.name_of(self.node), error = %failure.reason, "can't delete the old snapshots of a slot");
            note_damage(shared, self.node, name, Some(&failure)).await;
        }
    }
}
