//! Takes the snapshots of workers and of other zones into a backup, and back.
//!
//! Such a machine makes its snapshot in a repository on its own disk, and a manager copies it from there. So the machine
//! gets neither the backup's password nor any access to it, and a slow uplink does not lengthen the pause of its tasks.

use std::time::Duration;

use shoal_api_types::repository::{Folder, Location, Repository};
use shoal_membership::NodeId;
use shoal_scheduler::{
    view::{ClusterView, NodeStatus},
    volume::CopyFailure,
};

use crate::{
    Job, files,
    machine::Machine,
    repository,
    snapshots::{
        Snapshots,
        keeping::STAGED,
        restic::{Listed, Restic, Run},
    },
    wire::{self, Request},
};

/// How often a transfer is resumed.
pub(super) const ROUNDS_MAX: usize = 100;
/// How long a transfer waits for a machine that it has lost.
const OUTAGE_MAX: Duration = Duration::from_secs(600);
const PAUSE: Duration = Duration::from_secs(10);
/// A restore may bring a snapshot this long before its volume exists.
const UNUSED_KEPT_FOR: Duration = Duration::from_secs(7 * 86_400);

/// Whether a node's snapshots take this way.
pub(super) fn is_needed(view: &ClusterView, node: NodeId) -> bool {
    view.nodes
        .get(&node)
        .is_some_and(|one| one.is_demoted || view.is_distant(node))
}

pub(super) fn name_for(volumes: &[String]) -> String {
    format!("{STAGED}/{}", volumes.first().map_or("", String::as_str))
}

/// The repository for some volumes of a node. Its password hides nothing: the same files are on that machine in the clear.
pub(super) fn on(node: NodeId, volumes: &[String]) -> Repository {
    Repository {
        location: Location::OnNode {
            node: node.to_string(),
            folder: Folder::Copies(name_for(volumes)),
        },
        password: STAGED.to_owned(),
        variables: [("RESTIC_PACK_SIZE".to_owned(), "4".to_owned())].into(),
    }
}

/// Deletes the old snapshots in this machine's repository for some volumes. `newest`: the id of the one that was just made.
pub(super) async fn forget_unneeded(
    restic: Restic<'_>,
    volumes: &[String],
    newest: &str,
) -> Result<(), CopyFailure> {
    let folder = Folder::Copies(name_for(volumes))
        .path(&restic.0.copies_folder())?
        .join("snapshots");
    let age = |one: &Listed| {
        folder
            .join(&one.id)
            .metadata()
            .ok()?
            .modified()
            .ok()?
            .elapsed()
            .ok()
    };
    match &unneeded(&restic.list().await?, newest, age)[..] {
        [] => Ok(()),
        others => restic.forget(others).await,
    }
}

/// Another backup may still be reading the snapshot before the newest, and a restore may still need one that it has brought.
fn unneeded(
    listed: &[Listed],
    newest: &str,
    age: impl Fn(&Listed) -> Option<Duration>,
) -> Vec<String> {
    let (brought, own): (Vec<_>, Vec<_>) = listed
        .iter()
        .filter(|one| one.short_id != newest)
        .partition(|one| one.original.is_some());
    let brought = brought
        .into_iter()
        .filter(|one| age(one) > Some(UNUSED_KEPT_FOR));
    let all = own.into_iter().rev().skip(1).chain(brought);
    all.map(|one| one.short_id.clone()).collect()
}

/// Deletes this machine's repository for some volumes unless it is intact. It has nothing that the volumes or the backup lack.
pub(super) async fn discard_if_damaged(restic: Restic<'_>, volumes: &[String]) {
    if let Ok(path) = Folder::Copies(name_for(volumes)).path(&restic.0.copies_folder())
        && path.exists()
        && restic
            .run(Run::of(["check", "--quiet", "--no-lock"]))
            .await
            .is_err()
    {
        // If this fails, the next backup fails, too, and tries again.
        let _ = files::blocking(move || std::fs::remove_dir_all(path)).await;
    }
}

/// Checks that the backup has all data of these snapshots. `restic copy` skips what the index of its source lacks.
pub(super) async fn check_copies(restic: Restic<'_>, ids: &[String]) -> Result<(), CopyFailure> {
    let mut run = Run::of(["stats", "--quiet", "--no-lock", "--mode=raw-data"]);
    run.arguments.extend_from_slice(ids);
    restic.run(run).await.map(drop)
}

/// Copies a snapshot into the backup. It must have exactly these tags: with others, it could pose as a whole backup, or
/// as the data of another zone.
pub(super) async fn pull(
    restic: Restic<'_>,
    from: &Repository,
    (id, tags): (&str, &str),
    rate: Option<u64>,
) -> Result<(), CopyFailure> {
    let listed = Restic(restic.0, from).list().await?;
    let found = listed
        .iter()
        .find(|one| one.short_id == id && one.tags.iter().eq(tags.split(',')));
    let found = found.ok_or_else(|| {
        CopyFailure::lasting("the machine lacks the snapshot that it was asked for".to_owned())
    })?;
    restic.copy(from, &found.id, rate).await
}

/// Lets the next copy use the data that an interrupted one has stored. If this fails, that data is sent again.
pub(super) async fn keep_progress(restic: Restic<'_>) {
    if let Err(failure) = restic.run(Run::of(["rebuild-index", "--quiet"])).await {
        tracing::warn!(error = %failure.reason, "an interrupted transfer may have to begin again");
    }
}

pub(super) fn is_ready(view: &ClusterView, node: NodeId) -> bool {
    view.nodes
        .get(&node)
        .is_some_and(|one| one.status == NodeStatus::Ready)
}

/// Waits until one of these nodes can be reached. Returns false if that takes too long.
pub(super) async fn any_returns(machine: &Machine, nodes: &[NodeId]) -> bool {
    tokio::time::sleep(PAUSE).await;
    let mut views = machine.view.clone();
    let back = views.wait_for(|view| nodes.iter().any(|node| is_ready(view, *node)));
    tokio::time::timeout(OUTAGE_MAX, back)
        .await
        .is_ok_and(|view| view.is_ok())
}

/// Copies a snapshot of a backup to a node. Returns its repository and its id there.
pub(crate) async fn push(
    snapshots: &Snapshots,
    restic: Restic<'_>,
    id: &str,
    (node, volume): (&str, String),
    rate: Option<u64>,
) -> Result<(Repository, String), CopyFailure> {
    let machine = &*snapshots.machine;
    let missing = || CopyFailure::lasting(format!("the repository has no snapshot {id}"));
    let node = node
        .parse()
        .map_err(|_| CopyFailure::lasting("the id of a node is not valid".to_owned()))?;
    let there = on(node, &[volume]);
    let original = restic
        .list()
        .await?
        .into_iter()
        .find(|one| one.short_id == id)
        .ok_or_else(missing)?;
    // The node needs the key to keep the data that the restore replaces.
    let zone = machine.view.borrow().zone_of(node).to_owned();
    snapshots.create_key(Some(&zone)).await?;
    let (staged, mut round) = (Restic(machine, &there), 0);
    loop {
        let attempt = async {
            wire::ask::<()>(
                machine,
                node,
                &Request::Job(Job::CreateRepository {
                    repository: there.clone(),
                }),
            )
            .await?;
            keep_progress(staged).await;
            staged.copy(restic.1, &original.id, rate).await?;
            staged.list().await
        };
        round += 1;
        match attempt.await {
            Err(failure)
                if failure.is_interruption
                    && round < ROUNDS_MAX
                    && any_returns(machine, &[node]).await => {}
            listed => {
                let copy = listed?
                    .into_iter()
                    .find(|one| (&one.time, &one.tags) == (&original.time, &original.tags));
                return Ok((there, copy.ok_or_else(missing)?.short_id));
            }
        }
    }
}

/// Deletes the repositories of volumes that this machine no longer has.
pub(crate) async fn remove_unused(machine: &Machine) {
    let folder = machine.copies_folder().join(STAGED);
    for name in repository::entries(&folder) {
        let path = folder.join(&name);
        let used_at = path
            .join("locks")
            .metadata()
            .and_then(|found| found.modified());
        if used_at.is_ok_and(|at| at.elapsed().unwrap_or_default() > UNUSED_KEPT_FOR)
            && matches!(machine.engine.volume(&name).await, Ok(None))
        {
            // If this fails, the next call tries again.
            let _ = files::blocking(move || std::fs::remove_dir_all(path)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_leaves_the_snapshots_that_others_may_still_read() {
        let listed =
            ["restored long ago", "restored", "first", "second", "newest"].map(|id| Listed {
                short_id: id.to_owned(),
                original: id.starts_with("restored").then(String::new),
                ..Listed::default()
            });
        let age = |one: &Listed| {
            Some(UNUSED_KEPT_FOR * if one.short_id.ends_with("ago") { 2 } else { 0 })
        };
        assert_eq!(
            unneeded(&listed, "newest", age),
            ["first", "restored long ago"]
        );
    }
}
