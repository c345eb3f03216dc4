//! Makes the copies of a slot for several keepers.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use shoal_api_types::jobs::Purpose;
use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::Finding,
    spec::Copies,
    view::NodeStatus,
    volume::{CopyFailure, SnapshotJob, SnapshotResult, SnapshotWork},
};
use tokio::{sync::oneshot, time::timeout};

use super::Copying;
use crate::{
    care::Care,
    locked,
    machine::Machine,
    repository,
    snapshots::{Snapshots, pausing::ReservedVolumes},
    standbys::{Standbys, history, replacing, session::Session, slot_of},
    wire,
};

/// How long a copy waits while a backup reads the same volumes.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// While new data gets more files, its first copy waits for at most this time.
const SETUP_WAIT_MAX: Duration = Duration::from_secs(30);
/// Once one keeper has a snapshot, a user waits this long for the next. A backup may be reading its standby.
const SLOWER_KEEPER_MAX: Duration = Duration::from_secs(60);
/// How long the peer may take to begin a round, if no other one is under way.
const BEGIN_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a first copy that has lost all its keepers waits for one of them.
const KEEPER_RETURN_MAX: Duration = Duration::from_secs(30);

/// Data counts as new for this long.
const NEW_FOR: Duration = Duration::from_secs(120);
/// After this time, the fingerprint of files that no longer change is certain.
const SETTLE: Duration = Duration::from_secs(3);

/// What this node remembers of its rounds, by the names of slots.
#[derive(Default)]
pub(crate) struct Taking {
    /// The users who wait for the next copy.
    requests: Mutex<BTreeMap<String, Waiting>>,
    quiet: super::quiet::Quiet,
}

/// A user's request that the next copies of a slot fulfil.
struct Waiting {
    /// `None`: the copies need no snapshots.
    purpose: Option<Purpose>,
    seat: Option<wire::Seat>,
    reply: oneshot::Sender<Vec<(NodeId, SnapshotResult)>>,
}

/// Asks the peer for a round of copies. `None`: it makes none, for example because no keeper is up.
pub(crate) async fn next_copies(
    copying: &Copying,
    slot: &str,
    purpose: Option<Purpose>,
    seat: Option<wire::Seat>,
) -> Option<Vec<(NodeId, SnapshotResult)>> {
    let machine = &*copying.machine;
    let view = machine.view.borrow().clone();
    let is_alone = view
        .nodes
        .values()
        .all(|node| node.id == view.this_node || node.status != NodeStatus::Ready);
    let service = slot.rsplit_once('.').unwrap_or_default().0;
    let has_none = view
        .services
        .values()
        .any(|one| one.spec.name == service && one.spec.copies().is_none());
    if is_alone || (has_none && machine.home_of(slot).is_none()) {
        return None;
    }
    let (reply, mut results) = oneshot::channel();
    locked(&copying.taking.requests).insert(
        slot.to_owned(),
        Waiting {
            purpose,
            seat,
            reply,
        },
    );
    machine.tell(Finding::CopyWanted(slot.to_owned())).await;
    loop {
        let was_idle = copying.tickets.is_idle();
        match timeout(BEGIN_TIME_MAX, &mut results).await {
            Ok(results) => return results.ok(),
            Err(_) if was_idle && locked(&copying.taking.requests).remove(slot).is_some() => {
                return None;
            }
            Err(_) => {}
        }
    }
}

/// `jobs` differ only in their keepers, and are not empty.
pub(super) async fn take(
    copying: &Copying,
    jobs: &[SnapshotJob],
    settings: &Copies,
) -> Vec<SnapshotResult> {
    let machine = &*copying.machine;
    let slot = &jobs[0].slot;
    let request = locked(&copying.taking.requests)
        .remove(slot)
        .filter(|one| !one.reply.is_closed());
    if request.is_none()
        && let Some(cost) = copying.taking.quiet.look(machine, jobs, settings).await
    {
        machine.tell(Finding::Cost(slot.clone(), cost)).await;
        report_unchanged(copying, jobs, settings, true);
        return vec![Ok(None); jobs.len()];
    }
    let (taken, pause, burden) = match reserve(&copying.snapshots, &jobs[0]).await {
        Ok(mut subject) => {
            subject.seat = request.as_ref().and_then(|one| one.seat.clone());
            subject.is_awaited = machine.has_planned_work(slot)
                && subject.writers().await.is_ok_and(|all| all.is_empty());
            let taken = take_now(copying, &subject, jobs, settings, request.as_ref()).await;
            let is_unchanged = taken
                .as_ref()
                .is_ok_and(|all| all.iter().all(|one| matches!(one, Ok(None))));
            let (cost, fingerprint) = locked(&subject.last_round).unzip();
            let unchanged = is_unchanged.then(|| (subject.volumes.clone(), fingerprint.flatten()));
            copying.taking.quiet.note(jobs, unchanged);
            report_unchanged(copying, jobs, settings, is_unchanged);
            if let Some(cost) = cost {
                machine.tell(Finding::Cost(slot.clone(), cost)).await;
            }
            let pause = *locked(&subject.paused_for);
            (taken, pause, subject.take_burden())
        }
        Err(failure) => (Err(failure), Duration::ZERO, Duration::ZERO),
    };
    let results = taken.unwrap_or_else(|failure| vec![Err(failure); jobs.len()]);
    tracing::debug!(%slot, ?pause, ?burden, "a round of copies has ended");
    machine.tell(Finding::Paused(slot.clone(), burden)).await;
    if !pause.is_zero() && pause >= settings.pause_max && results.iter().any(Result::is_err) {
        machine.tell(Finding::PausedTooLong(slot.clone())).await;
    }
    if let Some(request) = request {
        reply(&copying.standbys, request, jobs, results.clone()).await;
    }
    let mut failures = results.iter().filter_map(|result| result.as_ref().err());
    if failures.any(may_be_of_disk) {
        let names = jobs[0].volumes.iter().map(|one| one.volume.name.clone());
        crate::watching::look_for_bad_files(&copying.watching, names.collect()).await;
    }
    results
}

/// Tells all nodes whether the copies are up to date. That is a write to all disks, so a short lull does not count.
fn report_unchanged(
    copying: &Copying,
    jobs: &[SnapshotJob],
    settings: &Copies,
    is_unchanged: bool,
) {
    let slot = &jobs[0].slot;
    let name = jobs
        .iter()
        .find_map(repository_of)
        .filter(|_| is_unchanged && copying.taking.quiet.has_lasted(slot, settings.every / 2));
    copying.machine.update_report(|report| {
        report.unchanged.retain(|other| slot_of(other) != slot);
        report.unchanged.extend(name.map(str::to_owned));
    });
}

/// The name of the standby or repository with the last copy of a job's keeper.
fn repository_of(job: &SnapshotJob) -> Option<&str> {
    let SnapshotWork::Take { previous, .. } = &job.work else {
        return None;
    };
    Some(repository::split(previous.as_ref()?).ok()?.0)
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
    snapshots: &'a Snapshots,
    job: &SnapshotJob,
) -> Result<ReservedVolumes<'a>, CopyFailure> {
    let mut names = Vec::new();
    for one in &job.volumes {
        match snapshots.machine.volume(&one.volume.name).await {
            Ok(None) if one.is_former => continue,
            Ok(Some(found)) if one.is_former && !found.contents().exists() => continue,
            Ok(Some(found)) => replacing::note_copied(&found.data),
            _ => {}
        }
        names.push(one.volume.name.clone());
    }
    ReservedVolumes::reserve(snapshots, &names, WAIT_MAX).await
}

/// Waits until a set-up that no health check tells of seems over.
async fn await_setup(subject: &ReservedVolumes<'_>, job: &SnapshotJob) -> Result<(), CopyFailure> {
    let is_new = |one: &shoal_scheduler::volume::SavedVolume| {
        shoal_host::wall_time::now().abs_diff(Duration::from_millis(one.volume.first_used_at))
            < NEW_FOR
    };
    let is_first = matches!(job.work, SnapshotWork::Take { previous: None, .. })
        && job.volumes.iter().all(is_new);
    let (began, mut entries) = (Instant::now(), None);
    while is_first && began.elapsed() < SETUP_WAIT_MAX {
        let now = Session::survey(&subject.snapshots.machine, subject.volumes.clone()).await?;
        if now.fingerprint.is_some() || entries.replace(now.entries) == Some(now.entries) {
            break;
        }
        tokio::time::sleep(SETTLE).await;
    }
    Ok(())
}

fn keeper_of(job: &SnapshotJob) -> Option<NodeId> {
    match job.work {
        SnapshotWork::Take { keeper, .. } => Some(keeper),
        _ => None,
    }
}

/// The name of the standbys, or of the repositories, that get these copies.
async fn name_of(snapshots: &Snapshots, jobs: &[SnapshotJob]) -> Result<String, CopyFailure> {
    let slot = &jobs[0].slot;
    Ok(match jobs.iter().find_map(repository_of) {
        // Without its service, nothing says whether the data has the key of a zone.
        Some(name) if snapshots.machine.home_of(name).is_none() && slot_of(name) == slot => {
            name.to_owned()
        }
        _ => format!("{}/{slot}", snapshots.current_key(slot).await?),
    })
}

/// The jobs whose keepers are back after an interruption. The peer would ask other machines, which need all the data.
async fn worth_repeating(
    machine: &Machine,
    jobs: &[SnapshotJob],
    done: &BTreeMap<NodeId, SnapshotResult>,
) -> Vec<SnapshotJob> {
    let was_interrupted =
        |node| matches!(done.get(&node), Some(Err(failure)) if failure.is_interruption);
    let is_up = |job: &SnapshotJob| {
        let view = machine.view.borrow();
        let keeper = keeper_of(job).and_then(|node| view.nodes.get(&node));
        keeper.is_some_and(|node| node.status == NodeStatus::Ready)
    };
    let mut again = jobs.to_vec();
    again.retain(|job| keeper_of(job).is_some_and(was_interrupted));
    let is_first =
        |job: &SnapshotJob| matches!(job.work, SnapshotWork::Take { previous: None, .. });
    if again.len() == jobs.len() && jobs.iter().all(is_first) {
        let began = Instant::now();
        loop {
            // The view may not show the loss yet.
            tokio::time::sleep(Duration::from_secs(1)).await;
            if began.elapsed() > KEEPER_RETURN_MAX || again.iter().any(is_up) {
                break;
            }
        }
    }
    again.retain(is_up);
    again
}

async fn take_now(
    copying: &Copying,
    subject: &ReservedVolumes<'_>,
    jobs: &[SnapshotJob],
    settings: &Copies,
    request: Option<&Waiting>,
) -> Result<Vec<SnapshotResult>, CopyFailure> {
    let machine = &*copying.machine;
    let care = Care::of(Some(settings.clone()), Duration::ZERO);
    let name = name_of(&copying.snapshots, jobs).await?;
    // The parts of a user's snapshot wait for each other.
    let is_routine = request.is_none() && !subject.is_awaited;
    let _turn = match is_routine {
        true => {
            await_setup(subject, &jobs[0]).await?;
            machine.budget.round().await
        }
        false => None,
    };
    if is_routine && machine.uses_standbys() {
        super::lagging::catch_up(
            &copying.standbys,
            subject,
            &name,
            jobs,
            &care,
            settings.every,
        )
        .await;
    }
    let mut done = match machine.uses_standbys() {
        true => {
            subject
                .round(&copying.standbys, &name, jobs, &care, request.is_some())
                .await?
        }
        false => Default::default(),
    };
    let again = match request {
        Some(_) => Vec::new(),
        None => worth_repeating(machine, jobs, &done).await,
    };
    if !again.is_empty() {
        let repeated = subject
            .round(&copying.standbys, &name, &again, &care, false)
            .await;
        done.extend(repeated.unwrap_or_default());
    }
    let mut rest = jobs.to_vec();
    rest.retain(|job| keeper_of(job).is_some_and(|node| !done.contains_key(&node)));
    if !rest.is_empty() {
        *locked(&subject.last_round) = None;
        let _turn = match request {
            Some(_) => None,
            None => Some(machine.budget.packed.acquire().await),
        };
        let purpose = request.and_then(|one| one.purpose);
        let results = super::packed::take(copying, subject, &name, &rest, &care, purpose).await;
        let results = results.unwrap_or_else(|failure| vec![Err(failure); rest.len()]);
        done.extend(rest.iter().filter_map(keeper_of).zip(results));
    }
    Ok(jobs
        .iter()
        .filter_map(|job| done.remove(&keeper_of(job)?))
        .collect())
}

/// Gives a user the copies of a round, as snapshots if they have a purpose.
async fn reply(
    standbys: &Standbys,
    request: Waiting,
    jobs: &[SnapshotJob],
    results: Vec<SnapshotResult>,
) {
    let purpose = request.purpose;
    let mut answers =
        FuturesUnordered::from_iter(jobs.iter().filter_map(keeper_of).zip(results).map(
            |(keeper, result)| async move {
                (
                    keeper,
                    match result {
                        Ok(Some(copy)) if purpose.is_some() => {
                            history::as_snapshot(standbys, keeper, &copy, purpose)
                                .await
                                .map(Some)
                        }
                        other => other,
                    },
                )
            },
        ));
    let (mut all, mut patience) = (Vec::new(), Duration::MAX);
    while let Ok(Some(answer)) = timeout(patience, answers.next()).await {
        if answer.1.is_ok() {
            patience = SLOWER_KEEPER_MAX;
        }
        all.push(answer);
    }
    // The user may have gone.
    let _ = request.reply.send(all);
}
