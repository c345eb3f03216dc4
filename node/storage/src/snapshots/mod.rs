//! Snapshots of volumes, with restic: the copies on other nodes, and their restores.
//!
//! A keeper has one repository for each slot, below `copies/` in its data directory. restic on the slot's home reaches it
//! through the cluster's connections (`restic.rs`, `rest.rs`). The peer says when to copy and to restore
//! (`scheduler/src/peer/running/copying/`).

pub(super) mod capturing;
pub(super) mod checking;
mod extracting;
mod forwarding;
mod frozen;
pub(super) mod keeping;
pub(crate) mod keys;
pub(super) mod meeting;
pub(super) mod origin;
pub(super) mod pausing;
mod raw_links;
pub(super) mod repairing;
pub(super) mod shadow;
pub(super) mod shadowing;

mod rest;
pub(super) mod restic;
mod restic_cache;
pub(super) mod restic_errors;
pub(super) mod restoring;
mod standstill;
pub(super) mod taking;

use std::collections::BTreeMap;

use shoal_api_types::repository::Folder;
use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream};
use shoal_scheduler::volume::{
    CopyFailure, SavedVolume, SnapshotJob, SnapshotResult, SnapshotWork,
};

use super::{Shared, repository, wire, wire::Request};

/// Does jobs of the peer for one slot: a single one, or the copies of a round. Returns the result of each.
pub(super) async fn work(shared: &Shared, jobs: &[SnapshotJob]) -> Vec<SnapshotResult> {
    let Some(job) = jobs.first() else {
        return Vec::new();
    };
    let done = match &job.work {
        SnapshotWork::Take { settings, .. } => return taking::take(shared, jobs, settings).await,
        SnapshotWork::Restore { keeper, snapshot } => restore(shared, job, *keeper, snapshot).await,
        SnapshotWork::SetAside => {
            restoring::set_aside(shared, &job.slot, &job.volumes, false).await
        }
    };
    // The peer may have missed the result of an earlier attempt.
    vec![match done {
        Ok(None) => Ok(restoring::still_aside(shared, &job.volumes).await),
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
    let repository = shared.copies_on(keeper, name)?;
    let _needed = restoring::Needed::by_peer(shared, &job.volumes);
    let (fetched, origin) = tokio::join!(
        fetch_copy(shared, keeper, snapshot, &job.volumes),
        origin::of_snapshot(restic::Restic(shared, &repository), id)
    );
    fetched?;
    restoring::place(shared, &job.slot, (id, origin), &job.volumes).await
}

/// Tells a keeper if a failure shows that its repository is damaged.
async fn note_damage(shared: &Shared, keeper: NodeId, name: &str, failure: Option<&CopyFailure>) {
    match failure.is_some_and(repairing::is_damaged_copy) {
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

/// Restores a snapshot of a keeper into a partial copy on this machine.
pub(super) async fn fetch_copy(
    shared: &Shared,
    keeper: NodeId,
    snapshot: &str,
    volumes: &[SavedVolume],
) -> Result<(), CopyFailure> {
    let (name, id) = repository::split(snapshot)?;
    let fetched = restoring::fetch(shared, &shared.copies_on(keeper, name)?, id, volumes).await;
    note_damage(shared, keeper, name, fetched.as_ref().err()).await;
    fetched
}

/// The passwords of all keys for copies, by their ids.
pub(super) fn passwords(shared: &Shared) -> Result<BTreeMap<String, String>, CopyFailure> {
    let view = shared.view.borrow().clone();
    let passwords = keys::keys(&view)
        .filter(|(_, key)| {
            shoal_scheduler::volume::zone_of_key(&key.spec).is_none() || key.own_key.is_some()
        })
        .map(|(id, _)| shared.password(&id).map(|password| (id, password)));
    passwords.collect()
}

/// Serves a repository of this machine to restic on another node.
pub(super) async fn serve(
    shared: &Shared,
    folder: &Folder,
    authorization: &str,
    rate: Option<u64>,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    let path = folder.path(&shared.copies_folder());
    wire::answer(send, &path.clone().map(drop)).await;
    send.yield_and_limit(rate.and_then(std::num::NonZeroU64::new));
    if let Ok(path) = path {
        rest::serve(tokio::io::join(recv, send), &path, authorization).await;
    }
}
