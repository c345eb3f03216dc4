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

use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::LEFT_BEHIND,
    volume::{CopyFailure, SavedVolume, SnapshotJob, SnapshotResult, SnapshotWork},
};

use crate::{
    Shared, repository,
    snapshots::{keeping, restic::Restic},
    standbys::{
        history, origin,
        promoting::{self, Promotion},
        replacing,
    },
    wire::{self, Request},
};

/// Does jobs of the peer for one slot: a single one, or the copies of a round. Returns the result of each.
pub(super) async fn work(shared: &Shared, jobs: &[SnapshotJob]) -> Vec<SnapshotResult> {
    let Some(job) = jobs.first() else {
        return Vec::new();
    };
    let done = match &job.work {
        SnapshotWork::Take { settings, .. } => return taking::take(shared, jobs, settings).await,
        SnapshotWork::Restore { snapshot, .. } if snapshot == LEFT_BEHIND => {
            replacing::check_left_behind(shared, &job.volumes).await
        }
        SnapshotWork::Restore { keeper, snapshot } => restore(shared, job, *keeper, snapshot).await,
        SnapshotWork::SetAside => {
            replacing::set_aside(shared, &job.slot, &job.volumes, false).await
        }
    };
    // The peer may have missed the result of an earlier attempt.
    vec![match done {
        Ok(None) => Ok(replacing::still_aside(shared, &job.volumes).await),
        other => other,
    }]
}

async fn restore(
    shared: &Shared,
    job: &SnapshotJob,
    keeper: NodeId,
    snapshot: &str,
) -> SnapshotResult {
    let (name, id) = repository::split(snapshot)?;
    let promotion = standby(shared, keeper, snapshot).await?;
    let has_only_dump = match &promotion {
        Some(promotion) => promotion.round.has_only_dump,
        None => {
            crate::standbys::rounds::pause_of_dump(shared, job).is_some()
                && has_only_dump(shared, keeper, snapshot).await?
        }
    };
    if has_only_dump {
        return Err(CopyFailure::lasting("it was made without a pause, so only its dump is consistent. To start the app on it all the same: shoal recover".to_owned()));
    }
    if let Some(promotion) = promotion {
        return promotion.restore(&job.slot, &job.volumes).await;
    }
    let repository = shared.copies_on(keeper, name)?;
    let _needed = restoring::Needed::by_peer(shared, &job.volumes);
    let (fetched, origin) = tokio::join!(
        fetch_snapshot(shared, keeper, snapshot, &job.volumes),
        origin::of_snapshot(Restic(shared, &repository), id)
    );
    fetched?;
    restoring::place(shared, &job.slot, (id, origin), &job.volumes).await
}

/// `None`: the copy is a snapshot, or it is a damaged standby whose files a snapshot has, too.
async fn standby<'a>(
    shared: &'a Shared,
    keeper: NodeId,
    copy: &str,
) -> Result<Option<Promotion<'a>>, CopyFailure> {
    let begun = match promoting::bring(shared, keeper, copy).await {
        Ok(true) => Promotion::begin(shared, copy).await.map(Some),
        other => other.map(|_| None),
    };
    match begun {
        Err(failure) if !failure.is_interruption => history::as_snapshot(
            shared, keeper, copy, None,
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
async fn note_damage(shared: &Shared, keeper: NodeId, name: &str, is_damaged: bool) {
    match is_damaged {
        true if keeper == shared.me() => shared.mark_damaged(name),
        // If this fails, the keeper's own check finds the damage later.
        true => drop(
            wire::ask::<()>(
                shared,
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
    shared: &Shared,
    keeper: NodeId,
    copy: &str,
    volumes: &[SavedVolume],
) -> Result<(), CopyFailure> {
    // A living home would replace the round before it is used.
    let home = shared.home_of(repository::split(copy)?.0);
    let is_alive = home.is_none_or(|home| {
        shared
            .view
            .borrow()
            .nodes
            .get(&home)
            .is_some_and(|node| node.status == shoal_scheduler::view::NodeStatus::Ready)
    });
    if !is_alive && standby(shared, keeper, copy).await?.is_some() {
        crate::locked(&shared.standbys.chosen).insert(
            shoal_api_types::jobs::partial_name(volumes),
            copy.to_owned(),
        );
        return Ok(());
    }
    fetch_snapshot(shared, keeper, copy, volumes).await
}

/// Restores a snapshot of a keeper into a partial copy on this machine.
async fn fetch_snapshot(
    shared: &Shared,
    keeper: NodeId,
    snapshot: &str,
    volumes: &[SavedVolume],
) -> Result<(), CopyFailure> {
    let (name, id) = repository::split(snapshot)?;
    let stored = history::as_snapshot(shared, keeper, snapshot, None).await?;
    let fetched = restoring::fetch(
        shared,
        &shared.copies_on(keeper, name)?,
        (&stored, id),
        volumes,
    )
    .await;
    note_damage(
        shared,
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
async fn has_only_dump(shared: &Shared, keeper: NodeId, copy: &str) -> Result<bool, CopyFailure> {
    let id = history::as_snapshot(shared, keeper, copy, None).await?;
    let listed = Restic(
        shared,
        &shared.copies_on(keeper, repository::split(copy)?.0)?,
    )
    .list()
    .await?;
    Ok(listed
        .iter()
        .any(|one| one.short_id == id && one.tags.iter().any(|tag| tag == keeping::ONLY_DUMP)))
}
