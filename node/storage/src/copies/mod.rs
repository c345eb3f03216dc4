//! Makes and restores the copies of a slot, whether they are standbys (`standbys/`) or snapshots (`snapshots/`).
//! The peer says when (`scheduler/src/peer/running/copying/`).

mod differences;
mod extracting;
pub(super) mod kept;
mod lagging;
pub(super) mod packed;
mod quiet;
pub(super) mod restoring;
pub(super) mod reverting;
pub(super) mod shadow;
pub(super) mod taking;

use std::sync::Arc;

use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::LEFT_BEHIND,
    volume::{CopyFailure, SavedVolume, SnapshotJob, SnapshotResult, SnapshotWork},
};

use crate::{
    machine::Machine,
    mirrors::Mirrors,
    repository,
    snapshots::{Snapshots, keeping, restic::Restic},
    standbys::{
        Standbys, history, origin,
        promoting::{self, Promotion},
        replacing,
    },
    watching::Watching,
    wire::{self, Request},
};

/// The peer's jobs with copies.
pub(crate) struct Copying {
    pub(crate) machine: Arc<Machine>,
    pub(crate) mirrors: Arc<Mirrors>,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) standbys: Arc<Standbys>,
    pub(crate) watching: Arc<Watching>,
    taking: taking::Taking,
    pub(crate) stored: packed::Stored,
    pub(crate) tickets: crate::tickets::Tickets,
}

impl Copying {
    pub(crate) fn new(standbys: &Arc<Standbys>, watching: &Arc<Watching>) -> Self {
        Self {
            machine: standbys.machine.clone(),
            mirrors: standbys.mirrors.clone(),
            snapshots: standbys.snapshots.clone(),
            standbys: standbys.clone(),
            watching: watching.clone(),
            taking: Default::default(),
            stored: Default::default(),
            tickets: Default::default(),
        }
    }
}

/// Does jobs of the peer for one slot: a single one, or the copies of a round. Returns the result of each.
pub(super) async fn work(copying: &Copying, jobs: &[SnapshotJob]) -> Vec<SnapshotResult> {
    let Some(job) = jobs.first() else {
        return Vec::new();
    };
    let done = match &job.work {
        SnapshotWork::Take { settings, .. } => return taking::take(copying, jobs, settings).await,
        SnapshotWork::Restore { snapshot, .. } if snapshot == LEFT_BEHIND => {
            replacing::check_left_behind(&copying.machine, &job.volumes).await
        }
        SnapshotWork::Restore { keeper, snapshot } => {
            restore(&copying.standbys, job, *keeper, snapshot).await
        }
        SnapshotWork::SetAside => {
            replacing::set_aside(&copying.snapshots, &job.slot, &job.volumes, false).await
        }
    };
    // The peer may have missed the result of an earlier attempt.
    vec![match done {
        Ok(None) => Ok(replacing::still_aside(&copying.machine, &job.volumes).await),
        other => other,
    }]
}

async fn restore(
    standbys: &Standbys,
    job: &SnapshotJob,
    keeper: NodeId,
    snapshot: &str,
) -> SnapshotResult {
    let machine = &*standbys.machine;
    let (name, id) = repository::split(snapshot)?;
    let promotion = standby(standbys, keeper, snapshot).await?;
    let has_only_dump = match &promotion {
        Some(promotion) => promotion.round.has_only_dump,
        None => {
            crate::standbys::rounds::pause_of_dump(machine, job).is_some()
                && has_only_dump(standbys, keeper, snapshot).await?
        }
    };
    if has_only_dump {
        return Err(CopyFailure::lasting("it was made without a pause, so only its dump is consistent. To start the app on it all the same: shoal recover".to_owned()));
    }
    if let Some(promotion) = promotion {
        return promotion.restore(&job.slot, &job.volumes).await;
    }
    let repository = machine.copies_on(keeper, name)?;
    let _needed = restoring::Needed::by_peer(machine, &job.volumes);
    let (fetched, origin) = tokio::join!(
        fetch_snapshot(standbys, keeper, snapshot, &job.volumes),
        origin::of_snapshot(Restic(machine, &repository), id)
    );
    fetched?;
    restoring::place(standbys, &job.slot, (id, origin), &job.volumes).await
}

/// `None`: the copy is a snapshot, or it is a damaged standby whose files a snapshot has, too.
async fn standby<'a>(
    standbys: &'a Standbys,
    keeper: NodeId,
    copy: &str,
) -> Result<Option<Promotion<'a>>, CopyFailure> {
    let begun = match promoting::bring(standbys, keeper, copy).await {
        Ok(true) => Promotion::begin(standbys, copy).await.map(Some),
        other => other.map(|_| None),
    };
    match begun {
        Err(failure) if !failure.is_interruption => history::as_snapshot(
            standbys, keeper, copy, None,
        )
        .await
        .map(|_| None)
        .map_err(|_| {
            CopyFailure::lasting(format!(
                "{} (shoal snapshot restore can go back to an older one in shoal snapshot ls)",
                failure.reason
            ))
        }),
        begun => begun,
    }
}

/// Tells a keeper if its repository is damaged.
async fn note_damage(machine: &Machine, keeper: NodeId, name: &str, is_damaged: bool) {
    match is_damaged {
        true if keeper == machine.me() => machine.mark_damaged(name),
        // If this fails, the keeper's own check finds the damage later.
        true => drop(
            wire::ask::<()>(
                machine,
                keeper,
                &Request::Damaged {
                    repository: name.to_owned(),
                },
            )
            .await,
        ),
        false => {}
    }
}

/// Gets a keeper's copy ready on this machine, for a user's restore.
pub(super) async fn fetch_copy(
    standbys: &Standbys,
    keeper: NodeId,
    copy: &str,
    volumes: &[SavedVolume],
) -> Result<(), CopyFailure> {
    // A living home would replace the round before it is used.
    let home = standbys.machine.home_of(repository::split(copy)?.0);
    let is_alive = home.is_none_or(|home| {
        standbys
            .machine
            .view
            .borrow()
            .nodes
            .get(&home)
            .is_some_and(|node| node.status == shoal_scheduler::view::NodeStatus::Ready)
    });
    if !is_alive && standby(standbys, keeper, copy).await?.is_some() {
        crate::locked(&standbys.chosen).insert(
            shoal_api_types::jobs::partial_name(volumes),
            copy.to_owned(),
        );
        return Ok(());
    }
    fetch_snapshot(standbys, keeper, copy, volumes).await
}

/// Restores a snapshot of a keeper into a partial copy on this machine.
async fn fetch_snapshot(
    standbys: &Standbys,
    keeper: NodeId,
    snapshot: &str,
    volumes: &[SavedVolume],
) -> Result<(), CopyFailure> {
    let (name, id) = repository::split(snapshot)?;
    let stored = history::as_snapshot(standbys, keeper, snapshot, None).await?;
    let fetched = restoring::fetch(
        standbys,
        &standbys.machine.copies_on(keeper, name)?,
        (&stored, id),
        volumes,
    )
    .await;
    note_damage(
        &standbys.machine,
        keeper,
        name,
        fetched
            .as_ref()
            .is_err_and(|error| error.is_of_damaged_copy()),
    )
    .await;
    Ok(fetched?)
}

/// Whether the snapshot of a copy may have been made while its app wrote. Earlier versions have not tagged theirs.
async fn has_only_dump(
    standbys: &Standbys,
    keeper: NodeId,
    copy: &str,
) -> Result<bool, CopyFailure> {
    let id = history::as_snapshot(standbys, keeper, copy, None).await?;
    let listed = Restic(
        &standbys.machine,
        &standbys
            .machine
            .copies_on(keeper, repository::split(copy)?.0)?,
    )
    .list()
    .await?;
    Ok(listed
        .iter()
        .any(|one| one.short_id == id && one.tags.iter().any(|tag| tag == keeping::ONLY_DUMP)))
}
