//! Makes backups regularly, and deletes old ones.
//!
//! The node that the schedule names makes the backups. While
//! that node is down, the leader does, unless the repository is a folder.

use std::{io::Write, time::Duration};

use shoal_api_types::{
    jobs::{RATE_LABEL, Schedule},
    protection::{LastBackup, schedule_secret},
    repository::Location,
};
use shoal_host::wall_time;
use shoal_scheduler::{
    view::NodeStatus,
    volume::{CopyFailure, SCHEDULE_LABEL},
};
use tokio::time::sleep;

use super::{creating, secrets::Derived, volumes};
use crate::{
    Shared,
    schedule::{current, missing},
    snapshots::{
        checking,
        checking::Extent,
        restic::{Restic, Run},
    },
    wire::Request,
};

/// How often the clock is compared with the schedule, while there is one.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// If no backup could be made at all, the next attempt is at most this many seconds later.
const AGAIN_AFTER: u64 = 1_800;
/// A repository is read back in at most this many parts, one after each backup.
const PARTS_MAX: u32 = 30;

/// Completes a new schedule, and creates its repository if needed. Also returns whether that is new.
pub(crate) async fn prepare(
    shared: &Shared,
    mut schedule: Schedule,
) -> Result<(Schedule, bool), CopyFailure> {
    let given = schedule.repository.clone();
    let (id, is_new) = Restic(shared, &given).create().await?;
    if shared.is_locked() {
        let derived = Derived::of(&given.password, &id).await?;
        schedule.sealing_key = Some(*derived.key.public().as_bytes());
        schedule.repository.password = derived.password;
        if Restic(shared, &schedule.repository).id().await.is_err() {
            add_password(Restic(shared, &given), &schedule.repository.password).await?;
        }
    }
    Ok((
        Schedule {
            repository_id: id,
            ..schedule
        },
        is_new,
    ))
}

async fn add_password(restic: Restic<'_>, password: &str) -> Result<(), CopyFailure> {
    if !super::list(restic).await?.is_empty() {
        return Err(CopyFailure::lasting("all managers could read the secrets in the earlier backups of this repository: give a locked cluster a new one".to_owned()));
    }
    let file = restic
        .0
        .scratch_folder()
        .and_then(tempfile::NamedTempFile::new_in);
    let file = file.and_then(|mut file| file.write_all(password.as_bytes()).map(|()| file));
    let file = file.map_err(|error| {
        CopyFailure::lasting(format!("can't pass a password to restic: {error}"))
    })?;
    restic
        .run(Run::of([
            "key",
            "add",
            "--new-password-file",
            &file.path().display().to_string(),
        ]))
        .await
        .map(drop)
}

/// Whether a scheduled backup would send exactly this request to this node.
pub(crate) fn asks_for(shared: &Shared, request: &Request) -> bool {
    let view = shared.view.borrow().clone();
    let schedule = current(shared);
    let is_scheduled = |repository: &shoal_api_types::repository::Repository| {
        schedule
            .as_ref()
            .is_some_and(|(_, one)| one.repository == *repository)
    };
    match request {
        Request::BackUp {
            repository,
            volumes: names,
            care,
            ..
        } => {
            let mut parts = volumes::parts(&view, &Default::default(), &mut Vec::new()).into_iter();
            // A worker can't read the schedule.
            let is_staged = schedule_secret(&view).is_some()
                && *repository == super::staging::on(view.this_node, names);
            (is_staged || is_scheduled(repository))
                && parts.any(|(node, part, own)| {
                    node == view.this_node && part.names() == *names && own == *care
                })
        }
        Request::BackUpStandby { repository, .. } => is_scheduled(repository),
        Request::BackUpImage {
            repository, image, ..
        } => {
            is_scheduled(repository)
                && view
                    .services
                    .values()
                    .any(|one| one.spec.container().image == *image)
        }
        _ => false,
    }
}

/// The schedule and the id of its secret, if this node has to follow it.
fn own_schedule(shared: &Shared) -> Option<(String, Schedule)> {
    let ((secret, schedule), view) = (current(shared)?, shared.view.borrow().clone());
    let node = secret.spec.labels.get(SCHEDULE_LABEL)?.parse().ok()?;
    let is_gone = view
        .nodes
        .get(&node)
        .is_none_or(|node| node.status == NodeStatus::Down || node.is_demoted);
    let is_deputy = is_gone
        && view.leader() == Some(view.this_node)
        && matches!(schedule.repository.location, Location::Remote(_));
    (is_deputy || node == view.this_node).then(|| (secret.id.to_string(), schedule))
}

/// Follows the cluster's schedule, whenever it has one.
pub(crate) async fn run(shared: &Shared) {
    let (mut view, mut last) = (
        shared.view.clone(),
        shared.report.borrow().scheduled.clone(),
    );
    while view
        .wait_for(|view| schedule_secret(view).is_some())
        .await
        .is_ok()
    {
        sleep(CHECK_EVERY).await;
        let Some((id, schedule)) = own_schedule(shared) else {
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
        last.trouble = back_up(shared, &schedule, &mut last.id)
            .await
            .err()
            .map(|failure| failure.reason)
            .unwrap_or_default();
        match last.trouble.as_str() {
            "" => tracing::info!(backup = %last.id, "made a scheduled backup"),
            error => tracing::error!(%error, "a scheduled backup has failed"),
        }
        shared.update_report(|report| report.scheduled = last.clone());
    }
}

async fn back_up(shared: &Shared, schedule: &Schedule, id: &mut String) -> Result<(), CopyFailure> {
    let tag = format!("scheduled={}", shared.view.borrow().cluster);
    let restic = Restic(shared, &schedule.repository);
    let found = restic.id().await?.ok_or_else(missing)?;
    if !schedule.repository_id.is_empty() && found != schedule.repository_id {
        return Err(CopyFailure::lasting("another repository is in place of the schedule's. Mount the right disk, or set the schedule again".to_owned()));
    }
    let seals = schedule.sealing_key.is_some() || shared.is_locked();
    let rate = schedule_secret(&shared.view.borrow())
        .and_then(|secret| secret.spec.labels.get(RATE_LABEL)?.parse().ok());
    let fleet = creating::Fleet {
        zones: Vec::new(),
        rate,
    };
    let summary =
        creating::store(restic, &found, std::slice::from_ref(&tag), seals, &fleet).await?;
    id.clone_from(&summary.id);
    let check = shared.data.borrow().check_of_backups(&found).cloned();
    // In a damaged repository, an old backup may be the only good one.
    if check.is_none_or(|check| check.is_damaged || checking::is_due(&check)) {
        super::read_back(restic, &found, Extent::NextPart(PARTS_MAX)).await?;
    }
    let (listed, view) = (restic.list().await?, shared.view.borrow().clone());
    let old = super::retention::outdated(&listed, &view, &tag, schedule.keep, id);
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
