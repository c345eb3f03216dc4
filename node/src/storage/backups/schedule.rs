//! Makes backups regularly, and deletes old ones.
//!
//! The schedule is a secret, because it has the repository's password. The node that it names makes the backups. While
//! that node is down, the leader does, unless the repository is a folder.

use std::{fs, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use shoal_scheduler::{
    view::{ClusterView, FileView, NodeStatus},
    volume::{CopyFailure, SCHEDULE_LABEL},
};
use tokio::time::sleep;

use super::{TAG, creating};
use crate::{
    storage::{
        Shared,
        repository::{Location, Repository},
        snapshots::restic::{Listed, Restic},
    },
    wall_time,
};

/// How often the clock is compared with the schedule, while there is one.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// If no backup could be made at all, the next attempt is at most this many seconds later.
const AGAIN_AFTER: u64 = 1_800;

/// The value of the schedule's secret.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Schedule {
    pub(crate) repository: Repository,
    /// In seconds.
    pub(crate) every: u64,
    /// How many complete backups are kept.
    pub(crate) keep: usize,
}

/// The last scheduled backup of this node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct LastBackup {
    /// The id of the schedule's secret.
    pub(crate) schedule: String,
    /// When it began, in seconds since 1970.
    pub(crate) at: u64,
    /// Empty if there is no backup.
    pub(crate) id: String,
    /// Empty if the backup is complete.
    pub(crate) trouble: String,
    /// The interval of the schedule, in seconds.
    pub(crate) every: u64,
}

const FILE: &str = "last-backup.json";

pub(in crate::storage) fn last(shared: &Shared) -> LastBackup {
    let json = fs::read(shared.data_dir.join(FILE)).unwrap_or_default();
    serde_json::from_slice(&json).unwrap_or_default()
}

fn secret(view: &ClusterView) -> Option<&FileView> {
    let secrets = view.secrets.values();
    let schedules = secrets.filter(|secret| secret.spec.labels.contains_key(SCHEDULE_LABEL));
    schedules.max_by_key(|secret| (secret.created_at, secret.id))
}

/// The schedule and the id of its secret, if this node has to follow it.
fn own_schedule(shared: &Shared) -> Option<(String, Schedule)> {
    let view = shared.view.borrow().clone();
    let secret = secret(&view)?;
    let node = secret.spec.labels.get(SCHEDULE_LABEL)?.parse().ok()?;
    let is_gone = view
        .nodes
        .get(&node)
        .is_none_or(|node| node.status == NodeStatus::Down || node.is_demoted);
    let is_deputy = is_gone && view.leader() == Some(view.this_node);
    let value =
        (is_deputy || node == view.this_node).then(|| shared.vault.open_view(secret).ok())??;
    let schedule: Schedule = serde_json::from_slice(&value).ok()?;
    let is_remote = matches!(schedule.repository.location, Location::Remote(_));
    (is_remote || node == view.this_node).then(|| (secret.id.to_string(), schedule))
}

/// Follows the cluster's schedule, whenever it has one.
pub(in crate::storage) async fn run(shared: Arc<Shared>) {
    let (mut view, mut last) = (shared.view.clone(), last(&shared));
    while view.wait_for(|view| secret(view).is_some()).await.is_ok() {
        sleep(CHECK_EVERY).await;
        let Some((id, schedule)) = own_schedule(&shared) else {
            continue;
        };
        let now = wall_time::now().as_secs();
        let wait = if !last.id.is_empty() {
            schedule.every
        } else {
            schedule.every.min(AGAIN_AFTER)
        };
        // The clock may have been set back.
        if last.schedule == id && now.abs_diff(last.at) < wait {
            continue;
        }
        last = LastBackup {
            schedule: id,
            at: now,
            every: schedule.every,
            ..LastBackup::default()
        };
        last.trouble = back_up(&shared, &schedule, &mut last.id)
            .await
            .err()
            .map(|failure| failure.reason)
            .unwrap_or_default();
        match last.trouble.as_str() {
            "" => tracing::info!(backup = %last.id, "made a scheduled backup"),
            error => tracing::error!(%error, "a scheduled backup has failed"),
        }
        // Without the file, the agent's next run only makes its first backup earlier.
        let _ = fs::write(
            shared.data_dir.join(FILE),
            serde_json::to_vec(&last).unwrap_or_default(),
        );
    }
}

async fn back_up(shared: &Shared, schedule: &Schedule, id: &mut String) -> Result<(), CopyFailure> {
    let tag = format!("scheduled={}", shared.view.borrow().cluster);
    let summary =
        creating::create(shared, &schedule.repository, std::slice::from_ref(&tag)).await?;
    id.clone_from(&summary.id);

    let restic = Restic(shared, &schedule.repository);
    let old = outdated(&restic.list().await?, &tag, schedule.keep, id);
    let failure = |failure: CopyFailure| {
        CopyFailure::lasting(format!("can't delete old backups: {}", failure.reason))
    };
    if !old.is_empty() {
        restic.forget(&old).await.map_err(failure)?;
    }
    match summary.is_complete {
        true => Ok(()),
        false => Err(CopyFailure::lasting(format!(
            "it lacks {}",
            summary.missing.join("; ")
        ))),
    }
}

/// The snapshots of the backups with this tag that are neither among the last `keep` ones, nor among the last `keep`
/// complete ones. The backup with the id `newest` always stays, because clocks may be wrong.
fn outdated(listed: &[Listed], tag: &str, keep: usize, newest: &str) -> Vec<String> {
    let has = |one: &Listed, tag: &str| one.tags.iter().any(|it| it == tag);
    let backups = listed
        .iter()
        .rev()
        .filter(|one| has(one, TAG) && has(one, tag));
    let (mut all, mut complete) = (0, 0);
    let old = backups.filter(|one| {
        let is_complete = has(one, "complete=true");
        let newer = if is_complete { complete } else { all };
        let is_old = newer >= keep.max(1) && one.short_id != newest;
        (all, complete) = (all + 1, complete + usize::from(is_complete));
        is_old
    });
    let old: Vec<&str> = old.filter_map(|one| one.tag("backup")).collect();
    let snapshots = listed.iter().filter(|one| {
        one.tag("backup")
            .is_some_and(|backup| old.contains(&backup))
    });
    snapshots.map(|one| one.short_id.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scheduled_backups_before_the_last_complete_ones_are_deleted() {
        let listed = [
            ("by hand", "shoal-backup,backup=0,complete=true"),
            ("volume", "backup=1"),
            ("old", "shoal-backup,own,backup=1,complete=true"),
            ("kept", "shoal-backup,own,backup=2,complete=true"),
            ("incomplete", "shoal-backup,own,backup=3,complete=false"),
            ("new", "shoal-backup,own,backup=4,complete=true"),
        ];
        let listed = listed.map(|(id, tags)| Listed {
            short_id: id.to_owned(),
            tags: tags.split(',').map(str::to_owned).collect(),
            ..Listed::default()
        });
        assert_eq!(outdated(&listed, "own", 2, "new"), ["volume", "old"]);
    }
}
